//! One replica: a protocol state machine and the *service* that it replicates, which is the object
//! that holds the server's state and runs its methods.
//!
//! Messages, writes and replies are emitted as soon as the state machine requests them. Operations
//! on the service are queued and performed strictly in order. While a method runs on another
//! thread, the queue waits but the state machine keeps running.

mod abandon;
mod agenda;
mod background;
mod backup;
mod blank;
mod blocks;
mod cancellations;
mod class;
mod deadlocks;
mod execution;
mod hash;
mod health;
mod image;
mod local_reads;
mod machine;
mod monitor;
mod outputs;
mod oversized;
mod pause;
mod questions;
mod quiescence;
mod quiet;
mod requests;
mod rest;
mod show;
mod size;
mod space;
#[cfg(test)]
mod tests;
mod time;
mod unreadable;
mod versions;
mod window;
mod work;

pub(crate) use abandon::AbandonTarget;
pub use background::{BackgroundTask, Done};
use backup::Backups;
pub(crate) use blocks::Outgoing as BlockMessage;
pub(crate) use class::Class;
use cmsl_base::sorted::SortedMap;
use execution::Executions;
use hash::Hashes;
pub use hash::{HashJob, Hashed};
pub(crate) use image::Image;
use local_reads::LocalReads;
pub use local_reads::ReadCounts;
use monitor::Watched;
pub(crate) use outputs::ForHost;
pub(crate) use pause::Pause;
use questions::Questions;
pub use questions::TurnCounts;
use requests::Requests;
pub(crate) use requests::{SignedRequest, constructor_of};
use show::Inspections;
use space::Space;
use versions::Versions;
use work::State;

use super::directory::Entry;
use super::fatal::Fatal;
use super::host::{Activity, Slot, Urgency};
use super::job::Incarnation;
use super::memory::Memory;
use crate::effect::Effect;
use crate::host::clocks::Clocks;
use crate::host::failure_detector::FailureDetector;
use crate::host::stopping::Stopping;
use crate::monitoring::counters::Counters;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, ServerId};
use cmsl_base::random::Random;
use cmsl_base::wire::Part;
use cmsl_client::Connector;
use cmsl_client::blob::Census;
use cmsl_client::message::{Refusal, Sender, ToClient};
use cmsl_net::status::ReplicaStatus;
use cmsl_object::Service;
use cmsl_protocol::{Execution, Input, LogIndex, MayServe, Output, Protocol, Ticket};
use std::collections::VecDeque;
use std::sync::Arc;

/// Identifies a client connection to this kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// The parts of the host that a replica uses while it handles an event.
pub(crate) struct HostContext<'a> {
    pub me: HostId,
    pub sender: Sender,
    pub now: Time,
    /// Source of the seeds for `random()`, one per execution.
    pub seeds: &'a mut Random,
    pub effects: &'a mut Vec<Effect>,
    pub for_host: &'a mut Vec<(ServerId, ForHost)>,
    pub counters: &'a mut Counters,
    pub memory: &'a mut Memory,
    pub logs_calls: bool,
    pub clocks: &'a Clocks,
    pub detector: &'a FailureDetector,
    /// The id of the program that this host runs.
    pub program: u64,
    /// Whether the operator has declared the source code unchanged since release 0.2.0 ran it.
    pub assumes_unchanged: bool,
    pub cluster_version: u16,
    /// Whether more replicas are awake than one round ticks.
    pub is_crowded: bool,
    /// Whether the host is crowded, and late with its ticks.
    pub is_behind: bool,
    /// Whether this program has run on this host's data before.
    pub has_run: bool,
    /// Whether a write on this host is waiting for free disk space.
    pub is_disk_full: bool,
    /// Whether the server refuses changes, because it depends on a disk that is below its reserve.
    pub lacks_disk_space: bool,
    /// Whether the host has just started, and has yet to learn which servers are fenced.
    pub may_miss_fences: bool,
    /// Whether that has lasted so long that other hosts should lead.
    pub are_fences_overdue: bool,
    /// Whether a Byzantine cluster waits for its methods to end, in order to switch to another build.
    pub is_upgrading: bool,
    pub stopping: &'a Stopping,
    pub pause: Pause,
}

/// A protocol input that the replica generated itself while performing work.
enum InternalInput {
    Executed(Ticket, Execution),
    SnapshotTaken(LogIndex, Part),
    SnapshotSkipped,
    WantSnapshot,
    Durable(cmsl_protocol::WriteSequence),
    MayServe(MayServe),
    Construct,
    Cancel,
}

/// One replica of one server.
pub struct Replica {
    /// The server's directory entry.
    pub(crate) entry: Arc<Entry>,
    pub(crate) class: Class,
    incarnation: Incarnation,
    /// Whether nothing is written to disk.
    volatile: bool,
    /// Whether the replica has started without stored data, and has not lost any.
    is_new: bool,
    blank: blank::Blank,
    machine: machine::Machine,
    quiet: quiet::Quiet,
    /// The slot under which the host's schedule lists the replica.
    pub(crate) slot: Slot,
    state: State,
    requests: Requests,
    attendant: agenda::Attendant,
    blocks: Option<Box<blocks::Blocks>>,
    window: window::Window,
    local_reads: LocalReads,
    /// `None` unless clients contend at this replica.
    questions: Option<Questions>,
    executions: Executions,
    inspections: Inspections,
    backups: Backups,
    paused: pause::Paused,
    hashes: Hashes,
    versions: Versions,
    watched: Watched,
    alarms: health::Alarms,
    space: Space,
    size: size::Size,
    time: time::Bound,
}

impl Replica {
    pub(crate) fn new(
        entry: Arc<Entry>,
        class: Class,
        machine: Box<dyn Protocol>,
        service: Box<dyn Service>,
        volatile: bool,
        is_new: bool,
        connector: Connector,
    ) -> Self {
        Self {
            questions: Questions::of(&entry, &class, is_new),
            is_new,
            blank: blank::Blank::No,
            entry,
            class,
            incarnation: Incarnation::default(),
            volatile,
            machine: machine::Machine::new(machine),
            quiet: quiet::Quiet::default(),
            slot: Slot::NONE,
            state: State::new(service),
            requests: Requests::default(),
            attendant: agenda::Attendant::default(),
            blocks: None,
            window: window::Window::default(),
            local_reads: LocalReads::default(),
            executions: Executions::new(connector),
            inspections: Inspections::default(),
            backups: Backups::default(),
            paused: pause::Paused::default(),
            hashes: Hashes::default(),
            versions: Versions::default(),
            watched: Watched::default(),
            alarms: health::Alarms::default(),
            space: Space::default(),
            size: size::Size::default(),
            time: time::Bound::default(),
        }
    }

    /// Does the work of the agenda and of the state machine that is due.
    pub(crate) fn tick(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if self.attendant.wake() <= cx.now {
            self.attend(cx)?;
        }
        self.end_long_rest(cx)?;
        if self.quiet.state.host_time(self.machine.wake) > cx.now {
            return Ok(());
        }
        self.tick_machine(cx)
    }

    /// Returns the time of the next tick, and whether the replica is quiet.
    pub(crate) fn current_slot(&self) -> Slot {
        let activity = match (self.is_quiet(), self.is_disturbed()) {
            (false, _) => Activity::Awake,
            (true, false) if self.quiet.rest.until.is_some() => Activity::Resting,
            (true, false) => Activity::Quiet,
            (true, true) if let Some(due) = self.attendant.due_since() => {
                Activity::Disturbed(Urgency::Timer(due))
            }
            (true, true) => {
                let status = self.machine.status();
                Activity::Disturbed(
                    match status.quorum_connected && status.serving_replica.is_some() {
                        true => Urgency::Available,
                        false => Urgency::Unavailable,
                    },
                )
            }
        };
        let wake = self.quiet.state.host_time(self.machine.wake);
        let wake = match activity {
            Activity::Disturbed(Urgency::Timer(_)) => wake,
            Activity::Awake | Activity::Disturbed(_) | Activity::Resting | Activity::Quiet => {
                wake.min(self.attendant.wake())
            }
        };
        let wake = self.quiet.rest.until.map_or(wake, |until| until.min(wake));
        let wake = wake.min(self.blocks_wake());
        Slot { wake, activity }
    }

    /// Starts the replica by processing the outputs of recovery.
    pub(crate) fn begin(
        &mut self,
        recovered: Vec<Output>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        self.machine.outputs = recovered;
        let mut inner = VecDeque::new();
        self.review(cx, &mut inner)?;
        self.distribute(cx, &mut inner);
        self.perform(cx, &mut inner)?;
        self.finish_loading(cx)?;
        self.note_host(cx, &mut inner);
        self.drain(inner, cx)
    }

    /// Passes one input to the state machine and performs the resulting work.
    pub(crate) fn step(&mut self, input: Input<'_>, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let mut inner = VecDeque::new();
        if let Input::Durable { write_sequence } = input {
            self.watched.is_durable(write_sequence, cx);
        }
        if let Input::Journal { step, .. } = &input {
            self.watched.calls(step, cx.now);
        }
        self.step_machine(input, cx);
        self.distribute(cx, &mut inner);
        self.perform(cx, &mut inner)?;
        if self.must_construct(cx.now) {
            inner.push_back(InternalInput::Construct);
        }
        self.drain(inner, cx)
    }

    fn drain(
        &mut self,
        mut inner: VecDeque<InternalInput>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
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
                InternalInput::MayServe(may_serve) => Input::MayServe(may_serve),
                InternalInput::Construct => Input::Request(self.construct()),
                InternalInput::Cancel => self.cancellation(self.next_cancellations()),
            };
            self.step_machine(input, cx);
            self.distribute(cx, &mut inner);
            self.perform(cx, &mut inner)?;
        }
        Ok(())
    }

    fn step_machine(&mut self, input: Input<'_>, cx: &HostContext<'_>) {
        let Some(input) = self.unless_paused(input, cx.pause) else {
            return;
        };
        // Under `reads any`, a change can take its time from a read at a host whose clock is ahead.
        let waits = 1 + u32::from(self.reads_any());
        let now = self.advance_clock(cx);
        let offset = (cx.clocks.offset()).saturating_add(cx.now.nanos() - now.nanos());
        match input {
            Input::Request(_) | Input::LocalRead { .. } | Input::Signed { .. } => {
                let last_work = self.quiet.state.note_work(cx.now);
                self.quiet.rest.note_request(last_work, cx.now);
            }
            // The deferred records of a resting replica change nothing.
            Input::Durable { .. } if self.quiet.rest.until.is_some() => {}
            // `tick_machine` finds out whether these have changed anything.
            Input::Message { .. } | Input::Tick => {}
            _ => self.quiet.state.disturb(),
        }
        // Only protocols that put the time into their log need the clock.
        if self.entry.all_execute() {
            self.machine
                .tell_clock(offset, cx.clocks.skew() * waits, now);
            self.machine.tell_version(cx.cluster_version, now);
        }
        self.local_reads.commit_point = None;
        self.machine.step(input, now);
        self.follow_membership(cx);
    }

    /// Asserts what holds between the events of the host. Only for tests and simulations.
    pub(crate) fn assert_invariants(&self) {
        self.state.assert_invariants();
        self.requests.assert_invariants();
        assert!(
            self.machine.outputs.is_empty(),
            "all outputs have been handled"
        );
        assert!(
            self.entry.may_quiesce() || !self.is_quiet(),
            "the directory stays awake"
        );
    }

    /// Forgets a disconnected client and its pending replies.
    pub(crate) fn forget(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.requests.forget(client);
        self.attendant.forget(client);
        self.stop_showing(client, effects);
        self.backups.forget(client);
    }

    /// Stops a replica that has moved to another host, and redirects its waiting clients.
    pub(crate) fn leave(mut self, effects: &mut Vec<Effect>) {
        for (id, to) in self.requests.take_all() {
            let message = self.redirect(id, None);
            effects.push(Effect::ToClient { to, message });
        }
        self.end(effects);
    }

    /// Stops the replica, for example because the server was deleted. Pending requests fail as
    /// interrupted.
    pub(crate) fn end(mut self, effects: &mut Vec<Effect>) {
        self.executions.stop();
        for client in self.inspections.waiting() {
            self.send_state(client, None, effects);
        }
        for (id, to) in self.requests.take_all() {
            let (request, why) = (self.named(id), Refusal::Interrupted);
            let message = ToClient::Refused { request, why };
            effects.push(Effect::ToClient { to, message });
        }
        let large = (
            self.state.service,
            self.machine.snapshot(),
            self.inspections,
        );
        effects.push(BackgroundTask::drop(self.entry.id, large));
    }

    /// Whether other replicas have reported a later membership than the one in `entry`.
    pub(crate) fn is_ahead_of(&self, entry: &Entry) -> bool {
        entry.policy().is_outdated(&self.machine.status())
    }

    pub(crate) fn census(&self) -> Option<&Census> {
        self.state.census.as_ref()
    }

    pub(crate) fn may_call_servers(&self) -> bool {
        self.class.may_block
    }

    /// Whether the replica is running a method or has requests to execute, and can make progress on
    /// them.
    pub(crate) fn is_busy(&self) -> bool {
        let status = self.machine.status();
        let has_work = self.state.service.is_none()
            || !self.requests.is_empty()
            || self.state.committed < status.voted.0;
        // If all replicas execute, a method keeps running while the membership changes.
        let runs_on = self.entry.all_execute() && self.state.service.is_none();
        runs_on || (has_work && status.serves && status.quorum_connected)
    }

    /// Returns the lowest generation that the replica admits for new sessions.
    pub(crate) fn next_generation(&self, caller: Caller) -> u64 {
        self.machine.next_generation(caller)
    }

    /// Returns the epoch of a Byzantine replica's configuration, or 0 if it has none.
    pub(crate) fn epoch(&self) -> u64 {
        self.machine.status().audit.map_or(0, |audit| audit.epoch)
    }

    /// See [`Protocol::sessions_seen`].
    pub(crate) fn sessions_seen(&self) -> SortedMap<u128, u64> {
        self.machine.sessions_seen()
    }

    /// See [`Protocol::successors`].
    pub(crate) fn successors(&self) -> Vec<cmsl_protocol::ReplicaId> {
        self.machine.successors()
    }

    pub(crate) fn protocol_status(&self) -> cmsl_protocol::Status {
        self.machine.status()
    }

    /// Whether stopping the host now would interrupt the server or leave work unsaved.
    pub(crate) fn is_needed(&self) -> bool {
        self.machine.status().is_needed
    }

    /// Returns the replica's status, computing the state hash if necessary.
    pub(crate) fn status(&mut self, now: Time) -> ReplicaStatus {
        let state_hash = self.state_hash();
        ReplicaStatus {
            state_hash,
            ..self.cheap_status(now)
        }
    }

    /// Returns the hosts in the server's committed membership, ordered by id.
    pub(crate) fn group(&self) -> Vec<HostId> {
        let replica_ids = self.machine.status().replica_ids.into_iter();
        replica_ids.map(|replica_id| HostId(replica_id.0)).collect()
    }

    /// Returns the hosts on which the server is placed. For a Byzantine server, the configuration names
    /// them: its directory entry follows neither a replacement nor a restore.
    pub(crate) fn hosts(&self) -> Vec<HostId> {
        match self.entry.is_voted() {
            true => self.group(),
            false => self.entry.hosts.clone(),
        }
    }
}
