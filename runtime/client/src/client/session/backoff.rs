//! The client's side of `protocol backoff`.
//!
//! Calls travel in ordinary streams. A replica answers each with the name of the server's class, which
//! tells the client that nobody else will order it. While such a call is unanswered, the client
//! contends for a turn and runs rounds, in which it also executes the calls of other clients.

#[cfg(test)]
mod tests;

use super::coordinator::Coordinator;
use super::failure::{failed, name_of};
use super::stream::{Numbering, Stream, StreamKey};
use super::turns::FOR_TURN;
use super::{Common, Outgoing, Session};
use crate::call::{Call, NEVER, SETTLE};
use crate::client::methods::{Batch, Executed, Methods, methods_of};
use crate::message::{Question, ServerRequest, ToClient};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId, random_bits_of};
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_protocol::backoff::{self, Proposer, Sizes, State, Step, TIMING};
use cmsl_protocol::turns::{Contender, Rule};
use cmsl_protocol::{ReplicaId, Request};
use std::collections::BTreeSet;
use std::time::Duration;

/// Distinguishes the ids of questions in a round from the session's other requests.
const FOR_ROUND: u128 = 4;
/// Range of the time that a client waits for a quorum of answers.
const PATIENCE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(4));
/// The pause after a round that could not begin, or found nothing to do.
const PAUSE: Duration = Duration::from_millis(10);
/// The end of the error message for a caller that cannot run the methods.
const OTHER_BUILD: &str =
    "this program is not the build that the hosts run; start it from the hosts' version";

/// The servers with `protocol backoff` that one session has called.
#[derive(Default)]
pub(super) struct Orderings {
    servers: SortedMap<ServerId, Ordering>,
    /// For the other servers, the hosts which say that they have this protocol, and the class.
    claims: SortedMap<ServerId, SortedMap<HostId, Vec<u8>>>,
    /// The servers of a Byzantine cluster that have answered a call, so that their protocol is known.
    answered: BTreeSet<ServerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// No round is running. The next begins at this time, if the turn lasts.
    Resting(Time),
    Contending,
    /// A question is waiting for its answers. The time is set at the first tick, because executing the
    /// calls may have taken long.
    Asking(Option<Time>),
}

struct Ordering {
    class: String,
    contender: Contender,
    proposer: Proposer,
    stage: Stage,
    /// The time at which the latest turn was won, unless the client has since been outranked in it.
    won: Option<Time>,
    /// Whether a round has been outranked since the last one was done.
    was_outranked: bool,
    /// The epoch in which the current round began. Its hosts and its build apply to the whole round.
    epoch: u64,
    /// Identifies the current question.
    number: u64,
    patience: Duration,
    /// The time since which a call has been waiting without any reply.
    silent_since: Option<Time>,
    /// The latest build that was looked up, and its methods if this process has them.
    methods: Option<(u64, Option<&'static dyn Methods>)>,
    seeds: Random,
}

/// Its calls are in the streams. Its messages arrive through [`Session::handle_direct`].
impl Coordinator for Orderings {
    fn answered(&mut self, common: &mut Common, server: ServerId) {
        if common.configuration.is_some() {
            self.served(server);
        }
    }

    /// Returns the time at which a round needs attention, or `None` if no call is waiting for one.
    fn due(&self, common: &Common) -> Option<Time> {
        let servers = self.servers.iter();
        let busy = servers.filter(|(server, _)| common.busy_streams(**server).next().is_some());
        let due = |(_, ordering): (_, &Ordering)| match ordering.stage {
            Stage::Resting(until) => until,
            Stage::Contending => ordering.contender.due(),
            Stage::Asking(deadline) => deadline.unwrap_or(Time::ZERO),
        };
        busy.map(due).min()
    }

    fn tick(&mut self, common: &mut Common, now: Time, out: &mut Vec<Outgoing>) {
        let mut overdue = Vec::new();
        for (server, ordering) in &mut self.servers {
            if common.busy_streams(*server).next().is_none() {
                ordering.silent_since = None;
            } else if now.since(*ordering.silent_since.get_or_insert(now))
                > common.unavailable_after
            {
                overdue.push(*server);
            } else {
                ordering.advance(common, *server, now, out);
            }
        }
        for server in overdue {
            let (name, seconds) = (name_of(server), common.unavailable_after.as_secs_f64());
            let why = format!(
                "{name} has been unavailable for more than {seconds} s: no round of protocol backoff \
                 has found a quorum; see `status`"
            );
            self.fail_calls(common, server, &why);
        }
    }

    fn extend_timeouts(&mut self, pause: Duration, now: Time) {
        for ordering in self.servers.values_mut() {
            ordering.silent_since = ordering.silent_since.map(|it| (it + pause).min(now));
        }
    }

    /// Whether a call is waiting that this client must order, or may have to.
    fn has_unfinished(&self, common: &Common) -> bool {
        let is_unknown = |(key, stream): (&StreamKey, &Stream)| {
            !stream.is_idle() && !self.answered.contains(&key.server)
        };
        self.due(common).is_some()
            || (common.configuration.is_some() && common.streams.iter().any(is_unknown))
    }

    fn deleted(&mut self, _: &mut Common, server: ServerId) {
        self.servers.remove(&server);
        self.claims.remove(&server);
        self.answered.remove(&server);
    }
}

impl Orderings {
    /// Notes that a call other than the constructor has been answered.
    fn served(&mut self, server: ServerId) {
        self.answered.insert(server);
        if let Some(ordering) = self.servers.get_mut(&server) {
            ordering.silent_since = None;
        }
    }

    /// Handles the answer of one host of a Byzantine cluster to a question or a call.
    fn handle_ordering(
        &mut self,
        common: &mut Common,
        from: HostId,
        request: ServerRequest,
        answer: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let (server, replica_id) = (request.server, ReplicaId(from.0));
        let Some(ordering) = self.servers.get_mut(&server) else {
            return self.count_claim(common, from, request, answer, now);
        };
        let mut result = Ok(());
        if let Some(number) = common.number_of(request, FOR_TURN)
            && let Ok(verdict) = Wire::from_bytes(&answer)
            && ordering.stage == Stage::Contending
            && ordering.contender.count(replica_id, number, verdict, now)
        {
            (ordering.won, ordering.stage) = (Some(now), Stage::Resting(now));
        } else if common.number_of(request, FOR_ROUND) == Some(ordering.number)
            && matches!(ordering.stage, Stage::Asking(_))
            && let Ok(answer) = Wire::from_bytes(&answer)
        {
            let step = if ordering.epoch == common.epoch() {
                ordering.proposer.count(replica_id, answer, common.sizes())
            } else {
                Step::Unavailable
            };
            result = ordering.take_step(common, server, step, now, out);
        }
        if let Err(why) = result {
            let name = name_of(server);
            let why =
                format!("{name} has protocol backoff, whose callers run the methods, but {why}");
            self.fail_calls(common, server, &why);
        }
    }

    /// Starts to order the calls of a server once t + 1 hosts have asked for that.
    fn count_claim(
        &mut self,
        common: &Common,
        from: HostId,
        request: ServerRequest,
        class: Vec<u8>,
        now: Time,
    ) {
        if !common.is_pending(request) {
            return;
        }
        let (server, needed) = (request.server, common.sizes().witnesses());
        let claims = self.claims.entry(server).or_default();
        claims.insert(from, class.clone());
        if claims.values().filter(|it| **it == class).count() < needed {
            return;
        }
        let ordering = Ordering::new(
            common,
            server,
            String::from_utf8_lossy(&class).into_owned(),
            now,
        );
        self.claims.remove(&server);
        self.servers.insert(server, ordering);
    }

    fn fail_calls(&mut self, common: &mut Common, server: ServerId, why: &str) {
        let streams = common
            .streams
            .iter_mut()
            .filter(|(key, _)| key.server == server);
        let given_up = streams.flat_map(|(_, stream)| stream.fail_all(common.generation));
        for given_up in given_up.collect::<Vec<_>>() {
            common.tickets.answer(
                given_up.ticket,
                Err(failed(server, given_up, why.to_owned())),
            );
        }
        self.served(server);
    }
}

impl Ordering {
    fn new(common: &Common, server: ServerId, class: String, now: Time) -> Ordering {
        Ordering {
            class,
            contender: common.new_contender(server),
            proposer: Proposer::new(common.id),
            stage: Stage::Resting(now),
            won: None,
            was_outranked: false,
            epoch: 0,
            number: 0,
            patience: PATIENCE.0,
            silent_since: None,
            methods: None,
            seeds: Random::new(random_bits_of(common.id) ^ !server.0),
        }
    }

    fn take_step(
        &mut self,
        common: &Common,
        server: ServerId,
        step: Step,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), String> {
        match step {
            Step::Wait => {}
            Step::Ask(question) => self.ask_round(common, server, &question, out),
            Step::Execute(state, requests, time) => {
                self.stage = Stage::Resting(now + PAUSE);
                if let Some(next) = self.execute(common, server, &state, requests, time)? {
                    let question = self.proposer.propose(next);
                    self.ask_round(common, server, &question, out);
                }
            }
            Step::Done => {
                (self.patience, self.was_outranked) = (PATIENCE.0, false);
                self.stage = Stage::Resting(now);
            }
            // The first round of a turn is usually outranked by those of earlier turns.
            Step::Outranked if !std::mem::replace(&mut self.was_outranked, true) => {
                self.stage = Stage::Resting(now);
            }
            Step::Outranked => {
                (self.won, self.was_outranked) = (None, false);
                self.stage = Stage::Contending;
                self.contender.back_off(now);
            }
            Step::Unavailable => self.stage = Stage::Resting(now + PAUSE),
        }
        Ok(())
    }

    fn ask_round(
        &mut self,
        common: &Common,
        server: ServerId,
        question: &backoff::Question,
        out: &mut Vec<Outgoing>,
    ) {
        (self.number, self.stage) = (self.number + 1, Stage::Asking(None));
        let question = Question::Round(question.to_bytes());
        common.ask(
            server,
            FOR_ROUND,
            self.number,
            &question,
            common.all_hosts(),
            out,
        );
    }

    /// Returns the next version of the state, or `None` if there is nothing to execute. A client with
    /// another build can still execute the calls that do nothing, which a backup needs.
    fn execute(
        &mut self,
        common: &Common,
        server: ServerId,
        state: &State,
        mut requests: Vec<Request>,
        now: Time,
    ) -> Result<Option<State>, String> {
        let is_empty = |it: &Request| Call::decode(&it.call).is_ok_and(|it| it.method() == SETTLE);
        // The replicas know only what a call acknowledged when it was sent.
        for stream in common.busy_streams(server) {
            let own = requests
                .iter_mut()
                .filter(|it| it.id.session == stream.session);
            own.for_each(|it| it.acknowledged = it.acknowledged.max(stream.acknowledged()));
        }
        requests.retain(|it| state.has_room_for(it) || is_empty(it));
        requests = state.executable(requests);
        let build = common.configuration.as_ref().map_or(0, |it| it.build);
        self.methods.take_if(|(known, _)| *known != build);
        let (_, methods) = *self
            .methods
            .get_or_insert_with(|| (build, methods_of(build)));
        let executed = match methods {
            _ if requests.is_empty() => return Ok(None),
            Some(methods) => methods.execute(Batch {
                server,
                class: self.class.clone(),
                state: state.service().clone(),
                calls: requests.iter().map(|it| it.call.clone()).collect(),
                now,
                seed: self.seeds.bits(),
            })?,
            None => {
                let is_own = |it: &Request| common.is_pending(ServerRequest { server, id: it.id });
                if requests.iter().any(|it| is_own(it) && !is_empty(it)) {
                    return Err(OTHER_BUILD.to_owned());
                }
                requests.retain(is_empty);
                requests = state.executable(requests);
                Executed {
                    state: state.service().clone(),
                    replies: vec![[NEVER].as_slice().into(); requests.len()],
                }
            }
        };
        let next = || state.after(&requests, executed.replies, executed.state);
        Ok((!requests.is_empty()).then(next))
    }

    fn advance(&mut self, common: &Common, server: ServerId, now: Time, out: &mut Vec<Outgoing>) {
        if let Stage::Asking(deadline) = &mut self.stage
            && *deadline.get_or_insert(now + self.patience) <= now
        {
            self.patience = (self.patience * 2).min(PATIENCE.1);
            self.stage = Stage::Resting(now);
        }
        if matches!(self.stage, Stage::Resting(until) if until <= now) {
            // On a slow network a turn is over before its first round, which then runs all the same.
            let has_turn = |won: &Time| now.since(*won) < TIMING.length || self.was_outranked;
            if self.won.as_ref().is_some_and(has_turn) {
                self.epoch = common.epoch();
                let question = self.proposer.begin(self.epoch, common.sizes());
                return self.ask_round(common, server, &question, out);
            }
            // An attempt while its own turn still locks the replicas would be lost.
            let unlocked = self.won.take().map_or(now, |won| won + TIMING.lock());
            self.contender.begin(unlocked.max(now));
            self.stage = Stage::Contending;
        }
        if self.stage == Stage::Contending {
            self.contender.rule = Rule {
                lenience: Some((PATIENCE.0 * 2, common.sizes().quorum())),
                ..common.rule()
            };
            if let Some((number, attempt)) = self.contender.tick(now) {
                common.ask_for_turn(server, &self.contender, number, attempt, out);
            }
        }
    }
}

impl Common {
    fn busy_streams(&self, server: ServerId) -> impl Iterator<Item = &Stream> {
        let numbers = Numbering::Own;
        let streams = self.streams.range(StreamKey { server, numbers }..);
        let streams = streams.take_while(move |(key, _)| key.server == server);
        streams.map(|(_, stream)| stream).filter(|it| !it.is_idle())
    }

    fn epoch(&self) -> u64 {
        self.configuration.as_ref().map_or(0, |it| it.epoch)
    }

    fn sizes(&self) -> Sizes {
        let (replicas, liars) = (self.known.len(), self.rule().liars);
        Sizes { replicas, liars }
    }
}

impl Session {
    /// Handles a message if it is for one host alone, and otherwise returns it to be voted on.
    pub(in crate::client) fn handle_direct(
        &mut self,
        from: HostId,
        message: ToClient,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<ToClient> {
        match self
            .coordinators
            .turns
            .handle(&mut self.common, from, message, now, out)?
        {
            ToClient::Answer { request, answer } => {
                self.coordinators.orderings.handle_ordering(
                    &mut self.common,
                    from,
                    request,
                    answer,
                    now,
                    out,
                );
                None
            }
            message => Some(message),
        }
    }
}
