//! Byte-stream connections: TCP in production, and the simulated network in a simulation.

use super::Outside;
use cmsl_client::world::system::System;
use cmsl_client::world::{Accept, Network, Stream};
use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

/// A byte-stream connection. Clones share it, and it is closed when the last clone is dropped.
#[derive(Clone)]
pub struct Connection(Arc<dyn Stream>);

impl Connection {
    /// Sets the time after which a blocked read or write fails with `TimedOut`. With `None`, the
    /// default, they block indefinitely.
    ///
    /// # Errors
    /// Fails if the duration is zero.
    pub fn set_timeout(&self, most: Option<Duration>) -> io::Result<()> {
        self.0.set_timeout(most)
    }

    /// Returns the address of the peer.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn peer(&self) -> io::Result<String> {
        self.0.peer()
    }
}

impl Read for Connection {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.receive(bytes)
    }
}

impl Write for Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Connection")
            .field(&self.peer().ok())
            .finish()
    }
}

/// A listening socket. It is closed when dropped.
pub struct Listener(Box<dyn Accept>);

impl Listener {
    /// Blocks until a peer connects, and returns the connection.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn accept(&self) -> io::Result<Connection> {
        self.0.accept().map(|stream| Connection(stream.into()))
    }

    /// Returns the local address, including the assigned port if port 0 was requested.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn address(&self) -> io::Result<String> {
        self.0.address()
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Listener")
            .field(&self.address().ok())
            .finish()
    }
}

/// Connections. In a simulation they can reach the program's own listeners, whether on the
/// simulated hosts `host1`, `host2` and so on, on the machine `main` that runs the main function,
/// or on the caller's own machine. They can also reach addresses for which `cmsl sim --outside`
/// supplies a recording.
impl Outside {
    fn network(&self) -> Arc<dyn Network> {
        self.world().map_or_else(
            || Arc::new(System) as Arc<dyn Network>,
            |world| world.network(),
        )
    }

    /// Connects to `address`, given as `HOST:PORT`, with the timeout `within`.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn connect(&self, address: &str, within: Duration) -> io::Result<Connection> {
        let stream = self.network().connect(address, within)?;
        Ok(Connection(stream.into()))
    }

    /// Listens for connections at a local address, given as `HOST:PORT`. Port 0 selects a free
    /// port.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn listen(&self, address: &str) -> io::Result<Listener> {
        self.network().listen(address).map(Listener)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_secs(10);

    #[test]
    fn bytes_are_echoed_and_end_of_stream_is_reported() {
        let outside = Outside::here();
        let listener = outside.listen("127.0.0.1:0").unwrap();
        let address = listener.address().unwrap();
        outside
            .spawn("echo", move |_| {
                let mut connection = listener.accept().unwrap();
                drop(listener);
                let mut bytes = [0; 3];
                connection.read_exact(&mut bytes).unwrap();
                connection.write_all(&bytes).unwrap();
            })
            .unwrap();
        let mut connection = outside.connect(&address, WAIT).unwrap();
        assert_eq!(connection.peer().unwrap(), address);
        connection.set_timeout(Some(WAIT)).unwrap();
        connection.write_all(b"abc").unwrap();
        let mut said = String::new();
        connection.read_to_string(&mut said).unwrap();
        assert_eq!(said, "abc");
        // The listener has been dropped.
        let again = outside.connect(&address, WAIT).unwrap_err();
        assert_eq!(again.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn read_times_out() {
        let outside = Outside::here();
        let listener = outside.listen("127.0.0.1:0").unwrap();
        let mut connection = outside.connect(&listener.address().unwrap(), WAIT).unwrap();
        connection
            .set_timeout(Some(Duration::from_millis(5)))
            .unwrap();
        let late = connection.read(&mut [0]).unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
    }
}
