//! Tests of connections.

mod encrypted;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use tokio::runtime::Runtime;

use super::handshake::hello;

use super::tcp::Tcp;
use super::{
    Access, Closed, Connection, Endpoint, Handler, Identity, Introduction, Role, SendError, dial,
};
use cmsl_base::identity::{HostId, HostInfo};
use cmsl_base::wire::{Frame, frame};

/// Long enough for a busy machine, so only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
enum Event {
    Connected(Connection),
    Received(Vec<Frame>),
    Closed(Closed),
    Unreachable(Closed),
    Note(String),
}

/// Forwards all events to a channel, and echoes each frame if `echo` is set.
struct Recorder {
    events: Sender<Event>,
    echo: bool,
}

impl Recorder {
    fn new(echo: bool) -> (Arc<Self>, Receiver<Event>) {
        let (events, receiver) = channel();
        (Arc::new(Self { events, echo }), receiver)
    }

    fn tell(&self, event: Event) {
        // The test may have dropped the receiver.
        let _ = self.events.send(event);
    }
}

impl Handler for Recorder {
    fn connected(&self, connection: &Connection) {
        self.tell(Event::Connected(connection.clone()));
    }
    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        if self.echo {
            for each in &*frames {
                connection
                    .send(&frame(each.kind, &each.payload).unwrap())
                    .unwrap();
            }
        }
        self.tell(Event::Received(std::mem::take(frames)));
    }
    fn closed(&self, _: &Connection, why: &Closed) {
        self.tell(Event::Closed(why.clone()));
    }
    fn unreachable(&self, _: &str, why: &Closed) {
        self.tell(Event::Unreachable(why.clone()));
    }
    fn note(&self, line: &str) {
        self.tell(Event::Note(line.to_owned()));
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
}

fn identity(cluster: u128, host: &str) -> Identity {
    Identity {
        cluster,
        ..Identity::outside(Role::Kernel, host)
    }
}

/// Returns the first event that `choose` accepts, and skips the others.
fn wait<T>(events: &Receiver<Event>, mut choose: impl FnMut(Event) -> Option<T>) -> T {
    loop {
        let event = events.recv_timeout(TIMEOUT).unwrap();
        if let Some(chosen) = choose(event) {
            return chosen;
        }
    }
}

fn connected(event: Event) -> Option<Connection> {
    if let Event::Connected(connection) = event {
        Some(connection)
    } else {
        None
    }
}

fn note(event: Event) -> Option<String> {
    if let Event::Note(line) = event {
        Some(line)
    } else {
        None
    }
}

fn closed(event: Event) -> Option<Closed> {
    if let Event::Closed(why) = event {
        Some(why)
    } else {
        None
    }
}

#[test]
fn frames_between_kernels_come_back_in_order_even_when_the_socket_is_full() {
    frames_come_back_in_order(Role::Kernel);
}

#[test]
fn frames_of_a_client_come_back_in_order_even_when_the_socket_is_full() {
    frames_come_back_in_order(Role::Client);
}

fn frames_come_back_in_order(role: Role) {
    let dials = Identity {
        role,
        ..identity(7, "a")
    };
    frames_come_back(identity(7, "b").into(), dials.into());
}

fn frames_come_back(accepts: Introduction, dials: Introduction) {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, _server_events) = Recorder::new(true);
    let (client, events) = Recorder::new(false);
    let listening = tcp.listen("127.0.0.1:0", accepts, server).unwrap();
    let _dialing = tcp.dial(listening.address(), Some("b"), dials, client);
    let connection = wait(&events, connected);
    assert_eq!(connection.peer().identity, identity(7, "b"));
    let count = 400_u32;
    for number in 0..count {
        let payload = [&number.to_le_bytes()[..], &vec![number as u8; 50_000]].concat();
        connection.send(&frame(20, &payload).unwrap()).unwrap();
    }
    let mut next = 0;
    while next < count {
        let frames = wait(&events, |e| {
            if let Event::Received(f) = e {
                Some(f)
            } else {
                None
            }
        });
        for frame in frames {
            assert_eq!(frame.payload[..4], next.to_le_bytes());
            assert_eq!(frame.payload.len(), 50_004);
            next += 1;
        }
    }
}

#[test]
fn close_reason_names_the_side_that_closed() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, server_events) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
    let dialing = tcp.dial(listening.address(), None, identity(7, "a"), client);
    let accepted = wait(&server_events, connected);
    let dialed = wait(&events, connected);
    drop(dialing);
    assert_eq!(wait(&events, closed), Closed::Here);
    assert_eq!(wait(&server_events, closed), Closed::Peer);
    assert_eq!(dialed.send(b""), Err(SendError::Closed));
    assert_eq!(accepted.send(b""), Err(SendError::Closed));
}

/// Rejects every connection.
struct Closes(Arc<Recorder>);

impl Handler for Closes {
    fn connected(&self, connection: &Connection) {
        connection.close();
    }
    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>) {
        self.0.received(connection, frames);
    }
    fn closed(&self, connection: &Connection, why: &Closed) {
        self.0.closed(connection, why);
    }
}

#[test]
fn frames_of_a_rejected_peer_are_not_delivered() {
    for role in [Role::Kernel, Role::Client] {
        let runtime = runtime();
        let tcp = Tcp::new(runtime.handle().clone());
        let (server, events) = Recorder::new(false);
        let server = Arc::new(Closes(server));
        let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
        let identity = Identity {
            role,
            ..identity(7, "a")
        };
        let mut peer = TcpStream::connect(listening.address()).unwrap();
        let said = [hello(&identity, None), frame(20, b"listen").unwrap()].concat();
        peer.write_all(&said).unwrap();
        assert!(matches!(
            events.recv_timeout(TIMEOUT),
            Ok(Event::Closed(Closed::Here))
        ));
    }
}

#[test]
fn dialer_reconnects_to_a_restarted_listener() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, server_events) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let listening = tcp
        .listen("127.0.0.1:0", identity(7, "b"), server.clone())
        .unwrap();
    let address = listening.address().to_owned();
    let _dialing = tcp.dial(&address, None, identity(7, "a"), client);
    let first = wait(&server_events, connected);
    drop(listening);
    first.close();
    wait(&events, closed);
    wait(&events, |event| {
        matches!(event, Event::Unreachable(_)).then_some(())
    });
    let _listening = tcp.listen(&address, identity(7, "b"), server).unwrap();
    let second = wait(&server_events, connected);
    assert_ne!(first.id(), second.id());
}

#[test]
fn garbage_closes_only_that_connection_and_logs_one_line() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, server_events) = Recorder::new(true);
    let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
    let (client, events) = Recorder::new(false);
    let _dialing = tcp.dial(listening.address(), None, identity(7, "a"), client);
    let good = wait(&events, connected);
    let long = frame(1, &[0; 5000]).unwrap();
    let wrong_kind = frame(77, b"hello").unwrap();
    for garbage in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        &[0xff; 100],
        &long,
        &wrong_kind,
    ] {
        let mut peer = TcpStream::connect(listening.address()).unwrap();
        // The peer may close before everything is written.
        let _ = peer.write_all(garbage);
        let line = wait(&server_events, note);
        assert!(
            line.starts_with("closed the connection from 127.0.0.1:"),
            "{line}"
        );
        peer.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut answer = Vec::new();
        // A reset counts as a close.
        let _ = peer.read_to_end(&mut answer);
    }
    good.send(&frame(20, b"still here").unwrap()).unwrap();
    wait(&events, |event| {
        matches!(event, Event::Received(_)).then_some(())
    });
    assert!(
        server_events
            .try_iter()
            .all(|event| !matches!(event, Event::Note(_)))
    );
}

#[test]
fn other_cluster_is_rejected_with_the_reason_at_both_ends() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, server_events) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
    let _dialing = tcp.dial(listening.address(), None, identity(8, "a"), client);
    assert!(wait(&server_events, note).contains("host a belongs to cluster 8"));
    let why = wait(&events, |event| {
        if let Event::Unreachable(Closed::Refused(why)) = event {
            Some(why)
        } else {
            None
        }
    });
    assert!(
        why.contains("turned away") && why.contains("cluster 7"),
        "{why}"
    );
}

#[test]
fn unexpected_host_is_rejected() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, _server_events) = Recorder::new(false);
    let (client, events) = Recorder::new(false);
    let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
    let _dialing = tcp.dial(listening.address(), Some("c"), identity(7, "a"), client);
    assert!(wait(&events, note).contains("found host b at this address, expected c"));
}

#[test]
fn listen_errors_name_the_cause() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let (server, _) = Recorder::new(false);
    let listening = tcp
        .listen("127.0.0.1:0", identity(7, "b"), server.clone())
        .unwrap();
    let Err(error) = tcp.listen(listening.address(), identity(7, "b"), server.clone()) else {
        panic!("the port must be taken");
    };
    assert!(
        error
            .to_string()
            .ends_with("the port is in use by another process"),
        "{error}"
    );
    let Err(error) = tcp.listen("nonsense", identity(7, "b"), server) else {
        panic!("the address must be rejected");
    };
    assert!(error.to_string().contains("not an address"), "{error}");
}

#[test]
fn a_client_passes_over_an_address_at_which_another_host_answers() {
    let runtime = runtime();
    let tcp = Tcp::new(runtime.handle().clone());
    let [a, b] = ["a", "b"].map(|host| {
        tcp.listen("127.0.0.1:0", identity(7, host), Recorder::new(false).0)
            .unwrap()
    });
    let reached = |host: &str| {
        // The name leads to `a`, and the last known address to `b`.
        let endpoint = Endpoint::from(&HostInfo {
            id: HostId(0),
            name: host.to_owned(),
            address: b.address().parse().unwrap(),
            dns_name: Some(a.address().replace("127.0.0.1", "localhost")),
            alive: true,
            key: None,
            next_key: None,
        });
        let name = Endpoint::parse(&endpoint.to_string());
        assert!(!name.resolve(TIMEOUT).is_empty());
        let own = Identity::outside(Role::Client, "client");
        let (_, met) = dial(&endpoint, &own, &Access::default(), TIMEOUT).unwrap();
        met.peer.identity.host
    };
    // Any host can tell the client that `gone` is no longer a member.
    assert_eq!(["a", "b", "gone"].map(reached), ["a", "b", "a"]);
    // A host also opens local sockets for the addresses of its name that belong to other machines.
    #[cfg(target_os = "linux")]
    {
        let introduction = |host| Introduction::from(identity(7, host));
        let c = tcp.listen_on_network("127.0.0.1:0", introduction("c"), Recorder::new(false).0);
        let c = c.unwrap();
        let _local = tcp.listen_local(c.address(), introduction("a"), Recorder::new(false).0);
        let endpoint = Endpoint::parse(&c.address().replace("127.0.0.1", "localhost")).of("c");
        let own = Identity::outside(Role::Client, "client");
        let (_, met) = dial(&endpoint, &own, &Access::default(), TIMEOUT).unwrap();
        assert_eq!(met.peer.identity.host, "c");
    }
}

#[cfg(target_os = "linux")]
mod on_this_host {
    use super::*;
    use crate::transport::introduce::introduce;
    use crate::transport::local::LOCAL_CONNECTIONS_MAX;
    use crate::transport::stream::connect_local;
    use crate::transport::{Listening, Origin};
    use cmsl_base::wire::FrameDecoder;
    use std::os::unix::net::UnixStream;

    fn client() -> Identity {
        Identity {
            role: Role::Client,
            ..identity(0, "client")
        }
    }

    fn connect_locally(listening: &Listening) -> Result<(UnixStream, FrameDecoder), Closed> {
        let stream = connect_local(listening.address()).unwrap();
        let met = introduce(&stream, Origin::Dialed, &client(), &Access::default(), "b")?;
        assert_eq!(met.peer.identity, identity(7, "b"));
        Ok((stream, met.decoder))
    }

    #[test]
    fn frames_of_a_program_come_back_in_order_even_when_the_socket_is_full() {
        let runtime = runtime();
        let tcp = Tcp::new(runtime.handle().clone());
        let (server, _events) = Recorder::new(true);
        let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
        let (mut stream, mut decoder) = connect_locally(&listening).unwrap();
        let count = 400_u32;
        let mut writer = stream.try_clone().unwrap();
        let sender = std::thread::spawn(move || {
            for number in 0..count {
                let payload = [&number.to_le_bytes()[..], &vec![number as u8; 50_000]].concat();
                writer.write_all(&frame(20, &payload).unwrap()).unwrap();
            }
        });
        sender.join().unwrap();
        let mut buffer = vec![0; 100_000];
        for number in 0..count {
            let frame = loop {
                if let Some(frame) = decoder.next().unwrap() {
                    break frame;
                }
                let read = stream.read(&mut buffer).unwrap();
                decoder.feed(&buffer[..read]);
            };
            assert_eq!(frame.payload[..4], number.to_le_bytes());
            assert_eq!(frame.payload.len(), 50_004);
        }
    }

    #[test]
    fn connection_slots_are_limited_and_released() {
        let runtime = runtime();
        let tcp = Tcp::new(runtime.handle().clone());
        let (server, events) = Recorder::new(false);
        let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
        let mut taken: Vec<_> = (0..LOCAL_CONNECTIONS_MAX)
            .map(|_| connect_locally(&listening).unwrap())
            .collect();
        assert!(
            connect_locally(&listening).is_err(),
            "the limit was exceeded"
        );
        taken.pop();
        wait(&events, closed);
        // The slot is released shortly after the close is reported.
        let since = std::time::Instant::now();
        while connect_locally(&listening).is_err() {
            assert!(since.elapsed() < TIMEOUT, "the slot was not released");
        }
    }

    #[test]
    fn garbage_is_logged_and_socket_name_is_released_with_the_listener() {
        let runtime = runtime();
        let tcp = Tcp::new(runtime.handle().clone());
        let (server, events) = Recorder::new(false);
        let listening = tcp.listen("127.0.0.1:0", identity(7, "b"), server).unwrap();
        let mut stream = connect_local(listening.address()).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
        let line = wait(&events, note);
        assert!(
            line.starts_with("closed a connection from this host:"),
            "{line}"
        );
        let mut answer = Vec::new();
        // A reset counts as a close.
        let _ = stream.read_to_end(&mut answer);
        let address = listening.address().to_owned();
        drop(listening);
        let attempts = std::iter::repeat_with(|| connect_local(&address)).take(1_000_000);
        assert!(attempts.into_iter().any(|attempt| attempt.is_err()));
    }
}
