//! Tests that `ServerFailed` is returned only for calls that cannot have been executed, and that
//! rejected sessions are renewed.

use super::*;
use cmsl_base::identity::generation_of;

fn fails_plainly(session: &Session, ticket: Ticket) -> bool {
    matches!(
        session.outcome(ticket),
        Ok(Some((_, Err(CallError::ServerFailed(_)))))
    )
}

/// Returns a disconnected session with one call made by a server's method. `is_shared` is whether
/// an earlier leader or another replica may also have sent that call.
fn nested_call(is_shared: bool) -> (Session, Ticket) {
    let (mut session, mut out) = (session(), Vec::new());
    (0..3).for_each(|host| session.disconnected(HostId(host), at(0)));
    let ticket = session.invoke_as(SERVER, numbered(1, is_shared), Vec::new(), at(0), &mut out);
    assert_eq!(out, []);
    (session, ticket)
}

#[test]
fn shared_call_always_fails_with_unknown_outcome() {
    let refused = |session: &mut Session, why| {
        let (request, mut out) = (request(1), Vec::new());
        session.connected(HERE, at(1), &mut out);
        session.handle(HERE, ToClient::Refused { request, why }, at(2), &mut out);
    };
    let failures: [&dyn Fn(&mut Session); 4] = [
        &wait_in_vain,
        &|session| session.deleted(&[SERVER]),
        &|session| refused(session, Refusal::Deleted),
        &|session| refused(session, Refusal::StateLost),
    ];
    for (index, fail) in failures.into_iter().enumerate() {
        let (mut session, ticket) = nested_call(true);
        fail(&mut session);
        assert_eq!(unknown(&session, ticket), Some((request(1), 1)));
        let (mut session, ticket) = nested_call(false);
        fail(&mut session);
        // A later leader may still send the call. That makes its outcome unknown only if the called
        // server still exists, which is true only for `wait_in_vain` (index 0).
        assert_eq!(fails_plainly(&session, ticket), index > 0);
    }
}

#[test]
fn unsent_constructor_call_has_unknown_outcome() {
    let (mut session, mut out) = (session(), Vec::new());
    (0..3).for_each(|host| session.disconnected(HostId(host), at(0)));
    let ticket = invoke_as(&mut session, Kind::Construction, &mut out);
    wait_in_vain(&mut session);
    assert!(unknown(&session, ticket).is_some());
}

#[test]
fn every_host_is_tried_before_a_call_is_given_up() {
    let (mut session, mut out) = (session(), Vec::new());
    session.set_timeout(Duration::from_millis(100));
    let ticket = invoke(&mut session, &mut out);
    (1..100).for_each(|step| session.tick(at(step * 50), &mut out));
    let asked: BTreeSet<u16> = sent(&mut out).into_iter().map(|(host, ..)| host).collect();
    assert_eq!(asked, BTreeSet::from([0, 1, 2]));
    assert!(unknown(&session, ticket).is_some());
}

/// Redirects the first call, and then lets the leader reject its session.
fn redirected_and_expired(is_untaken: bool) -> (Session, Ticket, Vec<RequestId>) {
    let (mut session, mut out) = (session(), Vec::new());
    let ticket = invoke(&mut session, &mut out);
    let redirect = ToClient::Redirect {
        request: request(1),
        leader: Some(HostId(2)),
        hosts: Vec::new(),
        is_untaken,
    };
    session.handle(HERE, redirect, at(1), &mut out);
    out.clear();
    session.handle(HostId(2), expired(1), at(2), &mut out);
    invoke(&mut session, &mut out);
    (
        session,
        ticket,
        out.into_iter().filter_map(request_of).collect(),
    )
}

#[test]
fn expired_call_is_retried_only_if_no_replica_accepted_it() {
    let (session, ticket, sent) = redirected_and_expired(true);
    assert_eq!((session.outcome(ticket), sent.len()), (Ok(None), 2));
    let (session, ticket, sent) = redirected_and_expired(false);
    assert_eq!(unknown(&session, ticket), Some((request(1), 1)));
    // The next call uses a new session immediately.
    let [RequestId { session, sequence }] = sent[..] else {
        panic!("{sent:?}");
    };
    assert_eq!((generation_of(session), sequence), (40, 1));
}

#[test]
fn rejection_of_later_call_does_not_retry_earlier_one() {
    let (mut session, mut out) = (session(), Vec::new());
    invoke(&mut session, &mut out);
    invoke(&mut session, &mut out);
    out.clear();
    session.handle(HERE, expired(2), at(1), &mut out);
    assert_eq!(out, []);
}

/// `find` and `server` call the directory, whose id means nothing to the programmer.
#[test]
fn error_for_a_silent_directory_names_it() {
    for has_own_timeout in [false, true] {
        let (mut session, mut out) = (session(), Vec::new());
        let call = Call::encode(&[], &[b"find"]);
        let ticket = session.invoke(ServerId::DIRECTORY, Kind::Change, call, at(0), &mut out);
        if has_own_timeout {
            session.give_up(ServerId::DIRECTORY, Duration::from_secs(1), at(1_000));
        } else {
            (1..=220).for_each(|step| session.tick(at(50 * step), &mut out));
        }
        let (_, outcome) = session.outcome(ticket).unwrap().unwrap();
        let error = outcome.as_ref().unwrap_err().to_string();
        assert!(error.contains("the directory of servers "), "{error}");
    }
}
