//! Executive Paxos: functions run once, at the leader, and replicas vote on and apply what they
//! yielded.
//!
//! After US 10,135,929 B2 (Wojciechowski, Kobus, Kokociński); the steps 1 to 6 in the comments are
//! the patent's, and so are the names (`last_tried`, `next_ballot`, `prev_vote`, BallotInfo,
//! InitHistProc). One [`Executive`] is one device. Where things are:
//! - `candidate`: steps 1 and 3, `acceptor`: steps 2 and 4, `leader`: steps 3′, 3″ and 5,
//!   `learner`: step 6 and catch-up;
//! - `execution`: intake groups, the one execution in progress, batches; `journal`: methods that
//!   call other servers; `reads`: what is answered without a command;
//! - `election`: heartbeats and who leads; `pre_vote`: who may stand; `links`: what to wait for;
//!   `handover`: a leader with slow links gives way;
//! - `snapshot`: compaction and full transfer, `recovery`: from stable storage, `stale_recovery`: from
//!   older stable storage; `members`: who the devices are.
//!
//! Not in here yet, and where it will go: leases (`election` grants, `reads` saves the round).
//!
//! Invariants, asserted at the end of every step: the issued list is a contiguous dependent prefix;
//! proposals follow it without a gap, each the precedent of the next; a leader's ballot is the
//! highest that it promised; the service is ahead of the issued list by exactly the unissued
//! executions.

mod acceptor;
mod backup;
#[cfg(test)]
mod bench;
mod candidate;
mod command;
mod config;
mod configuration;
mod election;
mod execution;
mod handover;
mod heartbeat;
mod held;
mod history;
mod journal;
mod leader;
mod learner;
mod links;
mod log;
mod members;
mod message;
#[cfg(feature = "sim")]
mod model;
mod pre_vote;
mod random;
mod reads;
mod record;
mod recovery;
mod request_queue;
mod snapshot;
mod stale_recovery;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use super::recovered::{Damaged, Recovered};
pub use super::sessions::SessionLimits;
pub use backup::Backup;
pub use command::{Ballot, Command, CommandId, Entry, Vote, What};
pub use config::{Announce, Config};
pub use configuration::{Configuration, REPLICAS_MAX, ReplicaSet};
pub use heartbeat::{Advice, Heartbeat, Stands, Timing};
pub use history::initial_history;
pub use message::{Frontier, Message};
pub use random::Random;
pub use record::Record;
pub use stale_recovery::{Answered, PeerState};

use self::candidate::Candidate;
use self::election::{Election, Eligibility};
use self::execution::Executor;
use self::held::Held;
use self::leader::Leader;
use self::learner::CatchUp;
use self::log::Log;
use self::members::Members;
use self::snapshot::Snapshots;
use self::stale_recovery::StaleRecovery;
use super::journal::Journal;
use super::sessions::Sessions;
use super::stable::Stable;
use crate::clock::Time;
use crate::identity::Caller;
use crate::protocol::{
    Bytes, Footprint, Input, LogIndex, MayLead, Output, Protocol, ReplicaId, Role, Status,
};
use crate::wire::{Part, Wire};

/// One device of a group that runs the protocol.
#[derive(Debug, Clone)]
pub struct Executive {
    config: Config,
    random: Random,
    now: Time,
    /// The highest ballot of its own that it began (`lastTried`). Stable.
    last_tried: Ballot,
    /// The highest ballot that it promised (`nextBal`). Stable.
    next_ballot: Ballot,
    /// Its latest vote for each number that it does not know issued. Stable, and kept also when a
    /// leader dropped the command.
    prev_vote: BTreeMap<LogIndex, Vote>,
    /// The issued list L. Stable, with the snapshot that it continues.
    log: Log,
    /// The exactly-once table after the last command of `log`.
    sessions: Sessions,
    /// The journal of nested calls after the same command.
    journal: Journal,
    stable: Stable<Held>,
    role: RoleState,
    executor: Executor,
    election: Election,
    catch_up: CatchUp,
    snapshots: Snapshots,
    stale_recovery: StaleRecovery,
    /// What all others had promised when this device last asked them what it had forgotten. Stable.
    peer_state: Ballot,
    members: Members,
    may_lead: MayLead,
    /// Until then it may lead although it should not: nobody else did.
    leads_until: Time,
    /// Proposals that came before their precedents.
    early: BTreeMap<LogIndex, (Ballot, Arc<Command>)>,
    /// When the driver was last asked to call.
    wake: Time,
    garbage: u64,
}

/// The role of a device, with the state that it needs for it.
#[derive(Debug, Clone)]
enum RoleState {
    Following,
    Trying(Candidate),
    Leading(Leader),
}

impl Executive {
    /// A device that starts for the first time. `seed` is its only source of randomness.
    #[must_use]
    pub fn new(config: Config, seed: u64, now: Time) -> Executive {
        let election = Election::new(&config);
        let mut replica_id = Executive {
            random: Random::new(seed),
            now,
            last_tried: Ballot::ZERO,
            next_ballot: Ballot::ZERO,
            prev_vote: BTreeMap::new(),
            log: Log::starting_after(CommandId::NULL, Time::ZERO),
            sessions: Sessions::default(),
            journal: Journal::default(),
            stable: Stable::default(),
            role: RoleState::Following,
            executor: Executor::default(),
            election,
            catch_up: CatchUp::default(),
            snapshots: Snapshots::default(),
            stale_recovery: StaleRecovery::default(),
            peer_state: Ballot::ZERO,
            members: Members::default(),
            may_lead: MayLead::Yes,
            leads_until: now,
            early: BTreeMap::new(),
            wake: Time::NEVER,
            garbage: 0,
            config,
        };
        replica_id.start_election_timer();
        replica_id
    }

    /// The last number that it knows issued.
    #[must_use]
    pub fn last_committed(&self) -> LogIndex {
        self.log.last().log_index
    }

    /// The command issued under a number, if it knows it and has not compacted it.
    #[must_use]
    pub fn committed(&self, log_index: LogIndex) -> Option<&Arc<Command>> {
        self.log.command(log_index)
    }

    /// The configuration that governs the next number.
    fn configuration(&self) -> &Configuration {
        &self.config.configuration
    }

    /// Whether this many devices are a quorum.
    fn is_quorum(&self, replica_ids: ReplicaSet) -> bool {
        self.configuration().is_quorum(replica_ids)
    }

    /// A set with the device itself.
    fn only_me(&self) -> ReplicaSet {
        let mut replica_ids = ReplicaSet::default();
        if let Some(position) = self.configuration().position(self.config.replica_id) {
            replica_ids.insert(position);
        }
        replica_ids
    }

    /// Asserts an invariant. A broken one ends the process: a crashed replica is a fault that the
    /// others tolerate, a wrong one is not.
    #[track_caller]
    fn check(&self, holds: bool, invariant: &str) {
        assert!(holds, "device {}: {invariant}", self.config.replica_id);
    }

    /// Sends a message that depends on nothing that is not yet stable.
    fn send(&self, to: ReplicaId, message: &Message, out: &mut Vec<Output>) {
        let message = Bytes::from(message.to_bytes());
        out.push(Output::Send { to, message });
    }

    /// Sends such a message to all others, encoded once.
    fn broadcast(&self, message: &Message, out: &mut Vec<Output>) {
        let message = Bytes::from(message.to_bytes());
        for to in self.configuration().replica_ids() {
            if *to != self.config.replica_id {
                out.push(Output::Send {
                    to: *to,
                    message: Bytes::clone(&message),
                });
            }
        }
    }

    /// Sends a message once everything that this device has written is stable.
    fn send_when_stable(&mut self, to: ReplicaId, message: &Message) {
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
            self.handle_stranger(from, message, out);
            return;
        }
        self.election.heard(from, self.now);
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
                self.send_snapshot(from, (log_index, offset, sum), out);
            }
            Message::StaleRecovery => self.handle_state_request(from),
            Message::PeerState(peer_state) => self.handle_peer_state(from, peer_state, out),
            Message::Answered(answered) => self.handle_answered(answered, out),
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
                Held::Remembers => self.remembers(out),
            }
        }
    }

    /// Writes what is to be written, sends what need not wait for that, and says when to call
    /// again.
    fn end_step(&mut self, ticked: bool, out: &mut Vec<Output>) {
        self.stable.end_step(self.now, out);
        // What need not wait for a write leaves in the same step.
        self.handle_durable(out);
        self.stable.end_step(self.now, out);
        self.set_wake(ticked, out);
        self.invariants();
    }

    fn handle_tick(&mut self, out: &mut Vec<Output>) {
        self.tick_execution(out);
        self.tick_election(out);
    }

    /// Asks to be called at the next deadline, if that has changed or the last call is used up.
    fn set_wake(&mut self, ticked: bool, out: &mut Vec<Output>) {
        let waits = self.is_about_to_change() && !self.executor.has_batch();
        let execution = match &self.role {
            // What a read holds up goes on when it is executed.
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

    /// What must hold after every step; constant time.
    fn invariants(&self) {
        self.check(self.log.is_sound(), "the issued list is contiguous");
        self.check(
            self.prev_vote
                .keys()
                .next()
                .is_none_or(|log_index| *log_index > self.log.last().log_index),
            "votes are kept for unissued numbers only",
        );
        self.check(
            self.last_tried <= self.next_ballot,
            "what was tried was promised",
        );
        match &self.role {
            RoleState::Following => {
                self.check(
                    self.executor.unissued() == 0,
                    "a follower's service holds issued commands only",
                );
            }
            RoleState::Trying(candidate) => {
                self.check(
                    candidate.ballot() == self.last_tried,
                    "a candidate tries its last ballot",
                );
                self.check(
                    candidate.ballot() == self.next_ballot,
                    "a candidate promised no higher ballot",
                );
                self.check(
                    self.executor.unissued() == 0,
                    "a candidate executes nothing",
                );
            }
            RoleState::Leading(leader) => {
                self.check(
                    leader.ballot() == self.last_tried,
                    "a leader leads in its last ballot",
                );
                self.check(
                    leader.ballot() == self.next_ballot,
                    "a leader promised no higher ballot",
                );
                self.check(
                    leader.continues(self.log.last()),
                    "proposals follow the issued list and depend on it",
                );
            }
        }
    }
}

impl Protocol for Executive {
    fn next_generation(&self, caller: Caller) -> u64 {
        self.sessions.next_generation(caller)
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.snapshots.latest()
    }

    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        let ticked = matches!(input, Input::Tick);
        match input {
            Input::Message { from, message } => self.handle_message(from, message, out),
            Input::Request(request) if request.id.is_read() => self.handle_read(request, out),
            Input::Request(request) => self.handle_request(request, out),
            Input::Executed { ticket, execution } => {
                if !self.handle_read_executed(ticket, &execution, out) {
                    self.handle_executed(ticket, execution, out);
                }
            }
            Input::Journal { ticket, step } => {
                self.note_step_of_read(ticket);
                self.handle_journal(ticket, step, out);
            }
            Input::Durable { write_sequence } => self.stable.durable(write_sequence, self.now),
            Input::SnapshotTaken { log_index, state } => {
                self.handle_snapshot_taken(log_index, state, out)
            }
            Input::SnapshotSkipped => self.handle_snapshot_skipped(out),
            Input::WantSnapshot => self.handle_want_snapshot(out),
            Input::TrimHistory => self.log.trim(self.snapshots.offered.log_index(), 0),
            Input::Tick => self.handle_tick(out),
            Input::Reachable { replica_ids } => self.handle_reachable(&replica_ids),
            Input::MayLead(may_lead) => self.may_lead = may_lead,
            Input::Members { replica_ids } => self.handle_members(replica_ids, out),
            // Its own commands say who its devices are, and its leader alone executes.
            Input::Group(_) | Input::Clock(_) | Input::Abandon(_) | Input::Contradicted(_) => {}
        }
        self.give_way(out);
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
            waiting_bytes: self.executor.waiting_bytes() + reads,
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
        Status {
            replica_id: self.config.replica_id,
            role: match self.role {
                RoleState::Following => Role::Following,
                RoleState::Trying(_) => Role::Trying,
                RoleState::Leading(_) => Role::Leading,
            },
            leader: self.leader_hint(),
            round: self.next_ballot.round,
            committed: self.log.last().log_index,
            voted: (self.prev_vote.keys().copied()).fold(self.log.last().log_index, LogIndex::max),
            behind: self.catch_up.behind(self.log.last().log_index),
            leader_changes: self.election.leader_changes(),
            stood_for: matches!(self.role, RoleState::Leading(_))
                .then_some(self.election.stood_for)
                .flatten(),
            connected: (0..replica_ids.len())
                .filter(at)
                .filter_map(|position| replica_ids.get(position).copied())
                .collect(),
            quorum_connected: self.is_quorum(connected),
            votes: self.votes(),
            replica_ids: replica_ids.to_vec(),
            waiting: self.executor.waiting() + reads,
            needs_other_build: false,
            garbage: self.garbage,
        }
    }
}
