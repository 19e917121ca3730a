//! Calls that exceed their limits raise an exception, and affect nothing else.

use crate::compiled::CompiledCluster;
use crate::harness::{Cluster, append, call, ledger};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{CallError, Client, Reply, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::wire::Writer;
use std::fs;

pub const ADD: u64 = method("long add()");
pub const PUT: u64 = method("void put(string)");
pub const PROTOCOLS: [Replication; 2] = [Replication::Executive, Replication::Logical];

/// Returns the options for creating a server of the class `greedy`.
pub fn greedy(replicas: u32, protocol: Replication) -> ServerSpec {
    ServerSpec {
        class: "greedy".to_owned(),
        args: method("greedy()").to_le_bytes().to_vec(),
        protocol,
        ..ledger(replicas)
    }
}

/// Calls a method that has one string parameter.
pub fn call_with(
    client: &mut Client,
    server: ServerId,
    method: u64,
    text: &str,
) -> Result<Reply, CallError> {
    let mut arguments = Writer::new();
    arguments.str(text);
    call(client, server, method, arguments.as_slice())
}

/// Replaces the note of a `greedy` server.
pub fn put(client: &mut Client, server: ServerId, text: &str) {
    let reply = call_with(client, server, PUT, text).unwrap();
    assert!(!reply.raised, "{}", String::from_utf8_lossy(&reply.body));
}

/// The highest resident memory that the first host has had, in MiB.
pub fn peak_mib(cluster: &Cluster) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(0))).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak.unwrap().trim_end_matches("kB").trim();
    kib.parse::<u64>().unwrap() >> 10
}

#[test]
fn ten_refused_calls_take_no_more_memory_than_one() {
    let cluster = Cluster::start_with(1, &[("CMSL_CALL_MIB", "16")]);
    let mut client = cluster.client();
    let server = client.create(&greedy(1, Replication::Executive)).unwrap()[0];
    let peaks = [(); 10].map(|()| {
        // A status request starts more threads, each with its own memory.
        cluster.view(server).unwrap();
        let reply = call(&mut client, server, method("void eat()"), &[]).unwrap();
        assert!(reply.raised);
        peak_mib(&cluster)
    });
    assert!(peaks[9] < peaks[0] + 8, "{peaks:?}");
}

#[test]
fn a_call_that_is_too_large_is_refused_with_its_method_and_size() {
    let cluster = Cluster::start(1);
    let mut client = cluster.client();
    for protocol in PROTOCOLS {
        let server = client.create(&greedy(1, protocol)).unwrap()[0];
        let mut refusal = |method, bytes| {
            let refused = call_with(&mut client, server, method, &"a".repeat(bytes));
            refused.unwrap_err().to_string()
        };
        let why = refusal(PUT, 2_000_000);
        assert!(
            why.starts_with("greedy: put was called with 20000"),
            "{why}"
        );
        assert!(why.ends_with("the limit of one call is 1 MiB"), "{why}");
        let why = refusal(method("string echo(string)"), 1_000_000);
        assert!(
            why.starts_with("greedy: echo returned and changed 60000"),
            "{why}"
        );
        assert!(why.ends_with("the limit of one call is 4 MiB"), "{why}");
        put(&mut client, server, "the session goes on");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_call_that_exceeds_a_limit_raises_and_stops_no_host() {
    let limits = [("CMSL_CALL_MIB", "16"), ("CMSL_CALL_SECONDS", "2")];
    let mut cluster = Cluster::start_with(3, &limits);
    let mut client = cluster.client();
    let greedy = client.create(&greedy(3, Replication::Executive)).unwrap()[0];
    let other = client.create(&ledger(3)).unwrap()[0];
    cluster.converged(greedy, 3);
    let changes = cluster.view(greedy).unwrap().leader_changes;
    let wanted = [
        ("void eat()", "greedy: eat took more than 16 MiB of memory"),
        ("void change()", "greedy: change changed more than 15 MiB"),
        ("void spin()", "greedy: spin ran for more than 2 s"),
    ];
    for (signature, why) in wanted {
        let number = call(&mut client, greedy, ADD, &[]).unwrap();
        let ticket = client.invoke(greedy, method(signature), &[]).unwrap();
        append(&mut client, other, 7);
        let reply = client.reply(ticket).unwrap();
        client.forget(ticket);
        let text = String::from_utf8_lossy(&reply.body);
        assert!(reply.raised && text.contains(why), "{text}");
        let next = call(&mut client, greedy, ADD, &[]).unwrap();
        // A result is a tag byte followed by the number.
        assert_eq!(
            next.body[1],
            number.body[1] + 1,
            "the failed call changed the state"
        );
    }
    assert_eq!(cluster.view(greedy).unwrap().leader_changes, changes);
    assert!((0..3).all(|host| cluster.is_running(host)));
    cluster.converged(greedy, 3);
}

#[test]
fn arguments_that_exceed_a_message_are_refused_with_their_method() {
    let hosts = CompiledCluster::with_servers("executive");
    let said = hosts.says("oversize constructor");
    assert!(
        said.starts_with("raised: relay: relay was called with 1966"),
        "{said}"
    );
    let said = hosts.says("oversize");
    assert!(
        said.starts_with("raised: counter: take was called with 3145"),
        "{said}"
    );
    assert!(said.ends_with("the limit of one call is 1 MiB"), "{said}");
}
