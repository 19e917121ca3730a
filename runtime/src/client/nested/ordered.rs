//! Draws of a method that all replicas execute.
//!
//! Each replica hands in what it has learnt, and goes on with the draw that comes first in the
//! total order. So all make the same calls under the same numbers, and these need no step before
//! they leave. A replica that finds the draw ordered already does not wait for its own.

use super::{Nested, RecordedValue, diverged};
use crate::client::CallError;
use crate::protocol::Step;
use crate::wire::{Reader, Wire, Writer};

/// How far such an execution has come.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ordered {
    /// How many draws it has taken.
    taken: usize,
    /// It waits for other servers, to learn the next one.
    waits: bool,
}

impl Nested {
    /// The same, for a method that all replicas execute.
    #[must_use]
    pub fn at_all_replicas(self) -> Nested {
        let ordered = Some(Ordered::default());
        Nested { ordered, ..self }
    }

    /// Whether a failure at this replica alone would part it from the others.
    pub(in crate::client) fn must_go_on(&self) -> bool {
        self.ordered.is_some() && !self.is_closed()
    }

    /// The next draw, if an earlier execution or another replica has fixed it.
    pub(super) fn known(&mut self) -> Result<Option<RecordedValue>, CallError> {
        let Some(ordered) = &mut self.ordered else {
            return Ok(self.replay.pop_front());
        };
        ordered.waits = false;
        let index = ordered.taken;
        let Some(Step {
            calls,
            recorded_values: bytes,
            ..
        }) = self.gate.drawn(index)
        else {
            return Ok(None);
        };
        let made = calls.iter().filter(|(server, _)| *server < Step::RENEWAL);
        if !made.eq(&self.fresh_calls()) {
            return Err(diverged());
        }
        self.numbers.renew(&calls);
        self.ordered = Some(Ordered {
            taken: index + 1,
            waits: false,
        });
        self.fresh.clear();
        self.fresh_bytes = 0;
        self.recorded_bytes += bytes.len();
        let mut from = Reader::new(&bytes);
        from.varint()
            .and_then(|_| from.value())
            .map(Some)
            .map_err(|_| diverged())
    }

    /// Takes what was learnt here. Gives the draw that counts instead, where that may be another.
    pub(super) fn agree(&mut self, own: RecordedValue) -> Result<Option<RecordedValue>, CallError> {
        let Some(Ordered { taken, .. }) = self.ordered else {
            self.drew(own);
            return Ok(None);
        };
        let mut recorded_values = Writer::new();
        recorded_values.length(taken);
        own.write(&mut recorded_values);
        let mut calls = self.fresh_calls();
        calls.append(&mut self.numbers.renewals);
        let step = Step {
            session: self.numbers.session,
            calls,
            recorded_values: recorded_values.into_bytes().into(),
        };
        self.gate.order(step, taken);
        self.known()?.map(Some).ok_or(CallError::Stopped)
    }

    pub(super) fn begin_to_wait(&mut self) {
        if let Some(ordered) = &mut self.ordered {
            ordered.waits = true;
        }
    }

    /// Whether the next draw is ordered.
    pub(super) fn has_ordered_value(&self) -> bool {
        self.ordered
            .is_some_and(|ordered| self.gate.drawn(ordered.taken).is_some())
    }

    /// Whether the draw for which it waits is ordered.
    pub(super) fn is_overtaken(&self) -> bool {
        self.ordered.is_some_and(|ordered| ordered.waits) && self.has_ordered_value()
    }

    /// The method ends. The numbers of its last calls are kept with a draw that says nothing.
    pub(super) fn end(&mut self) -> Result<(), CallError> {
        if self.ordered.is_some() && !self.fresh.is_empty() {
            self.agree(RecordedValue::Value(Vec::new()))?;
        }
        Ok(())
    }
}
