//! The *second copy*: in tests and simulations, a replica reads back what it writes.
//!
//! The delta of each transaction is applied to a copy of the objects, which was loaded from a snapshot
//! and so has no garbage. This also covers servers with one replica, and protocols that send no deltas.
//! A difference is a bug in the runtime, and fails an assertion.

use super::Replica;
use crate::agenda::split_changes;
use crate::header::Header;
use crate::heap::Committed;
use crate::replies::Reply;
use crate::served::Dispatch;
use crate::{Damaged, Frozen, Service, limits};
use cmsl_base::wire::Writer;
use cmsl_client::world;
use std::sync::atomic::{AtomicBool, Ordering};

/// A state up to this size is compared after every delta. A larger one is compared less often, so that
/// the cost of a call does not grow with the state.
const COMPARED_BYTES_PER_DELTA: usize = 2 << 10;

static IS_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Makes all replicas of this process keep a second copy, as they do in a simulation.
#[doc(hidden)]
pub fn keep_second_copies() {
    IS_REQUESTED.store(true, Ordering::Relaxed);
}

pub(super) struct SecondCopy {
    objects: Box<dyn Dispatch>,
    /// The revision of the replica's heap that the copy equals.
    revision: u64,
    /// The part of the last comparison that later deltas have yet to pay for.
    debt_bytes: usize,
}

#[track_caller]
fn assert_readable(class: &str, what: &str, result: Result<(), Damaged>) {
    assert_eq!(
        result,
        Ok(()),
        "a second copy of `{class}` should read its {what}"
    );
}

impl Replica {
    /// A state of another version of the program is exempt, because loading converts it.
    fn keeps_second_copy(&self) -> bool {
        let is_simulated = world::is_simulated();
        (is_simulated || IS_REQUESTED.load(Ordering::Relaxed))
            && self.heap().has_same_classes()
            && !self.heap().skipped.has_any()
    }

    /// Checks the delta of the heap's newest undo record.
    pub(super) fn check_transaction(&mut self, delta: &[u8]) {
        if !delta.is_empty() && self.keeps_second_copy() {
            let copy = self.second_copy.take();
            self.second_copy = Some(limits::unmetered(|| self.advance(copy, delta)));
        }
    }

    fn advance(&self, copy: Option<SecondCopy>, delta: &[u8]) -> SecondCopy {
        let (class, revision) = (self.class.name, self.heap().revision);
        let (mut objects, debt_bytes) = match copy {
            Some(copy) if copy.revision + 1 == revision => (copy.objects, copy.debt_bytes),
            Some(_) | None => (self.loaded(&self.heap().without_newest(1)), 0),
        };
        let heap = objects.context_mut().heap_mut();
        assert_readable(class, "delta", heap.apply(delta));
        heap.discard_oldest_undo();
        let mut debt_bytes = debt_bytes.saturating_sub(COMPARED_BYTES_PER_DELTA + delta.len());
        if debt_bytes == 0 {
            let live = self.heap().without_newest(0);
            let expected = live.objects();
            assert!(
                heap.committed().objects() == expected,
                "a second copy of `{class}` should equal the first:\n{}\n{}",
                heap.describe(),
                self.heap().describe()
            );
            (objects, debt_bytes) = (self.loaded(&live), expected.len());
        }
        SecondCopy {
            objects,
            revision,
            debt_bytes,
        }
    }

    fn loaded(&self, state: &Committed) -> Box<dyn Dispatch> {
        let (mut objects, snapshot) = (self.blank_dispatch(), state.snapshot(Writer::new()));
        let loaded = objects.context_mut().heap_mut().load_snapshot(&snapshot);
        assert_readable(self.class.name, "objects", loaded);
        objects
    }

    /// Checks the parts of the current command's delta that precede the objects.
    pub(super) fn check_command(&self, delta: &[u8]) {
        if self.keeps_second_copy() && delta != super::loading::INSTALLATION {
            let read = Header::split(delta)
                .and_then(|(_, rest)| Reply::in_delta(rest))
                .and_then(|(_, rest)| split_changes(rest))
                .map(|(changes, _)| assert_eq!(changes, self.agendas.changes()));
            assert_readable(self.class.name, "command", read);
        }
    }

    /// Makes `frozen` check that its snapshot restores an equal state.
    pub(super) fn checked_snapshot(&self, frozen: Frozen) -> Frozen {
        if !self.keeps_second_copy() {
            return frozen;
        }
        let mut copy = Replica::new(self.class, self.code, self.cells, self.new_dispatch);
        Box::new(move || {
            let (class, snapshot) = (copy.class.name, frozen());
            assert_readable(class, "snapshot", copy.restore(&snapshot));
            assert!(
                !copy.has_same_classes() || copy.frozen()() == snapshot,
                "a second copy of `{class}` should have the same snapshot"
            );
            snapshot
        })
    }
}
