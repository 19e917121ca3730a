//! TCP proxies that delay all traffic to a host, so that latency reflects the number of messages
//! rather than the scheduling of two processors.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// The one-way delay of every link.
pub const DELAY: Duration = Duration::from_millis(5);

/// The proxies of one cluster. They run until the process exits.
#[derive(Clone, Default)]
pub struct Delay {
    between_hosts: Arc<AtomicU64>,
}

impl Delay {
    /// Starts a proxy for the host that listens at `host`, and returns the proxy's address.
    pub fn before(&self, host: SocketAddr) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let (address, delay) = (listener.local_addr()?, self.clone());
        #[cfg(target_os = "linux")]
        occupy_local_socket(address)?;
        thread::spawn(move || {
            for dialer in listener.incoming().flatten() {
                let delay = delay.clone();
                // If the host is down, the dialer sees a closed connection.
                thread::spawn(move || delay.connect(dialer, host));
            }
        });
        Ok(address)
    }

    /// Returns the number of bytes that hosts have sent to each other.
    pub fn bytes_between_hosts(&self) -> u64 {
        self.between_hosts.load(Ordering::Relaxed)
    }

    fn connect(&self, dialer: TcpStream, host: SocketAddr) -> io::Result<()> {
        let host = TcpStream::connect(host)?;
        let count = Arc::new(AtomicU64::new(0));
        forward(host.try_clone()?, dialer.try_clone()?, Arc::clone(&count))?;
        // A client names its session in the handshake.
        let mut hello = [0; 256];
        let length = dialer.peek(&mut hello)?;
        let is_client = hello[..length].windows(8).any(|it| it == b"session-");
        let count = if is_client {
            &count
        } else {
            &self.between_hosts
        };
        forward(dialer, host, Arc::clone(count))
    }
}

/// Takes the name of the local socket that belongs to an address, and closes its connections. A client on
/// this machine would otherwise reach the kernel through that socket, and bypass the proxy.
#[cfg(target_os = "linux")]
fn occupy_local_socket(address: SocketAddr) -> io::Result<()> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixListener};
    let name = SocketAddr::from_abstract_name(format!("cmsl-kernel-{address}"))?;
    let listener = UnixListener::bind_addr(&name)?;
    thread::spawn(move || listener.incoming().for_each(drop));
    Ok(())
}

/// Copies one direction of a connection, and adds its bytes to `count`.
fn forward(mut from: TcpStream, mut to: TcpStream, count: Arc<AtomicU64>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, receiver) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            count.fetch_add(length as u64, Ordering::Relaxed);
            let piece = (Instant::now() + DELAY, buffer[..length].to_vec());
            if sender.send(piece).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (due, bytes) in receiver {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
