//! Requests from simulated clients and from tests, and their outcomes.

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::{Bytes, Refusal, Request, RequestId};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::Wire;

use super::{Cluster, Event, Local};
use crate::client::Action;
use crate::{Answer, Call, Observation};

/// One in this many calls is padded.
const PADDED_ONE_IN: u64 = 16;

impl Cluster {
    /// Delivers the only request of a session to a host. A second call with the same session is a
    /// retry.
    pub fn request(&mut self, index: usize, session: u128, call: Call) {
        let request = Request {
            id: RequestId {
                session,
                sequence: 1,
            },
            acknowledged: 0,
            call: call.to_bytes().into(),
        };
        self.handle(index, Local::Request(request));
    }

    /// Returns the latest outcome of a session's request.
    #[must_use]
    pub fn outcome(&self, session: u128) -> Option<Result<Answer, Refusal>> {
        let (_, outcome) = self
            .outcomes
            .iter()
            .rfind(|(id, _)| id.session == session)?;
        let answer = |reply: Bytes| Answer::from_bytes(&reply).expect("the bank's reply is valid");
        Some(outcome.clone().map(answer))
    }

    pub(super) fn answer(&mut self, index: usize, id: RequestId, outcome: Result<Bytes, Refusal>) {
        match self
            .clients
            .iter()
            .position(|client| client.session() == id.session)
        {
            Some(client) => {
                let home = self.clients[client].home();
                self.send(index, home, &Event::Outcome(client, id, outcome));
            }
            None => self.outcomes.push((id, outcome)),
        }
    }

    pub(super) fn tell_client(
        &mut self,
        client: usize,
        id: RequestId,
        outcome: Result<Bytes, Refusal>,
    ) {
        let (asker, checkers) = (&mut self.clients[client], &mut self.checkers);
        match outcome {
            Ok(reply) => {
                checkers.observe(&Observation::Answered { id, reply: &reply });
                if asker.answered(id.sequence)
                    && let Some(operation) = checkers.history.operations.get_mut(&id)
                {
                    operation.answered = Some((self.now, reply));
                    operation.committed = checkers.deliveries.last();
                    let kind = if id.is_read() {
                        "reads answered"
                    } else {
                        "requests answered"
                    };
                    self.counters.count(kind, 1);
                }
            }
            Err(why) => {
                if asker.refused(id.sequence, why, self.now, &mut self.random) {
                    checkers.judge("exactly once", Err(format!("{id} was refused: {why}")));
                }
                if why == Refusal::NeedsCommand {
                    checkers.history.withdraw(id);
                }
            }
        }
        self.plan_turn(client);
    }

    pub(super) fn plan_turn(&mut self, client: usize) {
        let at = self.clients[client].deadline();
        if at < Time::NEVER {
            self.events.push(at, Event::Turn(client));
        }
    }

    pub(super) fn turn(&mut self, client: usize) {
        let (asker, mut actions) = (&mut self.clients[client], Vec::new());
        if asker.deadline() > self.now {
            return;
        }
        asker.turn(self.now, &mut self.random, &mut actions);
        let home = asker.home();
        for action in actions {
            match action {
                Action::Invoke(id, call) => self.checkers.history.invoke(id, call, self.now),
                Action::GiveUp(id) => self.checkers.history.withdraw(id),
                Action::Send(to, request) => {
                    let request = Local::Request(padded(request, self.setup.padding_max));
                    let to = usize::from(to.0);
                    self.send(home, to, &Event::At(to, request));
                }
            }
        }
        self.plan_turn(client);
    }
}

/// Appends bytes that the method ignores to some calls, so that they span several packets. Every
/// retry gets the same padding.
fn padded(mut request: Request, bytes_max: u64) -> Request {
    let mut random = Random::new(request.id.session as u64 ^ request.id.sequence);
    if random.one_in(PADDED_ONE_IN) {
        let mut call = request.call.to_vec();
        for _ in 0..random.below(bytes_max / 8 + 1) {
            call.extend(random.bits().to_le_bytes());
        }
        request.call = call.into();
    }
    request
}
