//! Recorded values of a method that all replicas execute (`protocol logical`).
//!
//! Each replica proposes the value that it observed, and continues with the proposal that is
//! *ordered* first, meaning first in the total order of the replicas' messages. All replicas
//! therefore make the same calls to other servers under the same sequence numbers, and nothing has
//! to be committed to the journal before a call is sent. If another replica's value has already
//! been ordered, a replica uses it without waiting to observe its own.

use super::{Nested, RecordedValue, diverged};
use crate::client::CallError;
use cmsl_base::wire::{Reader, Wire, Writer};
use cmsl_protocol::Step;

/// Progress of an execution that runs on all replicas.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ordered {
    /// Number of recorded values consumed.
    taken: usize,
    /// The wait whose result is the next value.
    wait: Option<Wait>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// The wait also ends when another replica's value is ordered.
    Overtakable,
    /// The wait ends only when this replica has observed the value.
    Local,
}

impl Nested {
    /// Marks the method as one that all replicas execute.
    #[must_use]
    pub fn at_all_replicas(self) -> Nested {
        let ordered = Some(Ordered::default());
        Nested { ordered, ..self }
    }

    pub(in crate::client) fn is_at_all_replicas(&self) -> bool {
        self.ordered.is_some()
    }

    /// Whether a local failure would make this replica diverge from the others.
    pub(in crate::client) fn must_not_fail(&self) -> bool {
        self.ordered.is_some() && !self.is_closed()
    }

    /// Consumes the next recorded value, if an earlier execution or another replica has determined
    /// it.
    pub(super) fn known(&mut self) -> Result<Option<RecordedValue>, CallError> {
        let Some(ordered) = &mut self.ordered else {
            return Ok(self.next_replayed());
        };
        ordered.wait = None;
        let index = ordered.taken;
        let Some(step) = self.gate.drawn(index) else {
            return Ok(None);
        };
        self.time = step.time().filter(|_| self.is_voted).unwrap_or(self.time);
        let (calls, bytes) = (step.calls, step.recorded_values);
        let made = calls.iter().filter(|(server, _)| *server < Step::RENEWAL);
        if !made.eq(&self.fresh_calls()) {
            return Err(diverged());
        }
        self.numbers.renew(&calls);
        self.ordered = Some(Ordered {
            taken: index + 1,
            wait: None,
        });
        self.fresh.clear();
        self.fresh_bytes = 0;
        self.recorded_bytes += bytes.len();
        self.methods.consumed_bytes += bytes.len();
        let mut from = Reader::new(&bytes);
        from.varint()
            .and_then(|_| from.value())
            .map(Some)
            .map_err(|_| diverged())
    }

    /// Records the locally observed value. If all replicas execute the method, proposes it instead
    /// and returns the agreed value, which may differ.
    pub(super) fn agree(&mut self, own: RecordedValue) -> Result<Option<RecordedValue>, CallError> {
        let Some(Ordered { taken, .. }) = self.ordered else {
            self.record_value(own);
            return Ok(None);
        };
        let step = self.proposal(&own);
        self.gate.order(step, taken);
        self.known()?.map(Some).ok_or(CallError::Stopped)
    }

    /// Returns the number of recorded values consumed.
    pub(super) fn taken(&self) -> usize {
        self.ordered.map_or(0, |ordered| ordered.taken)
    }

    /// Returns the step that proposes the next value, with the calls made since the previous one.
    pub(super) fn proposal(&mut self, own: &RecordedValue) -> Step {
        let mut recorded_values = Writer::new();
        recorded_values.length(self.taken());
        own.write(&mut recorded_values);
        let mut calls = self.fresh_calls();
        calls.append(&mut self.numbers.renewals);
        Step {
            session: self.numbers.session,
            calls,
            recorded_values: recorded_values.into_bytes().into(),
        }
    }

    pub(super) fn begin_to_wait(&mut self) {
        if let Some(ordered) = &mut self.ordered {
            ordered.wait = Some(Wait::Overtakable);
        }
    }

    /// Notes that the method will record a value after a wait that other replicas cannot cut short.
    pub(in crate::client) fn expect_value(&mut self) {
        if let Some(ordered) = &mut self.ordered {
            ordered.wait.get_or_insert(Wait::Local);
        }
    }

    /// Returns the index of the recorded value without which no replica can finish the method.
    pub(in crate::client) fn needed_value(&self) -> Option<u64> {
        let ordered = self.ordered.filter(|it| it.wait.is_some())?;
        Some(ordered.taken as u64)
    }

    /// Whether the next recorded value has been ordered.
    pub(super) fn has_ordered_value(&self) -> bool {
        self.ordered
            .is_some_and(|ordered| self.gate.drawn(ordered.taken).is_some())
    }

    /// Whether the value that the method is waiting for has already been ordered.
    pub(super) fn is_overtaken(&self) -> bool {
        self.ordered
            .is_some_and(|it| it.wait == Some(Wait::Overtakable))
            && self.has_ordered_value()
    }

    /// Ends the method. Proposes an empty value to get the numbers of its last calls into the
    /// journal.
    pub(super) fn end(&mut self) -> Result<(), CallError> {
        if self.ordered.is_some() && !self.fresh.is_empty() {
            self.agree(RecordedValue::Value(Vec::new()))?;
        }
        Ok(())
    }
}
