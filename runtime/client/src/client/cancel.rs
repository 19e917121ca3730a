//! Cancels the calls of an abandoned method, so that they do not run after its rollback.

use super::session::{Kind, Place};
use super::{CallError, Client, Settled, Ticket, UnknownCall};
use crate::call::queued::{ORPHAN, Standing, about};
use crate::call::{CANCEL, Call, SETTLE};
use crate::message::ServerRequest;
use std::time::Duration;

/// The requests that cancel one call.
#[derive(Clone, Copy)]
struct Cancellation {
    /// Its reply is the outcome of the call.
    outcome: Ticket,
    /// The `ORPHAN`, if the call waits for a condition.
    removal: Option<Ticket>,
}

impl Client {
    /// Refuses the calls that have not begun, and removes those that wait for a condition. Returns the
    /// fate of each. The calls must be in ascending order, and the client must have no other work.
    ///
    /// The fate is unknown if the server is unavailable, if one of its methods holds up the cancellation, or if no
    /// call has been settled for `patience`.
    pub fn cancel(&mut self, calls: &[ServerRequest], patience: Duration) -> Vec<Settled> {
        let mut sent = Vec::from_iter(calls.iter().map(|call| self.send_cancellation(*call)));
        self.await_all(&sent, patience);
        let mut removals = Vec::new();
        for (cancellation, call) in sent.iter_mut().zip(calls) {
            if let Ok(Some((_, Ok(reply)))) = self.session.outcome(cancellation.outcome)
                && let Some(Standing::Queued(number)) = Standing::of(&reply.body)
            {
                *cancellation = self.remove_queued((call.server, number));
                removals.push(*cancellation);
            }
        }
        self.await_all(&removals, patience);
        let fate = |it: Cancellation| match self.session.outcome(it.outcome) {
            Ok(Some((_, Err(CallError::Never)))) => Settled::Never,
            // The ticket of a waiting call fails in this way only if that call was removed.
            Ok(Some((_, Err(CallError::ServerFailed(_))))) if it.removal.is_some() => {
                Settled::Never
            }
            Ok(Some((_, Ok(reply)))) => match Standing::of(&reply.body) {
                None => Settled::Executed(reply.clone()),
                Some(Standing::Withdrawn | Standing::Conflict) => Settled::Never,
                Some(_) => Settled::UnderWay,
            },
            _ => Settled::UnderWay,
        };
        sent.into_iter().map(fate).collect()
    }

    fn send_cancellation(&mut self, request: ServerRequest) -> Cancellation {
        if is_queued(request) {
            return self.remove_queued((request.server, request.id.sequence));
        }
        let (call, mut out) = (
            Call::encode(&self.chain, &[&SETTLE.to_le_bytes(), CANCEL]),
            Vec::new(),
        );
        let outcome = self
            .session
            .settle(request, 0, call, self.clock.now(), &mut out);
        self.send(&out);
        Cancellation {
            outcome,
            removal: None,
        }
    }

    /// The call is removed as an orphan, because a withdrawal would raise `timeout_expired` if the method were
    /// replayed.
    fn remove_queued(&mut self, place @ (server, number): Place) -> Cancellation {
        let (call, mut out) = (about(ORPHAN, number), Vec::new());
        let removal = self
            .session
            .invoke(server, Kind::Change, call, self.clock.now(), &mut out);
        self.send(&out);
        Cancellation {
            outcome: self.await_queued(place),
            removal: Some(removal),
        }
    }

    fn await_all(&mut self, cancellations: &[Cancellation], patience: Duration) {
        let count_open = |client: &Self| {
            let outcome = |ticket| client.session.outcome(ticket);
            let has_failed = |ticket| matches!(outcome(ticket), Ok(Some((_, Err(_)))));
            let is_open = |it: &&Cancellation| {
                matches!(outcome(it.outcome), Ok(None)) && !it.removal.is_some_and(has_failed)
            };
            cancellations.iter().filter(is_open).count()
        };
        let mut open = count_open(self);
        while open > 0 {
            let fewer = self.drive_until(Some(self.clock.now() + patience), |client| {
                Ok(Some(count_open(client)).filter(|it| *it < open))
            });
            open = fewer.ok().flatten().unwrap_or(0);
        }
    }
}

/// Whether the request stands for a call in a server's queue of waiting calls.
fn is_queued(request: ServerRequest) -> bool {
    UnknownCall::queued((request.server, request.id.sequence)).request == request
}
