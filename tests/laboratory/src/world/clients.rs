//! Sends the clients' requests, and handles the replies and refusals that they receive.

use super::*;

impl World {
    pub(super) fn answer(&mut self, client: usize, sequence: u64, reply: &Bytes) {
        let now = self.now;
        let Some(asker) = self.clients.get_mut(client) else {
            return;
        };
        if !asker.answered(sequence) {
            return;
        }
        let id = RequestId {
            session: asker.session(),
            sequence,
        };
        if let Some(operation) = self.history.operations.get_mut(&id) {
            operation.answered = Some((now, Bytes::clone(reply)));
            let committed = self.history.committed.keys().next_back();
            operation.committed = committed.copied().unwrap_or_default();
        }
        if id.is_read() {
            self.reads += 1;
        } else {
            self.commands += 1;
            if !self.committed.contains(&id) {
                self.owed.insert(id);
            }
        }
        self.observe(&Observation::Answered { id, reply });
        self.client_event(client);
    }

    pub(super) fn refuse(
        &mut self,
        client: usize,
        sequence: u64,
        hint: Option<Option<u16>>,
        bad: Option<u8>,
    ) {
        let why = match (hint, bad) {
            (Some(hint), _) => Refusal::Redirect {
                hint: hint.map(ReplicaId),
            },
            (None, None) => Refusal::Busy,
            (None, Some(0)) => Refusal::Trimmed,
            (None, Some(1)) => Refusal::UnknownSession,
            (None, Some(2)) => Refusal::TooLarge,
            (None, Some(_)) => Refusal::NeedsCommand,
        };
        let Some(asker) = self.clients.get_mut(client) else {
            return;
        };
        if asker.refused(sequence, why, self.now, &mut self.random) {
            let property = "exactly once";
            let what = format!("request {sequence} of client {client} was refused: {why}");
            self.violation = Some(Violation { property, what });
        }
        if why == Refusal::NeedsCommand {
            let session = asker.session();
            self.history.withdraw(RequestId { session, sequence });
        }
        self.client_event(client);
    }

    pub(super) fn client_event(&mut self, client: usize) {
        if let Some(asker) = self.clients.get(client)
            && asker.deadline() < Time::NEVER
        {
            let at = asker.deadline().max(self.now);
            self.at(at, Event::Client { client });
        }
    }

    pub(super) fn client_turn(&mut self, client: usize) {
        let mut actions = Vec::new();
        let now = self.now;
        let Some(asker) = self.clients.get_mut(client) else {
            return;
        };
        if asker.deadline() > now {
            return;
        }
        asker.turn(now, &mut self.random, &mut actions);
        for action in actions {
            match action {
                Action::Invoke(id, call) => self.history.invoke(id, call, now),
                Action::Send(to, request) => {
                    let home = self.clients.get(client).map_or(0, Client::home);
                    if self.plan.declines && !request.id.is_read() && self.random.one_in(6) {
                        // The order may arrive before, during or after the execution.
                        let (to, id) = (usize::from(to.0), request.id);
                        for at in self.route(home, to) {
                            self.at(at, Event::Decline { to, id });
                        }
                    }
                    for at in self.route(home, usize::from(to.0)) {
                        let event = Event::Request {
                            to: usize::from(to.0),
                            id: (request.id.session, request.id.sequence),
                            acknowledged: request.acknowledged,
                            call: Bytes::clone(&request.call),
                        };
                        self.at(at, event);
                    }
                }
                Action::GiveUp(id) => self.history.withdraw(id),
            }
        }
        self.client_event(client);
    }
}
