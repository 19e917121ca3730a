//! The client's side of `turns`: each call of `contend` waits until its contender has won.

use super::coordinator::Coordinator;
use super::failure::{name_of, refused};
use super::{Common, Outgoing, Session};
use crate::client::{CallError, Reply, Ticket};
use crate::message::{Question, Refusal, ServerRequest, ToClient, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, RequestId, ServerId, random_bits_of};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_protocol::ReplicaId;
use cmsl_protocol::turns::{Attempt, Contender, Rule};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Distinguishes the ids of questions for a turn from the session's other requests.
pub(super) const FOR_TURN: u128 = 3;

/// The servers of class `turns` that one session has called.
#[derive(Default)]
pub(super) struct Turns {
    servers: SortedMap<ServerId, Contention>,
}

struct Contention {
    contender: Contender,
    /// The calls of `contend`, in program order. Each gets a turn of its own.
    calls: VecDeque<Ticket>,
    /// The hosts which say that the server no longer exists.
    refusers: BTreeSet<HostId>,
}

fn targets_of(contender: &Contender, all: &[HostId]) -> Vec<HostId> {
    match contender.group() {
        Some(group) => group.replica_ids.iter().map(|id| HostId(id.0)).collect(),
        None => all.to_vec(),
    }
}

impl Coordinator for Turns {
    fn handle(
        &mut self,
        common: &mut Common,
        from: HostId,
        message: ToClient,
        now: Time,
        _: &mut Vec<Outgoing>,
    ) -> Option<ToClient> {
        let request = message.request();
        let Some((request, number)) =
            request.and_then(|it| Some((it, common.number_of(it, FOR_TURN)?)))
        else {
            return Some(message);
        };
        let Some(contention) = self.servers.get_mut(&request.server) else {
            return Some(message);
        };
        let contender = &mut contention.contender;
        match message {
            ToClient::Answer { answer, .. } => {
                let verdict = Wire::from_bytes(&answer).ok()?;
                if contender.count(ReplicaId(from.0), number, verdict, now) {
                    let ticket = contention.calls.pop_front()?;
                    contender.begin(now);
                    common.tickets.answer(ticket, Ok(Reply::of_nothing()));
                }
            }
            ToClient::Refused { why, .. } if why != Refusal::Unreadable => {
                contention.refusers.insert(from);
                if contention.refusers.len() > contender.rule.liars {
                    self.fail_turns(common, request.server, &refused(request, why, None));
                }
            }
            _ => {}
        }
        None
    }

    fn targets(&self, common: &Common, hosts: &mut BTreeSet<HostId>) {
        hosts.extend(self.busy().flat_map(|it| targets_of(it, &common.hosts)));
    }

    fn due(&self, _: &Common) -> Option<Time> {
        self.busy().map(Contender::due).min()
    }

    fn tick(&mut self, common: &mut Common, now: Time, out: &mut Vec<Outgoing>) {
        if self.due(common).is_none() {
            return;
        }
        let mut failed = Vec::new();
        for (
            server,
            Contention {
                contender, calls, ..
            },
        ) in &mut self.servers
        {
            if calls.is_empty() {
                continue;
            }
            contender.rule = common.rule();
            if let Some(why) = contender.failure(common.unavailable_after, now) {
                failed.push((*server, why));
            } else if let Some((number, attempt)) = contender.tick(now) {
                common.ask_for_turn(*server, contender, number, attempt, out);
            }
        }
        for (server, why) in failed {
            let (name, seconds) = (name_of(server), common.unavailable_after.as_secs_f64());
            let why = format!("{name} has been unavailable for more than {seconds} s: {why}");
            self.fail_turns(common, server, &CallError::ServerFailed(why));
        }
    }

    fn extend_timeouts(&mut self, pause: Duration, now: Time) {
        for contention in self.servers.values_mut() {
            contention.contender.extend_timeout(pause, now);
        }
    }

    fn has_unfinished(&self, common: &Common) -> bool {
        self.due(common).is_some()
    }

    fn give_up(&mut self, common: &mut Common, server: ServerId, waited: Duration, _: Time) {
        let (name, seconds) = (name_of(server), waited.as_secs_f64());
        let why = format!("{name} has not granted a turn within {seconds} s");
        self.fail_turns(common, server, &CallError::ServerFailed(why));
    }

    fn deleted(&mut self, common: &mut Common, server: ServerId) {
        let why = format!("{server} was deleted");
        self.fail_turns(common, server, &CallError::ServerFailed(why));
    }

    fn tickets(&self, held: &mut Vec<Ticket>) {
        held.extend(self.servers.values().flat_map(|it| &it.calls));
    }
}

impl Turns {
    fn busy(&self) -> impl Iterator<Item = &Contender> {
        let busy = self.servers.values().filter(|it| !it.calls.is_empty());
        busy.map(|it| &it.contender)
    }

    /// Fails the calls of `contend`. A turn has no lasting effect, so their outcome is never unknown.
    fn fail_turns(&mut self, common: &mut Common, server: ServerId, error: &CallError) {
        let contention = self.servers.get_mut(&server);
        for ticket in contention
            .map(|it| std::mem::take(&mut it.calls))
            .unwrap_or_default()
        {
            common.tickets.answer(ticket, Err(error.clone()));
        }
    }
}

impl Common {
    pub(super) fn new_contender(&self, server: ServerId) -> Contender {
        Contender::new(self.rule(), random_bits_of(self.id) ^ server.0)
    }

    /// Returns the rule of `turns` in this cluster.
    pub(super) fn rule(&self) -> Rule {
        let configuration = self.configuration.as_deref();
        Rule {
            trusted: configuration.map(|it| {
                let hosts = it.hosts.iter().map(|host| ReplicaId(host.id.0));
                (it.epoch, hosts.collect())
            }),
            liars: configuration.map_or(0, |it| it.tolerance.into()),
            lenience: None,
        }
    }

    /// Sends a question to those of the hosts that may be connected. `kind` and `number` identify it.
    pub(super) fn ask(
        &self,
        server: ServerId,
        kind: u128,
        number: u64,
        question: &Question,
        hosts: Vec<HostId>,
        out: &mut Vec<Outgoing>,
    ) {
        let (session, sequence) = (self.id ^ kind, RequestId::READS + number);
        let id = RequestId { session, sequence };
        let message = ToKernel::Ask {
            request: ServerRequest { server, id },
            question: question.clone(),
        };
        let is_connected =
            |host: &HostId| self.configuration.is_some() || self.connected.contains(host);
        let hosts = hosts.into_iter().filter(is_connected);
        out.extend(hosts.map(|host| (host, message.clone())));
    }

    /// Returns the number of a question of this kind.
    pub(super) fn number_of(&self, request: ServerRequest, kind: u128) -> Option<u64> {
        let number = request.id.sequence.checked_sub(RequestId::READS);
        number.filter(|_| request.id.session == self.id ^ kind)
    }

    /// Returns the hosts of the cluster, which in a Byzantine one the streams do not see.
    pub(super) fn all_hosts(&self) -> Vec<HostId> {
        self.known.iter().map(|host| host.id).collect()
    }

    /// Sends a question that a contender has returned.
    pub(super) fn ask_for_turn(
        &self,
        server: ServerId,
        contender: &Contender,
        number: u64,
        attempt: Attempt,
        out: &mut Vec<Outgoing>,
    ) {
        let question = match attempt {
            Attempt::Locate => Question::Locate,
            Attempt::Contend => Question::Contend,
        };
        let hosts = targets_of(contender, &self.all_hosts());
        self.ask(server, FOR_TURN, number, &question, hosts, out);
    }
}

impl Session {
    /// Queues a call of `contend`.
    pub(in crate::client) fn contend(
        &mut self,
        server: ServerId,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let (ticket, contender) = (
            self.common.tickets.open(),
            self.common.new_contender(server),
        );
        let contention = self
            .coordinators
            .turns
            .servers
            .entry(server)
            .or_insert(Contention {
                contender,
                calls: VecDeque::new(),
                refusers: BTreeSet::new(),
            });
        if contention.calls.is_empty() {
            contention.contender.begin(now);
            contention.refusers.clear();
        }
        contention.calls.push_back(ticket);
        if self.common.deleted.contains(&server) {
            self.deleted(&[server]);
        }
        self.coordinators.turns.tick(&mut self.common, now, out);
        ticket
    }
}
