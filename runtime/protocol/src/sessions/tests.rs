//! Tests of retries, session eviction and the admission of new sessions.

use super::*;

fn entry(session: u128, sequence: u64, acknowledged: u64) -> Answer {
    Answer {
        id: RequestId { session, sequence },
        acknowledged,
        reply: Bytes::from(sequence.to_le_bytes()),
    }
}

fn at_most(count: usize) -> SessionLimits {
    SessionLimits {
        count,
        bytes: usize::MAX,
    }
}

fn id(session: u128, sequence: u64) -> RequestId {
    RequestId { session, sequence }
}

#[test]
fn retry_gets_the_original_reply_until_it_is_acknowledged() {
    let mut table = Sessions::default();
    table.enter(
        LogIndex(1),
        &entry(7, 1, 0),
        at_most(10),
        Eviction::Sessions,
    );
    let answer = Known::Answered(Bytes::from(1u64.to_le_bytes()));
    assert_eq!(table.lookup(id(7, 1), 0), answer);
    assert_eq!(table.lookup(id(7, 2), 0), Known::New { executed: 1 });
    table.enter(
        LogIndex(2),
        &entry(7, 2, 1),
        at_most(10),
        Eviction::Sessions,
    );
    assert_eq!(table.lookup(id(7, 1), 0), Known::Trimmed);
}

#[test]
fn abandoned_request_is_never_run_later() {
    let mut table = Sessions::default();
    table.enter(
        LogIndex(1),
        &entry(7, 3, 2),
        at_most(10),
        Eviction::Sessions,
    );
    assert_eq!(table.lookup(id(7, 2), 0), Known::Trimmed);
}

#[test]
fn evicted_session_cannot_be_reopened() {
    let mut table = Sessions::default();
    table.enter(LogIndex(1), &entry(5, 1, 0), at_most(2), Eviction::Sessions);
    table.enter(LogIndex(2), &entry(7, 1, 0), at_most(2), Eviction::Sessions);
    table.enter(LogIndex(3), &entry(9, 1, 0), at_most(2), Eviction::Sessions);
    assert_eq!(table.sessions.len(), 2);
    assert_eq!(table.lookup(id(5, 1), 0), Known::UnknownSession);
    assert_eq!(table.lookup(id(8, 1), 0), Known::New { executed: 0 });
}

#[test]
fn lookup_distinguishes_finished_requests_from_new_ones() {
    let mut table = Sessions::default();
    let new = |executed| Known::New { executed };
    assert_eq!(table.lookup(id(7, 0), 0), Known::Trimmed);
    assert_eq!(table.lookup(id(7, 3), 3), Known::Trimmed);
    assert_eq!(table.lookup(id(7, 4), 3), new(0));
    table.enter(
        LogIndex(1),
        &entry(7, 4, 2),
        at_most(10),
        Eviction::Sessions,
    );
    for sequence in [1, 2, 3] {
        assert_eq!(table.lookup(id(7, sequence), 0), Known::Trimmed);
    }
    let answer = Known::Answered(Bytes::from(4u64.to_le_bytes()));
    assert_eq!(table.lookup(id(7, 4), 0), answer);
    assert_eq!(table.lookup(id(7, 4), 4), Known::Trimmed);
    assert_eq!(table.lookup(id(7, 5), 4), new(4));
    // Entering the same execution again has no effect.
    let before = table.clone();
    table.enter(
        LogIndex(1),
        &entry(7, 4, 2),
        at_most(10),
        Eviction::Sessions,
    );
    assert_eq!(table, before);
}

/// The least recently used eighth of the sessions is evicted at once, which frees their replies.
#[test]
fn least_recently_used_sessions_are_evicted_first() {
    let mut table = Sessions::default();
    for session in 1..=16 {
        let number = LogIndex(session as u64);
        table.enter(
            number,
            &entry(session, 1, 0),
            at_most(16),
            Eviction::Sessions,
        );
    }
    table.enter(
        LogIndex(17),
        &entry(1, 2, 0),
        at_most(16),
        Eviction::Sessions,
    );
    assert_eq!(table.sessions.len(), 16);
    table.enter(
        LogIndex(18),
        &entry(17, 1, 0),
        at_most(16),
        Eviction::Sessions,
    );
    let left: Vec<u128> = table.sessions.keys().copied().collect();
    let expected: Vec<u128> = [1].into_iter().chain(4..=17).collect();
    assert_eq!(left, expected);
    assert_eq!(table.bytes, 16 * 8);
    assert_eq!(table.lookup(id(3, 2), 0), Known::UnknownSession);
    // A remaining session may have a lower id than an evicted one.
    assert_eq!(table.lookup(id(1, 3), 0), Known::New { executed: 2 });
}

#[test]
fn replies_stay_within_size_limit_except_for_the_latest_session() {
    let limits = SessionLimits {
        count: 10,
        bytes: 16,
    };
    let mut table = Sessions::default();
    let mut sessions = |number, session, sequence| {
        table.enter(
            LogIndex(number),
            &entry(session, sequence, 0),
            limits,
            Eviction::Sessions,
        );
        (table.sessions.len(), table.bytes)
    };
    assert_eq!(sessions(1, 5, 1), (1, 8));
    assert_eq!(sessions(2, 6, 1), (2, 16));
    assert_eq!(sessions(3, 7, 1), (2, 16));
    assert_eq!(sessions(4, 7, 2), (1, 16));
    assert_eq!(sessions(5, 7, 3), (1, 24));
    table.enter(LogIndex(6), &entry(7, 4, 2), limits, Eviction::Sessions);
    assert_eq!(table.bytes, 16);
}

#[test]
fn table_round_trips_through_its_encoding() {
    let mut table = Sessions::default();
    table.enter(LogIndex(1), &entry(5, 1, 0), at_most(1), Eviction::Sessions);
    table.enter(LogIndex(2), &entry(7, 1, 0), at_most(1), Eviction::Sessions);
    assert_eq!(Sessions::from_bytes(&table.to_bytes()), Ok(table));
    let empty = Sessions::default();
    // An empty table of release 0.2.0.
    assert_eq!(Sessions::from_bytes(&[0; Sessions::BYTES_MIN]), Ok(empty));
}

fn program(generation: u64) -> u128 {
    Caller::Program.session(generation, 77)
}

fn is_admitted(table: &Sessions, session: u128) -> bool {
    table.lookup(id(session, 9), 8) != Known::UnknownSession
}

/// Returns a table that has recorded one call from each of the sessions.
fn table_of(sessions: &[u128], limits: SessionLimits) -> Sessions {
    let mut table = Sessions::default();
    for (number, session) in (1..).zip(sessions) {
        table.enter(
            LogIndex(number),
            &entry(*session, 1, 0),
            limits,
            Eviction::Replies,
        );
    }
    Sessions::from_bytes(&table.to_bytes()).unwrap()
}

#[test]
fn a_session_outlives_its_dropped_replies() {
    let limits = SessionLimits {
        count: 10,
        bytes: 16,
    };
    let table = table_of(&[1, 2, 3].map(program), limits);
    assert_eq!(table.lookup(id(program(1), 1), 0), Known::Trimmed);
    assert_eq!(
        table.lookup(id(program(1), 2), 1),
        Known::New { executed: 1 }
    );
    assert!(matches!(
        table.lookup(id(program(3), 1), 0),
        Known::Answered(_)
    ));
}

#[test]
fn ticks_share_one_session_until_a_restore() {
    let own = |table: &Sessions| {
        cmsl_base::identity::own_session(table.next_generation(Caller::Server), 0)
    };
    let mut table = Sessions::default();
    let first = own(&table);
    table.enter(
        LogIndex(1),
        &entry(first, 1, 0),
        at_most(10),
        Eviction::Replies,
    );
    assert_eq!(own(&table), first);
    table.end(EndedSessions::All(0));
    assert!(is_admitted(&table, own(&table)));
}

#[test]
fn next_generation_is_admitted_after_any_eviction() {
    let table = table_of(&[1 << 50, 2, 3].map(program), at_most(2));
    assert!(!is_admitted(&table, program(1 << 50)));
    assert!(is_admitted(
        &table,
        program(table.next_generation(Caller::Program))
    ));
}

#[test]
fn callers_of_one_kind_do_not_lock_out_those_of_another() {
    let (future, server) = (
        u128::from(i64::MAX.unsigned_abs()) << 64,
        Caller::Server.session(1, 5),
    );
    let table = table_of(&[server, future, program(5), program(6)], at_most(2));
    assert!(!is_admitted(&table, future));
    assert!(is_admitted(&table, program(1)));
    assert!(matches!(table.lookup(id(server, 1), 0), Known::Answered(_)));
}

#[test]
fn a_restore_ends_old_sessions_and_admits_new_ones() {
    let server = Caller::Server.session(4, 5);
    let mut table = table_of(&[server, program(7)], at_most(10));
    table.end(EndedSessions::All(8));
    for old in [server, program(7), program(1_000_000)] {
        assert!(!is_admitted(&table, old));
    }
    assert!(is_admitted(&table, Caller::Server.session(4, 6)));
    assert!(is_admitted(
        &table,
        program(table.next_generation(Caller::Program))
    ));
}
