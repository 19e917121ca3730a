//! One replica: a protocol's state machine and the service that it replicates.
//!
//! Messages, writes and replies leave as soon as the machine asks for them. What concerns the
//! service is queued and performed strictly in the order given; while a method runs somewhere else,
//! the queue waits and the machine goes on.

mod abandon;
mod background;
mod backup;
mod hash;
mod outputs;
mod oversized;
mod show;
mod space;
mod time;
mod unreadable;
mod versions;
mod watched;
mod work;

use abandon::Interrupts;
pub use background::{BackgroundTask, Done};
use backup::Copied;
use hash::Hashes;
pub use hash::{HashJob, Hashed};
pub(super) use outputs::ForHost;
use oversized::Oversized;
use show::Shown;
use space::Space;
pub(super) use unreadable::IF_PREVIOUS;
use versions::Versions;
use watched::Watched;
use work::Work;

use super::clocks::Clocks;
use super::counters::Counters;
use super::directory::Entry;
use super::host::Effect;
use super::job::{Finished, Incarnation, Outcome, Quickness, StepGate};
use crate::call::{Call, FirstCalls, is_read_only};
use crate::client::Connector;
use crate::clock::Time;
use crate::identity::{Caller, HostId, ServerId};
use crate::message::{Refusal, ServerRequest, ToClient};
use crate::object::Service;
use crate::protocol::{
    self, Execution, Input, LogIndex, MayLead, Output, Protocol, Reason, Request, RequestId, Role,
    Ticket,
};
use crate::status::ReplicaStatus;
use crate::wire::Part;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Names a client's connection to this kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// What a replica needs of its host while it handles an event.
pub(super) struct HostContext<'a> {
    pub me: HostId,
    pub now: Time,
    /// Seeds of `random()`, one an execution.
    pub seeds: &'a mut Seeds,
    pub effects: &'a mut Vec<Effect>,
    pub for_host: &'a mut Vec<(ServerId, ForHost)>,
    pub counters: &'a mut Counters,
    pub logs_calls: bool,
    pub clocks: &'a Clocks,
    /// The id of the program that this host runs.
    pub program: u64,
    /// The operator has declared the program text to be the one that release 0.2.0 ran.
    pub assumes_unchanged: bool,
    /// This program has run on the data of this host before.
    pub has_run: bool,
    /// A write of this host is waiting for room on its disk.
    pub is_disk_full: bool,
}

/// A sequence of seeds that follows from the first (splitmix64).
#[derive(Debug)]
pub struct Seeds(pub u64);

impl Seeds {
    /// The next one.
    pub fn generate(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

/// What happened inside while work was performed.
enum Inner {
    Executed(Ticket, Execution),
    SnapshotTaken(LogIndex, Part),
    SnapshotSkipped,
    WantSnapshot,
    Durable(protocol::WriteSequence),
    MayLead(MayLead),
    Construct,
}

/// One replica of one server.
pub struct Replica {
    /// What the directory says of it.
    pub(super) entry: Arc<Entry>,
    incarnation: Incarnation,
    machine: Box<dyn Protocol>,
    /// Absent while a method runs.
    service: Option<Box<dyn Service>>,
    work: VecDeque<Work>,
    outputs: Vec<Output>,
    /// The requests whose answers are to go to clients, and since when.
    waiting: BTreeMap<RequestId, (ClientId, Time)>,
    /// Who sent the same requests before: the other replicas of a caller.
    also_waiting: BTreeMap<RequestId, BTreeSet<ClientId>>,
    /// The request that the machine is being handed, until its first outputs are distributed.
    arriving: Option<RequestId>,
    wake: Time,
    committed: u64,
    hashes: Hashes,
    volatile: bool,
    /// How often the store reported that something is durable.
    syncs: u64,
    /// Methods may block: they never run on a thread that handles messages.
    may_block: bool,
    /// They may wait in embedding Rust code.
    pub(super) calls_rust: bool,
    /// Stands for what its methods do.
    pub(super) code: u64,
    /// The names of its constructors and methods, with the numbers of their calls.
    pub(super) calls: &'static [(&'static str, u64)],
    /// What calls of the first release have become; none for the directory.
    pub(super) first_calls: Option<FirstCalls>,
    /// How its methods reach other servers; its own, because a method may wait on it for long.
    connector: Connector,
    constructing: bool,
    quickness: Quickness,
    /// How long methods have run since their time last made a snapshot due.
    replay: std::time::Duration,
    /// The state that each client is being shown; none while it is written down.
    shown: BTreeMap<ClientId, Option<Shown>>,
    /// How many more are written down, for clients that have gone.
    unwanted: usize,
    /// A snapshot was taken since this process began.
    has_snapshot: bool,
    /// The snapshot that a client copies.
    copied: Option<Copied>,
    /// Where the method that runs waits for its steps.
    gate: Option<(Ticket, Arc<StepGate>)>,
    /// Those of methods that have draws before they begin.
    early_gates: BTreeMap<Ticket, Arc<StepGate>>,
    versions: Versions,
    interrupts: Interrupts,
    /// The time until which `now ()` stands still, if it does.
    stands_until: Option<Time>,
    watched: Watched,
    space: Space,
    /// The latest request or execution, if it exceeds the size of a command.
    oversized: Option<Oversized>,
    /// What was stored here before is being read.
    begins: bool,
}

/// The session of the one request that a server sends to itself: its construction.
fn construction(server: ServerId) -> RequestId {
    RequestId {
        session: u128::from(server.0),
        sequence: 1,
    }
}

impl Replica {
    pub(super) fn new(
        entry: Arc<Entry>,
        machine: Box<dyn Protocol>,
        service: Box<dyn Service>,
        volatile: bool,
        may_block: bool,
        connector: Connector,
    ) -> Self {
        Self {
            entry,
            incarnation: Incarnation::default(),
            machine,
            service: Some(service),
            work: VecDeque::new(),
            outputs: Vec::new(),
            waiting: BTreeMap::new(),
            also_waiting: BTreeMap::new(),
            arriving: None,
            wake: Time::NEVER,
            committed: 0,
            hashes: Hashes::default(),
            volatile,
            syncs: 0,
            may_block,
            calls_rust: false,
            code: 0,
            calls: &[],
            first_calls: None,
            connector,
            constructing: false,
            quickness: Quickness::default(),
            replay: std::time::Duration::ZERO,
            shown: BTreeMap::new(),
            unwanted: 0,
            has_snapshot: false,
            copied: None,
            gate: None,
            early_gates: BTreeMap::new(),
            versions: Versions::default(),
            interrupts: Interrupts::default(),
            stands_until: None,
            watched: Watched::default(),
            space: Space::default(),
            oversized: None,
            begins: true,
        }
    }

    /// The machine wanted a tick now.
    pub(super) fn tick(&mut self, cx: &mut HostContext<'_>) -> Result<(), String> {
        // Unless it asks anew it wants none.
        self.wake = Time::NEVER;
        self.step(Input::Tick, cx)
    }

    /// When the machine wants a tick.
    pub(super) fn wake(&self) -> Time {
        self.wake
    }

    /// Takes what recovery left to be done.
    pub(super) fn begin(
        &mut self,
        recovered: Vec<Output>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        self.outputs = recovered;
        let mut inner = VecDeque::new();
        self.review(cx, &mut inner)?;
        self.distribute(cx, &mut inner);
        self.perform(cx, &mut inner)?;
        self.has_begun(cx)?;
        self.note_disk(cx, &mut inner);
        self.drain(inner, cx)
    }

    /// Hands one event to the machine and performs what follows.
    pub(super) fn step(
        &mut self,
        input: Input<'_>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        let mut inner = VecDeque::new();
        if let Input::Durable { write_sequence } = input {
            self.syncs += 1;
            self.watched.is_durable(write_sequence, cx);
        }
        if let Input::Journal { step, .. } = &input {
            self.watched.calls(step);
        }
        self.machine.step(input, cx.now, &mut self.outputs);
        self.distribute(cx, &mut inner);
        self.perform(cx, &mut inner)?;
        if self.must_construct() {
            inner.push_back(Inner::Construct);
        }
        self.drain(inner, cx)
    }

    fn drain(
        &mut self,
        mut inner: VecDeque<Inner>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        while let Some(event) = inner.pop_front() {
            let input = match event {
                Inner::Executed(ticket, execution) => Input::Executed { ticket, execution },
                Inner::SnapshotTaken(number, state) => Input::SnapshotTaken {
                    log_index: number,
                    state,
                },
                Inner::SnapshotSkipped => Input::SnapshotSkipped,
                Inner::WantSnapshot => Input::WantSnapshot,
                Inner::Durable(write_sequence) => Input::Durable { write_sequence },
                Inner::MayLead(may_lead) => Input::MayLead(may_lead),
                Inner::Construct => {
                    self.constructing = true;
                    let call = Call::encode(&[], &[&self.entry.args]).into();
                    Input::Request(Request {
                        id: construction(self.entry.id),
                        acknowledged: 0,
                        call,
                    })
                }
            };
            self.machine.step(input, cx.now, &mut self.outputs);
            self.distribute(cx, &mut inner);
            self.perform(cx, &mut inner)?;
        }
        Ok(())
    }

    /// A new server's first leader sends it its constructor call.
    fn must_construct(&mut self) -> bool {
        if self.committed > 0 || self.entry.id == ServerId::DIRECTORY {
            return false;
        }
        let leads = self.machine.status().role == Role::Leading;
        if !leads {
            self.constructing = false;
        }
        leads && !self.constructing
    }

    /// A request to this server, as messages name it.
    fn named(&self, id: RequestId) -> ServerRequest {
        let server = self.entry.id;
        ServerRequest { server, id }
    }

    fn gate_of(&self, ticket: Ticket) -> Option<&StepGate> {
        let (waiting, gate) = self.gate.as_ref()?;
        (*waiting == ticket).then_some(gate)
    }

    /// A method came back.
    pub(super) fn finished(
        &mut self,
        finished: Finished,
        took: std::time::Duration,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        if finished.incarnation != self.incarnation {
            cx.effects
                .push(BackgroundTask::drop(self.entry.id, finished));
            return Ok(());
        }
        self.quickness.note(finished.method, took);
        cx.counters.methods.note(took, cx.now);
        self.gate = None;
        let method = self.running(cx.now);
        self.watched.ends();
        self.interrupts.end();
        self.oversized = Oversized::effects(finished.method, &finished.execution);
        self.service = Some(finished.service);
        let Finished {
            ticket, execution, ..
        } = finished;
        match finished.outcome {
            Outcome::Executed => {}
            Outcome::AssumedUnchanged => self.note_assumption(cx),
            Outcome::LeftOpen if self.entry.group.is_some() => {
                return self.step(Input::Contradicted(ticket), cx);
            }
            Outcome::LeftOpen => self.cannot_end_a_method(method, cx)?,
        }
        self.bound_replay(took, cx)?;
        self.step(Input::Executed { ticket, execution }, cx)
    }

    /// A client's request arrived.
    pub(super) fn request(
        &mut self,
        client: ClientId,
        request: Request,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        let id = request.id;
        if id.is_read() && !self.only_reads(&request) {
            let message = self.refusal(id, protocol::Refusal::NeedsCommand);
            cx.effects.push(Effect::ToClient {
                to: client,
                message,
            });
            return Ok(());
        }
        if self.turns_away(client, &request, cx)? {
            return Ok(());
        }
        let blank = self.committed == 0 && self.entry.id != ServerId::DIRECTORY;
        // One that is no member knows best where to ask, or that the state is lost.
        let is_spare = || self.entry.group.is_some() && self.machine.status().role != Role::Leading;
        if blank && !is_spare() && (id.is_read() || !self.constructing) {
            // Nothing may come before the construction, and a read is not behind it in the queue.
            let message = ToClient::Redirect {
                request: self.named(id),
                leader: self.leader(),
                hosts: self.entry.hosts.clone(),
                is_untaken: true,
            };
            cx.effects.push(Effect::ToClient {
                to: client,
                message,
            });
            return Ok(());
        }
        if let Some((other, _)) = self.waiting.insert(id, (client, cx.now))
            && other != client
        {
            self.also_waiting.entry(id).or_default().insert(other);
        }
        self.log_call(id, cx, |server| format!("arrives for {server}"));
        self.oversized = Oversized::arguments(&request.call);
        self.arriving = Some(id);
        self.step(Input::Request(request), cx)
    }

    /// Whether it calls a method that only reads.
    fn only_reads(&self, request: &Request) -> bool {
        self.entry.id != ServerId::DIRECTORY
            && Call::decode(&request.call)
                .is_ok_and(|call| is_read_only(call.method()) && call.request_id.is_none())
    }

    /// A client asks after its request.
    pub(super) fn probe(&mut self, client: ClientId, id: RequestId, cx: &mut HostContext<'_>) {
        let status = self.machine.status();
        let request = self.named(id);
        let message = match self.waiting.get(&id) {
            None => ToClient::Unknown { request },
            Some(_) if status.role == Role::Leading && status.quorum_connected => {
                ToClient::Working { request }
            }
            Some(_) if status.role == Role::Leading => return,
            Some(_) => ToClient::Redirect {
                request,
                leader: status.leader.map(|replica_id| HostId(replica_id.0)),
                hosts: self.entry.hosts.clone(),
                is_untaken: false,
            },
        };
        cx.effects.push(Effect::ToClient {
            to: client,
            message,
        });
    }

    /// A client is gone: nobody waits for its replies.
    pub(super) fn forget(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.waiting.retain(|_, (waiting, _)| *waiting != client);
        self.also_waiting.retain(|_, others| {
            others.remove(&client);
            !others.is_empty()
        });
        self.stop_showing(client, effects);
        self.copied.take_if(|copied| copied.client == client);
    }

    /// The replica has gone to another host: whoever waits asks there.
    pub(super) fn leave(mut self, effects: &mut Vec<Effect>) {
        for (id, (client, _)) in std::mem::take(&mut self.waiting) {
            let message = ToClient::Redirect {
                request: self.named(id),
                leader: None,
                hosts: self.entry.hosts.clone(),
                is_untaken: false,
            };
            effects.push(Effect::ToClient {
                to: client,
                message,
            });
        }
        self.end(effects);
    }

    /// The server was deleted.
    pub(super) fn end(self, effects: &mut Vec<Effect>) {
        self.connector.stop();
        self.interrupts.raise();
        if let Some((_, gate)) = &self.gate {
            gate.close();
        }
        let server = self.entry.id;
        for (client, _) in self.shown.iter().filter(|(_, shown)| shown.is_none()) {
            self.send_state(*client, None, effects);
        }
        effects.push(BackgroundTask::drop(
            server,
            (self.service, self.machine.snapshot(), self.shown),
        ));
        for (id, (client, _)) in self.waiting {
            let request = ServerRequest { server, id };
            let message = ToClient::Refused {
                request,
                why: Refusal::Interrupted,
            };
            effects.push(Effect::ToClient {
                to: client,
                message,
            });
        }
    }

    /// Whether other replicas have told it of a later epoch than this entry has.
    pub(super) fn is_ahead_of(&self, entry: &Entry) -> bool {
        let group = entry.group.as_ref();
        group.is_some_and(|group| self.machine.status().round > group.active.number)
    }

    /// Whether its methods may call other servers.
    pub(super) fn may_call_servers(&self) -> bool {
        self.may_block
    }

    /// Whether it runs a method or has requests to execute, and could go on with them.
    pub(super) fn is_busy(&self) -> bool {
        let status = self.machine.status();
        let has_work =
            self.service.is_none() || !self.waiting.is_empty() || self.committed < status.voted.0;
        // Under `protocol logical`, a method goes on while the next epoch forms.
        let runs_on = self.entry.group.is_some() && self.service.is_none();
        runs_on || (has_work && status.role == Role::Leading && status.quorum_connected)
    }

    /// The generation from which it admits new sessions of programs.
    pub(super) fn next_generation(&self) -> u64 {
        self.machine.next_generation(Caller::Program)
    }

    /// Who leads, as far as is known here.
    pub(super) fn leader(&self) -> Option<HostId> {
        self.machine
            .status()
            .leader
            .map(|replica_id| HostId(replica_id.0))
    }

    /// Who leads, why if it is this host, and how many commands are known to be issued elsewhere
    /// and not here.
    pub(super) fn follows(&self) -> (Option<HostId>, Option<Reason>, u64) {
        let status = self.machine.status();
        let leader = status.leader.map(|replica_id| HostId(replica_id.0));
        (leader, status.stood_for, status.behind)
    }

    /// A look from outside.
    pub(super) fn status(&mut self, now: Time) -> ReplicaStatus {
        let state_hash = self.state_hash();
        ReplicaStatus {
            state_hash,
            ..self.join_state(now)
        }
    }

    /// The hosts of the group, as its issued commands say, in the order of their numbers.
    pub(super) fn group(&self) -> Vec<HostId> {
        let replica_ids = self.machine.status().replica_ids.into_iter();
        replica_ids.map(|replica_id| HostId(replica_id.0)).collect()
    }
}
