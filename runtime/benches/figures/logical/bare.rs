//! Baselines on plain sockets, with one system call per message and no ordering, acknowledgements
//! or encryption.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::calls::{LARGE, SINGLE};
use crate::process::{Cpus, Running};
use crate::report::median;

const ANY_PORT: &str = "127.0.0.1:0";
const TRIPS: usize = 5_000;
const RECEIVERS: usize = 2;
/// A datagram receiver exits after this time without traffic.
const SILENCE: Duration = Duration::from_millis(200);

/// Returns the median round-trip time of a datagram between two processors, in microseconds.
pub fn round_trip() -> Result<f64, String> {
    let mut server = Running::this(Cpus::One(1), &["logical", "echo"])?;
    let mut client = Running::this(Cpus::One(0), &["logical", "trips", &server.line()?])?;
    client.numbers().map(|[microseconds]| microseconds)
}

/// Returns the number of large messages per second that reach each of two receivers by `udp` or
/// `tcp`.
pub fn rate(by: &str, time: Duration) -> Result<f64, String> {
    let words = ["logical", by, &time.as_millis().to_string()];
    Running::this(Cpus::Both, &words)?
        .numbers()
        .map(|[rate]| rate)
}

/// Echoes every datagram.
pub fn echo() -> io::Result<()> {
    let socket = UdpSocket::bind(ANY_PORT)?;
    socket.set_read_timeout(Some(50 * SILENCE))?;
    println!("{}", socket.local_addr()?);
    let mut payload = [0; SINGLE.bytes];
    loop {
        let (_, from) = socket.recv_from(&mut payload)?;
        socket.send_to(&payload, from)?;
    }
}

/// Measures round trips and prints their median time.
pub fn trips(address: &str) -> io::Result<()> {
    let socket = UdpSocket::bind(ANY_PORT)?;
    socket.connect(address)?;
    let (mut payload, mut times) = ([7; SINGLE.bytes], Vec::new());
    for _ in 0..TRIPS {
        let start = Instant::now();
        socket.send(&payload)?;
        socket.recv(&mut payload)?;
        times.push(start.elapsed().as_secs_f64() * 1e6);
    }
    println!("{}", median(&times));
    Ok(())
}

/// Prints the rate of datagrams.
pub fn udp(time: Duration) -> io::Result<()> {
    let connect = || {
        let (sender, receiver) = (UdpSocket::bind(ANY_PORT)?, UdpSocket::bind(ANY_PORT)?);
        sender.connect(receiver.local_addr()?)?;
        receiver.set_read_timeout(Some(SILENCE))?;
        // The same buffer size that a CMSL host requests for its UDP sockets.
        socket2::SockRef::from(&receiver).set_recv_buffer_size(4 << 20)?;
        Ok((sender, count(move |bytes| receiver.recv(bytes))))
    };
    flood(time, connect, |socket, bytes| socket.send(bytes).map(drop))
}

/// Prints the rate of messages over TCP.
pub fn tcp(time: Duration) -> io::Result<()> {
    let connect = || {
        let listener = TcpListener::bind(ANY_PORT)?;
        let sender = TcpStream::connect(listener.local_addr()?)?;
        sender.set_nodelay(true)?;
        let (mut receiver, _) = listener.accept()?;
        Ok((sender, count(move |bytes| receiver.read(bytes))))
    };
    flood(time, connect, TcpStream::write_all)
}

/// Counts received bytes on another thread.
fn count(
    mut read: impl FnMut(&mut [u8]) -> io::Result<usize> + Send + 'static,
) -> JoinHandle<usize> {
    let mut buffer = vec![0; 1 << 16];
    thread::spawn(move || {
        std::iter::from_fn(|| read(&mut buffer).ok().filter(|bytes| *bytes > 0)).sum()
    })
}

fn flood<S>(
    time: Duration,
    connect: impl Fn() -> io::Result<(S, JoinHandle<usize>)>,
    send: impl Fn(&mut S, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let pairs = (0..RECEIVERS).map(|_| connect());
    let (mut senders, counts): (Vec<_>, Vec<_>) = pairs.collect::<io::Result<_>>()?;
    let start = Instant::now();
    while start.elapsed() < time {
        for sender in &mut senders {
            send(sender, &[7; LARGE.bytes])?;
        }
    }
    drop(senders);
    let least = counts
        .into_iter()
        .map(|count| count.join().unwrap_or(0))
        .min();
    let messages = least.unwrap_or(0) / LARGE.bytes;
    println!("{}", messages as f64 / time.as_secs_f64());
    Ok(())
}
