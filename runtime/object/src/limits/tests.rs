//! Tests of the memory and time limits of calls.

use super::*;
use crate::value::{Array, Bag, List, Map, Set, Text, Value};
use crate::{Exception, Ref};

const LIMIT: usize = 4 << 20;

fn limited<R>(run: impl FnOnce() -> R) -> Result<R, Exceeded> {
    let limits = CallLimits {
        memory_bytes: LIMIT as u64,
        ..CallLimits::default()
    };
    within(limits, run)
}

/// Returns the number of values that a call can keep in a list before it is aborted.
fn kept<T: Value>(make: impl Fn() -> T) -> usize {
    let mut count = 0;
    let outcome = limited(|| {
        let mut all = List::new();
        while count < LIMIT {
            all.append(make());
            count += 1;
        }
    });
    let is_held = matches!(outcome, Err(Exceeded::Held { bytes, limit: LIMIT }) if bytes > LIMIT);
    assert!(is_held, "{outcome:?}");
    count
}

#[test]
fn counted_call_is_aborted_at_the_same_point_regardless_of_earlier_allocations() {
    for before in [0, 5000, PORTION_BYTES - 1] {
        make(before);
        let mut made = 0;
        let outcome = within(CallLimits::DETERMINISTIC, || {
            for _ in 0..1 << 21 {
                made += 1;
                make(1024);
            }
        });
        assert_eq!((outcome, made), (Err(Exceeded::Memory(1 << 30)), 1 << 20));
    }
}

/// A call that is replayed from a log must reach its memory limit at the same point as it did
/// originally. That depends on these sizes, so they must not change.
#[test]
#[cfg(target_pointer_width = "64")]
fn values_count_as_in_earlier_releases() {
    let sizes = [
        Text::NOMINAL_BYTES,
        List::<i64>::NOMINAL_BYTES,
        Array::<u8>::NOMINAL_BYTES,
        Map::<Text, i64>::NOMINAL_BYTES,
        Set::<i32>::NOMINAL_BYTES,
        Bag::<i32>::NOMINAL_BYTES,
        Ref::<Exception>::NOMINAL_BYTES,
    ];
    assert_eq!(sizes, [16, 72, 72, 64, 64, 72, 24]);
}

#[test]
fn call_that_holds_too_much_is_always_aborted_at_the_same_size() {
    let text = "a".repeat(1000);
    let counts = [(); 10].map(|()| kept(|| Text::from(text.as_str())));
    assert!((3900..4200).contains(&counts[0]), "{counts:?}");
    assert_eq!(counts, [counts[0]; 10]);
    assert_eq!(limited(|| 7), Ok(7));
}

#[test]
fn short_collections_are_charged_for_their_allocations() {
    let lists = kept(|| (0..10).collect::<List<i64>>());
    assert!((20_000..30_000).contains(&lists), "{lists}");
    let maps = kept(|| (0..1).collect::<Set<i64>>());
    assert!((30_000..50_000).contains(&maps), "{maps}");
}

#[test]
fn copies_count_only_when_they_are_changed() {
    let original: List<i64> = (0..1000).collect();
    assert_eq!(
        kept(|| original.clone()) / 1000,
        LIMIT / size_of::<List<i64>>() / 1000
    );
    let changed = kept(|| {
        let mut copy = original.clone();
        copy.put(500, 1).unwrap();
        copy
    });
    assert!(changed < 5000, "{changed}");
}

#[test]
fn freed_memory_does_not_count() {
    let text = "a".repeat(1 << 10);
    let rounds = limited(|| {
        let (mut queue, mut latest) = (List::new(), Map::new());
        for round in 0..50_000 {
            queue.append((0..10).collect::<List<i64>>());
            latest.set(round % 100, Text::from(text.as_str()));
            if round >= 100 {
                queue.remove(0).unwrap();
                latest.remove(&((round + 50) % 100));
            }
        }
        METER.with(|meter| meter.held.get())
    });
    assert!(matches!(rounds, Ok(50_000..200_000)), "{rounds:?}");
}

#[test]
fn memory_of_other_threads_does_not_count() {
    let text = "a".repeat(1 << 10);
    let make = || (0..LIMIT >> 9).for_each(|_| drop(Text::from(text.as_str())));
    let outcome = limited(|| {
        make();
        let upload = std::thread::spawn(|| vec![1_u8; 8 * LIMIT]).join().unwrap();
        make();
        upload.len()
    });
    assert_eq!(outcome, Ok(8 * LIMIT));
}

#[test]
fn endless_loop_is_aborted_at_the_time_limit() {
    let time = Duration::from_millis(5);
    let limits = CallLimits {
        time: Some(time),
        ..CallLimits::default()
    };
    let ended: Result<(), Exceeded> = within(limits, || {
        loop {
            in_time();
        }
    });
    assert_eq!(ended, Err(Exceeded::Time(time)));
}

#[test]
fn unmetered_values_do_not_count_against_a_counted_call() {
    let mut made = 0;
    let outcome = within(CallLimits::DETERMINISTIC, || {
        for _ in 0..1 << 21 {
            unmetered(|| make(1 << 30));
            made += 1;
            make(1024);
        }
    });
    assert_eq!((outcome, made), (Err(Exceeded::Memory(1 << 30)), 1 << 20));
}

#[test]
fn counted_call_that_holds_too_much_ends_only_by_an_interrupt() {
    let interrupt = Interrupt::default();
    interrupt.raise();
    let outcome = interrupt.watch(|| {
        within(CallLimits::DETERMINISTIC, || {
            hold(suspension::HELD_BYTES_MAX + 1);
            make(0);
        })
    });
    assert_eq!(outcome, Err(Exceeded::Interrupted));
}
