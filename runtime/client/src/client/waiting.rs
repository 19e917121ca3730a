//! Withdraws calls that wait in their servers.

use super::nested::{Nested, is_nested};
use super::session::{Kind, Place};
use super::{CallError, Client, Reply, Settled, Ticket, UnknownCall};
use crate::call::queued::{Standing, WITHDRAW, about};
use cmsl_base::identity::ServerId;
use std::time::Duration;

/// In place of the number of a queued call: the call was answered without waiting.
const NOT_QUEUED: u64 = 0;
/// In place of the number of a queued call: the replicas of the caller could not agree on it.
const UNDECIDED: u64 = u64::MAX;

impl Client {
    /// Notes that a call is to a waiting method, so that a sleeping program still follows it.
    pub fn expect_waiting(&mut self, ticket: Ticket) {
        if matches!(self.session.outcome(ticket), Ok(None)) {
            self.session.common.tickets.waits.expected.insert(ticket);
        }
    }

    /// Withdraws calls of waiting methods. Returns the index of one that has ended otherwise.
    ///
    /// # Errors
    /// `OutcomeUnknown` if a server is unavailable, and `Stopped` or `Diverged` in a method.
    pub fn withdraw(&mut self, calls: &[(ServerId, Ticket)]) -> Result<Option<usize>, CallError> {
        let mut withdrawals = Vec::new();
        for (index, &(server, ticket)) in calls.iter().enumerate() {
            match self.number_in_queue(ticket)? {
                UNDECIDED => {}
                NOT_QUEUED => withdrawals.push((index, ticket, None)),
                number => {
                    let place = (server, number);
                    withdrawals.push((index, ticket, Some((place, self.send_withdrawal(place)?))));
                }
            }
        }
        let (mut has_ended, mut unconfirmed) = (None, None);
        for (index, ticket, withdrawal) in withdrawals {
            if let Some((place, withdrawal)) = withdrawal {
                match self.confirmation(withdrawal) {
                    Ok(()) => {}
                    Err(error @ (CallError::Stopped | CallError::Diverged)) => return Err(error),
                    Err(error) => {
                        let (call, why) = (
                            UnknownCall::queued(place),
                            format!("the waiting call could not be withdrawn ({error})"),
                        );
                        unconfirmed.get_or_insert(CallError::OutcomeUnknown { call, why });
                        continue;
                    }
                }
            }
            match self.reply(ticket) {
                Err(error @ (CallError::Stopped | CallError::Diverged)) => return Err(error),
                Ok(reply) if Standing::of(&reply.body).is_some() => {}
                Ok(_) | Err(_) => has_ended = has_ended.or(Some(index)),
            }
        }
        unconfirmed
            .filter(|_| has_ended.is_none())
            .map_or(Ok(has_ended), Err)
    }

    /// Waits for the first reply to a call, and returns the number that it got in the queue.
    fn number_in_queue(&mut self, ticket: Ticket) -> Result<u64, CallError> {
        if let Some(number) = self.nested.as_mut().map_or(Ok(None), Nested::replayed)? {
            return Ok(number);
        }
        self.flush_calls()?;
        self.nested.iter_mut().for_each(Nested::expect_value);
        let sent = match &mut self.nested {
            Some(nested) if is_nested(ticket) => nested.sent(ticket),
            _ => Some(ticket),
        };
        let number = self.drive_for(sent.as_slice(), None, |client| {
            let Some(sent) = sent else {
                return Ok(Some(NOT_QUEUED));
            };
            let is_answered = !matches!(client.session.outcome(sent), Ok(None));
            let number = client
                .session
                .common
                .tickets
                .place_of(sent)
                .map(|(_, number)| number);
            Ok(number.or(is_answered.then_some(NOT_QUEUED)))
        })?;
        self.keep_or(number.unwrap_or(UNDECIDED), &UNDECIDED)
    }

    pub fn send_withdrawal(&mut self, (server, number): Place) -> Result<Ticket, CallError> {
        self.submit(server, Kind::Change, about(WITHDRAW, number))
    }

    fn confirmation(&mut self, withdrawal: Ticket) -> Result<(), CallError> {
        let reply = self.reply(withdrawal);
        self.forget(withdrawal);
        match reply? {
            Reply { raised: false, .. } => Ok(()),
            Reply { .. } => Err(CallError::ServerFailed(
                "the server executes no calls".to_owned(),
            )),
        }
    }

    /// Asks for the outcome of a call that another session has made.
    pub fn await_queued(&mut self, place: Place) -> Ticket {
        let (now, mut out) = (self.clock.now(), Vec::new());
        self.session.resume(now);
        let ticket = self.session.await_queued(place, now, &mut out);
        self.send(&out);
        ticket
    }

    /// Settles a queued call by withdrawing it. A method records only the result, so the requests are
    /// those of the client's own session.
    pub(super) fn settle_queued(
        &mut self,
        call: UnknownCall,
        number: u64,
    ) -> Result<Settled, CallError> {
        let server = call.request.server;
        let (now, mut out) = (self.clock.now(), Vec::new());
        let withdrawal =
            self.session
                .invoke(server, Kind::Change, about(WITHDRAW, number), now, &mut out);
        self.send(&out);
        let ticket = self.await_queued((server, number));
        // The outcome arrives once the withdrawal is committed, or at once if the call has run.
        let outcome = self.session_reply(ticket);
        [withdrawal, ticket]
            .into_iter()
            .for_each(|it| self.session.forget(it));
        Ok(match outcome {
            Ok(reply) if Standing::of(&reply.body).is_none() => {
                self.session
                    .common
                    .tickets
                    .mark_settled(call.request, &reply);
                Settled::Executed(reply)
            }
            Ok(_) | Err(CallError::ServerFailed(_)) => Settled::Never,
            Err(CallError::Stopped) => return Err(CallError::Stopped),
            Err(_) => Settled::UnderWay,
        })
    }

    /// Withdraws the calls that are still waiting when a program ends, and completes those that the client
    /// coordinates itself. Takes at most `limit`.
    pub(super) fn withdraw_all(&mut self, limit: Duration) {
        let deadline = Some(self.clock.now() + limit);
        let _ = self.drive_until(deadline, |it| {
            Ok(it
                .session
                .common
                .tickets
                .waits
                .expected
                .is_empty()
                .then_some(()))
        });
        for place in self.session.common.tickets.places() {
            let _ = self.send_withdrawal(place);
        }
        let _ = self.drive_until(deadline, |it| {
            Ok((!it.session.has_operations()).then_some(()))
        });
    }
}
