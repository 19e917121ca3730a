//! Tests the limits of the session table. The sessions that have been idle longest are evicted.
//! Their retries are refused with a distinct error and never executed again, even after a restart.

use cmsl_laboratory::group::{Echo, Group};
use cmsl_runtime::protocol::Refusal;
use cmsl_runtime::protocol::executive::Config;

const REPLY_BYTES: usize = 1000;

/// Makes a request, and returns the length of the reply or the refusal.
fn ask(group: &mut Group<Echo>, session: u128, sequence: u64) -> Result<usize, Refusal> {
    group.request(0, session, sequence, &[0; REPLY_BYTES]);
    let (_, answer) = group
        .answers
        .pop()
        .expect("a group of one replies immediately");
    answer.map(|reply| reply.len())
}

/// Opens sessions until the first is evicted, and checks that none of its requests is executed
/// afterwards.
fn the_first_session_is_forgotten(settings: impl Fn(&mut Config)) {
    let mut alone = Group::<Echo>::new(1, 7, |_, config| settings(config)).started();
    for session in 1..=4 {
        assert_eq!(ask(&mut alone, session, 1), Ok(REPLY_BYTES));
    }
    for _ in 0..2 {
        // Neither a retry nor a new request is executed: the replica can no longer determine
        // whether it has already run.
        assert_eq!(ask(&mut alone, 1, 1), Err(Refusal::UnknownSession));
        assert_eq!(ask(&mut alone, 1, 2), Err(Refusal::UnknownSession));
        // The newest session is still in the table and gets its stored reply.
        assert_eq!(ask(&mut alone, 4, 1), Ok(REPLY_BYTES));
        assert_eq!(alone.status(0).unwrap().committed.0, 4);
        alone.start(0);
    }
    assert_eq!(ask(&mut alone, 5, 1), Ok(REPLY_BYTES));
    assert_eq!(alone.status(0).unwrap().committed.0, 5);
}

#[test]
fn oldest_session_is_evicted_at_the_session_limit() {
    the_first_session_is_forgotten(|config| config.settings.sessions.count = 3);
}

#[test]
fn session_continues_after_its_reply_is_evicted() {
    let settings = |_, config: &mut Config| config.settings.sessions.bytes = 3 * REPLY_BYTES;
    let mut alone = Group::<Echo>::new(1, 7, settings).started();
    for session in 1..=4 {
        assert_eq!(ask(&mut alone, session, 1), Ok(REPLY_BYTES));
    }
    assert_eq!(ask(&mut alone, 1, 1), Err(Refusal::Trimmed));
    assert_eq!(ask(&mut alone, 1, 2), Ok(REPLY_BYTES));
}
