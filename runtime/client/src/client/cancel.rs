//! Cancels the calls of an abandoned method, so that they do not run after its rollback.

use super::session::{Kind, Place};
use super::{CallError, Client, Settled, Ticket, UnknownCall};
use crate::call::queued::{ORPHAN, Standing, about};
use crate::call::{CANCEL, Call, SETTLE};
use crate::message::ServerRequest;
use std::time::Duration;

impl Client {
    /// Refuses the calls that have not begun, and removes those that wait for a condition. Returns the
    /// fate of each. The calls must be in ascending order, and the client must have no other work. The remaining
    /// calls count as unknown once none has been answered for `patience`.
    pub fn cancel(&mut self, calls: &[ServerRequest], patience: Duration) -> Vec<Settled> {
        let mut tickets = Vec::from_iter(calls.iter().map(|call| self.send_cancellation(*call)));
        self.await_all(&tickets, patience);
        let mut removed = Vec::new();
        for (ticket, call) in tickets.iter_mut().zip(calls) {
            if let Ok(Some((_, Ok(reply)))) = self.session.outcome(*ticket)
                && let Some(Standing::Queued(number)) = Standing::of(&reply.body)
            {
                *ticket = self.remove_queued((call.server, number));
                removed.push(*ticket);
            }
        }
        self.await_all(&removed, patience);
        let fate = |(ticket, call): (Ticket, &ServerRequest)| match self.session.outcome(ticket) {
            Ok(Some((_, Err(CallError::Never)))) => Settled::Never,
            // The ticket of a waiting call fails in this way only if that call was removed.
            Ok(Some((_, Err(CallError::ServerFailed(_)))))
                if removed.contains(&ticket) || is_queued(*call) =>
            {
                Settled::Never
            }
            Ok(Some((_, Ok(reply)))) => match Standing::of(&reply.body) {
                None => Settled::Executed(reply.clone()),
                Some(Standing::Withdrawn) => Settled::Never,
                Some(_) => Settled::UnderWay,
            },
            _ => Settled::UnderWay,
        };
        tickets.into_iter().zip(calls).map(fate).collect()
    }

    fn send_cancellation(&mut self, request: ServerRequest) -> Ticket {
        if is_queued(request) {
            return self.remove_queued((request.server, request.id.sequence));
        }
        let (call, mut out) = (
            Call::encode(&self.chain, &[&SETTLE.to_le_bytes(), CANCEL]),
            Vec::new(),
        );
        let ticket = self
            .session
            .settle(request, 0, call, self.clock.now(), &mut out);
        self.send(&out);
        ticket
    }

    /// Returns the ticket for the outcome of the waiting call. The call is removed as an orphan, because
    /// a withdrawal would raise `timeout_expired` if the method were replayed.
    fn remove_queued(&mut self, place @ (server, number): Place) -> Ticket {
        let (call, mut out) = (about(ORPHAN, number), Vec::new());
        self.session
            .invoke(server, Kind::Change, call, self.clock.now(), &mut out);
        self.send(&out);
        self.await_queued(place)
    }

    fn await_all(&mut self, tickets: &[Ticket], patience: Duration) {
        let count_open = |client: &Self| {
            let is_open = |ticket: &&Ticket| matches!(client.session.outcome(**ticket), Ok(None));
            tickets.iter().filter(is_open).count()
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
