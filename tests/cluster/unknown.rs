//! Calls that nobody answered in time: what became of them is found out later, and then stays so.

use crate::harness::{APPEND, Cluster, all, append, with_ledger};
use cmsl_harness::until;
use cmsl_runtime::client::{CallError, Client, Settled, UnknownCall};
use cmsl_runtime::identity::ServerId;
use rustix::process::Signal;

/// Appends a number while nobody can answer.
fn append_in_vain(client: &mut Client, server: ServerId, number: u64) -> UnknownCall {
    let ticket = client.invoke(server, APPEND, &number.to_le_bytes());
    match client.reply(ticket.unwrap()) {
        Err(CallError::OutcomeUnknown { call, .. }) => call,
        other => panic!("not unknown: {other:?}"),
    }
}

fn settled(client: &mut Client, call: UnknownCall) -> Settled {
    until("outcome", || {
        let settled = client.settle(call).unwrap();
        (settled != Settled::UnderWay).then_some(settled)
    })
}

/// The host that leads, and the two others, which are killed.
fn without_followers(cluster: &mut Cluster, server: ServerId) -> (usize, Vec<usize>) {
    let leader = cluster.leader(server);
    let others: Vec<usize> = (0..3).filter(|host| *host != leader).collect();
    others.iter().for_each(|host| cluster.kill(*host));
    (leader, others)
}

/// The leader has the call in its log, and is in every quorum that can come about.
#[test]
fn a_call_that_was_given_up_and_is_executed_later_has_its_reply() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 0);
    let (_, others) = without_followers(&mut cluster, server);
    let call = append_in_vain(&mut client, server, 1);
    cluster.restart(others[0]);
    let Settled::Executed(reply) = settled(&mut client, call) else {
        panic!("the leader's log holds the call");
    };
    assert_eq!(
        (reply.raised, &*reply.body),
        (false, &2_u64.to_le_bytes()[..])
    );
    assert_eq!(all(&mut client, server), [0, 1]);
    // Whoever asks again hears the same, and nothing is executed twice.
    assert_eq!(client.settle(call), Ok(Settled::Executed(reply)));
    append(&mut client, server, 2);
    assert_eq!(all(&mut client, server), [0, 1, 2]);
}

/// The leader stands still with the call in its socket, and goes on when the call was given up.
#[test]
fn a_call_that_was_settled_as_never_executed_never_is() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 0);
    let (leader, others) = without_followers(&mut cluster, server);
    cluster.signal(leader, Signal::STOP);
    let call = append_in_vain(&mut client, server, 1);
    others.iter().for_each(|host| cluster.restart(*host));
    assert_eq!(settled(&mut client, call), Settled::Never);
    cluster.signal(leader, Signal::CONT);
    cluster.converged(server, 3);
    append(&mut client, server, 2);
    assert_eq!(client.settle(call), Ok(Settled::Never));
    assert_eq!(all(&mut client, server), [0, 2]);
}
