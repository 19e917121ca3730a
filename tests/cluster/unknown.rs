//! Calls that timed out with an unknown outcome. `settle` determines the outcome later, and its
//! answer is final.

use crate::harness::{APPEND, Cluster, all, append, with_ledger};
use cmsl_harness::until;
use cmsl_runtime::client::{CallError, Client, Settled, UnknownCall};
use cmsl_runtime::identity::ServerId;
use rustix::process::Signal;

/// Appends a number while the server is unavailable, and returns the timed-out call.
fn append_in_vain(client: &mut Client, server: ServerId, number: u64) -> UnknownCall {
    let ticket = client.invoke(server, APPEND, &number.to_le_bytes());
    match client.reply(ticket.unwrap()) {
        Err(CallError::OutcomeUnknown { call, .. }) => call,
        other => panic!("expected an unknown outcome: {other:?}"),
    }
}

fn settled(client: &mut Client, call: UnknownCall) -> Settled {
    until("outcome", || {
        let settled = client.settle(call).unwrap();
        (settled != Settled::UnderWay).then_some(settled)
    })
}

/// Kills both followers. Returns the leader's host and the followers' hosts.
fn without_followers(cluster: &mut Cluster, server: ServerId) -> (usize, Vec<usize>) {
    let leader = cluster.leader(server);
    let others: Vec<usize> = (0..3).filter(|host| *host != leader).collect();
    others.iter().for_each(|host| cluster.kill(*host));
    (leader, others)
}

/// The leader has the call in its log, and is part of the only possible quorum.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_timed_out_call_that_is_executed_later_settles_with_its_reply() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 0);
    let (_, others) = without_followers(&mut cluster, server);
    let call = append_in_vain(&mut client, server, 1);
    cluster.restart(others[0]);
    let Settled::Executed(reply) = settled(&mut client, call) else {
        panic!("the call is in the leader's log, so it must be executed");
    };
    assert_eq!(
        (reply.raised, &*reply.body),
        (false, &2_u64.to_le_bytes()[..])
    );
    assert_eq!(all(&mut client, server), [0, 1]);
    // Settling again returns the same reply, and does not execute the call again.
    assert_eq!(client.settle(call), Ok(Settled::Executed(reply)));
    append(&mut client, server, 2);
    assert_eq!(all(&mut client, server), [0, 1, 2]);
}

/// The leader is paused with the call in its socket buffer, and resumes after the call is settled.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_call_settled_as_never_executed_is_never_executed() {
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
