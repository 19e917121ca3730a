//! Recovery of a replica whose stable storage may be older than the promises and votes that it has
//! sent, for example a copied data folder or an earlier disk image.
//!
//! Such a replica may have lost promises and votes, so it does not vote at first. It requests the
//! state of all other members (the replicas in the current configuration). Every ballot that it
//! promised and every proposal that it voted for came from one of them, and each of them responds
//! only once its own ballots and votes are durable. It is therefore safe for the replica to vote
//! again once it has every command that they know to be committed, has promised the highest ballot
//! that any of them promised, and has adopted their latest votes as its own. Not a single response
//! may be missing, because that member could be the only other replica that voted for a committed
//! command.
//!
//! A replica that is the only member may have added others and forgotten it, and no member can tell
//! it so. It waits until the driver has named all replicas that may be members, and until each of them
//! has shown that it knows no later command.
//!
//! A replica that is unaware that its storage is stale finds out from its peers. They remember its
//! latest promise and vote, and a heartbeat that reports less reveals the loss.

#[cfg(test)]
mod tests;

use crate::encoding::Compact;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;
use std::collections::BTreeSet;

use super::Executive;
use super::command::{Ballot, Vote};
use super::held::Held;
use super::message::{Frontier, Message};
use super::record::Record;
use crate::{LogIndex, Output, ReplicaId};

/// The peer states received so far.
#[derive(Debug, Clone, Default)]
pub(super) struct StaleRecovery {
    answers: SortedMap<ReplicaId, PeerState>,
    /// The peers that have lost their storage, and so know no command.
    pub(super) empty: BTreeSet<ReplicaId>,
}

/// The state that a replica reports to a recovering peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerState {
    /// The highest ballot promised.
    pub promised: Ballot,
    /// The latest votes for uncommitted indexes.
    pub votes: Vec<Vote>,
    pub frontier: Frontier,
}

/// The high-water mark of the promises and votes that a replica has sent, each of which was durable
/// before it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Answered {
    /// The highest ballot promised or voted in.
    pub ballot: Ballot,
    /// The highest index voted for.
    pub log_index: LogIndex,
}

impl Answered {
    pub const NOTHING: Answered = Answered {
        ballot: Ballot::ZERO,
        log_index: LogIndex(0),
    };

    /// Raises the mark to include one more promise or vote.
    pub(super) fn with(self, ballot: Ballot, log_index: LogIndex) -> Answered {
        Answered {
            ballot: self.ballot.max(ballot),
            log_index: self.log_index.max(log_index),
        }
    }

    /// Whether a replica with this mark still has everything in `answered`.
    pub(super) fn covers(self, answered: Answered) -> bool {
        self.ballot >= answered.ballot && self.log_index >= answered.log_index
    }
}

wire_struct!(PeerState, Ballot::BYTES_MIN + 1 + Frontier::BYTES_MIN, {
    promised, votes, frontier,
});

wire_struct!(Answered, Ballot::BYTES_MIN + 1, { ballot, log_index as Compact });

impl Executive {
    /// Returns the high-water mark of the promises and votes in this replica's current state.
    pub(super) fn holds(&self) -> Answered {
        let voted = self.prev_vote.keys().next_back().copied();
        Answered {
            ballot: self.next_ballot,
            log_index: self.log.last().log_index.max(voted.unwrap_or_default()),
        }
    }

    /// While recovering, requests the state of the members that have not responded yet.
    pub(super) fn resend_state_requests(&mut self, out: &mut Vec<Output>) {
        if !self.config.is_recovering {
            return;
        }
        for replica_id in self.configuration().replica_ids() {
            let is_other = *replica_id != self.config.replica_id;
            if is_other && !self.stale_recovery.answers.contains_key(replica_id) {
                self.send(*replica_id, &Message::StaleRecovery, out);
            }
        }
        self.adopt_peer_states(out);
    }

    /// Responds to a request for this replica's state. A replica that has lost its storage has
    /// nothing reliable to report, and does not respond.
    pub(super) fn handle_state_request(&mut self, from: ReplicaId) {
        if !self.config.voter && !self.config.is_recovering {
            return;
        }
        self.send_when_durable(from, &Message::PeerState(self.own_state()));
    }

    pub(super) fn own_state(&self) -> PeerState {
        PeerState {
            promised: self.next_ballot,
            votes: self.prev_vote.values().cloned().collect(),
            frontier: self.log.frontier(),
        }
    }

    pub(super) fn handle_peer_state(
        &mut self,
        from: ReplicaId,
        peer_state: PeerState,
        out: &mut Vec<Output>,
    ) {
        if self.config.is_recovering {
            self.stale_recovery.answers.insert(from, peer_state);
            self.adopt_peer_states(out);
        }
    }

    /// Whether this replica is the only member, and another may know of a later configuration.
    fn may_have_forgotten_members(&self) -> bool {
        let (me, last) = (self.config.replica_id, self.log.last().log_index);
        let knows_no_more = |peer: &ReplicaId| match self.progress_of_learner(*peer) {
            Some(knows) => knows <= last,
            None => *peer == me || self.stale_recovery.empty.contains(peer),
        };
        self.configuration().replica_ids() == [me]
            && !(self.config.has_all_contacts && self.config.contacts.iter().all(knows_no_more))
    }

    /// Adopts the state of the peers, once all have responded and no committed command is missing.
    fn adopt_peer_states(&mut self, out: &mut Vec<Output>) {
        if self.may_have_forgotten_members() {
            return;
        }
        // The commands may have come from a non-member, which reports no promise.
        self.next_ballot = self.next_ballot.max(self.log.last().ballot);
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
        self.stable.hold(Held::ResumeVoting);
        self.config.is_recovering = false;
    }

    /// Adopts a peer's vote as this replica's own, unless this replica has a vote for that index in
    /// the same or a higher ballot.
    pub(super) fn adopt(&mut self, vote: Vote) {
        let log_index = vote.command.log_index();
        let cast = self.prev_vote.get(&log_index);
        let is_later = cast.is_none_or(|cast| cast.ballot < vote.ballot);
        if log_index > self.log.last().log_index && is_later {
            self.next_ballot = self.next_ballot.max(vote.ballot);
            self.stable.write(&Record::Voted(vote.clone()));
            self.prev_vote.insert(log_index, vote);
        }
    }

    /// Resumes voting, now that the adopted state is durable.
    pub(super) fn finish_stale_recovery(&mut self, out: &mut Vec<Output>) {
        self.config.voter = true;
        out.push(Output::Votes { again: true });
        self.start_election_timer();
    }

    /// Notifies a peer if the state that it reports lacks a promise or vote that it sent to this
    /// replica earlier.
    pub(super) fn report_lost_votes(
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

    /// Handles a peer's record of this replica's promises and votes. If the local state lacks any
    /// of them, storage is stale.
    pub(super) fn check_for_stale_storage(&mut self, answered: Answered, out: &mut Vec<Output>) {
        if !self.config.voter || self.holds().covers(answered) {
            return;
        }
        self.start_stale_recovery(out);
    }

    /// Starts recovery, because this replica may have lost promises or votes. It does not vote
    /// until all other members have reported their state.
    pub(super) fn start_stale_recovery(&mut self, out: &mut Vec<Output>) {
        self.depose(out);
        self.config.voter = false;
        self.config.is_recovering = true;
        self.stale_recovery = StaleRecovery::default();
        out.push(Output::Votes { again: false });
    }
}
