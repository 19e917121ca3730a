//! Executive Paxos: a method runs once, on the leader, and the replicas vote on and apply its
//! result.
//!
//! The protocol follows US patent 10,135,929 B2 (Wojciechowski, Kobus, Kokociński). The tables
//! below map its words and steps to ours. It is also the source of names such as `last_tried`,
//! `next_ballot`, `prev_vote` and `init_hist_proc`.
//!
//! One [`Executive`] is one replica. A *group* is the set of replicas of one server. The *service*
//! is the replicated object whose methods clients call.
//!
//! # Terms
//!
//! | patent | here | Raft |
//! | --- | --- | --- |
//! | device | replica | server |
//! | issued | committed | committed |
//! | number | log index | log index |
//! | issued list L | committed log | log up to the commit index |
//! | function | method, call | command |
//! | command | command | log entry |
//! | ballot | ballot | term, but owned by one replica |
//! | NextBallot | `NextBallot` | RequestVote |
//! | BallotInfo | promise | granted vote in an election |
//! | BeginBallot | proposal | AppendEntries |
//! | Voted | vote | successful reply to AppendEntries |
//! | Success | `Success`, frontier | `leaderCommit` |
//! | precedent | precedent | `prevLogIndex` and `prevLogTerm` |
//!
//! Unlike a Raft entry, a command holds the *results* (replies and deltas) of a batch of calls.
//! These are valid only on the state that they were computed from, so each command names its
//! *precedent*, the command immediately before it, and can be committed only after that command.
//! The *leader state* is the committed state plus the leader's uncommitted executions, which the
//! leader rolls back if it is deposed. The *frontier* of a replica is the last command that it
//! knows to be committed. Also unlike in Raft, a candidate need not have the most recent log: it
//! obtains missing commands and votes from its quorum.
//!
//! # Modules
//!
//! | step in the patent | action | module |
//! | --- | --- | --- |
//! | 1 | start a ballot | `candidate` |
//! | 2 | promise a ballot | `acceptor` |
//! | 3 | collect promises | `candidate` |
//! | 3, InitHistProc, condition B3 | select the commands to propose again | `history` |
//! | 3′ | propose those commands again | `leader` |
//! | 3″ | execute calls and propose new commands | `execution`, `leader` |
//! | 4 | vote for a proposal | `acceptor` |
//! | 5 | count votes and commit | `leader` |
//! | 6 | learn committed commands, and catch up | `learner` |
//!
//! - `execution`: request groups, the single execution in progress, and batching. `journal`:
//!   methods that call other servers. `reads`: requests that are answered without a command.
//!   `local_reads`: reads that need no quorum.
//! - `election`: failure detection and election timers. `pre_vote`: permission to campaign.
//!   `links`: adaptive timeouts. `handover`: leadership transfer. `settled`: when the timers may stop.
//! - `snapshot`: compaction. `transfer`: snapshot transfer. `recovery`: restart from stable
//!   storage. `stale_recovery`, `lost_recovery`: restart from stale or empty storage. `members`:
//!   membership changes. `repair`: replacement of a damaged state.
//!   `moves`: the changes that make up one move.
//!
//! Leases are not implemented. `election` would grant them, and `reads` would use them to skip its
//! confirmation round.
//!
//! # Invariants
//! These hold after every *step*, the handling of one input. All are asserted then, except that a
//! leader asserts the last one only when it steps down.
//! - The committed log is a contiguous prefix in which each command is the precedent of the next.
//! - The proposals continue the committed log without a gap, each being the precedent of the next.
//! - A leader's ballot is the highest ballot that it has promised.
//! - The service is ahead of the committed log by exactly the uncommitted executions.

mod acceptor;
mod backup;
mod candidate;
mod command;
mod config;
mod configuration;
mod decline;
mod election;
mod execution;
mod handover;
#[cfg(test)]
mod harness;
mod heartbeat;
mod held;
mod history;
mod journal;
mod leader;
mod learner;
mod links;
mod local_reads;
mod log;
mod lost_recovery;
mod members;
mod message;
mod model;
mod moves;
mod pre_vote;
mod reads;
mod record;
mod recovery;
mod repair;
mod request_queue;
mod salvage;
mod settled;
mod snapshot;
mod stale_recovery;
#[cfg(test)]
mod tests;
mod transfer;

use cmsl_base::sorted::SortedMap;
use std::sync::Arc;

pub use super::{Damaged, Recovered, SessionLimits};
pub use backup::Backup;
pub use command::{Ballot, Command, CommandId, Entry, EntryKind, Vote};
pub use config::{Announce, Config};
pub use configuration::{Configuration, ReplicaSet};
pub use heartbeat::{Advice, Candidacy, Heartbeat, Timing};
pub use history::initial_history;
pub use message::{Frontier, Message};

pub use record::Record;
pub use salvage::salvage;
pub use stale_recovery::{Answered, PeerState};

use self::candidate::Candidate;
use self::election::{Election, Eligibility};
use self::execution::Executor;
use self::held::Held;
use self::leader::Leader;
use self::learner::CatchUp;
use self::local_reads::LocalReads;
use self::log::Log;
use self::lost_recovery::LostRecovery;
use self::members::Members;
use self::reads::Freshness;
use self::repair::Repair;
use self::snapshot::Snapshots;
use self::stale_recovery::StaleRecovery;
use super::journal::Journal;
use super::sessions::Sessions;
use super::stable::Stable;
use crate::{
    BackupPoint, Bytes, Capture, CommitPoint, Footprint, Input, Leadership, LogCapture, LogIndex,
    MayServe, Output, Position, Protocol, ReplicaId, RequestId, Status,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::Caller;
use cmsl_base::random::Random;
use cmsl_base::wire::{Part, Wire};

/// One replica of a group that runs Executive Paxos.
#[derive(Debug, Clone)]
pub struct Executive {
    config: Config,
    random: Random,
    now: Time,
    /// The highest ballot that this replica has started. Persistent.
    last_tried: Ballot,
    /// The highest ballot that this replica has promised. Persistent.
    next_ballot: Ballot,
    /// The latest vote for each index that is not known to be committed. Persistent, and kept even
    /// if a leader has dropped the command.
    prev_vote: SortedMap<LogIndex, Vote>,
    /// The committed log. Persistent, together with the snapshot that it continues.
    log: Log,
    /// The session table as of the last command in `log`.
    sessions: Sessions,
    /// The journal of nested calls as of the last command in `log`.
    journal: Journal,
    stable: Stable<Held>,
    role: RoleState,
    executor: Executor,
    local_reads: LocalReads,
    election: Election,
    catch_up: CatchUp,
    snapshots: Snapshots,
    repair: Option<Repair>,
    stale_recovery: StaleRecovery,
    lost_recovery: Option<LostRecovery>,
    /// The highest ballot that this replica or any peer had promised when this replica last
    /// recovered from stale storage. Persistent.
    peer_state: Ballot,
    members: Members,
    may_lead: MayServe,
    /// Until this time the replica may lead although its host has asked it not to
    /// (`MayServe::NotAgain`), because no other replica became leader.
    leads_until: Time,
    /// Proposals that arrived before their precedents.
    early: SortedMap<LogIndex, (Ballot, Arc<Command>)>,
    /// The time in the latest `Output::Wake`.
    wake: Time,
    garbage: u64,
}

/// The role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Follower: votes on and applies the proposals of the leader.
    Following,
    /// Candidate: has started a ballot and does not have a quorum yet.
    Trying,
    /// Leader: executes calls and proposes commands.
    Leading,
}

/// The role of a replica, with the state specific to that role.
#[derive(Debug, Clone)]
enum RoleState {
    Following,
    Trying(Candidate),
    Leading(Leader),
}

impl Executive {
    /// Creates a replica that starts for the first time. `seed` is its only source of randomness.
    #[must_use]
    pub fn new(config: Config, seed: u64, now: Time) -> Executive {
        let election = Election::new(&config);
        let mut random = Random::new(seed);
        let has_lost_data = config.has_lost_data;
        let mut replica = Executive {
            lost_recovery: has_lost_data.then(|| LostRecovery::new(random.bits())),
            random,
            now,
            last_tried: Ballot::ZERO,
            next_ballot: Ballot::ZERO,
            prev_vote: SortedMap::new(),
            log: Log::starting_after(CommandId::NULL, Time::ZERO),
            sessions: Sessions::default(),
            journal: Journal::default(),
            stable: Stable::default(),
            role: RoleState::Following,
            executor: Executor::default(),
            local_reads: LocalReads::default(),
            election,
            catch_up: CatchUp::default(),
            snapshots: Snapshots::default(),
            repair: None,
            stale_recovery: StaleRecovery::default(),
            peer_state: Ballot::ZERO,
            members: Members::default(),
            may_lead: MayServe::Yes,
            leads_until: now,
            early: SortedMap::new(),
            wake: Time::NEVER,
            garbage: 0,
            config,
        };
        replica.start_election_timer();
        replica
    }

    #[must_use]
    pub fn role(&self) -> Role {
        match self.role {
            RoleState::Following => Role::Following,
            RoleState::Trying(_) => Role::Trying,
            RoleState::Leading(_) => Role::Leading,
        }
    }

    /// Returns the last index known to be committed.
    #[must_use]
    pub fn last_committed(&self) -> LogIndex {
        self.log.last().log_index
    }

    /// Returns the committed command at `log_index`, unless it is unknown or has been compacted.
    #[must_use]
    pub fn committed(&self, log_index: LogIndex) -> Option<Arc<Command>> {
        self.log.command(log_index)
    }

    /// Returns the configuration that governs the next log index.
    fn configuration(&self) -> &Configuration {
        &self.config.configuration
    }

    fn is_quorum(&self, replica_ids: ReplicaSet) -> bool {
        self.configuration().is_quorum(replica_ids)
    }

    /// Returns the set that contains only this replica, or the empty set if it is not a member.
    fn self_set(&self) -> ReplicaSet {
        let mut replica_ids = ReplicaSet::default();
        if let Some(position) = self.configuration().position(self.config.replica_id) {
            replica_ids.insert(position);
        }
        replica_ids
    }

    /// Asserts an invariant. A violation stops the replica, because the group tolerates a
    /// crashed replica but not an incorrect one.
    #[track_caller]
    fn check(&self, holds: bool, invariant: &str) {
        assert!(
            holds,
            "replica {}: invariant violated: {invariant}",
            self.config.replica_id
        );
    }

    /// Sends a message immediately. The message must not depend on a write that is not yet durable.
    fn send(&self, to: ReplicaId, message: &Message, out: &mut Vec<Output>) {
        let message = Bytes::from(message.to_bytes());
        out.push(Output::Send { to, message });
    }

    /// Like `send`, but to all other members. The message is encoded once.
    fn broadcast(&self, message: &Message, out: &mut Vec<Output>) {
        let all = self.configuration().replica_ids().iter().copied();
        let others = all.filter(|to| *to != self.config.replica_id);
        Output::send_each(others, message.to_bytes(), out);
    }

    /// Sends a message once everything that this replica has written is durable.
    fn send_when_durable(&mut self, to: ReplicaId, message: &Message) {
        let message = Bytes::from(message.to_bytes());
        self.stable.hold(Held::Send { to, message });
    }

    fn handle_message(&mut self, from: ReplicaId, bytes: &[u8], out: &mut Vec<Output>) {
        let message = Message::from_bytes(bytes).ok();
        let Some(message) = message.filter(|_| from != self.config.replica_id) else {
            self.garbage += 1;
            return;
        };
        if self.configuration().position(from).is_none() {
            self.handle_non_member(from, message, out);
            return;
        }
        self.election.heard(from, self.now);
        self.dispatch(from, message, out);
    }

    fn dispatch(&mut self, from: ReplicaId, message: Message, out: &mut Vec<Output>) {
        match message {
            Message::NextBallot { ballot, first } => {
                self.handle_next_ballot(from, ballot, first, out)
            }
            Message::BallotInfo {
                ballot,
                committed,
                votes,
                frontier,
            } => {
                self.election.note_answer(from, ballot, LogIndex(0));
                self.handle_ballot_info(from, ballot, committed, votes, frontier, out);
            }
            Message::MyNextBallot { ballot, alive } => {
                self.handle_my_next_ballot(ballot, alive, out)
            }
            Message::BeginBallot {
                ballot,
                command,
                frontier,
            } => self.handle_begin_ballot(from, ballot, command, frontier, out),
            Message::Voted { ballot, id } => {
                self.election.note_answer(from, ballot, id.log_index);
                self.handle_voted(from, ballot, id, out);
            }
            Message::Success { frontier } => self.handle_success(from, frontier, out),
            Message::Confirm { ballot, round } => self.handle_confirm(from, ballot, round, out),
            Message::Confirmed { ballot, round } => self.handle_confirmed(from, ballot, round, out),
            Message::Commands { commands, frontier } => {
                self.handle_commands(from, commands, frontier, out);
            }
            Message::Heartbeat(heartbeat) => self.handle_heartbeat(from, &heartbeat, out),
            Message::CatchUp { first } => self.handle_catch_up(from, first, out),
            Message::Snapshot {
                log_index,
                offset,
                total,
                piece,
            } => self.handle_snapshot(from, log_index, offset, total, &piece, out),
            Message::MoreSnapshot {
                log_index,
                offset,
                sum,
            } => {
                self.renew_snapshot(log_index, out);
                self.send_snapshot(from, log_index, offset, sum, out);
            }
            Message::StaleRecovery => self.handle_state_request(from),
            Message::PeerState(peer_state) => self.handle_peer_state(from, peer_state, out),
            Message::Answered(answered) => self.check_for_stale_storage(answered, out),
            Message::LostRecovery { nonce } => self.handle_report_request(from, nonce),
            Message::Report { nonce, state } => self.handle_report(from, nonce, state, out),
        }
    }

    fn handle_durable(&mut self, out: &mut Vec<Output>) {
        while let Some(held) = self.stable.release() {
            match held {
                Held::Send { to, message } => out.push(Output::Send { to, message }),
                Held::Begin(ballot) => self.begin_is_durable(ballot, out),
                Held::OwnVote { ballot, log_index } => {
                    self.own_vote_is_durable(ballot, log_index, out)
                }
                Held::ResumeVoting => self.finish_stale_recovery(out),
            }
        }
    }

    /// Ends a step (the handling of one input): emits its records as one write, releases the
    /// actions that need not wait for it, and schedules the next tick.
    fn end_step(&mut self, ticked: bool, out: &mut Vec<Output>) {
        self.stable.end_step(self.now, out);
        // Actions that wait for durability are released in this step if no write is pending for
        // them.
        self.handle_durable(out);
        self.stable.end_step(self.now, out);
        self.set_wake(ticked, out);
        self.invariants();
    }

    fn handle_tick(&mut self, out: &mut Vec<Output>) {
        self.tick_execution(out);
        self.tick_election(out);
        self.tick_repair(out);
    }

    /// Requests a tick at the next deadline, if the deadline has changed or the previous request
    /// has been consumed by a tick.
    fn set_wake(&mut self, ticked: bool, out: &mut Vec<Output>) {
        let is_held = self.is_about_to_change() || self.election.handover.is_transferring();
        let waits = is_held && !self.executor.has_batch();
        let execution = match &self.role {
            // Work that is blocked by a read resumes when the read finishes, so it needs no timer.
            RoleState::Leading(leader) if !waits && !leader.reads.is_executing() => {
                let room = leader.has_room(&self.config);
                self.executor.deadline(&self.config, room)
            }
            RoleState::Leading(_) | RoleState::Following | RoleState::Trying(_) => Time::NEVER,
        };
        let at = self.election.deadline().min(execution);
        if at != self.wake || ticked {
            self.wake = at;
            out.push(Output::Wake { at });
        }
    }

    /// Asserts the invariants that must hold after every step, in constant time.
    fn invariants(&self) {
        self.check(self.log.is_sound(), "the committed log is contiguous");
        self.check(
            self.prev_vote
                .keys()
                .next()
                .is_none_or(|log_index| *log_index > self.log.last().log_index),
            "votes are kept only for uncommitted indexes",
        );
        self.check(
            self.last_tried <= self.next_ballot,
            "the last ballot started does not exceed the promise",
        );
        match &self.role {
            RoleState::Following => {
                self.check(
                    self.executor.uncommitted() == 0,
                    "a follower's service holds only committed commands",
                );
            }
            RoleState::Trying(candidate) => {
                self.check(
                    candidate.ballot() == self.last_tried,
                    "a candidate's ballot is the last one that it started",
                );
                self.check(
                    candidate.ballot() == self.next_ballot,
                    "a candidate has promised no higher ballot",
                );
                self.check(
                    self.executor.uncommitted() == 0,
                    "a candidate has no uncommitted executions",
                );
            }
            RoleState::Leading(leader) => {
                self.check(
                    leader.ballot() == self.last_tried,
                    "a leader's ballot is the last one that it started",
                );
                self.check(
                    leader.ballot() == self.next_ballot,
                    "a leader has promised no higher ballot",
                );
                self.check(
                    leader.continues(self.log.last()),
                    "the proposals continue the committed log without a gap",
                );
            }
        }
    }
}

impl Protocol for Executive {
    fn next_generation(&self, caller: Caller) -> u64 {
        self.sessions.next_generation(caller)
    }

    fn commit_point(&self) -> CommitPoint {
        self.last_commit_point()
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.snapshots.latest()
    }

    fn begin_backup(&mut self) {
        if let RoleState::Leading(leader) = &mut self.role {
            leader.reads.backup = None;
        }
    }

    fn backup_point(&mut self, _: LogIndex) -> Option<BackupPoint> {
        self.read_for_backup()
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

    fn settled_round(&self) -> Option<u64> {
        self.round_if_settled().filter(|_| self.stable.is_idle())
    }

    fn resting_round(&self) -> Option<u64> {
        self.round_if_settled()
    }

    fn needs_samples(&self) -> bool {
        self.has_doubtful_link()
    }

    fn write_deferred(&mut self, out: &mut Vec<Output>) {
        self.stable.flush_lazy();
        self.stable.end_step(self.now, out);
    }

    fn closing_message(&self) -> Option<Vec<u8>> {
        let frontier = self.log.frontier();
        (self.has_all_responses()).then(|| Message::Success { frontier }.to_bytes())
    }

    fn refuse_if_queued(&mut self, id: RequestId, out: &mut Vec<Output>) {
        if self.executor.unqueue(id) {
            let why = crate::Refusal::Busy;
            out.push(Output::Refused { id, why });
        }
    }

    fn park(&mut self, ticket: crate::Ticket, lock: u64) {
        self.executor.park(ticket, lock);
    }

    fn unpark(&mut self, lock: u64) {
        self.executor.unpark(lock);
    }

    fn successors(&self) -> Vec<ReplicaId> {
        self.suitable_successors()
    }

    fn resume(&mut self) {
        self.election.forget_echoes();
    }

    fn unacknowledged(&self) -> Vec<RequestId> {
        let voted = self.prev_vote.values().flat_map(|it| &it.command.entries);
        let ids = voted.map(|it| it.id).chain(self.executor.request_ids());
        let interrupted = self.journal.open().map(|it| it.id);
        ids.chain(interrupted)
            .chain(self.sessions.unacknowledged())
            .collect()
    }

    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        let ticked = matches!(input, Input::Tick);
        let is_read = matches!(&input, Input::Request(request) if request.id.is_read());
        match input {
            Input::Message { from, message } => self.handle_message(from, message, out),
            Input::Request(request) if request.id.is_read() => {
                self.handle_read(request, Freshness::Latest, out)
            }
            Input::LocalRead { request, after } => self.handle_local_read(request, after, out),
            Input::Request(request) => self.handle_request(request, out),
            Input::Executed { ticket, execution } => {
                if !self.handle_read_executed(ticket, &execution, out)
                    && !self.handle_local_read_executed(ticket, &execution, out)
                {
                    self.handle_executed(ticket, execution, out);
                }
            }
            Input::Decline { ids, reply, .. } => ids
                .into_iter()
                .for_each(|id| self.handle_decline(id, reply.clone(), out)),
            Input::Journal { ticket, step } => {
                self.note_step_of_read(ticket);
                self.local_reads.note_step(ticket);
                self.handle_journal(ticket, step, out);
            }
            Input::Durable { write_sequence } => self.stable.durable(write_sequence, self.now),
            Input::SnapshotTaken { log_index, state } => {
                self.handle_snapshot_taken(log_index, state, out)
            }
            Input::SnapshotSkipped => self.handle_snapshot_skipped(out),
            Input::WantSnapshot => self.handle_want_snapshot(out),
            Input::Repair => self.begin_repair(),
            Input::TrimHistory => self.log.trim(self.snapshots.offered.log_index(), 0),
            Input::Tick => self.handle_tick(out),
            Input::Reachable { replica_ids } => self.handle_reachable(&replica_ids),
            Input::MayServe(may_lead) => self.may_lead = may_lead,
            Input::HandOverTo(successor) => self.begin_transfer(successor),
            Input::Members { replica_ids } => self.handle_members(replica_ids, out),
            Input::Move {
                number,
                replica_ids,
            } => self.handle_move(number, replica_ids, out),
            Input::Contacts {
                replica_ids,
                is_complete,
            } => {
                self.config.contacts = replica_ids.into_iter().collect();
                self.config.has_all_contacts = is_complete;
            }
            // These inputs do not apply: membership is decided by this protocol's own commands, and
            // only the leader executes methods.
            Input::Signed { .. }
            | Input::Authority(_)
            | Input::Removed { .. }
            | Input::Directory(_)
            | Input::Clock { .. }
            | Input::ClusterVersion(_)
            | Input::Abandon(_)
            | Input::Contradicted(_) => {}
        }
        self.step_down_if_required(out);
        self.continue_transfer(out);
        if !(is_read && self.expects_more_reads()) {
            self.begin_round(out);
        }
        self.run_local_read(out);
        self.continue_compaction();
        self.end_step(ticked, out);
    }

    fn footprint(&self) -> Footprint {
        let reads = match &self.role {
            RoleState::Leading(leader) => leader.reads.bytes(),
            RoleState::Following | RoleState::Trying(_) => 0,
        };
        Footprint {
            state_bytes: self.snapshots.offered.state_bytes(),
            log_bytes: self.log.bytes_since_snapshot(),
            history_bytes: self.log.bytes(),
            waiting_bytes: self.executor.waiting_bytes() + reads + self.local_reads.bytes(),
        }
    }

    fn status(&self) -> Status {
        let connected = self.election.connected(&self.config, self.now);
        let replica_ids = self.configuration().replica_ids();
        let at = |position: &usize| connected.contains(*position);
        let reads = match &self.role {
            RoleState::Leading(leader) => leader.reads.len(),
            RoleState::Following | RoleState::Trying(_) => 0,
        };
        let (serves, leader) = (self.role() == Role::Leading, self.leader_hint());
        Status {
            replica_id: self.config.replica_id,
            serves,
            serving_replica: leader,
            is_needed: serves,
            leadership: Some(Leadership {
                leader,
                changes: self.election.leader_changes(),
                reason: self.election.stood_for.filter(|_| serves),
            }),
            round: self.next_ballot.round,
            committed: self.log.last().log_index,
            voted: (self.prev_vote.keys().copied()).fold(self.log.last().log_index, LogIndex::max),
            behind: self.catch_up.behind(self.log.last().log_index),
            connected: (0..replica_ids.len())
                .filter(at)
                .filter_map(|position| replica_ids.get(position).copied())
                .collect(),
            quorum_connected: self.is_quorum(connected),
            votes: self.votes(),
            replica_ids: replica_ids.to_vec(),
            waiting: self.executor.waiting() + reads + self.local_reads.len(),
            changes_members: matches!(&self.role, RoleState::Leading(it) if it.proposes_members()),
            last_move: self.configuration().last_move(),
            garbage: self.garbage,
            ..Status::default()
        }
    }
}
