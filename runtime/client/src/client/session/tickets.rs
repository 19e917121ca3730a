//! The tickets of a session. A ticket is *open* until its call has an outcome, which is then kept until
//! the caller forgets the ticket.

use super::waits::{self, Place, Waits};
use crate::client::{CallError, Reply, Ticket};
use crate::message::ServerRequest;
use cmsl_base::sorted::Sort;
use std::collections::BTreeMap;

/// A request's position in the order of completion, and its result.
pub(super) type Outcome<'a> = (u64, &'a Result<Reply, CallError>);

#[derive(Default)]
pub(in crate::client) struct Tickets {
    states: BTreeMap<Ticket, TicketState>,
    issued: u64,
    arrivals: u64,
    pub waits: Waits,
}

struct TicketState {
    /// The position in the order of completion, and the result.
    outcome: Option<(u64, Result<Reply, CallError>)>,
    forgotten: bool,
    /// Set once the call is queued in its server.
    place: Option<Place>,
}

impl Tickets {
    pub(super) fn last(&self) -> Ticket {
        Ticket(self.issued)
    }

    pub(super) fn open(&mut self) -> Ticket {
        self.issued += 1;
        let ticket = Ticket(self.issued);
        let state = TicketState {
            outcome: None,
            forgotten: false,
            place: None,
        };
        self.states.insert(ticket, state);
        ticket
    }

    pub(super) fn answer(&mut self, ticket: Ticket, outcome: Result<Reply, CallError>) {
        self.arrivals += 1;
        let Some(state) = self.states.get_mut(&ticket) else {
            return;
        };
        self.waits.expected.remove(&ticket);
        let outcome = match state.place {
            Some(place) => {
                self.waits
                    .finished
                    .iter_mut()
                    .for_each(|all| all.push(ticket));
                waits::outcome_at(place, outcome)
            }
            None => outcome,
        };
        state.outcome = Some((self.arrivals, outcome));
        if state.forgotten {
            self.states.remove(&ticket);
        }
    }

    /// Replaces the unknown outcome of a request with its reply, if its ticket is still held.
    pub fn mark_settled(&mut self, request: ServerRequest, reply: &Reply) {
        for state in self.states.values_mut() {
            if let Some((_, outcome)) = &mut state.outcome
                && matches!(outcome, Err(CallError::OutcomeUnknown { call, .. }) if call.request == request)
            {
                *outcome = Ok(reply.clone());
            }
        }
    }

    /// Returns the outcome of a request, or `None` if it is still pending.
    pub fn outcome(&self, ticket: Ticket) -> Result<Option<Outcome<'_>>, CallError> {
        let state = self.states.get(&ticket).ok_or(CallError::UnknownTicket)?;
        Ok(state
            .outcome
            .as_ref()
            .map(|(arrival, outcome)| (*arrival, outcome)))
    }

    /// Releases a ticket. A pending request is still sent, and its reply is discarded.
    pub fn forget(&mut self, ticket: Ticket) {
        if let Some(state) = self.states.get_mut(&ticket) {
            if state.outcome.is_some() {
                self.states.remove(&ticket);
            } else {
                state.forgotten = true;
            }
        }
    }

    /// Returns the place of a call that is or was queued.
    pub fn place_of(&self, ticket: Ticket) -> Option<Place> {
        self.states.get(&ticket)?.place
    }

    /// Returns the places of the calls that are still waiting.
    pub fn places(&self) -> Vec<Place> {
        let open = self.states.values().filter(|state| state.outcome.is_none());
        open.filter_map(|state| state.place).collect()
    }

    /// Takes over the tickets of an earlier session.
    pub(super) fn inherit(&mut self, earlier: Self) {
        (self.states, self.issued, self.arrivals) =
            (earlier.states, earlier.issued, earlier.arrivals);
    }

    /// Notes that the call is waiting in its server.
    pub(super) fn set_place(&mut self, ticket: Ticket, place: Place) {
        self.waits.expected.remove(&ticket);
        if let Some(state) = self.states.get_mut(&ticket) {
            state.place = Some(place);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    /// Asserts that the open tickets are exactly those that are being worked on. An open ticket that nobody
    /// holds would block its caller for ever, and one that is held twice could be executed twice.
    pub(super) fn assert_held(&self, mut held: Vec<Ticket>) {
        held.order();
        let open = self
            .states
            .iter()
            .filter(|(_, state)| state.outcome.is_none());
        assert_eq!(
            Vec::from_iter(open.map(|(ticket, _)| *ticket)),
            held,
            "each open ticket has one holder"
        );
        let is_leaked = |state: &TicketState| state.forgotten && state.outcome.is_some();
        assert!(
            !self.states.values().any(is_leaked),
            "forgotten outcomes are dropped"
        );
    }
}
