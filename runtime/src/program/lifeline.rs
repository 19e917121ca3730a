//! Makes the process that runs `main` exit when its parent does. It holds a TCP connection to the
//! parent, the *lifeline*, which closes when the parent exits.
//!
//! A kernel detects the exit of its parent by watching the pipe on its standard input. `main`
//! cannot, because its standard input belongs to the user.

use cmsl_client::contact::LIFELINE_VARIABLE;
use std::io::Read;
use std::net::TcpStream;

/// The exit status when the lifeline closes. It marks a failure outside of `main`.
const STATUS: i32 = 125;

/// Starts a thread that exits the process when the lifeline closes. Does nothing without a
/// lifeline.
pub(super) fn hold() {
    let Ok(address) = std::env::var(LIFELINE_VARIABLE) else {
        return;
    };
    std::thread::spawn(move || {
        if let Ok(mut stream) = TcpStream::connect(address) {
            // Nothing is ever sent, so the read returns only when the connection closes.
            let _ = stream.read(&mut [0]);
        }
        std::process::exit(STATUS);
    });
}
