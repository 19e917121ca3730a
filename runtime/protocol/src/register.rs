//! `protocol register`: the algorithm of Attiya, Bar-Noy and Dolev (ABD), with several writers.
//!
//! The state consists of independent *cells*. Each call reads one cell or overwrites it, so there is
//! no log and no leader. The client coordinates every call:
//!
//! 1. It sends the call to all members as a *query*. Each member runs the method on its own copy of
//!    the cell, and answers with the cell's *tag*, which is its version.
//! 2. Once a read quorum has answered, a write *stores* its value at a write quorum, under a higher
//!    tag. A read stores the newest value that it has seen, unless a write quorum already has it.
//!
//! This module is the replica's side. Replicas exchange messages only to copy cells in the background
//! (`pull`) and to change the members (`epochs`).
//!
//! # Invariants
//! - The tag of a cell never decreases, even across restarts.
//! - An answer reports only what is on stable storage. The service receives a cell once it is durable.
//! - A replica answers only for an epoch that it has not sealed, and only in the incarnation that the
//!   epoch names.

mod cell;
mod epochs;
mod group;
mod message;
mod pull;
mod queries;
mod salvage;
mod storage;

use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::time::Duration;

pub use cell::{Cell, State, Tag};
pub use group::{Base, Epoch, Group, Member, Proposal, Quorums};
pub use message::{Answer, Evaluation, Message, Response, STORE_PREFIX, Store};
pub use salvage::salvage;
pub use storage::{Origin, first_snapshot, state_in};

use self::cell::Table;
use self::message::Identity;
use self::pull::Peer;
use self::queries::Queries;
use self::storage::Snapshots;
use super::stable::Stable;
use super::{
    Bytes, Footprint, Input, LogIndex, MayServe, Output, Protocol, ReplicaId, RequestId, Settings,
    Status,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::Caller;
use cmsl_base::wire::{Part, Wire};

/// Interval between the `Hello` messages of a replica.
const BEAT: Duration = Duration::from_millis(100);

/// The inputs with which a replica starts.
#[derive(Debug, Clone)]
pub struct Config {
    pub me: ReplicaId,
    pub group: Group,
    pub origin: Origin,
    /// The incarnation of this host, by which the first epoch of a server in memory names it.
    pub host_incarnation: u64,
    /// The id of the request that calls the constructor.
    pub construction: RequestId,
    pub settings: Settings,
}

/// The protocol state machine of one replica.
#[derive(Debug, Clone)]
pub struct Register {
    config: Config,
    now: Time,
    identity: Identity,
    /// The highest epoch that this replica has sealed. Persistent.
    sealed: u64,
    /// All cells, including those that are not durable yet. Persistent.
    table: Table,
    /// Chosen at random at each start. The change numbers in `table` are valid only within one run.
    run: u64,
    /// One more than the sum of the counts of the durable tags, or 0 before the constructor has run.
    /// It stands in for the log index, and is equal on replicas that have the same cells.
    progress: LogIndex,
    stable: Stable<Pending>,
    queries: Queries,
    snapshots: Snapshots,
    peers: SortedMap<ReplicaId, Peer>,
    /// For each replica, the number of pages for it in `stable`.
    held_pages: SortedMap<ReplicaId, u8>,
    /// The target membership.
    wanted: BTreeSet<ReplicaId>,
    /// The replicas whose hosts are reachable, once the driver has reported them.
    reachable: Option<BTreeSet<ReplicaId>>,
    /// The members whose hosts were replaced. Empty for a durable server.
    removed: BTreeSet<ReplicaId>,
    may_serve: MayServe,
    /// Whether this program's results count. During an upgrade, only those of the version on most hosts do.
    is_current: bool,
    /// The time at which the directory's record last changed.
    group_since: Time,
    /// Earliest time for the next proposal to the directory.
    next_proposal: Time,
    next_beat: Time,
    garbage: u64,
}

/// An action that is deferred until all earlier writes are durable.
#[derive(Debug, Clone)]
enum Pending {
    /// Pass a cell to the service. Its change has this number, and has raised the cell's count by this
    /// much.
    Apply(Cell, (u64, u64)),
    Emit(Output),
    /// Send a page to a replica.
    Page(ReplicaId, Bytes),
    /// Take the snapshot for this round of a backup.
    Backup(u64),
}

impl Register {
    fn me(&self) -> Member {
        Member {
            replica_id: self.config.me,
            incarnation: self.identity.incarnation,
        }
    }

    fn is_member(&self) -> bool {
        self.config.group.active.members.contains(&self.me())
    }

    /// Returns the epoch in which this replica answers clients, if there is one.
    fn serving(&self) -> Option<&Epoch> {
        let active = &self.config.group.active;
        let is_open = self.sealed < active.number && self.may_serve != MayServe::No;
        (is_open && self.is_member()).then_some(active)
    }

    fn handle_may_serve(&mut self, may_serve: MayServe) {
        self.may_serve = may_serve;
        match may_serve {
            MayServe::Yes => self.is_current = true,
            MayServe::NotAgain | MayServe::NotYet => self.is_current = false,
            MayServe::No | MayServe::HandOver => {}
        }
    }

    fn handle_group(&mut self, group: Group, out: &mut Vec<Output>) {
        if group == self.config.group {
            return;
        }
        let had_base = self.config.group.base.is_some();
        (self.config.group, self.group_since) = (group, self.now);
        if !had_base {
            self.install(out);
        }
        self.next_proposal = self.now;
        self.send_hello(out);
        self.pull_from_all(out);
    }

    fn handle_message(&mut self, from: ReplicaId, message: Message, out: &mut Vec<Output>) {
        match message {
            Message::Hello(hello) => self.handle_hello(from, hello, out),
            // No replica has cells before the constructor's result is in the directory.
            Message::Pull(_) | Message::Page(_) if self.config.group.base.is_none() => {}
            Message::Pull(pull) => self.handle_pull(from, pull),
            Message::Page(page) => self.handle_page(from, page, out),
        }
    }

    fn release(&mut self, pending: Pending, out: &mut Vec<Output>) {
        match pending {
            Pending::Apply(cell, (change, rise)) => {
                self.progress.0 = self.progress.0.saturating_add(rise);
                self.snapshots.applied = change;
                let (log_index, delta) = (self.progress, Bytes::from(cell.to_bytes()));
                let apply = Output::Apply { log_index, delta };
                out.extend([apply, Output::DiscardUndo, Output::Committed { log_index }]);
            }
            Pending::Emit(output) => out.push(output),
            Pending::Page(to, message) => {
                self.held_pages.entry(to).and_modify(|held| *held -= 1);
                out.push(Output::Send { to, message });
            }
            Pending::Backup(round) => self.snapshots.backup_is_durable(round),
        }
    }

    /// Finishes a step by doing all work that the input has unblocked.
    fn end_step(&mut self, out: &mut Vec<Output>) {
        self.propose();
        self.advance_backup();
        while let Some(pending) = self.stable.release() {
            self.release(pending, out);
        }
        self.take_snapshot_if_due(out);
        self.run_query(out);
        self.stable.end_step(self.now, out);
        if self.next_beat <= self.now {
            self.next_beat = self.now + BEAT;
            self.send_hello(out);
            self.pull_from_all(out);
            out.push(Output::Wake { at: self.next_beat });
        }
        self.assert_invariants();
    }

    /// Takes constant time, so it runs in production too. A violation stops only this replica.
    fn assert_invariants(&self) {
        self.table.assert_invariants();
        assert!(
            self.next_beat > self.now,
            "the next `Hello` must be scheduled"
        );
        assert!(
            self.snapshots.applied <= self.table.changes(),
            "the service must not be ahead of the table"
        );
    }
}

impl Protocol for Register {
    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        match input {
            Input::Message { from, message } => match Message::from_bytes(message) {
                Ok(message) if from != self.config.me => self.handle_message(from, message, out),
                Ok(_) | Err(_) => self.garbage += 1,
            },
            Input::Request(request) | Input::LocalRead { request, .. } => {
                self.handle_request(request, out)
            }
            Input::Executed { ticket, execution } => self.handle_executed(ticket, execution, out),
            Input::Journal { ticket, .. } => out.push(Output::Cancel { ticket }),
            Input::Durable { write_sequence } => self.stable.durable(write_sequence, self.now),
            Input::SnapshotTaken { log_index, state } => {
                self.handle_snapshot_taken(log_index, state, out)
            }
            Input::SnapshotSkipped => self.snapshots.skip(),
            Input::WantSnapshot => self.snapshots.want(),
            // There is no log to keep, so the host replaces the whole replica.
            Input::Repair => {}
            Input::TrimHistory => self.snapshots.offered = None,
            Input::Tick if self.now < self.next_beat => {
                out.push(Output::Wake { at: self.next_beat })
            }
            Input::Reachable { replica_ids } => self.reachable = Some(replica_ids),
            Input::Removed { replica_ids } => self.removed = replica_ids,
            Input::MayServe(may_serve) => self.handle_may_serve(may_serve),
            Input::Members { replica_ids } => self.wanted = replica_ids,
            Input::Directory(record) => match Group::from_bytes(record) {
                Ok(group) => self.handle_group(group, out),
                Err(_) => self.garbage += 1,
            },
            Input::Tick
            | Input::Signed { .. }
            | Input::Authority(_)
            | Input::Clock { .. }
            | Input::ClusterVersion(_)
            | Input::Abandon(_)
            | Input::Decline { .. }
            | Input::HandOverTo(_)
            | Input::Move { .. }
            | Input::Contacts { .. }
            | Input::Contradicted(_) => {}
        }
        self.end_step(out);
    }

    fn status(&self) -> Status {
        let (group, serves) = (&self.config.group, self.serving().is_some());
        let is_connected = |member: &&Member| match member.replica_id == self.config.me {
            true => serves,
            false => self
                .hello_of(member.replica_id)
                .is_some_and(|hello| hello.serves == Some(group.active.number)),
        };
        let connected = group.active.members.iter().filter(is_connected);
        let connected: Vec<ReplicaId> = connected.map(|member| member.replica_id).collect();
        Status {
            replica_id: self.config.me,
            serves,
            serving_replica: serves.then_some(self.config.me),
            round: group.active.number,
            committed: self.progress,
            voted: self.progress,
            replica_ids: group.active.replica_ids().collect(),
            quorum_connected: serves && connected.len() >= group.quorums().write,
            connected,
            votes: self.is_member(),
            is_state_lost: self.is_state_lost(),
            waiting: self.queries.len(),
            garbage: self.garbage,
            ..Status::default()
        }
    }

    fn settled_round(&self) -> Option<u64> {
        let group = &self.config.group;
        let is_settled = group.base.is_some()
            && group.next.is_none()
            && self.stable.is_idle()
            && !self.snapshots.is_pulling()
            && self.has_all_cells()
            && self.successor().is_none();
        is_settled.then_some(group.active.number)
    }

    fn footprint(&self) -> Footprint {
        Footprint {
            state_bytes: self.snapshots.state_bytes,
            log_bytes: self.snapshots.log_bytes,
            history_bytes: self.table.bytes(),
            waiting_bytes: self.queries.bytes(),
        }
    }

    /// A register records no sessions.
    fn next_generation(&self, _: Caller) -> u64 {
        0
    }

    fn begin_backup(&mut self) {
        self.snapshots.begin_backup();
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        let (log_index, state) = self.snapshots.offered.clone()?;
        Some((log_index, vec![state]))
    }
}
