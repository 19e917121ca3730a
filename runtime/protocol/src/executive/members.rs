//! Changes to the *members* of a server's group: the replicas that promise and vote.
//!
//! A change is a command, and the members are those in the last such command that is committed. The
//! leader proposes a change only when nothing else is uncommitted, and proposes nothing after it
//! until it is committed. Each log index is thus governed by a single configuration, which is known
//! to every replica that proposes for that index. The change needs a quorum of the old members.
//! Afterwards the leader keeps its ballot if a quorum of the new members has promised or voted in
//! that ballot and the change was first proposed in it. Otherwise it starts a new ballot among the
//! new members.
//!
//! This is sufficient for safety. A later leader that was elected with promises of the old members
//! either finds the change among their votes or learns that it is committed. It commits the change
//! again and stops there, because the new members may have committed further commands. A leader
//! that proposed the change itself need not collect the votes of the new members, because no lower
//! ballot can have committed anything after the change.
//!
//! A new replica starts empty, as a *learner*, and is asked for no promises or votes. It fetches
//! the committed commands from the others, and becomes a member once it has everything that was
//! committed when it first contacted the leader. A change therefore never makes the group wait for
//! a copy of the state. A removed replica also learns of its removal by fetching commands, because
//! committed commands are sent to any replica that requests them.

#[cfg(test)]
mod tests;

use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::command::{Ballot, Command, Entry};
use super::configuration::Configuration;
use super::heartbeat::Advice;
use super::message::{Frontier, Message};
use super::moves::RequestedMove;
use super::{Executive, RoleState};
use crate::{LogIndex, Output, Reason, ReplicaId};
use cmsl_base::clock::Time;

/// The state of a pending membership change.
#[derive(Debug, Clone, Default)]
pub(super) struct Members {
    /// The target membership, unless the moves are numbered.
    wanted: Option<Configuration>,
    pub(super) requested: RequestedMove,
    /// The non-members that have contacted this replica.
    learners: SortedMap<ReplicaId, Learner>,
}

/// The catch-up progress of a non-member.
#[derive(Debug, Clone, Copy)]
struct Learner {
    heard: Time,
    /// The last index that the learner knows to be committed.
    knows: LogIndex,
    /// The index that the learner must reach to become a member.
    needs: LogIndex,
}

impl Executive {
    pub(super) fn is_member(&self) -> bool {
        self.configuration()
            .position(self.config.replica_id)
            .is_some()
    }

    /// Whether this replica may promise and vote.
    pub(super) fn votes(&self) -> bool {
        self.config.voter && self.is_member()
    }

    pub(super) fn wants_other_members(&self) -> bool {
        self.next_configuration().is_some()
    }

    /// Returns the configuration that should follow the current one, if any.
    fn next_configuration(&self) -> Option<Configuration> {
        if self.has_numbered_moves() {
            return self.next_stage();
        }
        let wanted = self.members.wanted.as_ref();
        wanted.filter(|it| *it != self.configuration()).cloned()
    }

    /// Returns the last index that a non-member has reported as committed.
    pub(super) fn progress_of_learner(&self, replica_id: ReplicaId) -> Option<LogIndex> {
        Some(self.members.learners.get(&replica_id)?.knows)
    }

    /// Sets the target membership.
    pub(super) fn handle_members(
        &mut self,
        replica_ids: BTreeSet<ReplicaId>,
        out: &mut Vec<Output>,
    ) {
        self.members.wanted = Configuration::new(replica_ids.into_iter().collect());
        self.retry_membership_change(out);
    }

    /// Returns the replicas that a learner contacts: the known members, the target members and the
    /// configured contacts.
    pub(super) fn known_peers(&self) -> BTreeSet<ReplicaId> {
        let wanted = self.members.wanted.iter();
        let replica_ids = wanted.chain([self.configuration()]);
        let replica_ids = replica_ids.flat_map(|known| known.replica_ids());
        let replica_ids = replica_ids.chain(&self.config.contacts);
        let mut replica_ids: BTreeSet<ReplicaId> = replica_ids.copied().collect();
        replica_ids.remove(&self.config.replica_id);
        replica_ids
    }

    /// Returns the reachable non-members.
    pub(super) fn learners(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let silence = self.config.election_max;
        let learners = self.members.learners.iter();
        let is_reachable = move |learner: &Learner| self.now.since(learner.heard) < silence;
        learners
            .filter(move |(_, learner)| is_reachable(learner))
            .map(|(replica_id, _)| *replica_id)
    }

    /// Forgets the progress of the learners whose hosts are unreachable. They may return without it.
    pub(super) fn retain_learners(&mut self, reachable: &BTreeSet<ReplicaId>) {
        let learners = &mut self.members.learners;
        learners.retain(|replica_id, _| reachable.contains(replica_id));
    }

    /// Handles a message from a replica that is not in the local configuration: a new replica, a
    /// removed one, or a member of a later configuration. Committed commands are exchanged with any
    /// replica, but promises and votes only between members.
    pub(super) fn handle_non_member(
        &mut self,
        from: ReplicaId,
        message: Message,
        out: &mut Vec<Output>,
    ) {
        match message {
            Message::Heartbeat(heartbeat) => {
                self.handle_learner_heartbeat(from, heartbeat.frontier, out);
                // The sender may be the leader, which has just been removed.
                if heartbeat.advice == Advice::Lead {
                    self.take_over(from, out);
                }
            }
            Message::NextBallot { first, .. } if first <= self.log.last().log_index => {
                self.send_committed(from, first, out);
            }
            Message::NextBallot { first, .. } if first > self.log.next() => {
                self.ask_for_committed(from, out);
            }
            Message::BeginBallot { frontier, .. } | Message::Success { frontier } => {
                self.handle_success(from, frontier, out);
            }
            Message::Commands { .. }
            | Message::CatchUp { .. }
            | Message::Snapshot { .. }
            | Message::MoreSnapshot { .. }
            | Message::LostRecovery { .. }
            | Message::Report { .. } => self.dispatch(from, message, out),
            Message::NextBallot { .. }
            | Message::BallotInfo { .. }
            | Message::MyNextBallot { .. }
            | Message::Voted { .. }
            | Message::Confirm { .. }
            | Message::Confirmed { .. }
            | Message::StaleRecovery
            | Message::PeerState(_)
            | Message::Answered(_) => self.garbage += 1,
        }
    }

    fn handle_learner_heartbeat(
        &mut self,
        from: ReplicaId,
        frontier: Frontier,
        out: &mut Vec<Output>,
    ) {
        let (now, last) = (self.now, self.log.last().log_index);
        let learner = self.members.learners.entry(from).or_insert(Learner {
            heard: now,
            knows: frontier.log_index,
            needs: last,
        });
        learner.heard = now;
        learner.knows = frontier.log_index;
        if frontier.log_index < last {
            let frontier = self.log.frontier();
            self.send(from, &Message::Success { frontier }, out);
        } else {
            self.handle_success(from, frontier, out);
        }
    }

    /// Returns the target membership if it differs from the current one and is ready: all new
    /// replicas have caught up, a quorum of the target members is reachable, and one of them may lead.
    fn change_to_make(&self) -> Option<Configuration> {
        let wanted = self
            .next_configuration()
            .filter(|it| !self.would_lack_a_leader(it.replica_ids()))?;
        let silence = self.config.election_max;
        let connected = self.election.connected(&self.config, self.now);
        let is_ready = |replica_id: &&ReplicaId| match self.configuration().position(**replica_id) {
            Some(position) => connected.contains(position),
            None => self
                .members
                .learners
                .get(replica_id)
                .is_some_and(|learner| {
                    learner.knows >= learner.needs && self.now.since(learner.heard) < silence
                }),
        };
        let is_new =
            |replica_id: &&ReplicaId| self.configuration().position(**replica_id).is_none();
        let replica_ids = wanted.replica_ids();
        let all_know = replica_ids
            .iter()
            .filter(is_new)
            .all(|replica_id| is_ready(&replica_id));
        let ready = replica_ids.iter().filter(is_ready).count();
        (all_know && ready >= wanted.quorum()).then_some(wanted)
    }

    /// Re-evaluates a pending change, since its readiness depends on which replicas are reachable.
    /// Resumes execution if the change is not possible now.
    pub(super) fn retry_membership_change(&mut self, out: &mut Vec<Output>) {
        if self.wants_other_members() {
            self.run_waiting(out);
        }
    }

    /// Whether execution is paused until the membership has changed.
    pub(super) fn is_about_to_change(&self) -> bool {
        matches!(self.role, RoleState::Leading(_)) && self.change_to_make().is_some()
    }

    /// Proposes the pending change, if it is ready and nothing else is uncommitted.
    pub(super) fn propose_members(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        if leader.has_proposals() || self.executor.has_batch() {
            return;
        }
        // Reuse the time of the previous command. A method that is still running was given that
        // time, and its command will follow this one.
        let time = leader.tail_time();
        if let Some(wanted) = self.change_to_make() {
            let entry = Entry::members(wanted);
            self.propose(vec![entry], time, out);
        }
    }

    /// Applies the membership change in a committed command, if it has one.
    pub(super) fn members_committed(&mut self, command: &Command, out: &mut Vec<Output>) {
        if let Some(configuration) = command.members() {
            let mut others = self.known_peers();
            others.extend(configuration.replica_ids());
            others.remove(&self.config.replica_id);
            self.follow_configuration(configuration.clone(), command.id.ballot, out);
            if matches!(self.role, RoleState::Leading(_)) {
                // Notify all replicas immediately, including the removed ones.
                let frontier = Frontier {
                    log_index: command.log_index(),
                    id: command.id,
                };
                let commands = vec![Arc::new(command.clone())];
                let message = Message::Commands { commands, frontier };
                for replica_id in others {
                    self.send(replica_id, &message, out);
                }
            }
        }
    }

    /// Switches to a configuration that governs the log from the next index on. `proposed_in` is
    /// the ballot of the command or snapshot that contains the configuration.
    pub(super) fn follow_configuration(
        &mut self,
        configuration: Configuration,
        proposed_in: Ballot,
        out: &mut Vec<Output>,
    ) {
        if configuration.replica_ids() == self.configuration().replica_ids() {
            self.config.configuration = configuration;
            return;
        }
        if matches!(self.role, RoleState::Trying(_)) {
            // The candidate's promises came from the old membership.
            self.abandon(out);
        }
        self.recover_configuration(configuration);
        if proposed_in <= self.peer_state && self.config.voter && self.is_member() {
            // This change may predate the replica's last recovery from stale storage. That recovery
            // consulted only the old members, but the replica may also have sent promises or votes
            // to the new ones, so recover again.
            self.start_stale_recovery(out);
        }
    }

    /// Sets the configuration without producing any output. It must be called before anything else
    /// is done under the new membership.
    pub(super) fn recover_configuration(&mut self, configuration: Configuration) {
        self.election.follow(&configuration);
        let members = &configuration;
        let learners = &mut self.members.learners;
        learners.retain(|replica_id, _| members.position(*replica_id).is_none());
        self.config.configuration = configuration;
    }

    /// Continues after the leader has committed a change that was first proposed in ballot
    /// `proposed_in`. The leader keeps its ballot, starts a new one, or hands over if it was
    /// removed.
    pub(super) fn lead_changed_group(&mut self, proposed_in: Ballot, out: &mut Vec<Output>) {
        let configuration = self.configuration().clone();
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        leader
            .joined
            .retain(|replica_id| configuration.position(*replica_id).is_some());
        let is_own = proposed_in == leader.ballot();
        let goes_on = is_own && leader.joined.len() >= configuration.quorum();
        let is_last = !leader.has_proposals();
        self.check(
            is_last,
            "no proposal follows an uncommitted membership change",
        );
        if !self.is_member() {
            self.name_successor(out);
            self.step_down(out);
        } else if !goes_on {
            self.campaign(Reason::NewGroup, out);
        }
        self.repeat_round(out);
    }
}
