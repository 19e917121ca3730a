//! The `logical` protocol: reliable multicast, ordered by logical clocks.
//!
//! There is no leader. Each member puts the requests that it receives into a batch, gives the batch
//! a *stamp* (a Lamport timestamp) and multicasts it. Once all members hold the batch, every
//! replica *delivers* it: the batch becomes the next command of the *history* and is executed. So
//! t + 1 replicas survive t failures.
//!
//! An *epoch* is a period with fixed members; other protocols call it a view. The directory (the
//! replicated list of servers) decides the members of each epoch, as in Vertical Paxos. Wrongly
//! suspecting a member therefore costs time, but never loses a command that was answered. Each
//! epoch starts from the *cut* of one member, its *donor*: the donor's history plus the batches
//! that it holds but has not delivered. A *spare* is a replica that is catching up in order to
//! become a member.
//!
//! | layer | provides | supporting modules |
//! | --- | --- | --- |
//! | `link` | the messages of each source: complete, once and in order | `member` |
//! | `order` | one total order of the messages of an epoch | `member`, `request_queue`, `local_reads` |
//! | `epoch` | the membership and, with `group`, the authoritative history | `install`, `watch` |
//! | `executor` | one execution per request, the same recorded values everywhere | `snapshot`, `learner`, `pace` |
//!
//! `protocol timed` is an option of this protocol. Its stamps follow the cluster clock, and `ageing` delays
//! each batch.
//!
//! Invariant: the commands that any replica has ever delivered are a prefix of a single history.
//!
//! The *source* of a batch is the member that stamped it. A replica *holds* a batch once it has
//! stored it, and holds an epoch if it has that epoch's cut and every batch that it acknowledged in
//! the epoch. A *build* is a fingerprint of the behaviour of the server's methods, and a replica
//! executes only requests stamped by a member with the same build. The *service* is the replicated
//! object whose methods clients call. The *driver* is the kernel or simulator that performs the
//! protocol's I/O and runs methods.

mod abandon;
mod ageing;
mod backup;
mod batch;
mod config;
mod epoch;
mod executor;
mod group;
mod hashes;
mod install;
mod learner;
mod link;
mod local_reads;
mod member;
mod message;
mod order;
mod pace;
mod request_queue;
mod retransmit;
mod salvage;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use super::offered::Piece;
pub use backup::Backup;
pub use batch::{Batch, RecordedValue, Rules, Stamp};
pub use config::{Config, Storage};
pub use epoch::Heartbeat;
pub use group::{Epoch, Group, Member, Proposal};
pub use hashes::Mark;
pub use link::{Fragment, Nak};
pub use message::{Install, Message, Traffic};
pub use order::Ack;
pub use salvage::salvage;
pub use snapshot::Snapshot;
pub use store::Record;

use self::ageing::Ageing;
use self::epoch::Epochs;
use self::executor::Executor;
use self::install::Donation;
use self::learner::Learner;
use self::member::Membership;
use self::pace::Pace;
use self::request_queue::RequestQueue;
use self::snapshot::Executed;
use self::store::Store;
use self::watch::Awaited;
use super::offered::Offered;
use super::recovered::{Damaged, Recovered};
use super::replays::Replays;
use super::stable::Stable;
use super::{
    BackupPoint, Capture, CommitPoint, Footprint, Input, LogCapture, LogIndex, MayServe, Output,
    PACKET_BYTES_MAX, Position, Protocol, ReplicaId, Request, RequestId, Status,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::Caller;
use cmsl_base::random::Random;
use cmsl_base::wire::{Part, Wire};

/// The protocol state machine of one replica.
#[derive(Debug, Clone)]
pub struct Logical {
    config: Config,
    /// The id and incarnation of this replica. The incarnation is picked at random at startup,
    /// unless the replica is bootstrapping a new server.
    me: Member,
    random: Random,
    now: Time,
    ageing: Ageing,
    store: Store,
    stable: Stable<Pending>,
    /// Serial number of the last record written.
    serial: LogIndex,
    epochs: Epochs,
    /// `None` while this replica is not participating in an epoch.
    member: Option<Membership>,
    donation: Option<Donation>,
    request_queue: RequestQueue,
    executor: Executor,
    pace: Pace,
    replays: Replays,
    /// Whether this replica began without its predecessor's storage, and has not been a member yet.
    is_newcomer: bool,
    /// The replicas that are members or are meant to be.
    present: BTreeSet<ReplicaId>,
    learner: Learner,
    offered: Offered,
    /// Log index of the last snapshot whose write this replica tracks until it is durable.
    saving: LogIndex,
    /// Log index of the last snapshot known to be durable.
    saved: LogIndex,
    /// Whether this replica should leave the membership, because its host is shutting down or
    /// because it cannot execute anything.
    stops: bool,
    /// Whether this replica's program is unable to read the state.
    is_outdated: bool,
    /// The cluster version with which this replica stamps its batches.
    version: u16,
    /// The members that this replica is waiting for, and the time of the last progress.
    awaited: (Awaited, Time),
    /// Members whose diverging results have already been reported.
    differing: BTreeSet<ReplicaId>,
    /// Time of the next heartbeat.
    beat: Time,
    /// Earliest time for the next proposal to the directory.
    proposed: Time,
    /// Time of the next tick requested from the driver.
    wake: Time,
    garbage: u64,
}

/// An action that is deferred until all earlier writes are durable.
#[derive(Debug, Clone, Copy)]
enum Pending {
    /// Count the first `count` messages of `source` as held.
    Holds {
        epoch: u64,
        source: usize,
        count: u64,
    },
    /// Notify this donor that the cut for this epoch is stored here.
    Installed(ReplicaId, u64),
    /// Report to the driver that storage again holds everything that this replica has acknowledged.
    Trusted,
    /// Mark the snapshot at this log index as saved.
    Saved(LogIndex),
    /// End the execution, which is recorded as finished.
    Executed(crate::Ticket),
}

impl Logical {
    /// Starts a replica from its stable storage, which may be empty. `out` receives the outputs
    /// that bring the service from its initial state to the last delivered command.
    ///
    /// # Errors
    /// Fails if the snapshot or a record cannot be decoded, or if a record is missing.
    pub fn recover(
        config: Config,
        seed: u64,
        now: Time,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<Self, Damaged> {
        let mut replica = Self {
            me: config.me,
            random: Random::new(seed),
            now,
            ageing: Ageing::default(),
            store: Store::default(),
            stable: Stable::default(),
            serial: LogIndex(0),
            epochs: Epochs::new(config.group.clone(), now),
            member: None,
            donation: None,
            request_queue: RequestQueue::default(),
            executor: Executor::new(config.build, Executed::default()),
            pace: Pace::default(),
            replays: Replays::default(),
            is_newcomer: false,
            present: BTreeSet::new(),
            learner: Learner::default(),
            offered: Offered::default(),
            saving: LogIndex(0),
            saved: LogIndex(0),
            stops: false,
            is_outdated: false,
            version: cmsl_base::identity::VERSION_MIN,
            awaited: (Awaited::default(), now),
            differing: BTreeSet::new(),
            beat: now,
            proposed: now,
            wake: Time::NEVER,
            garbage: 0,
            config,
        };
        replica.read_storage(recovered, out)?;
        replica.replays.recovered = replica.store.length();
        let is_blank = recovered.snapshot.is_none() && recovered.records.is_empty();
        let (storage, active) = (replica.config.storage, &replica.epochs.group.active);
        let is_first =
            is_blank && active.number == 1 && active.place(replica.me.replica_id).is_some();
        let bootstraps = is_first && active.members.contains(&replica.me);
        if !bootstraps {
            replica.me.incarnation = replica.random.bits();
        }
        if is_blank {
            // A member of the first epoch that has written nothing cannot have acknowledged
            // anything, so it holds that epoch. This reasoning fails if its storage was lost or is
            // volatile.
            let holds =
                bootstraps || (is_first && matches!(storage, Storage::Whole | Storage::Copied));
            replica.write(Record::Adopted(u64::from(holds)));
        }
        replica.is_newcomer = replica.store.finished.is_none() && replica.store.epoch == 0;
        // A replica that was created in this incarnation cannot have forgotten anything.
        if storage == Storage::Lost || (bootstraps && storage == Storage::Copied) {
            replica.trust_storage();
        }
        replica.follow_group();
        replica.end_step(out);
        Ok(replica)
    }

    /// Returns the delivered commands that are still in memory, with their log indexes, newest
    /// first.
    pub fn history(&self) -> impl Iterator<Item = (LogIndex, &Arc<Batch>)> {
        let numbers = (1..=self.store.delivered().0).rev().map(LogIndex);
        numbers.zip(self.store.after(LogIndex(0)).rev())
    }

    /// Applies a record to the store and persists it. `Delivered` and `Adopted` records are
    /// deferred until the next write, because their content can be recovered from other replicas or
    /// the directory.
    fn write(&mut self, record: Record) {
        self.serial = self.serial.next();
        let numbered = (record, self.serial);
        match numbered.0 {
            _ if self.config.storage == Storage::Volatile => {}
            Record::Delivered(_) | Record::Adopted(_) => self.stable.write_lazily(&numbered),
            Record::Held(_)
            | Record::Learnt(_)
            | Record::PendingCut { .. }
            | Record::Cut(_)
            | Record::Finished(_) => self.stable.write(&numbered),
        }
        self.store.apply(numbered.0);
    }

    /// Sends a message to the given replicas, skipping this one.
    fn send(
        &self,
        to: impl IntoIterator<Item = ReplicaId>,
        message: &Message,
        out: &mut Vec<Output>,
    ) {
        let others = to.into_iter().filter(|to| *to != self.me.replica_id);
        Output::send_each(others, message.to_bytes(), out);
    }

    fn handle_message(&mut self, from: ReplicaId, message: Message, out: &mut Vec<Output>) {
        match message {
            Message::InEpoch(epoch, traffic) => self.handle_traffic(from, epoch, traffic, out),
            Message::Heartbeat(other) if other.member.replica_id != from => self.garbage += 1,
            Message::Heartbeat(other) => self.handle_heartbeat(*other, out),
            Message::Install(install) => self.handle_install(from, install, out),
            Message::MoreCut(epoch, first) => self.handle_more_cut(from, epoch, first, out),
            Message::Installed(epoch) => self.handle_installed(from, epoch, out),
            Message::CatchUp(after) => self.handle_catch_up(from, after, out),
            Message::Commands(after, batches) => self.handle_commands(from, after, batches, out),
            Message::MoreSnapshot {
                number,
                offset,
                sum,
            } => self.send_snapshot(from, number, offset, sum, out),
            Message::Snapshot(piece) => self.handle_snapshot(from, &piece, out),
        }
    }

    fn release(&mut self, pending: Pending, out: &mut Vec<Output>) {
        match pending {
            Pending::Holds {
                epoch,
                source,
                count,
            } => {
                if let Some(member) = self
                    .member
                    .as_mut()
                    .filter(|member| member.epoch.number == epoch)
                {
                    member.order.hold(source, count);
                }
            }
            Pending::Installed(donor, epoch) if donor == self.me.replica_id => {
                self.handle_installed(donor, epoch, out)
            }
            Pending::Installed(donor, epoch) => self.send([donor], &Message::Installed(epoch), out),
            Pending::Trusted => out.push(Output::Votes { again: true }),
            Pending::Saved(number) => self.saved = number,
            Pending::Executed(ticket) => {
                if let Some(execution) = self.replays.release(ticket) {
                    self.executor
                        .end(ticket, execution, &self.config.settings, out);
                }
            }
        }
    }

    /// Finishes a step by doing all work that the input has unblocked.
    fn end_step(&mut self, out: &mut Vec<Output>) {
        self.redirect(out);
        self.ageing.advance(self.now);
        loop {
            while let Some(pending) = self.stable.release() {
                self.release(pending, out);
            }
            self.deliver(out);
            if !self.stamp() {
                break;
            }
        }
        self.confirm_reads();
        self.plan_snapshot();
        let has_aged = |stamp| self.ageing.has_aged(stamp);
        self.executor.run(has_aged, self.pace.is_pausing(), out);
        self.replays.note_running(self.executor.ticket, self.now);
        if self.member.is_none() {
            self.replays.recovering = Some(self.now);
        }
        let mut due = self.beat.min(self.ageing.due());
        if let Some(member) = &mut self.member {
            member.flush(self.executor.executed.mark, self.now, out);
            due = due.min(member.due());
        }
        self.stable.end_step(self.now, out);
        if due < self.wake {
            self.wake = due;
            out.push(Output::Wake { at: due });
        }
        self.invariants();
    }

    fn invariants(&self) {
        assert_eq!(
            self.executor.delivered(),
            self.store.delivered(),
            "every delivered command must be passed to execution"
        );
        if let Some(member) = &self.member {
            let number = member.epoch.number;
            assert_eq!(
                self.epochs.group.version(),
                (number, number),
                "a replica must leave an epoch once it is sealed"
            );
            assert_eq!(self.store.epoch, number, "a member must hold its epoch");
        }
    }
}

impl Protocol for Logical {
    fn queued_requests(&self) -> Vec<&Request> {
        let executor = &self.executor;
        let all = executor.requests().chain(self.request_queue.writes());
        all.filter(|it| {
            executor
                .declined
                .is_open(it.id, &executor.executed.sessions)
        })
        .collect()
    }

    fn may_have_finished(&self) -> bool {
        self.is_newcomer || self.is_running_method_in_doubt()
    }

    fn awaits_evidence(&self) -> bool {
        let mut others = self
            .epochs
            .wanted
            .iter()
            .filter(|id| **id != self.me.replica_id);
        self.replays.is_recovering(self.now) || others.any(|id| self.epochs.other(*id).is_none())
    }

    fn unacknowledged(&self) -> Vec<RequestId> {
        let held = self.store.held.values().flat_map(|batch| &batch.requests);
        let queued = self.executor.requests().chain(self.request_queue.writes());
        let ids = held.chain(queued).map(|it| it.id);
        ids.chain(self.executor.executed.sessions.unacknowledged())
            .collect()
    }

    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        match input {
            Input::Message { from, message } => match Message::all(message) {
                Ok(all) if from != self.me.replica_id => all
                    .into_iter()
                    .for_each(|one| self.handle_message(from, one, out)),
                Ok(_) | Err(_) => self.garbage += 1,
            },
            Input::Request(request) => self.handle_request(request, out),
            Input::LocalRead { request, after } => self.handle_local_read(request, after, out),
            Input::Executed { ticket, execution } => self.handle_executed(ticket, execution, out),
            Input::Journal { ticket, step } => self.executor.recorded_value(ticket, step, out),
            Input::Durable { write_sequence } => self.stable.durable(write_sequence, self.now),
            Input::SnapshotTaken {
                log_index: number,
                state,
            } => self.handle_snapshot_taken(number, state, out),
            Input::SnapshotSkipped => self.executor.taking = None,
            Input::WantSnapshot => self.executor.wants_snapshot |= self.executor.taking.is_none(),
            // `MayServe::No` has already made the replica ask for a snapshot.
            Input::Repair => {}
            Input::TrimHistory => self.store.compact(self.offered.log_index(), 0),
            Input::Tick => {
                self.wake = Time::NEVER;
                self.retransmit(out);
                if self.now >= self.beat {
                    self.handle_beat(out);
                }
            }
            Input::Reachable { replica_ids } => {
                self.epochs.reachable = Some(replica_ids);
                self.propose(out);
            }
            Input::Removed { replica_ids } => self.epochs.removed = replica_ids,
            Input::MayServe(may_serve) => {
                self.stops = matches!(may_serve, MayServe::HandOver | MayServe::No);
                self.is_outdated = may_serve == MayServe::No;
                self.send_heartbeat(out);
            }
            Input::Signed { .. }
            | Input::Authority(_)
            | Input::HandOverTo(_)
            | Input::Move { .. }
            | Input::Contacts { .. } => {}
            Input::ClusterVersion(version) => self.version = version,
            Input::Clock { offset, skew } => {
                self.ageing.offset = offset;
                self.ageing.skew = skew * u32::from(self.config.is_timed);
            }
            Input::Decline {
                ids,
                reply,
                awaited,
            } => ids
                .into_iter()
                .for_each(|id| self.handle_decline(id, Arc::clone(&reply), awaited, out)),
            Input::Abandon(id) => self.handle_abandon(id, out),
            Input::Contradicted(ticket) => self.executor.contradicted(ticket, out),
            Input::Members { replica_ids } => {
                self.epochs.wanted = replica_ids;
                self.note_departures();
            }
            Input::Directory(record) => match Group::from_bytes(record) {
                Ok(group) => self.handle_group(&group, out),
                Err(_) => self.garbage += 1,
            },
        }
        self.end_step(out);
    }

    fn status(&self) -> Status {
        let (me, active) = (self.me, &self.epochs.group.active);
        let is_reachable = |member: &&Member| {
            **member == me
                || (member.replica_id != me.replica_id && !self.epochs.is_gone(**member, self.now))
        };
        let connected: Vec<ReplicaId> = active
            .members
            .iter()
            .filter(is_reachable)
            .map(|member| member.replica_id)
            .collect();
        let answers = self.takes_requests();

        let furthest = self
            .epochs
            .others()
            .map(|other| other.delivered)
            .max()
            .filter(|_| self.member.is_none());
        let runs_another = |other: &Heartbeat| {
            other.build != self.config.build && active.members.contains(&other.member)
        };
        Status {
            replica_id: me.replica_id,
            serves: answers,
            serving_replica: answers
                .then_some(me.replica_id)
                .or_else(|| self.other_member()),
            is_needed: answers || (self.stops && !self.is_ready_to_stop()),
            round: active.number,
            committed: self.store.length(),
            voted: self.store.length(),
            behind: furthest.map_or(0, |number| {
                number.0.saturating_sub(self.executor.log_index().0)
            }),

            replica_ids: active.replica_ids().collect(),
            quorum_connected: answers
                && self.member.is_some()
                && connected.len() == active.members.len(),
            connected,
            votes: active.members.contains(&me),
            needs_other_build: !self.can_execute() || self.epochs.others().any(runs_another),
            is_state_lost: self.is_state_lost(),
            waiting: self.executor.waiting.len(),
            garbage: self.garbage,
            ..Status::default()
        }
    }

    fn settled_round(&self) -> Option<u64> {
        let member = self.member.as_ref()?;
        let is_idle = member.due().min(self.ageing.due()) == Time::NEVER
            && member.order.awaited().next().is_none()
            && self.waiting_bytes() == 0
            && self.lagging().next().is_none()
            && self.donation.is_none()
            && self.stable.is_idle();
        let stays = !self.stops && self.differing.is_empty() && self.epochs.is_settled(self.me);
        (is_idle && stays).then_some(member.epoch.number)
    }

    fn footprint(&self) -> Footprint {
        Footprint {
            state_bytes: self.offered.state_bytes(),
            log_bytes: self.executor.bytes,
            history_bytes: self.store.history_bytes(),
            waiting_bytes: self.waiting_bytes(),
        }
    }

    fn next_generation(&self, caller: Caller) -> u64 {
        self.executor.executed.sessions.next_generation(caller)
    }

    fn commit_point(&self) -> CommitPoint {
        self.last_commit_point()
    }

    fn begin_backup(&mut self) {
        if let Some(member) = &mut self.member {
            member.backup = None;
        }
    }

    /// Every member of the current epoch holds every batch that has been answered.
    fn backup_point(&mut self, _: LogIndex) -> Option<BackupPoint> {
        let held = self.store.length();
        let Membership { backup, order, .. } = self.member.as_mut()?;
        let (log_index, round) = *backup.get_or_insert_with(|| {
            order.ask();
            (held, order.round())
        });
        Some(BackupPoint {
            log_index,
            is_confirmed: round <= order.confirmed(),
        })
    }

    fn position(&self) -> Option<Position> {
        self.own_position()
    }

    fn capture(&self) -> Capture {
        self.capture_committed()
    }

    fn capture_log(&self) -> Option<LogCapture> {
        self.capture_commands()
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.offered.latest()
    }
}
