//! Waiting for nested calls, which are the calls that a method makes to other servers. Both the
//! replies and their order of arrival are recorded values, so a replay of the method sees the same.

use super::voted::Awaited;
use super::{RecordedValue, STEP_BYTES, diverged, unknown};
use crate::client::session::{Continuation, Kind};
use crate::client::{CallError, Client, Reply, Ticket};
use std::time::Duration;

impl Client {
    /// Returns the next recorded value. If none exists yet, obtains one from `live` and records it.
    /// Under `protocol logical` the result may be another replica's value.
    fn recorded_value(
        &mut self,
        awaited: Awaited<'_>,
        live: impl FnOnce(&mut Self) -> Result<RecordedValue, CallError>,
    ) -> Result<RecordedValue, CallError> {
        if let Some(known) = unknown(self.nested.as_mut())?.known()? {
            return Ok(known);
        }
        match awaited {
            Awaited::Reply(ticket) => self.send_for_reply(ticket)?,
            Awaited::Any(..) | Awaited::Or(_) => self.flush_calls()?,
        }
        unknown(self.nested.as_mut())?.begin_to_wait();
        let (since, own) = (self.clock.now(), live(self));
        let nested = unknown(self.nested.as_mut())?;
        if let Some(known) = nested.known()? {
            return Ok(known);
        }
        let own = own?;
        if nested.is_voted {
            return self.vote_on(own, awaited, since);
        }
        nested.renew_expired(&mut self.session);
        Ok(nested.agree(own.clone())?.unwrap_or(own))
    }

    /// Waits for the reply to a nested call, and makes the further calls that a register asks for.
    pub(in crate::client) fn nested_reply(&mut self, ticket: Ticket) -> Result<Reply, CallError> {
        let first = self.recorded_reply(ticket)?;
        let Some(mut next) = Continuation::in_reply(&first) else {
            return Ok(first);
        };
        let (server, earlier) = unknown(unknown(self.nested.as_mut())?.open_before(ticket))?;
        for earlier in earlier {
            if let Err(error @ (CallError::Stopped | CallError::Diverged)) =
                self.nested_reply(earlier)
            {
                return Err(error);
            }
        }
        let outcome = loop {
            let sent = self.nested_call(server, Kind::Change, next.call);
            let outcome = sent.and_then(|sent| self.recorded_reply(sent));
            match (
                outcome.as_ref().ok().and_then(Continuation::in_reply),
                next.result,
            ) {
                (Some(continuation), _) => next = continuation,
                (None, Some(result)) if outcome.as_ref().is_ok_and(|it| !it.raised) => {
                    let (raised, body) = (false, result.into());
                    break Ok(Reply { raised, body });
                }
                (None, _) => break outcome,
            }
        };
        unknown(self.nested.as_mut())?.replied(ticket, &outcome);
        outcome
    }

    fn recorded_reply(&mut self, ticket: Ticket) -> Result<Reply, CallError> {
        let (index, call) = unknown(unknown(self.nested.as_mut())?.call_of(ticket))?;
        if let Some(outcome) = &call.outcome {
            return outcome.clone();
        }
        let sent = |client: &mut Self| client.nested.as_mut()?.call_of(ticket)?.1.sent;
        let recorded_value = self.recorded_value(Awaited::Reply(ticket), |client| {
            let first = unknown(sent(client))?;
            let mut outcome = client.session_reply(first);
            let (_, call) = unknown(unknown(client.nested.as_mut())?.call_of(ticket))?;
            if call.is_direct && outcome.is_err() {
                client.flush_calls()?;
                let second = unknown(sent(client))?;
                outcome = client.session_reply(second);
            }
            match outcome {
                Err(CallError::Stopped) => Err(CallError::Stopped),
                outcome => Ok(RecordedValue::Replied {
                    call: index,
                    outcome,
                }),
            }
        });
        if let Some(sent) = sent(self) {
            self.session.forget(sent);
        }
        let outcome = match recorded_value? {
            RecordedValue::Replied { call, outcome } if call == index => outcome,
            _ => return Err(diverged()),
        };
        let nested = unknown(self.nested.as_mut())?;
        nested.replied(ticket, &outcome);
        let request = unknown(nested.call_of(ticket))?.1.identity.request;
        if outcome.is_ok() && !self.session.has_call_before(request) {
            nested.note_completed(ticket, &mut self.session.completed);
        }
        if nested.fresh_bytes >= STEP_BYTES {
            self.flush_calls()?;
        }
        outcome
    }

    /// Waits until one of these nested calls completes, and returns its index, or `None` on
    /// timeout.
    pub(in crate::client) fn nested_wait(
        &mut self,
        tickets: &[Ticket],
        timeout: Option<Duration>,
    ) -> Result<Option<usize>, CallError> {
        let recorded_value = self.recorded_value(Awaited::Any(tickets, timeout), |client| {
            let nested = unknown(client.nested.as_mut())?;
            let mut sent = Vec::with_capacity(tickets.len());
            let mut known = None;
            for (place, ticket) in tickets.iter().enumerate() {
                let (_, call) = unknown(nested.call_of(*ticket))?;
                if call.outcome.is_some() {
                    known = known.or(Some(place));
                }
                sent.push(call.sent.unwrap_or(*ticket));
            }
            let ready = match known {
                Some(place) => Some(place),
                None => client.session_wait(&sent, timeout)?,
            };
            Ok(RecordedValue::Ready(
                ready.and_then(|place| u32::try_from(place).ok()),
            ))
        })?;
        match recorded_value {
            RecordedValue::Ready(ready) => Ok(ready.and_then(|index| usize::try_from(index).ok())),
            _ => Err(diverged()),
        }
    }
}
