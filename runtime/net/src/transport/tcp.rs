//! Frames over TCP, on a tokio runtime that the caller owns.
//!
//! The design minimizes the latency of one hop. A send is a single `write` on the caller's thread,
//! and only bytes that the socket does not accept go through a task. Connections between kernels
//! are read by dedicated threads, and the more numerous other connections by tasks.

mod dial;
mod limits;
mod link;
mod listen;
mod thread;

pub use listen::bind;
pub use thread::{DO_NOT_WAIT, ThreadedConnection};

use std::sync::Arc;

use tokio::runtime::Handle;

use super::{Dialing, Guard, Handler, Introduction, ListenError, Listening, local};

#[derive(Clone, Debug)]
pub struct Tcp {
    runtime: Handle,
}

impl Tcp {
    /// Creates a transport whose tasks run on this runtime. The runtime's I/O and time drivers must
    /// be enabled.
    #[must_use]
    pub fn new(runtime: Handle) -> Self {
        Self { runtime }
    }
}

impl Tcp {
    /// Opens a Unix socket for programs on this machine that dial the TCP address `address`. Used
    /// when a host advertises an address other than the one it listens on. Returns `None` if the
    /// system has no abstract Unix sockets or the socket's name is taken.
    pub fn listen_local(
        &self,
        address: &str,
        identity: Introduction,
        handler: Arc<dyn Handler>,
    ) -> Option<Listening> {
        let guard = local::listen(address, identity, handler).ok()?;
        Some(Listening {
            address: address.to_owned(),
            _guard: guard,
        })
    }

    /// Accepts connections at an address until the result is dropped.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn listen(
        &self,
        address: &str,
        identity: impl Into<Introduction>,
        handler: Arc<dyn Handler>,
    ) -> Result<Listening, ListenError> {
        let identity = identity.into();
        let network = self.listen_on_network(address, identity.clone(), Arc::clone(&handler))?;
        let address = network.address.clone();
        // Also listen on a Unix socket, which is faster for programs on this machine. If that
        // fails, they use TCP.
        let local = local::listen(&address, identity, handler).ok();
        let keep = move || {
            let _ = (&network, &local);
        };
        Ok(Listening {
            address,
            _guard: Guard(Box::new(keep)),
        })
    }

    /// Like [`Tcp::listen`], without the Unix socket.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn listen_on_network(
        &self,
        address: &str,
        identity: Introduction,
        handler: Arc<dyn Handler>,
    ) -> Result<Listening, ListenError> {
        let _context = self.runtime.enter();
        let (listener, address) = listen::bind(address).map_err(|why| ListenError {
            address: address.to_owned(),
            why,
        })?;
        let task = self.runtime.spawn(listen::run(listener, identity, handler));
        Ok(Listening {
            address,
            _guard: Guard(Box::new(move || task.abort())),
        })
    }

    /// Maintains one connection to an address, and redials whenever it is lost, until the result is
    /// dropped. If `host` is given, any other host at that address is rejected.
    pub fn dial(
        &self,
        address: &str,
        host: Option<&str>,
        identity: impl Into<Introduction>,
        handler: Arc<dyn Handler>,
    ) -> Dialing {
        let target = dial::Target {
            address: address.to_owned(),
            host: host.map(str::to_owned),
        };
        let current = Arc::new(dial::Current::default());
        let task = self.runtime.spawn(dial::run(
            target,
            identity.into(),
            handler,
            Arc::clone(&current),
        ));
        let stop = move || {
            task.abort();
            current.stop();
        };
        Dialing {
            _guard: Guard(Box::new(stop)),
        }
    }
}
