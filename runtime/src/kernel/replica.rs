//! One replica: a protocol state machine and the *service* that it replicates, which is the object
//! that holds the server's state and runs its methods.
//!
//! Messages, writes and replies are emitted as soon as the state machine requests them. Operations
//! on the service are queued and performed strictly in order. While a method runs on another
//! thread, the queue waits but the state machine keeps running.

mod abandon;
mod background;
mod backup;
mod hash;
mod monitor;
mod outputs;
mod oversized;
mod show;
mod space;
mod time;
mod unreadable;
mod versions;
mod work;

use abandon::Interrupts;
pub use background::{BackgroundTask, Done};
use backup::BackupDownload;
use hash::Hashes;
pub use hash::{HashJob, Hashed};
use monitor::Watched;
pub(super) use outputs::ForHost;
use oversized::Oversized;
use show::Shown;
use space::Space;
pub(super) use unreadable::ROLLBACK_ADVICE;
use versions::Versions;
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

/// Identifies a client connection to this kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// The parts of the host that a replica uses while it handles an event.
pub(super) struct HostContext<'a> {
    pub me: HostId,
    pub now: Time,
    /// Source of the seeds for `random()`, one per execution.
    pub seeds: &'a mut Seeds,
    pub effects: &'a mut Vec<Effect>,
    pub for_host: &'a mut Vec<(ServerId, ForHost)>,
    pub counters: &'a mut Counters,
    pub logs_calls: bool,
    pub clocks: &'a Clocks,
    /// The id of the program that this host runs.
    pub program: u64,
    /// Whether the operator has declared the source code unchanged since release 0.2.0 ran it.
    pub assumes_unchanged: bool,
    /// Whether this program has run on this host's data before.
    pub has_run: bool,
    /// Whether a write on this host is waiting for free disk space.
    pub is_disk_full: bool,
}

/// A deterministic sequence of seeds (splitmix64).
#[derive(Debug)]
pub struct Seeds(pub u64);

impl Seeds {
    pub fn generate(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

/// A protocol input that the replica generated itself while performing work.
enum InternalInput {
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
    /// The server's directory entry.
    pub(super) entry: Arc<Entry>,
    incarnation: Incarnation,
    machine: Box<dyn Protocol>,
    /// `None` while a method runs or the state is being loaded in the background.
    service: Option<Box<dyn Service>>,
    work: VecDeque<Work>,
    outputs: Vec<Output>,
    /// The unanswered requests, each with its client and arrival time.
    waiting: BTreeMap<RequestId, (ClientId, Time)>,
    /// Clients that sent the same request earlier, such as other replicas of a calling server.
    also_waiting: BTreeMap<RequestId, BTreeSet<ClientId>>,
    /// The request that is currently being passed to the state machine. If the state machine
    /// redirects it at once, the client is told that it was not accepted.
    arriving: Option<RequestId>,
    wake: Time,
    committed: u64,
    hashes: Hashes,
    volatile: bool,
    /// Number of durability notifications received from the store.
    syncs: u64,
    /// Whether methods may block. If so, they never run on a thread that handles messages.
    may_block: bool,
    /// Whether methods may block in `extern` Rust code.
    pub(super) calls_rust: bool,
    /// Hash of the code of the server's methods.
    pub(super) code: u64,
    /// The names of the constructors and methods, with their method ids.
    pub(super) calls: &'static [(&'static str, u64)],
    /// Translation of calls stored by release 0.1.0. `None` for the directory.
    pub(super) first_calls: Option<FirstCalls>,
    /// Connector for calls to other servers. Each replica has its own, because a method may block
    /// on it for a long time.
    connector: Connector,
    constructing: bool,
    quickness: Quickness,
    /// Total execution time of methods since `bound_replay` last requested a snapshot.
    replay: std::time::Duration,
    /// The state being sent to each inspecting client. `None` while it is being serialised.
    shown: BTreeMap<ClientId, Option<Shown>>,
    /// Number of states still being serialised for clients that have disconnected.
    unwanted: usize,
    /// Whether a snapshot has been taken since this process started.
    has_snapshot: bool,
    /// The snapshot that a backup client is downloading.
    copied: Option<BackupDownload>,
    /// The gate at which the running method blocks until its latest journal entry is committed.
    gate: Option<(Ticket, Arc<StepGate>)>,
    /// Gates of executions that received recorded values before they started.
    early_gates: BTreeMap<Ticket, Arc<StepGate>>,
    versions: Versions,
    interrupts: Interrupts,
    /// The time until which `now ()` is frozen because it is ahead of the clock, if it is.
    frozen_until: Option<Time>,
    watched: Watched,
    space: Space,
    /// Details for the error message, if the latest request or execution is too large for a
    /// command.
    oversized: Option<Oversized>,
    /// Whether the data stored before this start is still being loaded.
    is_loading: bool,
}

/// Returns the id of a server's constructor call, the only request that a server sends to itself.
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
            frozen_until: None,
            watched: Watched::default(),
            space: Space::default(),
            oversized: None,
            is_loading: true,
        }
    }

    /// Delivers the tick that the state machine requested.
    pub(super) fn tick(&mut self, cx: &mut HostContext<'_>) -> Result<(), String> {
        // No further tick is due unless the state machine requests one.
        self.wake = Time::NEVER;
        self.step(Input::Tick, cx)
    }

    /// Returns the time at which the state machine needs its next tick.
    pub(super) fn wake(&self) -> Time {
        self.wake
    }

    /// Starts the replica by processing the outputs of recovery.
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
        self.finish_loading(cx)?;
        self.note_disk(cx, &mut inner);
        self.drain(inner, cx)
    }

    /// Passes one input to the state machine and performs the resulting work.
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
            inner.push_back(InternalInput::Construct);
        }
        self.drain(inner, cx)
    }

    fn drain(
        &mut self,
        mut inner: VecDeque<InternalInput>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        while let Some(event) = inner.pop_front() {
            let input = match event {
                InternalInput::Executed(ticket, execution) => Input::Executed { ticket, execution },
                InternalInput::SnapshotTaken(number, state) => Input::SnapshotTaken {
                    log_index: number,
                    state,
                },
                InternalInput::SnapshotSkipped => Input::SnapshotSkipped,
                InternalInput::WantSnapshot => Input::WantSnapshot,
                InternalInput::Durable(write_sequence) => Input::Durable { write_sequence },
                InternalInput::MayLead(may_lead) => Input::MayLead(may_lead),
                InternalInput::Construct => {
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

    /// Whether this replica must submit the constructor call, which is the job of a new server's
    /// first leader.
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

    /// Qualifies a request id with this server's id, as messages require.
    fn named(&self, id: RequestId) -> ServerRequest {
        let server = self.entry.id;
        ServerRequest { server, id }
    }

    fn gate_of(&self, ticket: Ticket) -> Option<&StepGate> {
        let (waiting, gate) = self.gate.as_ref()?;
        (*waiting == ticket).then_some(gate)
    }

    /// Handles a finished method.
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
            Outcome::LeftOpen => self.wait_for_former_program(method, cx)?,
        }
        self.bound_replay(took, cx)?;
        self.step(Input::Executed { ticket, execution }, cx)
    }

    /// Handles a client request.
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
        if self.intercept_request(client, &request, cx)? {
            return Ok(());
        }
        let blank = self.committed == 0 && self.entry.id != ServerId::DIRECTORY;
        // Under `protocol logical`, a replica that is not a member passes the request to the
        // protocol, which redirects it or reports that the state is lost.
        let is_spare = || self.entry.group.is_some() && self.machine.status().role != Role::Leading;
        if blank && !is_spare() && (id.is_read() || !self.constructing) {
            // Nothing may run before the constructor, and a read would bypass it in the queue.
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
        self.log_call(id, cx, |server| format!("received for {server}"));
        self.oversized = Oversized::arguments(&request.call);
        self.arriving = Some(id);
        self.step(Input::Request(request), cx)
    }

    /// Whether `request` calls a read-only method and can run without a log entry.
    fn only_reads(&self, request: &Request) -> bool {
        self.entry.id != ServerId::DIRECTORY
            && Call::decode(&request.call)
                .is_ok_and(|call| is_read_only(call.method()) && call.request_id.is_none())
    }

    /// Answers a client's query about the progress of its request.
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

    /// Forgets a disconnected client and its pending replies.
    pub(super) fn forget(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.waiting.retain(|_, (waiting, _)| *waiting != client);
        self.also_waiting.retain(|_, others| {
            others.remove(&client);
            !others.is_empty()
        });
        self.stop_showing(client, effects);
        self.copied.take_if(|copied| copied.client == client);
    }

    /// Stops a replica that has moved to another host, and redirects its waiting clients.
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

    /// Stops the replica, for example because the server was deleted. Pending requests fail as
    /// interrupted.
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

    /// Whether other replicas have reported a later epoch than the one in `entry`.
    pub(super) fn is_ahead_of(&self, entry: &Entry) -> bool {
        let group = entry.group.as_ref();
        group.is_some_and(|group| self.machine.status().round > group.active.number)
    }

    pub(super) fn may_call_servers(&self) -> bool {
        self.may_block
    }

    /// Whether the replica is running a method or has requests to execute, and can make progress on
    /// them.
    pub(super) fn is_busy(&self) -> bool {
        let status = self.machine.status();
        let has_work =
            self.service.is_none() || !self.waiting.is_empty() || self.committed < status.voted.0;
        // Under `protocol logical`, a method keeps running while the next epoch forms.
        let runs_on = self.entry.group.is_some() && self.service.is_none();
        runs_on || (has_work && status.role == Role::Leading && status.quorum_connected)
    }

    /// Returns the lowest generation that the replica admits for new sessions of client programs.
    pub(super) fn next_generation(&self) -> u64 {
        self.machine.next_generation(Caller::Program)
    }

    /// Returns the leader as known to this replica.
    pub(super) fn leader(&self) -> Option<HostId> {
        self.machine
            .status()
            .leader
            .map(|replica_id| HostId(replica_id.0))
    }

    /// Returns the leader, the reason for its election if it is this host, and the number of
    /// committed commands that this replica is known to lack.
    pub(super) fn leader_info(&self) -> (Option<HostId>, Option<Reason>, u64) {
        let status = self.machine.status();
        let leader = status.leader.map(|replica_id| HostId(replica_id.0));
        (leader, status.stood_for, status.behind)
    }

    /// Returns the replica's status, computing the state hash if necessary.
    pub(super) fn status(&mut self, now: Time) -> ReplicaStatus {
        let state_hash = self.state_hash();
        ReplicaStatus {
            state_hash,
            ..self.cheap_status(now)
        }
    }

    /// Returns the hosts in the server's committed membership, ordered by id.
    pub(super) fn group(&self) -> Vec<HostId> {
        let replica_ids = self.machine.status().replica_ids.into_iter();
        replica_ids.map(|replica_id| HostId(replica_id.0)).collect()
    }
}
