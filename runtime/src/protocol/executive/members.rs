//! Changing who the devices of the group are.
//!
//! A change is a command: the devices are those of the last such command that is issued. The leader
//! proposes it when nothing else is unissued, and proposes nothing after it until it is issued, so
//! that each number is governed by one configuration, which everyone who proposes for it knows. It
//! needs a quorum of the former devices. Then the leader goes on if a quorum of the new ones has
//! joined its ballot and the change was first proposed in it; otherwise it begins another among
//! them.
//!
//! That is enough. Whoever leads later with promises of former devices finds the change among their
//! votes or is told of it, issues it again and stops there, because the new ones may have gone on.
//! A leader that proposed the change itself need not ask what they voted for: no lower ballot can
//! have issued anything behind it.
//!
//! A new device holds nothing and is asked for nothing. It hears from the others what is issued,
//! and becomes one of the group once it knows what was issued when the leader first heard it: so a
//! change never makes a group wait for a copy. A device that was left out learns that, too: what is
//! issued is told to anyone who asks.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::command::{Ballot, Command, Entry};
use super::configuration::Configuration;
use super::message::{Frontier, Message};
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{LogIndex, Output, Reason, ReplicaId};

/// What a device knows of a change to come.
#[derive(Debug, Clone, Default)]
pub(super) struct Members {
    /// The devices that the group is to have.
    wanted: Option<Configuration>,
    /// Those that were heard and are not of the group.
    learners: BTreeMap<ReplicaId, Learner>,
}

/// A device that learns.
#[derive(Debug, Clone, Copy)]
struct Learner {
    heard: Time,
    /// The last command that it knows issued.
    knows: LogIndex,
    /// The one that it must know to become one of the group.
    needs: LogIndex,
}

impl Executive {
    /// Whether this device is one of the group.
    pub(super) fn is_member(&self) -> bool {
        self.configuration()
            .position(self.config.replica_id)
            .is_some()
    }

    /// Whether it may promise and vote.
    pub(super) fn votes(&self) -> bool {
        self.config.voter && self.is_member()
    }

    /// The driver says who is to be of the group.
    pub(super) fn handle_members(
        &mut self,
        replica_ids: BTreeSet<ReplicaId>,
        out: &mut Vec<Output>,
    ) {
        self.members.wanted = Configuration::new(replica_ids.into_iter().collect());
        self.change_again(out);
    }

    /// The devices that a learner turns to: those that it knows of the group, and those to come.
    pub(super) fn others_to_ask(&self) -> BTreeSet<ReplicaId> {
        let wanted = self.members.wanted.iter();
        let replica_ids = wanted.chain([self.configuration()]);
        let replica_ids = replica_ids.flat_map(|known| known.replica_ids());
        let replica_ids = replica_ids.chain(&self.config.contacts);
        let mut replica_ids: BTreeSet<ReplicaId> = replica_ids.copied().collect();
        replica_ids.remove(&self.config.replica_id);
        replica_ids
    }

    /// Those that are not of the group and were heard lately.
    pub(super) fn learners(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let silence = self.config.election_max;
        let learners = self.members.learners.iter();
        let is_reachable = move |learner: &Learner| self.now.since(learner.heard) < silence;
        learners
            .filter(move |(_, learner)| is_reachable(learner))
            .map(|(replica_id, _)| *replica_id)
    }

    /// A message of a device that is not of this group, as far as is known here: who is new, was
    /// left out, or knows more. What is issued is told and learnt; promises and votes are for the
    /// group alone.
    pub(super) fn handle_stranger(
        &mut self,
        from: ReplicaId,
        message: Message,
        out: &mut Vec<Output>,
    ) {
        match message {
            Message::Heartbeat(heartbeat) => self.hear_learner(from, heartbeat.frontier, out),
            Message::NextBallot { first, .. } if first <= self.log.last().log_index => {
                self.send_committed(from, first, out);
            }
            Message::NextBallot { first, .. } if first > self.log.next() => {
                self.ask_for_committed(from, out);
            }
            Message::BeginBallot { frontier, .. } | Message::Success { frontier } => {
                self.handle_success(from, frontier, out);
            }
            Message::Commands { commands, frontier } => {
                self.handle_commands(from, commands, frontier, out);
            }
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
            } => self.send_snapshot(from, (log_index, offset, sum), out),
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

    fn hear_learner(&mut self, from: ReplicaId, frontier: Frontier, out: &mut Vec<Output>) {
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

    /// The devices that the group is to have instead of those that it has, once they can go on.
    fn change_to_make(&self) -> Option<&Configuration> {
        let wanted = self.members.wanted.as_ref()?;
        if wanted == self.configuration() {
            return None;
        }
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

    /// Who can be of the group depends on who is heard: looks again, and goes on if that is nobody.
    pub(super) fn change_again(&mut self, out: &mut Vec<Output>) {
        let wanted = self.members.wanted.as_ref();
        if wanted.is_some_and(|wanted| wanted != self.configuration()) {
            self.run_waiting(out);
        }
    }

    /// Whether nothing more is executed until the group has changed.
    pub(super) fn is_about_to_change(&self) -> bool {
        matches!(self.role, RoleState::Leading(_)) && self.change_to_make().is_some()
    }

    /// Proposes the change that is to be made, once nothing else is unissued.
    pub(super) fn propose_members(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        if leader.has_proposals() || self.executor.has_batch() {
            return;
        }
        // A method that runs may have begun, and been told the time, before this.
        let time = leader.tail_time();
        if let Some(wanted) = self.change_to_make() {
            let entry = Entry::members(wanted.clone());
            self.propose(vec![entry], time, out);
        }
    }

    /// What an issued command does to the group.
    pub(super) fn members_committed(&mut self, command: &Command, out: &mut Vec<Output>) {
        if let Some(configuration) = command.members() {
            let others = self.others_to_ask();
            self.follow_configuration(configuration.clone(), command.id.ballot, out);
            if matches!(self.role, RoleState::Leading(_)) {
                // Also those who were left out are told at once.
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

    /// The group has these devices from the next number on.
    pub(super) fn follow_configuration(
        &mut self,
        configuration: Configuration,
        proposed_in: Ballot,
        out: &mut Vec<Output>,
    ) {
        if configuration == *self.configuration() {
            return;
        }
        if matches!(self.role, RoleState::Trying(_)) {
            // Its promises are those of the former group.
            self.abandon(out);
        }
        self.recover_configuration(configuration);
        if proposed_in <= self.peer_state && self.config.voter && self.is_member() {
            // It asked the former group what it had forgotten, and may have answered this one.
            self.forgets(out);
        }
    }

    /// The group has these devices: before anything else is said or done.
    pub(super) fn recover_configuration(&mut self, configuration: Configuration) {
        self.election.follow(&configuration);
        let members = &configuration;
        let learners = &mut self.members.learners;
        learners.retain(|replica_id, _| members.position(*replica_id).is_none());
        self.config.configuration = configuration;
    }

    /// After the leader has issued a change, which was first proposed in that ballot: goes on,
    /// begins another ballot, or leaves.
    pub(super) fn lead_changed_group(&mut self, proposed_in: Ballot, out: &mut Vec<Output>) {
        let configuration = self.configuration().clone();
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        leader
            .joined
            .retain(|replica_id| configuration.position(*replica_id).is_some());
        leader.reads.begin_anew();
        let is_own = proposed_in == leader.ballot();
        let goes_on = is_own && leader.joined.len() >= configuration.quorum();
        let is_last = !leader.has_proposals();
        self.check(is_last, "nothing is proposed behind a change");
        if !self.is_member() {
            self.step_down(out);
        } else if !goes_on {
            self.stand(Reason::NewGroup, out);
        }
    }
}
