//! Tests of the session state machine, with scripted kernel responses.

mod doubt;

use super::*;
use crate::call::Call;
use crate::message::{Awaited, Refusal, ToClient};
use cmsl_protocol::RequestId;

const SERVER: ServerId = ServerId(7);
const HERE: HostId = HostId(0);

fn at(ms: u64) -> Time {
    Time::ZERO + Duration::from_millis(ms)
}

/// Returns a session that is connected to three hosts.
fn session() -> Session {
    let mut session = Session::new(1 << 64, Duration::from_secs(10), at(0));
    session.set_hosts(HERE, vec![HERE, HostId(1), HostId(2)]);
    (0..3).for_each(|host| session.connected(HostId(host), at(0), &mut Vec::new()));
    session
}

fn invoke(session: &mut Session, out: &mut Vec<Outgoing>) -> Ticket {
    invoke_as(session, Kind::Change, out)
}

fn invoke_as(session: &mut Session, kind: Kind, out: &mut Vec<Outgoing>) -> Ticket {
    session.invoke(SERVER, kind, Call::encode(&[], &[b"call"]), at(0), out)
}

fn request(sequence: u64) -> ServerRequest {
    ServerRequest {
        server: SERVER,
        id: RequestId {
            session: 1 << 64,
            sequence,
        },
    }
}

/// Drains the sent requests as (host, sequence number, acknowledged number).
fn sent(out: &mut Vec<Outgoing>) -> Vec<(u16, u64, u64)> {
    out.drain(..)
        .filter_map(|(to, message)| match message {
            ToKernel::Request {
                request,
                acknowledged,
                ..
            } => Some((to.0, request.id.sequence, acknowledged)),
            _ => None,
        })
        .collect()
}

fn reply(seq: u64) -> ToClient {
    ToClient::Reply {
        request: request(seq),
        reply: vec![0, 42],
        receipt: None,
    }
}

fn expired(sequence: u64) -> ToClient {
    ToClient::Expired {
        request: request(sequence),
        generation: 40,
    }
}

/// Returns the session id and sequence number for the first call that a server's method makes in a
/// session.
fn numbered(session: u128, is_shared: bool) -> Numbered {
    Numbered {
        session: session << 64,
        sequence: 1,
        acknowledged: 0,
        is_shared,
    }
}

fn redirect(seq: u64, leader: Option<u16>) -> ToClient {
    ToClient::Redirect {
        request: request(seq),
        leader: leader.map(HostId),
        hosts: vec![HERE, HostId(1), HostId(2)],
        is_untaken: false,
    }
}

#[test]
fn redirect_moves_all_requests_in_order() {
    let (mut session, mut out) = (session(), Vec::new());
    let tickets: Vec<Ticket> = (0..3).map(|_| invoke(&mut session, &mut out)).collect();
    assert_eq!(sent(&mut out), [(0, 1, 0), (0, 2, 0), (0, 3, 0)]);
    for seq in 1..=3 {
        session.handle(HERE, redirect(seq, Some(2)), at(1), &mut out);
    }
    assert_eq!(sent(&mut out), [(2, 1, 0), (2, 2, 0), (2, 3, 0)]);
    session.handle(HostId(2), reply(2), at(2), &mut out);
    session.handle(HostId(2), reply(1), at(2), &mut out);
    let arrival = |ticket| session.outcome(ticket).unwrap().unwrap().0;
    assert!(arrival(tickets[1]) < arrival(tickets[0]));
    assert!(session.outcome(tickets[2]).unwrap().is_none());
    invoke(&mut session, &mut out);
    assert_eq!(sent(&mut out), [(2, 4, 2)]);
}

#[test]
fn window_shrinks_when_server_is_overloaded() {
    let (mut session, mut out) = (session(), Vec::new());
    for _ in 0..17 {
        invoke(&mut session, &mut out);
    }
    out.clear();
    for seq in 3..=17 {
        let refused = ToClient::Unknown {
            request: request(seq),
        };
        session.handle(HERE, refused, at(1), &mut out);
    }
    session.tick(at(10), &mut out);
    let numbers = |out: &mut Vec<Outgoing>| -> Vec<u64> {
        sent(out).into_iter().map(|(_, number, _)| number).collect()
    };
    assert_eq!(numbers(&mut out), (1..=8).collect::<Vec<u64>>());
    for seq in 1..=7 {
        session.handle(HERE, reply(seq), at(11), &mut out);
        assert_eq!(numbers(&mut out), [seq + 8]);
    }
    // A full window was answered, so the window grows by one.
    session.handle(HERE, reply(8), at(12), &mut out);
    assert_eq!(numbers(&mut out), [16, 17]);
}

#[test]
fn call_outside_the_window_waits_for_the_oldest_request() {
    let (mut session, mut out) = (session(), Vec::new());
    for _ in 0..4 {
        invoke(&mut session, &mut out);
    }
    let refused = ToClient::Unknown {
        request: request(3),
    };
    session.handle(HERE, refused, at(1), &mut out);
    session.tick(at(10), &mut out);
    let pending = session.pending_calls(&|_| true);
    let obstacles: Vec<Awaited> = pending.iter().map(|it| it.obstacle).collect();
    let oldest = request(1).id;
    let expected = [
        Awaited::Request(oldest),
        Awaited::Request(request(2).id),
        Awaited::Behind(oldest, 3),
        Awaited::Behind(oldest, 4),
    ];
    assert_eq!(obstacles, expected);
}

#[test]
fn lost_connection_resends_requests_to_another_host() {
    let (mut session, mut out) = (session(), Vec::new());
    invoke(&mut session, &mut out);
    invoke(&mut session, &mut out);
    out.clear();
    session.disconnected(HERE, at(5));
    session.tick(at(10), &mut out);
    assert_eq!(sent(&mut out), [(1, 1, 0), (1, 2, 0)]);
}

#[test]
fn server_is_found_after_all_replicas_moved() {
    let (mut session, mut out) = (session(), Vec::new());
    let before = ToClient::Redirect {
        request: request(1),
        leader: None,
        hosts: vec![HERE],
        is_untaken: true,
    };
    invoke(&mut session, &mut out);
    session.handle(HERE, before, at(1), &mut out);
    session.disconnected(HERE, at(2));
    out.clear();
    for step in 1..10 {
        session.tick(at(step * 100), &mut out);
        session.disconnected(HERE, at(step * 100));
    }
    let asked: Vec<u16> = sent(&mut out).into_iter().map(|(to, ..)| to).collect();
    assert!(asked.contains(&1) && asked.contains(&2), "{asked:?}");
}

#[test]
fn slow_server_is_probed_and_does_not_time_out() {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = invoke(&mut session, &mut out);
    out.clear();
    for step in 1..300 {
        let now = at(step * 100);
        session.tick(now, &mut out);
        if out
            .drain(..)
            .any(|(_, message)| matches!(message, ToKernel::Probe { .. }))
        {
            session.handle(
                HERE,
                ToClient::Working {
                    request: request(1),
                },
                now,
                &mut out,
            );
        }
    }
    assert!(session.outcome(ticket).unwrap().is_none());
}

#[test]
fn a_server_without_a_leader_fails_after_the_configured_time() {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = invoke(&mut session, &mut out);
    let mut failed_at = None;
    for step in 1..200 {
        let now = at(step * 100);
        session.tick(now, &mut out);
        for (to, message) in std::mem::take(&mut out) {
            if matches!(message, ToKernel::Request { .. }) {
                session.handle(to, redirect(1, None), now, &mut Vec::new());
            }
        }
        if session.outcome(ticket).unwrap().is_some() {
            failed_at.get_or_insert(step * 100);
        }
    }
    assert_eq!(failed_at, Some(10_100));
    // The request was sent, so it may be executed.
    assert_eq!(unknown(&session, ticket), Some((request(1), 1)));
    // Later requests use a new session, so that the server keeps the replies of this one.
    invoke(&mut session, &mut out);
    session.tick(at(20_000), &mut out);
    let sessions: Vec<RequestId> = out.drain(..).filter_map(request_of).collect();
    assert!(!sessions.is_empty());
    for id in sessions {
        assert!(id.session > 1 << 64 && id.sequence == 1, "{id:?}");
    }
}

/// If the outcome is unknown, returns the request and the oldest unanswered sequence number.
fn unknown(session: &Session, ticket: Ticket) -> Option<(ServerRequest, u64)> {
    match session.outcome(ticket).unwrap().unwrap().1 {
        Err(CallError::OutcomeUnknown { call, .. }) => Some((call.request, call.since)),
        _ => None,
    }
}

fn request_of((_, message): Outgoing) -> Option<RequestId> {
    match message {
        ToKernel::Request { request, .. } => Some(request.id),
        _ => None,
    }
}

/// Disconnects all hosts and advances the time beyond the timeout.
fn wait_in_vain(session: &mut Session) {
    (0..3).for_each(|host| session.disconnected(HostId(host), at(1)));
    (1..200).for_each(|step| session.tick(at(step * 100), &mut Vec::new()));
}

#[test]
fn unsent_request_fails_with_known_outcome() {
    let (mut session, mut out) = (session(), Vec::new());
    (0..3).for_each(|host| session.disconnected(HostId(host), at(0)));
    let ticket = invoke(&mut session, &mut out);
    wait_in_vain(&mut session);
    assert!(out.is_empty());
    let outcome = session.outcome(ticket).unwrap().unwrap().1;
    assert!(matches!(outcome, Err(CallError::ServerFailed(_))));
    // The failed request was never sent, so the next request reuses its sequence number.
    session.connected(HERE, at(20_000), &mut out);
    invoke(&mut session, &mut out);
    session.tick(at(20_100), &mut out);
    assert!(
        out.drain(..)
            .filter_map(request_of)
            .all(|id| id == request(1).id)
    );
}

#[test]
fn a_call_is_settled_under_its_own_number() {
    for (how, settled) in [(0, true), (2, false)] {
        let (mut session, mut out) = (session(), Vec::new());
        let ticket = invoke(&mut session, &mut out);
        wait_in_vain(&mut session);
        out.clear();
        let (call, since) = unknown(&session, ticket).unwrap();
        session.connected(HERE, at(20_000), &mut out);
        let again = session.settle(call, since - 1, b"nothing".to_vec(), at(20_000), &mut out);
        session.tick(at(20_100), &mut out);
        assert!(out.drain(..).filter_map(request_of).all(|id| id == call.id));
        let reply = ToClient::Reply {
            request: call,
            reply: vec![how, 42],
            receipt: None,
        };
        session.handle(HERE, reply, at(20_101), &mut out);
        let outcome = session.outcome(again).unwrap().unwrap().1.clone();
        let Ok(reply) = outcome else {
            assert_eq!((outcome, settled), (Err(CallError::Never), false));
            continue;
        };
        assert!(settled);
        // The ticket of the original call gets the reply too.
        session.common.tickets.mark_settled(call, &reply);
        assert_eq!(session.outcome(ticket).unwrap().unwrap().1, &Ok(reply));
    }
}

#[test]
fn settling_a_call_leaves_others_of_its_session_in_flight() {
    let (mut session, mut out) = (session(), Vec::new());
    let before = invoke(&mut session, &mut out);

    let settled = session.settle(request(2), 0, b"nothing".to_vec(), at(1), &mut out);
    session.handle(HERE, reply(2), at(2), &mut out);
    assert!(session.outcome(settled).unwrap().is_some());
    session.end_settling();
    session.handle(HERE, reply(1), at(3), &mut out);
    assert!(session.outcome(before).unwrap().is_some());
}

#[test]
fn request_interrupted_by_deletion_has_unknown_outcome() {
    for (why, is_unknown) in [(Refusal::Deleted, false), (Refusal::Interrupted, true)] {
        let (mut session, mut out) = (session(), Vec::new());
        let ticket = invoke(&mut session, &mut out);
        let refused = ToClient::Refused {
            request: request(1),
            why,
        };
        session.handle(HERE, refused, at(1), &mut out);
        assert_eq!(unknown(&session, ticket).is_some(), is_unknown);
    }
}

#[test]
fn idle_time_does_not_count_toward_timeout() {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = invoke(&mut session, &mut out);
    session.tick(at(60_000), &mut out);
    assert!(session.outcome(ticket).unwrap().is_none());
}

#[test]
fn a_forgotten_request_is_still_sent_and_its_reply_dropped() {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = invoke(&mut session, &mut out);
    session.forget(ticket);
    session.handle(HERE, reply(1), at(1), &mut out);
    assert_eq!(
        session.outcome(ticket).err(),
        Some(CallError::UnknownTicket)
    );
    assert_eq!(session.due(), None);
}

#[test]
fn calls_to_server_deleted_by_this_session_fail_immediately() {
    let (mut session, mut out) = (session(), Vec::new());
    let before = invoke(&mut session, &mut out);
    session.deleted(&[SERVER]);
    let after = invoke(&mut session, &mut Vec::new());
    for ticket in [before, after] {
        assert!(session.outcome(ticket).unwrap().unwrap().1.is_err());
    }
}

#[test]
fn session_stays_ahead_of_a_server_that_it_has_deleted() {
    let mut session = session();
    assert!(!session.is_ahead_of(SERVER));
    session.deleted(&[SERVER]);
    assert!(session.is_ahead_of(SERVER));
}

/// Returns the sequence number of the n-th read.
fn read(number: u64) -> u64 {
    RequestId::READS + number
}

fn answered(session: &Session, tickets: &[Ticket]) -> Vec<bool> {
    tickets
        .iter()
        .map(|ticket| session.outcome(*ticket).unwrap().is_some())
        .collect()
}

#[test]
fn changes_wait_until_the_reads_before_them_are_answered() {
    let (mut session, mut out) = (session(), Vec::new());
    let kinds = [Kind::Read, Kind::Read, Kind::Change, Kind::Read];
    let tickets = kinds.map(|kind| invoke_as(&mut session, kind, &mut out));
    assert_eq!(sent(&mut out), [(0, read(1), 0), (0, read(2), 0)]);
    session.handle(HERE, reply(read(1)), at(1), &mut out);
    assert_eq!(sent(&mut out), []);
    session.handle(HERE, reply(read(2)), at(1), &mut out);
    // A read behind a pending write is numbered like a write, so that it runs after that write.
    assert_eq!(sent(&mut out), [(0, 1, 0), (0, 2, 0)]);
    session.handle(HERE, reply(1), at(1), &mut out);
    session.handle(HERE, reply(2), at(1), &mut out);
    assert_eq!(answered(&session, &tickets), [true; 4]);
    invoke_as(&mut session, Kind::Read, &mut out);
    assert_eq!(sent(&mut out), [(0, read(3), 2)]);
}

#[test]
fn read_after_unanswered_change_is_sequenced() {
    let (mut session, mut out) = (session(), Vec::new());
    invoke(&mut session, &mut out);
    invoke_as(&mut session, Kind::Read, &mut out);
    assert_eq!(sent(&mut out), [(0, 1, 0), (0, 2, 0)]);
}

#[test]
fn late_answers_to_reads_that_were_sent_again_are_ignored() {
    let (mut session, mut out) = (session(), Vec::new());
    let tickets = [(); 2].map(|()| invoke_as(&mut session, Kind::Read, &mut out));
    session.handle(HERE, redirect(read(1), Some(2)), at(1), &mut out);
    let again = [
        (0, read(1), 0),
        (0, read(2), 0),
        (2, read(3), 0),
        (2, read(4), 0),
    ];
    assert_eq!(sent(&mut out), again);
    session.handle(HERE, reply(read(2)), at(2), &mut out);
    // A reply that overtakes the reply to the first read is ignored too.
    session.handle(HostId(2), reply(read(4)), at(2), &mut out);
    assert_eq!(answered(&session, &tickets), [false, false]);
    session.handle(HostId(2), reply(read(3)), at(3), &mut out);
    session.handle(HostId(2), reply(read(4)), at(3), &mut out);
    assert_eq!(answered(&session, &tickets), [true, true]);
}

#[test]
fn read_that_needs_command_is_sequenced_in_program_order() {
    let (mut session, mut out) = (session(), Vec::new());
    let kinds = [Kind::Read, Kind::Read, Kind::Read, Kind::Change];
    let tickets = kinds.map(|kind| invoke_as(&mut session, kind, &mut out));
    out.clear();
    let refusal = ToClient::Refused {
        request: request(read(2)),
        why: Refusal::NeedsCommand,
    };
    session.handle(HERE, refusal, at(1), &mut out);
    session.handle(HERE, reply(read(3)), at(1), &mut out);
    assert_eq!(sent(&mut out), []);
    session.handle(HERE, reply(read(1)), at(1), &mut out);
    assert_eq!(answered(&session, &tickets), [true, false, false, false]);
    assert_eq!(sent(&mut out), [(0, 1, 0), (0, 2, 0), (0, 3, 0)]);
    for seq in 1..=3 {
        session.handle(HERE, reply(seq), at(2), &mut out);
    }
    assert_eq!(answered(&session, &tickets), [true; 4]);
}

#[test]
fn reads_and_held_requests_fail_without_leader() {
    let (mut session, mut out) = (session(), Vec::new());
    let kinds = [Kind::Read, Kind::Change];
    let tickets = kinds.map(|kind| invoke_as(&mut session, kind, &mut out));
    (1..200).for_each(|step| session.tick(at(step * 100), &mut out));
    assert_eq!(answered(&session, &tickets), [true, true]);
}

/// `settle` asks whether a call was executed. If it times out, a later attempt may still succeed.
#[test]
fn outcome_stays_unknown_if_server_is_unreachable() {
    let (mut session, mut out) = (session(), Vec::new());
    (0..3).for_each(|host| session.disconnected(HostId(host), at(0)));
    let mut foreign = request(3);
    foreign.id.session = 5;
    let ticket = session.settle(foreign, 2, b"nothing".to_vec(), at(0), &mut out);
    wait_in_vain(&mut session);
    assert!(out.is_empty());
    assert!(unknown(&session, ticket).is_some());
}

/// Unlike a client program, a server method reuses its session after an unknown outcome. A `settle`
/// and a later call can then be in flight together, and each must get its own reply.
#[test]
fn replies_after_a_settled_call_go_to_their_own_requests() {
    let (mut session, mut out) = (session(), Vec::new());
    let call = b"nothing".to_vec();
    let settled = session.settle(request(1), 0, call.clone(), at(0), &mut out);
    let second = Numbered {
        sequence: 2,
        acknowledged: 1,
        ..numbered(1, false)
    };
    let later = session.invoke_as(SERVER, second, call, at(0), &mut out);
    for seq in [2, 1] {
        session.handle(HERE, reply(seq), at(1), &mut out);
    }
    assert_eq!(answered(&session, &[settled, later]), [true, true]);
}

#[test]
fn expired_session_is_renewed() {
    let (mut session, mut out) = (session(), Vec::new());
    let tickets = [(); 2].map(|()| invoke(&mut session, &mut out));
    out.clear();

    session.handle(HERE, expired(1), at(1), &mut out);
    // Responses for the previous session are ignored.
    session.handle(HERE, expired(2), at(1), &mut out);
    let sent: Vec<RequestId> = out.drain(..).filter_map(request_of).collect();
    assert_eq!(sent.len(), 2);
    for id in sent {
        assert!(id.session > 1 << 64, "{id:?}");
        let request = ServerRequest { server: SERVER, id };
        let reply = vec![0, 42];
        session.handle(
            HERE,
            ToClient::Reply {
                request,
                reply,
                receipt: None,
            },
            at(2),
            &mut out,
        );
    }
    assert_eq!(answered(&session, &tickets), [true, true]);
}

/// Calls that an earlier method invoked without waiting survive a change of session.
#[test]
fn calls_of_old_and_new_session_are_both_answered() {
    let (mut session, mut out) = (session(), Vec::new());
    let call = b"call".to_vec();
    let before = session.invoke_as(SERVER, numbered(1, false), call.clone(), at(0), &mut out);
    let after = session.invoke_as(SERVER, numbered(2, false), call, at(0), &mut out);
    let sent: Vec<RequestId> = out.drain(..).filter_map(request_of).collect();
    assert_eq!(sent.len(), 2);
    for id in sent {
        let request = ServerRequest { server: SERVER, id };
        let reply = vec![0, 42];
        session.handle(
            HERE,
            ToClient::Reply {
                request,
                reply,
                receipt: None,
            },
            at(1),
            &mut out,
        );
    }
    assert_eq!(answered(&session, &[before, after]), [true, true]);
}

#[test]
fn direct_read_fails_instead_of_becoming_a_command() {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = session.read_directly(SERVER, Vec::new(), at(0), &mut out);
    let Some((_, ToKernel::Request { request, .. })) = out.pop() else {
        panic!("the read should be sent");
    };
    let why = Refusal::NeedsCommand;
    session.handle(HERE, ToClient::Refused { request, why }, at(1), &mut out);
    assert_eq!(out, []);
    assert!(matches!(session.outcome(ticket), Ok(Some((_, Err(_))))));
}
