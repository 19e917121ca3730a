//! Tests of ports and the pump, over links that a test controls.

use super::*;
use crate::client::Client;
use crate::world::{Clock, Pinned};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, RequestId};
use std::task::{Context, Poll};

#[derive(Default)]
struct Wires {
    events: VecDeque<(LinkId, LinkEvent)>,
    /// The operations on the links, in order.
    seen: Vec<String>,
    is_outdated: bool,
}

#[derive(Clone, Default)]
struct Scripted(Arc<Mutex<Wires>>);

fn link_to(host: HostId) -> LinkId {
    LinkId(7 + u32::from(host.0))
}

impl Links for Scripted {
    fn dial(&mut self, endpoint: Endpoint) -> LinkId {
        self.0.lock().seen.push("dial".to_owned());
        link_to(HostId(endpoint.address().unwrap().port() - 1))
    }

    fn dial_pinned(&mut self, _: Pinned) -> LinkId {
        unreachable!()
    }

    fn version(&self, _: LinkId) -> u16 {
        SHARING_VERSION - u16::from(self.0.lock().is_outdated)
    }

    fn hang_up(&mut self, _: LinkId) {
        self.0.lock().seen.push("hang up".to_owned());
    }

    fn send(&mut self, _: LinkId, message: &ToKernel) {
        let session = message.request().unwrap().id.session;
        self.0.lock().seen.push(format!("send {session}"));
    }

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        std::mem::take(&mut self.0.lock().events)
    }

    fn wait(&mut self, _: Option<Time>) {}

    fn poll_wait(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

struct Bench {
    wires: Scripted,
    multiplexer: Multiplexer,
    pump: Pump,
}

impl Bench {
    fn new() -> Self {
        let wires = Scripted::default();
        let (multiplexer, pump) = Multiplexer::new(Box::new(wires.clone()));
        Self {
            wires,
            multiplexer,
            pump,
        }
    }

    fn port(&self) -> (Port, LinkId) {
        let mut port = Port::new(self.multiplexer.clone(), Clock::here());
        let link = port.dial(Endpoint::parse("127.0.0.1:1"));
        (port, link)
    }

    /// Returns ports that have seen their line come up.
    fn connected<const N: usize>(&mut self) -> [(Port, LinkId); N] {
        let mut ports = std::array::from_fn(|_| self.port());
        assert_eq!(self.sent(), ["dial"]);
        self.arrive([LinkEvent::Up]);
        (ports.iter_mut()).for_each(|(port, _)| assert_eq!(events(port), ["up"]));
        ports
    }

    fn sent(&mut self) -> Vec<String> {
        self.pump.send();
        std::mem::take(&mut self.wires.0.lock().seen)
    }

    fn arrive(&mut self, events: impl IntoIterator<Item = LinkEvent>) {
        self.arrive_from(HostId(0), events);
    }

    fn arrive_from(&mut self, host: HostId, events: impl IntoIterator<Item = LinkEvent>) {
        let events = events.into_iter().map(|event| (link_to(host), event));
        self.wires.0.lock().events.extend(events);
        self.pump.receive();
    }
}

fn request(session: u128) -> ServerRequest {
    let (server, sequence) = (ServerId(1), 1);
    let id = RequestId { session, sequence };
    ServerRequest { server, id }
}

fn probe((port, link): &mut (Port, LinkId), session: u128) {
    let request = request(session);
    port.send(*link, &ToKernel::Probe { request });
}

fn working(session: u128) -> LinkEvent {
    let request = request(session);
    LinkEvent::Message(ToClient::Working { request })
}

fn hosts(generation: u64) -> LinkEvent {
    LinkEvent::Message(ToClient::Hosts {
        me: HostId(0),
        hosts: Vec::new(),
        generation,
    })
}

fn events(port: &mut Port) -> Vec<String> {
    let describe = |(_, event)| match event {
        LinkEvent::Up => "up".to_owned(),
        LinkEvent::Down => "down".to_owned(),
        LinkEvent::Unreachable(why) => why,
        LinkEvent::Message(ToClient::Hosts { generation, .. }) => format!("hosts {generation}"),
        LinkEvent::Message(it) => format!("for {}", it.request().unwrap().id.session),
    };
    port.take().into_iter().map(describe).collect()
}

#[test]
fn response_reaches_only_the_port_that_last_used_its_session() {
    let mut bench = Bench::new();
    let [mut one, mut other] = bench.connected();
    probe(&mut one, 1);
    probe(&mut one, 2);
    probe(&mut other, 2);
    probe(&mut other, 3);
    assert_eq!(bench.sent(), ["send 1", "send 2", "send 2", "send 3"]);
    bench.arrive([3, 4, 2, 1].map(working));
    assert_eq!(events(&mut one.0), ["for 1"]);
    assert_eq!(events(&mut other.0), ["for 3", "for 2"]);
    one.0.forget_requests();
    bench.arrive([1, 2].map(working));
    assert_eq!(events(&mut one.0), [""; 0]);
    assert_eq!(events(&mut other.0), ["for 2"]);
}

#[test]
fn idle_port_gets_only_the_latest_state_of_its_line() {
    let mut bench = Bench::new();
    let [(mut port, _)] = bench.connected();
    let refused = || LinkEvent::Unreachable("refused".to_owned());
    for generation in 1..=100 {
        bench.arrive([LinkEvent::Down, refused(), LinkEvent::Up, hosts(generation)]);
    }
    assert_eq!(events(&mut port), ["down", "up", "hosts 100"]);
    bench.arrive([hosts(101), LinkEvent::Down, refused()]);
    assert_eq!(events(&mut port), ["hosts 101", "down"]);
    assert_eq!(events(&mut bench.port().0), ["hosts 101", "refused"]);
    bench.arrive([refused()]);
    assert_eq!(events(&mut port), ["refused"]);
}

/// The session sends it again when it sees the new connection, and later requests must not overtake it.
#[test]
fn message_for_a_broken_connection_is_not_sent_on_the_next() {
    let mut bench = Bench::new();
    let [mut port] = bench.connected();
    probe(&mut port, 1);
    bench.arrive([LinkEvent::Down, LinkEvent::Up]);
    probe(&mut port, 2);
    assert_eq!(events(&mut port.0), ["down", "up"]);
    probe(&mut port, 3);
    assert_eq!(bench.sent(), ["send 3"]);
}

#[test]
fn line_closes_with_its_last_port() {
    let mut bench = Bench::new();
    let [one, (mut other, link)] = bench.connected();
    drop(one);
    assert_eq!(bench.sent(), [""; 0]);
    other.hang_up(link);
    assert_eq!(bench.sent(), ["hang up"]);
}

#[test]
fn connections_are_not_usable_with_an_outdated_host_or_without_the_pump() {
    let mut bench = Bench::new();
    bench.wires.0.lock().is_outdated = true;
    let [(mut port, _)] = bench.connected();
    assert!(!bench.multiplexer.is_usable());
    bench.wires.0.lock().is_outdated = false;
    bench.arrive([LinkEvent::Down, LinkEvent::Up]);
    assert!(bench.multiplexer.is_usable());
    drop(bench.pump);
    assert!(!bench.multiplexer.is_usable());
    assert_eq!(events(&mut port), ["down"]);
}

/// Otherwise the client would attribute the response to the host that used to have the address.
#[test]
fn host_names_itself_before_it_responds() {
    let mut bench = Bench::new();
    let [mut port] = bench.connected();
    probe(&mut port, 1);
    bench.arrive([hosts(1), working(1), LinkEvent::Down]);
    assert_eq!(events(&mut port.0), ["hosts 1", "for 1", "down"]);
}

/// The line stays open for another port, so a new link would repeat the greeting without any I/O.
#[test]
fn client_waits_when_another_host_answers_at_an_address() {
    let mut bench = Bench::new();
    let _other: [_; 1] = bench.connected();
    let listed = vec![HostInfo {
        id: HostId(0),
        name: "replaced".to_owned(),
        address: "127.0.0.1:1".parse().unwrap(),
        dns_name: None,
        alive: true,
        key: None,
        next_key: None,
    }];
    bench.arrive([LinkEvent::Message(ToClient::Hosts {
        me: HostId(1),
        hosts: listed.clone(),
        generation: 0,
    })]);
    let port = Port::new(bench.multiplexer.clone(), Clock::here());
    let mut client = Client::unconnected(1, Box::new(port), Clock::here(), Arc::default());
    client.start_with_hosts(listed);
    client.dial(HostId(0));
    client.invoke(ServerId(1), 1, &[]).unwrap();
    assert!(!client.catch_up(), "the client counts as connected");
    let waited = client.poll_wait(&mut Context::from_waker(Waker::noop()));
    assert_eq!(waited, Poll::Pending);
}

fn listed(ids: &[u16]) -> Vec<HostInfo> {
    let info = |&id: &u16| HostInfo {
        id: HostId(id),
        name: format!("h{id}"),
        address: ([127, 0, 0, 1], id + 1).into(),
        dns_name: None,
        alive: true,
        key: None,
        next_key: None,
    };
    ids.iter().map(info).collect()
}

/// Returns a client whose home, host 0, has been removed.
fn client_without_home(bench: &Bench) -> Client {
    let port = Port::new(bench.multiplexer.clone(), Clock::here());
    let mut client = Client::unconnected(1, Box::new(port), Clock::here(), Arc::default());
    client.start_with_hosts(listed(&[1, 2]));
    client
}

#[test]
fn first_call_to_a_server_does_not_wait_for_a_removed_home() {
    let mut bench = Bench::new();
    let mut client = client_without_home(&bench);
    client.invoke(ServerId(1), 1, &[]).unwrap();
    client.catch_up();
    assert_eq!(bench.sent(), ["dial"]);
}

fn greeting(me: HostId, hosts: Vec<HostInfo>) -> [LinkEvent; 2] {
    let list = ToClient::Hosts {
        me,
        hosts,
        generation: 0,
    };
    [LinkEvent::Up, LinkEvent::Message(list)]
}

/// A client without a home follows any host, also one that was cut off while the cluster grew.
#[test]
fn outdated_list_hides_no_later_host() {
    let mut bench = Bench::new();
    let (cut_off, running) = (HostId(1), HostId(2));
    let mut client = client_without_home(&bench);
    client.dial(cut_off);
    client.dial(running);
    assert_eq!(bench.sent(), ["dial", "dial"]);
    for (host, ids) in [(running, &[1, 2, 3][..]), (cut_off, &[1, 2])] {
        bench.arrive_from(host, greeting(host, listed(ids)));
        client.catch_up();
        assert!(client.address_of(HostId(3)).is_some());
    }
}

/// A nested caller lives as long as its replica, and may call any number of servers.
#[test]
fn nested_caller_keeps_routes_only_while_calls_are_unanswered() {
    for is_in_background in [false, true] {
        let mut bench = Bench::new();
        let mut client = client_without_home(&bench);
        client.dial(HostId(1));
        bench.sent();
        bench.arrive_from(HostId(1), greeting(HostId(1), listed(&[1, 2])));
        client.catch_up();
        client.invoke(ServerId(1), 1, &[]).unwrap();
        client.end_execution().unwrap();
        let routes = || bench.multiplexer.state().lock().routes.len();
        assert_eq!(routes(), 1);
        client.session.deleted(&[ServerId(1)]);
        if is_in_background {
            assert!(!client.retry_in_background());
        } else {
            client.end_execution().unwrap();
        }
        assert_eq!(routes(), 0);
    }
}

/// Returns the host that an idle client knows after it has adopted a template with `after`.
fn adopted(before: (&str, u16), after: (&str, u16)) -> HostInfo {
    let named = |(name, port): (&str, u16)| {
        let mut hosts = listed(&[0]);
        hosts[0].dns_name = Some(name.to_owned());
        hosts[0].address.set_port(port);
        hosts
    };
    let bench = Bench::new();
    let [mut idle, mut informed] = [(); 2].map(|()| client_without_home(&bench));
    idle.start_with_hosts(named(before));
    informed.set_hosts(named(after));
    idle.adopt(&informed.take_template().unwrap());
    idle.hosts[0].clone()
}

#[test]
fn idle_client_adopts_the_new_dns_name_of_a_host() {
    let host = adopted(("old.test:1", 1), ("new.test:2", 2));
    assert_eq!(host.dns_name.as_deref(), Some("new.test:2"));
}

/// A client that cannot resolve the name has only the listed address.
#[test]
fn idle_client_adopts_the_new_address_of_a_dns_name() {
    let host = adopted(("same.test:1", 1), ("same.test:1", 2));
    assert_eq!(host.address.port(), 2);
}

/// Returns the hosts that a client knows after it has dialed only host 1, which sent `old` and was lost.
/// Host 2 has sent `new` to another client, before or after that loss.
fn learned_from_lost_host(
    old: Vec<HostInfo>,
    new: Vec<HostInfo>,
    is_lost_first: bool,
) -> Vec<HostInfo> {
    let mut bench = Bench::new();
    let (lost, running) = (HostId(1), HostId(2));
    let [mut idle, mut client] = [(); 2].map(|()| client_without_home(&bench));
    idle.dial(lost);
    idle.dial(running);
    assert_eq!(bench.sent(), ["dial", "dial"]);
    bench.arrive_from(lost, greeting(lost, old));
    bench.arrive_from(lost, is_lost_first.then_some(LinkEvent::Down));
    bench.arrive_from(running, greeting(running, new));
    bench.arrive_from(lost, (!is_lost_first).then_some(LinkEvent::Down));
    client.dial(lost);
    client.catch_up();
    client.hosts.clone()
}

#[test]
fn list_of_a_lost_host_restores_no_old_entry() {
    for is_lost_first in [false, true] {
        let mut new = listed(&[1, 2]);
        new[1].address.set_port(9);
        let known = learned_from_lost_host(listed(&[0, 1, 2]), new.clone(), is_lost_first);
        new[0].alive = false;
        assert_eq!(known, new);
    }
}

/// Host 2 may have been cut off while the cluster grew.
#[test]
fn list_of_a_lost_host_still_names_its_successors() {
    let known = learned_from_lost_host(listed(&[1, 2, 3]), listed(&[1, 2]), true);
    let ids: Vec<_> = known.iter().map(|it| it.id.0).collect();
    assert_eq!(ids, [1, 2, 3]);
}
