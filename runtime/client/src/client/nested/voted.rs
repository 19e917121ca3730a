//! Recorded values of a method in a Byzantine cluster.
//!
//! A value is ordered only if t + 1 replicas propose the same bytes, so a proposal must not contain
//! anything that legitimately differs between hosts. The time is therefore not proposed at all: it
//! is the time of the log entry that orders an empty value.
//!
//! Replicas can still observe different things, such as a reply and a timeout. A replica whose
//! proposal is not ordered soon adds a second one, which all correct replicas eventually share.

use std::time::Duration;

use super::recorded_value::RecordedValue;
use super::{Nested, unknown};
use crate::client::{CallError, Client, Ticket, UNAVAILABLE_AFTER};
use cmsl_base::clock::Time;

/// Interval at which a replica reconsiders its proposal.
const REVISE_AFTER: Duration = Duration::from_millis(50);
/// Time past the end of a wait after which a replica also proposes the timeout, although it has
/// seen a reply.
const TIMEOUT_GRACE: Duration = Duration::from_secs(1);

/// The subject of a recorded value.
#[derive(Clone, Copy)]
pub(super) enum Awaited<'a> {
    /// The outcome of a call.
    Reply(Ticket),
    /// The first of several calls to complete, with the timeout of the wait.
    Any(&'a [Ticket], Option<Duration>),
    /// A value with a fixed alternative.
    Or(&'a RecordedValue),
}

impl Nested {
    /// Marks the method as one on whose values the replicas vote.
    #[must_use]
    pub fn with_voting(self) -> Nested {
        Nested {
            is_voted: true,
            ..self.at_all_replicas()
        }
    }

    /// Returns the time of the log entry that orders the next value, or `None` if the replicas do
    /// not vote.
    pub(in crate::client) fn agreed_time(&mut self) -> Option<Result<Time, CallError>> {
        self.is_voted.then(|| {
            if self.known()?.is_none() {
                self.agree(RecordedValue::Value(Vec::new()))?;
            }
            Ok(self.time)
        })
    }

    /// Replaces the parts of a call's outcome that depend on the host.
    fn canonical(&mut self, mut value: RecordedValue, awaited: Awaited<'_>) -> RecordedValue {
        if let Awaited::Reply(ticket) = awaited
            && let Some((_, made)) = self.call_of(ticket)
            && let RecordedValue::Replied {
                outcome: Err(CallError::OutcomeUnknown { call, .. }),
                ..
            } = &mut value
        {
            *call = made.identity;
        }
        value
    }
}

impl Client {
    /// Proposes what this replica has observed, and returns the value that is ordered. The wait
    /// began at `since`.
    pub(super) fn vote_on(
        &mut self,
        own: RecordedValue,
        awaited: Awaited<'_>,
        since: Time,
    ) -> Result<RecordedValue, CallError> {
        let observed = self.clock.now();
        let nested = unknown(self.nested.as_mut())?;
        let own = nested.canonical(own, awaited);
        // Only the call that a server has rejected shows all replicas that a renewal is needed.
        if matches!(
            own,
            RecordedValue::Replied {
                outcome: Err(_),
                ..
            }
        ) {
            nested.renew_expired(&mut self.session);
        }
        let mut proposed = nested.proposal(&own);
        let mut news = Some(proposed.clone());
        loop {
            let nested = unknown(self.nested.as_mut())?;
            nested
                .gate
                .order_within(news.take(), nested.taken(), REVISE_AFTER);
            if let Some(known) = nested.known()? {
                return Ok(known);
            }
            if nested.is_closed() {
                return Err(CallError::Stopped);
            }
            // The other replicas may be waiting for calls that have to be sent again.
            self.poll();
            if let Some(revised) = self.revised(awaited, since, observed) {
                let revised = unknown(self.nested.as_mut())?.proposal(&revised);
                if revised != proposed {
                    news = Some(revised.clone());
                    proposed = revised;
                }
            }
        }
    }

    /// Returns the value that all correct replicas converge on if their observations differ.
    fn revised(
        &mut self,
        awaited: Awaited<'_>,
        since: Time,
        observed: Time,
    ) -> Option<RecordedValue> {
        let (now, nested) = (self.clock.now(), self.nested.as_mut()?);
        let is_hopeless = now.since(observed) > UNAVAILABLE_AFTER;
        match awaited {
            Awaited::Or(alternative) => is_hopeless.then(|| alternative.clone()),
            Awaited::Reply(ticket) => {
                let (index, made) = nested.call_of(ticket).filter(|_| is_hopeless)?;
                let why = "the replicas of this server have received different answers".to_owned();
                let outcome = Err(CallError::OutcomeUnknown {
                    call: made.identity,
                    why,
                });
                Some(RecordedValue::Replied {
                    call: index,
                    outcome,
                })
            }
            Awaited::Any(_, Some(timeout))
                if now.since(since) > timeout.saturating_add(TIMEOUT_GRACE) =>
            {
                Some(RecordedValue::Ready(None))
            }
            Awaited::Any(tickets, _) => {
                let place = tickets.iter().position(|ticket| {
                    let Some((_, made)) = nested.call_of(*ticket) else {
                        return false;
                    };
                    let outcome = made.sent.and_then(|sent| self.session.outcome(sent).ok()?);
                    made.outcome.is_some() || outcome.is_some()
                });
                Some(RecordedValue::Ready(Some(u32::try_from(place?).ok()?)))
            }
        }
    }

    /// Records a value that replicas may observe differently. They agree on `alternative` if they
    /// cannot agree otherwise.
    pub(in crate::client) fn keep_or<T: cmsl_base::wire::Wire>(
        &mut self,
        own: T,
        alternative: &T,
    ) -> Result<T, CallError> {
        match &mut self.nested {
            None => return Ok(own),
            Some(nested) if !nested.is_voted => return nested.keep(own),
            Some(_) => {}
        }
        let alternative = RecordedValue::Value(alternative.to_bytes());
        match self.vote_on(
            RecordedValue::Value(own.to_bytes()),
            Awaited::Or(&alternative),
            self.clock.now(),
        )? {
            RecordedValue::Value(bytes) => T::from_bytes(&bytes).map_err(|_| CallError::Diverged),
            _ => Err(CallError::Diverged),
        }
    }
}
