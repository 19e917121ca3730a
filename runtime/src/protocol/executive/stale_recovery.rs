//! A device whose stable storage may be older than what it answered: a copy of its data, or an
//! image of its disk from an earlier day.
//!
//! It may have promised ballots and cast votes that it does not know any more, so it has no vote at
//! first. It asks all others what they hold. Whatever it promised or voted for was asked of it by
//! one of them, and each answer is sent only when the sender's own ballots and votes are stable. So
//! it is safe to vote again above the highest ballot that they promised, with their latest votes as
//! its own, once it knows all that they know issued. One answer may not be missing: that device
//! could be the only other one that voted for an issued command.
//!
//! A device that does not know how old its storage is learns it from the others: they remember its
//! latest answer, and a heartbeat that is behind it betrays the loss.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::Executive;
use super::command::{Ballot, Vote};
use super::held::Held;
use super::message::{Frontier, Message};
use super::record::Record;
use crate::protocol::{LogIndex, Output, ReplicaId};
use crate::wire::{Reader, Wire, WireError, Writer};

/// What the other devices hold, as far as they have said.
#[derive(Debug, Clone, Default)]
pub(super) struct StaleRecovery {
    answers: BTreeMap<ReplicaId, PeerState>,
}

/// What a device holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerState {
    /// The highest ballot that it promised.
    pub promised: Ballot,
    /// Its latest votes for unissued numbers.
    pub votes: Vec<Vote>,
    /// The last issued command that it knows.
    pub frontier: Frontier,
}

/// The latest thing that a device answered after it was stable there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Answered {
    /// The highest ballot that it promised or voted in.
    pub ballot: Ballot,
    /// The highest number that it voted for.
    pub log_index: LogIndex,
}

impl Answered {
    /// Nothing.
    pub const NOTHING: Answered = Answered {
        ballot: Ballot::ZERO,
        log_index: LogIndex(0),
    };

    /// Takes an answer in.
    pub(super) fn with(self, ballot: Ballot, log_index: LogIndex) -> Answered {
        Answered {
            ballot: self.ballot.max(ballot),
            log_index: self.log_index.max(log_index),
        }
    }

    /// Whether a device that holds this knows of all that was answered.
    pub(super) fn covers(self, answered: Answered) -> bool {
        self.ballot >= answered.ballot && self.log_index >= answered.log_index
    }
}

impl Wire for PeerState {
    const BYTES_MIN: usize = Ballot::BYTES_MIN + 1 + Frontier::BYTES_MIN;

    fn write(&self, to: &mut Writer) {
        self.promised.write(to);
        to.sequence(&self.votes, |to, vote| vote.write(to));
        self.frontier.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            promised: Ballot::read(from)?,
            votes: from.sequence(Vote::BYTES_MIN, Vote::read)?,
            frontier: Frontier::read(from)?,
        })
    }
}

impl Wire for Answered {
    const BYTES_MIN: usize = Ballot::BYTES_MIN + 1;

    fn write(&self, to: &mut Writer) {
        self.ballot.write(to);
        to.varint(self.log_index.0);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            ballot: Ballot::read(from)?,
            log_index: LogIndex(from.varint()?),
        })
    }
}

impl Executive {
    /// What this device holds of its own answers.
    pub(super) fn holds(&self) -> Answered {
        let voted = self.prev_vote.keys().next_back().copied();
        Answered {
            ballot: self.next_ballot,
            log_index: self.log.last().log_index.max(voted.unwrap_or_default()),
        }
    }

    /// Asks those again who have not said what they hold.
    pub(super) fn request_state_again(&mut self, out: &mut Vec<Output>) {
        if !self.config.is_recovering {
            return;
        }
        for replica_id in self.configuration().replica_ids() {
            let is_other = *replica_id != self.config.replica_id;
            if is_other && !self.stale_recovery.answers.contains_key(replica_id) {
                self.send(*replica_id, &Message::StaleRecovery, out);
            }
        }
        self.remember(out);
    }

    /// Somebody asks what this device holds. One that lost its storage does not know.
    pub(super) fn handle_state_request(&mut self, from: ReplicaId) {
        if !self.config.voter && !self.config.is_recovering {
            return;
        }
        let peer_state = PeerState {
            promised: self.next_ballot,
            votes: self.prev_vote.values().cloned().collect(),
            frontier: self.log.frontier(),
        };
        self.send_when_stable(from, &Message::PeerState(peer_state));
    }

    /// Another device says what it holds.
    pub(super) fn handle_peer_state(
        &mut self,
        from: ReplicaId,
        peer_state: PeerState,
        out: &mut Vec<Output>,
    ) {
        if self.config.is_recovering {
            self.stale_recovery.answers.insert(from, peer_state);
            self.remember(out);
        }
    }

    /// Holds what the others hold, once all have said it and nothing issued is missing.
    fn remember(&mut self, out: &mut Vec<Output>) {
        let (me, group) = (self.config.replica_id, self.config.configuration.clone());
        let is_other =
            |replica_id: &ReplicaId| *replica_id != me && group.position(*replica_id).is_some();
        self.stale_recovery
            .answers
            .retain(|replica_id, _| is_other(replica_id));
        let answers = &self.stale_recovery.answers;
        let others = group
            .replica_ids()
            .iter()
            .filter(|replica_id| is_other(replica_id));
        if answers.len() < others.count() {
            return;
        }
        let last = self.log.last().log_index;
        let ahead = answers
            .iter()
            .find(|(_, answer)| answer.frontier.log_index > last);
        if let Some((replica_id, _)) = ahead {
            let replica_id = *replica_id;
            self.ask_for_committed(replica_id, out);
            return;
        }
        for answer in std::mem::take(&mut self.stale_recovery.answers).into_values() {
            self.next_ballot = self.next_ballot.max(answer.promised);
            for vote in answer.votes {
                self.adopt(vote);
            }
        }
        self.peer_state = self.next_ballot;
        self.stable.write(&Record::PeerState(self.peer_state));
        self.stable.hold(Held::Remembers);
        self.config.is_recovering = false;
    }

    /// Takes another device's vote for one of its own, unless it holds one of a later ballot.
    fn adopt(&mut self, vote: Vote) {
        let log_index = vote.command.log_index();
        let cast = self.prev_vote.get(&log_index);
        let is_later = cast.is_none_or(|cast| cast.ballot < vote.ballot);
        if log_index > self.log.last().log_index && is_later {
            self.next_ballot = self.next_ballot.max(vote.ballot);
            self.stable.write(&Record::Voted(vote.clone()));
            self.prev_vote.insert(log_index, vote);
        }
    }

    /// What the others hold is stable here: this device votes from now on.
    pub(super) fn remembers(&mut self, out: &mut Vec<Output>) {
        self.config.voter = true;
        out.push(Output::Votes { again: true });
        self.start_election_timer();
    }

    /// A device says what it holds: tells it if that is less than it answered here.
    pub(super) fn compare_answers(
        &mut self,
        from: ReplicaId,
        holds: Answered,
        out: &mut Vec<Output>,
    ) {
        let answered = self.election.answered_by(from);
        if !holds.covers(answered) {
            self.send(from, &Message::Answered(answered), out);
        }
    }

    /// Another device has an answer of this one. If it is not known here, storage went back.
    pub(super) fn handle_answered(&mut self, answered: Answered, out: &mut Vec<Output>) {
        if !self.config.voter || self.holds().covers(answered) {
            return;
        }
        self.forgets(out);
    }

    /// This device may have answered what it does not know: it has no vote until all others have
    /// said what they hold.
    pub(super) fn forgets(&mut self, out: &mut Vec<Output>) {
        self.depose(out);
        self.config.voter = false;
        self.config.is_recovering = true;
        self.stale_recovery = StaleRecovery::default();
        out.push(Output::Votes { again: false });
    }
}
