//! Tests of how garbage counts against the memory limit of a call.

use super::{Code, Context};
use crate::class::{Class, ClassInfo};
use crate::limits::{CallLimits, Exceeded, within};
use crate::value::{List, Text};

#[derive(Clone, Default)]
struct Blob {
    _text: Text,
}

impl Class for Blob {
    const INFO: ClassInfo = ClassInfo::of::<Blob>("blob");
}

static CODE: Code = Code {
    classes: &[Blob::INFO],
    positions: &[],
};

const LIMITS: CallLimits = CallLimits {
    memory_bytes: 4 << 20,
    time: None,
    is_counted: false,
    limits_sleep: false,
};

/// Creates 1,000 objects of 10 kB in one call and keeps the first `kept`. Returns the number of
/// objects in the heap.
fn churn(limits: CallLimits, kept: i32) -> Result<usize, Exceeded> {
    let mut cx = Context::of_replica(&CODE);
    let text = "a".repeat(10_000);
    within(limits, || {
        let (mut blobs, mut collector) = (List::new(), cx.collector::<1>());
        for id in 1..=1000 {
            collector.run(0, &[&blobs], &mut cx);
            let _text = Text::from(text.as_str());
            let blob = cx.create(Blob { _text });
            assert_eq!(blob.handle().ok().map(|handle| handle.id), Some(id));
            if blobs.length() < kept {
                blobs.append(blob);
            }
        }
        cx.objects()
    })
}

#[test]
fn garbage_does_not_exhaust_the_memory_of_a_call() {
    for kept in [0, 380] {
        let outcome = churn(LIMITS, kept);
        assert!(outcome.is_ok(), "{kept}: {outcome:?}");
    }
    assert!(matches!(churn(LIMITS, 1000), Err(Exceeded::Held { .. })));
}

#[test]
fn collection_does_not_lower_the_total_of_a_counted_call() {
    let limits = |mebibytes: u64| CallLimits {
        memory_bytes: mebibytes << 20,
        ..CallLimits::DETERMINISTIC
    };
    assert!(matches!(churn(limits(12), 0), Ok(..100)));
    assert_eq!(churn(limits(9), 0), Err(Exceeded::Memory(9 << 20)));
}
