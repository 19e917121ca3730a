//! The lifeline: a TCP connection from main (the process that runs the program's `main`) to `cmsl
//! run`. It closes when `cmsl run` exits for any reason, and main then exits too.
//!
//! Kernels watch their stdin for the same purpose, but main's stdin belongs to the user.

use crate::failure::Failure;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// The environment variable that passes the lifeline's address to main.
pub const VARIABLE: &str = "CMSL_LIFELINE";

/// The listening end of the lifeline. Connections are never accepted. They stay in the backlog, and
/// the operating system closes them together with the listener.
#[derive(Debug)]
pub struct Lifeline {
    _listener: TcpListener,
    address: SocketAddr,
}

impl Lifeline {
    pub fn open() -> Result<Self, Failure> {
        let cannot =
            |why| Failure::world(format!("cannot listen on the loopback interface: {why}"));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(cannot)?;
        let address = listener.local_addr().map_err(cannot)?;
        Ok(Self {
            _listener: listener,
            address,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }
}
