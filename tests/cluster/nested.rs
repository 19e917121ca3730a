//! Replicated servers whose methods call other servers. Each nested call is executed exactly once,
//! whichever host fails during the method.

use crate::harness::{Cluster, all, append, call, ledger};
use cmsl_harness::until;
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec, Ticket};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::wire::Wire;
use std::time::Duration;

const RELAY: u64 = method("relay");
const SCATTER: u64 = method("scatter");
const COUNT_OF_ANOTHER: u64 = method("count_of_another");

fn caller(replicas: u32) -> ServerSpec {
    ServerSpec {
        class: "caller".to_owned(),
        ..ledger(replicas)
    }
}

pub fn relay_arguments(to: ServerId, rounds: u64, pause_ms: u64) -> Vec<u8> {
    [to.0, rounds, pause_ms]
        .into_iter()
        .flat_map(u64::to_le_bytes)
        .collect()
}

/// Invokes `relay`, and waits until the target holds at least `until_holds` numbers.
pub fn begin(
    client: &mut Client,
    server: ServerId,
    arguments: &[u8],
    until_holds: usize,
) -> Ticket {
    let target = ServerId(u64::from_le_bytes(*arguments.first_chunk().unwrap()));
    let ticket = client.invoke(server, RELAY, arguments).unwrap();
    until("the relay to make progress", || {
        // A client processes redirects only while it waits for a reply.
        let wait = Some(Duration::from_millis(1));
        assert_eq!(client.wait_any(&[ticket], wait).unwrap(), None);
        (all(client, target).len() >= until_holds).then_some(())
    });
    ticket
}

/// Returns the numbers in the reply of `relay`, and asserts that both servers hold exactly these.
pub fn relayed(client: &mut Client, caller: ServerId, target: ServerId, body: &[u8]) -> Vec<u64> {
    let said = Vec::<u64>::from_bytes(body).unwrap();
    assert_eq!(all(client, target), said, "the target's numbers");
    assert_eq!(all(client, caller), said, "the caller's numbers");
    said
}

#[test]
fn a_replicated_server_calls_others_and_its_replicas_stay_equal() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let server = client.create(&caller(3)).unwrap()[0];
    let arguments = relay_arguments(target, 5, 0);
    let reply = call(&mut client, server, RELAY, &arguments).unwrap();
    assert!(!reply.raised);
    assert_eq!(relayed(&mut client, server, target, &reply.body).len(), 10);
    cluster.converged(server, 3);
    cluster.converged(target, 3);
}

#[test]
fn nested_read_adds_nothing_to_the_log_of_the_called_server() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let server = client.create(&caller(3)).unwrap()[0];
    call(&mut client, server, RELAY, &relay_arguments(target, 1, 0)).unwrap();
    let committed = || [target, server].map(|it| cluster.converged(it, 3));
    let before = committed();
    for _ in 0..50 {
        let reply = call(
            &mut client,
            server,
            COUNT_OF_ANOTHER,
            &target.0.to_le_bytes(),
        );
        assert_eq!(u64::from_bytes(&reply.unwrap().body), Ok(2));
    }
    let after = committed();
    // A change of leader on a busy machine adds a few commands.
    assert!(after[0] - before[0] < 10, "{before:?} {after:?}");
    assert!(after[1] - before[1] < 60, "{before:?} {after:?}");
}

/// The caller's leader is killed at different points in the method. Its successor continues with
/// the same recorded values and the same calls.
#[test]
fn killing_the_leader_in_a_method_neither_repeats_nor_loses_calls() {
    for rounds_before in [1, 3, 6] {
        let mut cluster = Cluster::start(3);
        let mut client = cluster.client();
        let target = client.create(&ledger(3)).unwrap()[0];
        let server = client.create(&caller(3)).unwrap()[0];
        let arguments = relay_arguments(target, 8, 30);
        let ticket = begin(&mut client, server, &arguments, 2 * rounds_before);
        let leader = cluster.leader(server);
        cluster.kill(leader);
        let reply = client.reply(ticket).unwrap();
        assert!(!reply.raised, "{:?}", reply.body);
        assert_eq!(relayed(&mut client, server, target, &reply.body).len(), 16);
        cluster.restart(leader);
        cluster.converged(server, 3);
    }
}

#[test]
fn the_server_that_is_called_may_lose_its_leader() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let server = client.create(&caller(3)).unwrap()[0];
    let arguments = relay_arguments(target, 8, 30);
    let ticket = begin(&mut client, server, &arguments, 4);
    let leader = cluster.leader(target);
    cluster.kill(leader);
    let reply = client.reply(ticket).unwrap();
    assert!(!reply.raised);
    assert_eq!(relayed(&mut client, server, target, &reply.body).len(), 16);
}

/// A method that has started runs to completion, even if no client waits for its reply.
#[test]
fn a_started_method_finishes_although_its_client_is_gone() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let mut spec = caller(3);
    spec.name = Some("stays".to_owned());
    let server = client.create(&spec).unwrap()[0];
    let mut gone = cluster.client();
    let arguments = relay_arguments(target, 6, 30);
    begin(&mut gone, server, &arguments, 4);
    drop(gone);
    let leader = cluster.leader(server);
    cluster.kill(leader);
    let said = until("the end of the method", || {
        let said = all(&mut client, server);
        (said.len() == 12).then_some(said)
    });
    assert_eq!(all(&mut client, target), said);
}

#[test]
fn a_method_resumes_after_all_hosts_are_killed() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let server = client.create(&caller(3)).unwrap()[0];
    append(&mut client, target, 0);
    let arguments = relay_arguments(target, 6, 30);
    let ticket = begin(&mut client, server, &arguments, 5);
    (0..3).for_each(|host| cluster.kill(host));
    (0..3).for_each(|host| cluster.restart(host));
    let reply = client.reply(ticket).unwrap();
    assert!(!reply.raised);
    let said = Vec::<u64>::from_bytes(&reply.body).unwrap();
    assert_eq!(all(&mut client, target).get(1..), Some(&said[..]));
    assert_eq!(all(&mut client, server), said);
}

/// A single durable replica also executes the method again after a restart.
#[test]
fn a_single_replica_resumes_its_method_after_a_restart() {
    let mut cluster = Cluster::start(1);
    let mut client = cluster.client();
    let target = client.create(&ledger(1)).unwrap()[0];
    let server = client.create(&caller(1)).unwrap()[0];
    let arguments = relay_arguments(target, 6, 30);
    let ticket = begin(&mut client, server, &arguments, 4);
    cluster.kill(0);
    cluster.restart(0);
    let reply = client.reply(ticket).unwrap();
    assert!(!reply.raised);
    assert_eq!(relayed(&mut client, server, target, &reply.body).len(), 12);
}

#[test]
fn calls_that_a_method_does_not_wait_for_are_executed() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    let on = |host| ServerSpec {
        hosts: vec![HostId(host)],
        ..ledger(1)
    };
    let targets: Vec<ServerId> = (0..3)
        .map(|host| client.create(&on(host)).unwrap()[0])
        .collect();
    let arguments: Vec<u8> = targets.iter().flat_map(|to| to.0.to_le_bytes()).collect();
    for replicas in [1, 3] {
        let server = client.create(&caller(replicas)).unwrap()[0];
        for _ in 0..3 {
            assert!(
                !call(&mut client, server, SCATTER, &arguments)
                    .unwrap()
                    .raised
            );
        }
    }
    for target in targets {
        until("all invoked appends", || {
            (all(&mut client, target).len() == 6).then_some(())
        });
    }
}

#[test]
fn deleting_a_server_stops_its_running_method() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    let target = client.create(&ledger(3)).unwrap()[0];
    let server = client.create(&caller(3)).unwrap()[0];
    let arguments = relay_arguments(target, 1_000, 20);
    let ticket = begin(&mut client, server, &arguments, 4);
    let mut other = cluster.client();
    other.delete(&[server]).unwrap();
    let error = client.reply(ticket).unwrap_err();
    assert!(error.to_string().contains("was deleted"), "{error}");
    // Once the method's thread has exited, no more numbers are appended.
    let calls = until("the calls to stop", || {
        let before = all(&mut other, target).len();
        std::thread::sleep(Duration::from_millis(400));
        (all(&mut other, target).len() == before).then_some(before)
    });
    assert!(calls < 2_000);
}
