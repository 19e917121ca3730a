//! The network that a world provides to Rust code behind `extern`.

use std::io;
use std::time::Duration;

/// The network behind `Outside`: the operating system's or a simulated one.
pub trait Network: Send + Sync {
    /// Connects to `address`, given as `HOST:PORT`, with the timeout `within`.
    ///
    /// # Errors
    /// Any I/O error.
    fn connect(&self, address: &str, within: Duration) -> io::Result<Box<dyn Stream>>;
    /// Listens for connections at `address`.
    ///
    /// # Errors
    /// Any I/O error.
    fn listen(&self, address: &str) -> io::Result<Box<dyn Accept>>;
}

/// One end of a connection. It can be shared between threads.
pub trait Stream: Send + Sync {
    /// Blocks until bytes arrive, and returns the number read, or 0 at the end of the stream.
    ///
    /// # Errors
    /// Any I/O error, including `TimedOut` if the timeout expires.
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize>;
    /// Sends bytes, and returns the number written.
    ///
    /// # Errors
    /// Any I/O error, including `TimedOut` if the timeout expires.
    fn send(&self, bytes: &[u8]) -> io::Result<usize>;
    /// Sets the timeout for `receive` and `send`. `None` disables it.
    ///
    /// # Errors
    /// Fails if the duration is zero.
    fn set_timeout(&self, most: Option<Duration>) -> io::Result<()>;
    /// Returns the address of the peer.
    ///
    /// # Errors
    /// Any I/O error.
    fn peer(&self) -> io::Result<String>;
}

/// The listening socket behind a `Listener`.
pub trait Accept: Send + Sync {
    /// Blocks until a peer connects, and returns the connection.
    ///
    /// # Errors
    /// Any I/O error.
    fn accept(&self) -> io::Result<Box<dyn Stream>>;
    /// Returns the local address.
    ///
    /// # Errors
    /// Any I/O error.
    fn address(&self) -> io::Result<String>;
}
