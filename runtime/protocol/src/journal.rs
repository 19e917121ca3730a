//! The replicated record of a server's calls to other servers. It ensures that all replicas assign
//! the same sequence number to the same call.
//!
//! Before a method calls other servers, it submits a *step*, which lists the calls and the values
//! recorded so far. All calls of one server use a single session. A read-only call may need no step.

use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;
use std::sync::Arc;

use super::{Bytes, Journaled, Request, RequestId, Step};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The journal as of some command. Part of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Journal {
    session: u128,
    last: Arc<SortedMap<u64, u64>>,
    pub(crate) open: Option<Open>,
}

/// A request whose method has called other servers and has not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Open {
    pub(crate) request: Request,
    pub(crate) recorded_values: Vec<Bytes>,
}

impl Journal {
    /// Marks the sequence numbers of the step's calls as used.
    pub(crate) fn count(&mut self, step: &Step) {
        if step.session != self.session {
            self.session = step.session;
            self.last = Arc::default();
        }
        if !step.calls.is_empty() {
            let last = Arc::make_mut(&mut self.last);
            for (server, sequence) in &step.calls {
                let known = last.entry(*server).or_default();
                *known = (*known).max(*sequence);
            }
        }
    }

    /// Makes the next method that starts use a new session. Called when the current session can no
    /// longer be used safely, after a restore or after a method was abandoned.
    pub(crate) fn begin_session(&mut self) {
        if self.open.is_none() {
            *self = Journal::default();
        } else {
            Arc::make_mut(&mut self.last).insert(Step::ENDED, 1);
        }
    }

    /// Returns the open request, which must be executed before any other.
    pub(crate) fn open(&self) -> Option<&Request> {
        self.open.as_ref().map(|open| &open.request)
    }

    /// Returns the journal state to pass to an execution of request `id`, or `None` if there is no
    /// session yet.
    pub(crate) fn tell(&self, id: RequestId) -> Option<Box<Journaled>> {
        if self.session == 0 {
            return None;
        }
        let open = self.open.as_ref().filter(|open| open.request.id == id);
        Some(Box::new(Journaled {
            session: self.session,
            last: Arc::clone(&self.last),
            recorded_values: open
                .map(|open| open.recorded_values.clone())
                .unwrap_or_default(),
        }))
    }
}

wire_struct!(Open, 20, { request, recorded_values });

impl Wire for Journal {
    const BYTES_MIN: usize = 18;

    fn write(&self, to: &mut Writer) {
        to.u128(self.session);
        to.sequence(&*self.last, |to, (server, sequence)| {
            to.varint(*server);
            to.varint(*sequence);
        });
        self.open.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Journal {
            session: from.u128()?,
            last: Arc::new(
                from.sequence(2, |from| Ok((from.varint()?, from.varint()?)))?
                    .into_iter()
                    .collect(),
            ),
            open: from.value()?,
        })
    }
}
