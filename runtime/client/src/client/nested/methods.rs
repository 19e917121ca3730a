//! The several methods of one command: a call, and the timers and waiting calls that run after it.
//!
//! These methods share a journal, but not its size limit. Before a timer or a waiting call first changes
//! another server, its *mark* is recorded. If the command is abandoned, the marks show which of them must
//! not run again, even to a version of the program that cannot replay the journal.

use super::{CallNumber, Nested, RecordedValue, diverged};
use crate::client::CallError;
use crate::message::ServerRequest;
use cmsl_base::wire::Reader;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct Methods {
    /// The size of the values up to this point. A replay arrives at the same figure.
    pub consumed_bytes: usize,
    /// The part of that size which belongs to finished methods.
    pub earlier_bytes: usize,
    /// The number of calls that finished methods have made.
    earlier_calls: usize,
    unrecorded: Option<u64>,
    recorded: Vec<u64>,
    /// The number of marks that the replay has not reached.
    marks_ahead: usize,
    last_replayed_mark: Option<u64>,
}

impl Methods {
    pub fn replaying(replay: &VecDeque<RecordedValue>) -> Self {
        let marks = replay.iter().filter_map(|it| match it {
            RecordedValue::Mark(mark) => Some(*mark),
            _ => None,
        });
        Self {
            last_replayed_mark: marks.clone().next_back(),
            marks_ahead: marks.count(),
            ..Self::default()
        }
    }
}

impl Nested {
    /// Returns whether the previous method has made calls.
    pub(in crate::client) fn begin_method(&mut self, mark: u64) -> bool {
        self.methods.earlier_bytes = self.methods.consumed_bytes;
        self.methods.unrecorded = Some(mark);
        std::mem::replace(&mut self.methods.earlier_calls, self.calls.len()) < self.calls.len()
    }

    pub(in crate::client) fn journal_bytes(&self) -> usize {
        self.methods.consumed_bytes
    }

    pub(in crate::client) fn has_marked_method(&self) -> bool {
        !self.methods.recorded.is_empty()
    }

    /// Returns 0 once the method of the last mark has begun, because it may run for long before that mark.
    /// A replay that has diverged reaches none.
    pub(in crate::client) fn marks_ahead(&self) -> usize {
        match self.methods.marks_ahead {
            _ if self.has_diverged => 0,
            1 if self.methods.unrecorded == self.methods.last_replayed_mark => 0,
            count => count,
        }
    }

    pub(super) fn next_replayed(&mut self) -> Option<RecordedValue> {
        let value = self.replay.pop_front()?;
        self.methods.consumed_bytes += value.size();
        self.methods.marks_ahead -= usize::from(matches!(value, RecordedValue::Mark(_)));
        Some(value)
    }

    pub(super) fn record_mark(&mut self) -> Result<(), CallError> {
        let Some(mark) = self.methods.unrecorded.take() else {
            return Ok(());
        };
        self.methods.recorded.push(mark);
        let own = RecordedValue::Mark(mark);
        let agreed = match self.known()? {
            Some(known) => Some(known),
            None => self.agree(own.clone())?,
        };
        agreed
            .is_none_or(|it| it == own)
            .then_some(())
            .ok_or_else(diverged)
    }

    /// Returns the calls that may have been sent and have no known outcome, of the whole command or of
    /// its latest method.
    pub fn unanswered(&self, is_whole: bool) -> Vec<ServerRequest> {
        let first = if is_whole {
            0
        } else {
            self.methods.earlier_calls
        };
        let made = self.calls.iter().enumerate().skip(first);
        // The number of a buffered call is in no step, so the next method uses it again.
        let is_open = |(index, call): &(usize, &super::Call)| {
            call.number
                .is_some_and(|it| it.is_shared || *index < self.unsent)
                && !call.is_direct
                && matches!(
                    call.outcome,
                    None | Some(Err(CallError::OutcomeUnknown { .. }))
                )
        };
        let unreached = self.replay.iter().filter_map(|value| match *value {
            RecordedValue::Called {
                server,
                number: sequence,
                generation,
                ..
            } => {
                let number = CallNumber {
                    sequence,
                    generation,
                    is_shared: true,
                };
                Some(self.numbers.identity(server, Some(number)))
            }
            _ => None,
        });
        made.filter(is_open)
            .map(|(_, call)| call.identity)
            .chain(unreached)
            .map(|call| call.request)
            .collect()
    }

    /// Returns the session in which the execution makes its calls.
    pub fn session(&self) -> u128 {
        self.numbers.session
    }

    /// Whether a call of that session belongs to this execution, and not to an earlier one.
    pub fn owns(&self, call: ServerRequest) -> bool {
        call.id.sequence > self.numbers.journaled(call.server.0)
    }

    /// Returns all marks in the journal, including those that this execution has not reached.
    pub fn marks(&self) -> Vec<u64> {
        let mark = |value: &RecordedValue| match value {
            RecordedValue::Mark(mark) => Some(*mark),
            _ => None,
        };
        let ordered = self
            .gate
            .all_drawn()
            .into_iter()
            .skip(self.taken())
            .filter_map(|step| {
                let mut from = Reader::new(&step.recorded_values);
                mark(&from.varint().and_then(|_| from.value()).ok()?)
            });
        let recorded = self.methods.recorded.iter().copied();
        recorded
            .chain(self.replay.iter().filter_map(mark))
            .chain(ordered)
            .collect()
    }
}
