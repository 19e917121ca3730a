//! The table of requests is bounded: sessions that were idle for longest are forgotten, and what
//! they repeat is refused with an error of its own, never run again; also after a restart.

use cmsl_laboratory::group::{Echo, Group};
use cmsl_runtime::protocol::Refusal;
use cmsl_runtime::protocol::executive::Config;

const REPLY_BYTES: usize = 1000;

/// What the client of a session hears of its request: how long the answer is, or why there is none.
fn ask(group: &mut Group<Echo>, session: u128, sequence: u64) -> Result<usize, Refusal> {
    group.request(0, session, sequence, &[0; REPLY_BYTES]);
    let (_, answer) = group.answers.pop().expect("it is answered");
    answer.map(|reply| reply.len())
}

/// Lets sessions come until the first is forgotten, and shows that nothing of it is run again.
fn the_first_session_is_forgotten(settings: impl Fn(&mut Config)) {
    let mut alone = Group::<Echo>::new(1, 7, |_, config| settings(config)).started();
    for session in 1..=4 {
        assert_eq!(ask(&mut alone, session, 1), Ok(REPLY_BYTES));
    }
    for _ in 0..2 {
        // Repeated, and gone on with: whether it ran is not known any more, so it is not run.
        assert_eq!(ask(&mut alone, 1, 1), Err(Refusal::UnknownSession));
        assert_eq!(ask(&mut alone, 1, 2), Err(Refusal::UnknownSession));
        // The latest is remembered, and gets the answer that it got.
        assert_eq!(ask(&mut alone, 4, 1), Ok(REPLY_BYTES));
        assert_eq!(alone.status(0).unwrap().committed.0, 4);
        alone.start(0);
    }
    assert_eq!(ask(&mut alone, 5, 1), Ok(REPLY_BYTES));
    assert_eq!(alone.status(0).unwrap().committed.0, 5);
}

#[test]
fn too_many_sessions_are_forgotten() {
    the_first_session_is_forgotten(|config| config.sessions.count = 3);
}

#[test]
fn a_session_goes_on_after_its_answer_was_dropped() {
    let settings = |_, config: &mut Config| config.sessions.bytes = 3 * REPLY_BYTES;
    let mut alone = Group::<Echo>::new(1, 7, settings).started();
    for session in 1..=4 {
        assert_eq!(ask(&mut alone, session, 1), Ok(REPLY_BYTES));
    }
    assert_eq!(ask(&mut alone, 1, 1), Err(Refusal::Trimmed));
    assert_eq!(ask(&mut alone, 1, 2), Ok(REPLY_BYTES));
}
