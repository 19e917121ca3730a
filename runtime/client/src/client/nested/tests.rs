//! Tests of recording and replaying method executions.

use super::numbers::{LEGACY_LIFETIME, SERVERS_MAX};
use super::*;
use cmsl_base::identity::Caller;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;

/// A stand-in for the journal, which accepts and stores every step (journal entry).
#[derive(Default)]
struct Open(Mutex<Vec<Step>>);

impl Gate for Open {
    fn commit(&self, step: Step) -> bool {
        self.0.lock().push(step);
        true
    }

    fn is_closed(&self) -> bool {
        false
    }
}

fn begin(journaled: Option<Journaled>) -> Nested {
    Nested::begin(journaled, 7, Arc::<Open>::default()).unwrap()
}

/// Returns the journal that results from these steps.
fn told(steps: &[&Step]) -> Journaled {
    let calls = steps.iter().flat_map(|step| step.calls.iter().copied());
    Journaled {
        session: 7,
        last: Arc::new(calls.collect()),
        recorded_values: steps
            .iter()
            .map(|step| Arc::clone(&step.recorded_values))
            .collect(),
    }
}

fn reply(text: &str) -> Result<Reply, CallError> {
    Ok(Reply {
        raised: false,
        body: text.as_bytes().into(),
    })
}

#[test]
fn replay_gets_same_values_and_makes_same_calls() {
    let mut first = begin(None);
    assert_eq!(first.replayed::<u64>(), Ok(None));
    first.keep(41_u64).unwrap();
    first.call(3, Kind::Change, b"one".to_vec()).unwrap();
    first.call(4, Kind::Change, b"two".to_vec()).unwrap();
    let step = first.step().unwrap().unwrap();
    assert_eq!(step.calls, [(3, 1), (4, 1)]);
    assert_eq!(first.step(), Ok(None));

    let mut again = begin(Some(told(&[&step])));
    assert_eq!(again.replayed(), Ok(Some(41_u64)));
    again.call(3, Kind::Change, b"one".to_vec()).unwrap();
    assert!(!again.has_buffered_calls(), "still replaying");
    again.call(4, Kind::Change, b"two".to_vec()).unwrap();
    assert_eq!(again.step(), Ok(None), "the step is already in the journal");
    let numbers = again.take_outgoing().into_iter().map(|call| call.number);
    // The earlier leader may have sent both replayed calls, so they are marked `is_shared`.
    let first = Some(Numbered {
        session: 7,
        sequence: 1,
        acknowledged: 0,
        is_shared: true,
    });
    assert_eq!(numbers.collect::<Vec<_>>(), [first, first]);
    again.call(3, Kind::Change, b"three".to_vec()).unwrap();
    assert_eq!(again.step().unwrap().unwrap().calls, [(3, 2)]);
}

#[test]
fn deviation_from_journal_is_an_error() {
    let mut first = begin(None);
    first.call(3, Kind::Change, b"one".to_vec()).unwrap();
    let step = first.step().unwrap().unwrap();
    for (server, bytes) in [(3, b"two"), (4, b"one")] {
        let mut again = begin(Some(told(&[&step])));
        assert!(again.call(server, Kind::Change, bytes.to_vec()).is_err());
    }
    assert!(begin(Some(told(&[&step]))).replayed::<u64>().is_err());
}

#[test]
fn replies_are_acknowledged_only_once_recorded() {
    let mut nested = begin(None);
    for number in 0..3 {
        nested.call(3, Kind::Change, vec![number]).unwrap();
    }
    nested.step().unwrap();
    nested.take_outgoing();
    let mut acknowledged_after = |replied: u64| {
        nested.replied(Ticket(FIRST_TICKET + replied), &reply("done"));
        nested.call(3, Kind::Change, Vec::new()).unwrap();
        nested.take_outgoing()[0].number.unwrap().acknowledged
    };
    assert_eq!(acknowledged_after(1), 0, "the first call is unanswered");
    assert_eq!(acknowledged_after(0), 2);
    assert_eq!(acknowledged_after(2), 3);
}

#[test]
fn expired_session_is_renewed_for_this_method_and_later_ones() {
    let own = Caller::Server.session(2, 99);
    let begin = |journaled| Nested::begin(journaled, own, Arc::<Open>::default()).unwrap();
    let take_outgoing = |nested: &mut Nested| -> Vec<(u128, u64)> {
        let numbers = nested
            .take_outgoing()
            .into_iter()
            .filter_map(|call| call.number);
        numbers
            .map(|number| (number.session, number.acknowledged))
            .collect()
    };
    let mut first = begin(None);
    let mut session = Session::new(1, Duration::MAX, Time::ZERO);
    first.call(3, Kind::Change, Vec::new()).unwrap();
    session.expired = SortedMap::from([(ServerId(3), (own, 50))]);
    first.renew_expired(&mut session);
    first.call(3, Kind::Change, Vec::new()).unwrap();
    first.call(4, Kind::Change, Vec::new()).unwrap();
    let renewed = Caller::Server.session(50, 99);
    let expected = [(own, 0), (renewed, 1), (own, 0)];
    assert_eq!(take_outgoing(&mut first), expected);

    let journaled = Journaled {
        session: own,
        ..told(&[&first.step().unwrap().unwrap()])
    };
    let mut again = begin(Some(journaled.clone()));
    for server in [3, 3, 4] {
        again.call(server, Kind::Change, Vec::new()).unwrap();
    }
    assert_eq!(take_outgoing(&mut again), expected);

    let mut next = begin(Some(Journaled {
        recorded_values: Vec::new(),
        ..journaled
    }));
    next.call(3, Kind::Change, Vec::new()).unwrap();
    assert_eq!(take_outgoing(&mut next), [(renewed, 2)]);
}

#[test]
fn damaged_journal_is_rejected() {
    let damaged = Journaled {
        session: 7,
        last: Arc::default(),
        recorded_values: vec![vec![9, 9, 9].into()],
    };
    let gate = Arc::<Open>::default();
    assert!(Nested::begin(Some(damaged), 7, gate).is_err());
}

#[test]
fn journal_size_limits_are_enforced() {
    let mut nested = begin(None);
    let too_large = vec![0_u8; VALUE_BYTES_MAX];
    assert!(nested.keep(too_large).is_err());
    let large = vec![0_u8; VALUE_BYTES_MAX - 8];
    for _ in 0..=RECORDED_BYTES_MAX / VALUE_BYTES_MAX {
        nested.keep(large.clone()).unwrap();
    }
    nested.call(3, Kind::Change, Vec::new()).unwrap();
    assert!(matches!(
        nested.step(),
        Err(CallError::ResourceExhausted(_))
    ));
}

#[test]
fn large_values_are_committed_without_a_call() {
    let mut nested = begin(None);
    nested.keep(vec![0_u8; 100]).unwrap();
    assert_eq!(nested.step(), Ok(None));
    nested.keep(vec![0_u8; STEP_BYTES]).unwrap();
    let step = nested.step().unwrap().unwrap();
    assert!(step.calls.is_empty() && step.recorded_values.len() > STEP_BYTES);
    assert_eq!(nested.step(), Ok(None));
}

#[test]
fn new_session_begins_after_too_many_callees() {
    let journaled = Journaled {
        session: 5,
        last: Arc::new((0..=SERVERS_MAX as u64).map(|server| (server, 9)).collect()),
        recorded_values: Vec::new(),
    };
    let mut nested = begin(Some(journaled.clone()));
    nested.call(3, Kind::Change, Vec::new()).unwrap();
    let step = nested.step().unwrap().unwrap();
    assert_eq!((step.session, step.calls.as_slice()), (7, &[(3, 1)][..]));
    let recorded_values = vec![Arc::clone(&step.recorded_values)];
    let again = begin(Some(Journaled {
        recorded_values,
        ..journaled
    }));
    assert_eq!(again.numbers.session, 5, "a replay keeps its session");
}

/// Release 0.2.0 replaced a server's session after a fixed lifetime. A replay of methods that ran
/// under that release must do the same.
#[test]
fn legacy_session_is_renewed_between_methods_after_its_lifetime() {
    let step = {
        let mut first = begin(None);
        first.keep(41_u64).unwrap();
        first.call(3, Kind::Change, b"one".to_vec()).unwrap();
        first.step().unwrap().unwrap()
    };
    let started = |recorded_values: &[&Step], after: u128| {
        let journaled = Journaled {
            session: 1 << 64,
            ..told(recorded_values)
        };
        let (fresh, gate) = ((1 + after) << 64, Arc::<Open>::default());
        Nested::begin(Some(journaled), fresh, gate)
            .unwrap()
            .numbers
            .session
    };
    assert_eq!(started(&[], LEGACY_LIFETIME), 1 << 64);
    assert_eq!(
        started(&[], LEGACY_LIFETIME + 1),
        (2 + LEGACY_LIFETIME) << 64
    );
    assert_eq!(started(&[&step], LEGACY_LIFETIME + 1), 1 << 64);
}

#[test]
fn logical_call_over_journal_limit_is_never_sent() {
    let mut nested = begin(None).at_all_replicas();
    nested.recorded_bytes = RECORDED_BYTES_MAX + 1;
    assert!(matches!(
        nested.call(2, Kind::Change, Vec::new()),
        Err(CallError::ResourceExhausted(_))
    ));
    assert!(!nested.has_buffered_calls());
    assert_eq!(nested.replayed::<i64>(), Ok(None));
}

/// Makes a read of a server, and returns whether its reply can be taken without a step.
fn reads_directly(nested: &mut Nested, server: u64, session: &Session) -> bool {
    nested.call(server, Kind::LatestRead, Vec::new()).unwrap();
    nested.may_read_directly(nested.calls.len() - 1, &session.completed)
}

fn take_reply(nested: &mut Nested, call: u32, session: &mut Session) {
    let (ticket, outcome) = (Ticket(FIRST_TICKET + u64::from(call)), reply("done"));
    nested.replied(ticket, &outcome);
    nested.record_value(RecordedValue::Replied { call, outcome });
    nested.note_completed(ticket, &mut session.completed);
}

fn session() -> Session {
    Session::new(1, Duration::MAX, Time::ZERO)
}

#[test]
fn reads_need_no_step_and_a_later_change_skips_their_numbers() {
    let (mut nested, mut session) = (begin(None), session());
    for call in 0..2 {
        assert!(reads_directly(&mut nested, 3, &session));
        take_reply(&mut nested, call, &mut session);
    }
    assert_eq!(nested.step(), Ok(None));
    nested.call(3, Kind::Change, Vec::new()).unwrap();
    assert!(!nested.may_read_directly(2, &session.completed));
    let step = nested.step().unwrap().unwrap();
    assert_eq!(step.calls, [(3, 1), (3, 2), (3, 3)]);
    let outgoing = nested.take_outgoing().into_iter();
    let numbers = outgoing.filter_map(|call| call.number);
    let numbers = Vec::from_iter(numbers.map(|it| (it.sequence, it.acknowledged)));
    assert_eq!(numbers, [(3, 2)]);
}

#[test]
fn read_does_not_overtake_a_call_that_an_earlier_leader_may_have_sent() {
    let mut session = session();
    let after = |last: u64| {
        begin(Some(Journaled {
            last: Arc::new(SortedMap::from([(3, last)])),
            ..told(&[])
        }))
    };
    assert!(reads_directly(&mut after(5), 4, &session));
    let mut nested = after(5);
    assert!(!reads_directly(&mut nested, 3, &session));
    nested.step().unwrap();
    nested.take_outgoing();
    take_reply(&mut nested, 0, &mut session);

    let mut nested = after(6);
    assert!(reads_directly(&mut nested, 3, &session));
    take_reply(&mut nested, 0, &mut session);
    // That read is in no step, so another leader has used its number.
    assert!(!reads_directly(&mut after(7), 3, &session));
}

#[test]
fn direct_replies_of_one_server_are_taken_in_order() {
    let (mut nested, mut session) = (begin(None), session());
    assert!(reads_directly(&mut nested, 3, &session));
    assert!(reads_directly(&mut nested, 4, &session));
    assert!(!reads_directly(&mut nested, 3, &session));
    take_reply(&mut nested, 0, &mut session);
    assert!(nested.may_read_directly(2, &session.completed));
}

#[test]
fn replayed_read_is_sent_under_its_number() {
    let mut first = begin(None);
    assert!(reads_directly(&mut first, 3, &session()));
    let step = first.step().unwrap().unwrap();
    let mut again = begin(Some(told(&[&step])));
    assert!(!reads_directly(&mut again, 3, &session()));
}

#[test]
fn read_is_journaled_while_an_earlier_call_has_no_outcome() {
    let (mut nested, mut session) = (begin(None), session());
    nested.call(3, Kind::Change, Vec::new()).unwrap();
    nested.call(3, Kind::Change, Vec::new()).unwrap();
    nested.step().unwrap();
    nested.take_outgoing();
    take_reply(&mut nested, 1, &mut session);
    assert!(!reads_directly(&mut nested, 3, &session));
    take_reply(&mut nested, 0, &mut session);
    assert!(nested.may_read_directly(2, &session.completed));
}

#[test]
fn replay_has_caught_up_once_the_last_marked_method_begins() {
    let mut first = begin(None);
    for mark in [5, 6] {
        first.begin_method(mark);
        first.call(3, Kind::Change, Vec::new()).unwrap();
    }
    let mut again = begin(Some(told(&[&first.step().unwrap().unwrap()])));
    // The condition of the last call may be tested before its turn.
    again.begin_method(6);
    assert_eq!(again.marks_ahead(), 2);
    again.begin_method(5);
    again.call(3, Kind::Change, Vec::new()).unwrap();
    assert_eq!(again.marks_ahead(), 1);
    again.begin_method(6);
    assert_eq!(again.marks_ahead(), 0);
}

#[test]
fn replay_that_has_diverged_waits_for_no_mark() {
    let mut first = begin(None);
    first.begin_method(5);
    first.call(3, Kind::Change, Vec::new()).unwrap();
    let mut again = begin(Some(told(&[&first.step().unwrap().unwrap()])));
    assert_eq!(again.marks_ahead(), 1);
    again.note::<()>(&Err(CallError::Diverged));
    assert_eq!(again.marks_ahead(), 0);
}
