//! Recovery of a replica that has lost its stable storage, and with it all its promises and votes.
//!
//! As in [stale recovery](super::stale_recovery), the replica adopts the state of its peers. But it
//! does not even know the configuration: the one that it starts with may be long out of date. It
//! therefore accepts a configuration as current only if its members report no later command and no
//! vote for a membership change. A change needs the votes of a quorum, so one of them would know.
//!
//! - If the replica is not a member, the reports of a quorum suffice, because none of its earlier votes
//!   can count again. It sends no heartbeats until then, so the leader cannot add it without a vote.
//! - If it is a member, it needs the reports of all others, of which there must be at least one.
//! - One of two members cannot wait for the outcome of a change, which needs its own vote. It asks the
//!   proposed members too: if there are any besides itself, it has committed nothing without them.
//!
//! Only voters report. If two members have lost their data, neither recovers, because together they may
//! have been the only ones that knew of a committed command.

#[cfg(test)]
mod tests;

use cmsl_base::sorted::SortedMap;
use std::time::Duration;

use super::Executive;
use super::held::Held;
use super::message::Message;
use super::record::Record;
use super::stale_recovery::PeerState;
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;

/// A report is requested again if the replica has not caught up with it in this time. Its sender may
/// have failed.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// The progress of the recovery.
#[derive(Debug, Clone)]
pub(super) struct LostRecovery {
    /// Distinguishes the reports for this start of the replica from those for an earlier one.
    nonce: u64,
    reports: SortedMap<ReplicaId, (Time, PeerState)>,
}

impl LostRecovery {
    pub(super) fn new(nonce: u64) -> Self {
        let reports = SortedMap::new();
        Self { nonce, reports }
    }
}

/// Returns the memberships for which a peer has voted at indexes after `last`.
fn changes_after(last: LogIndex, state: &PeerState) -> impl Iterator<Item = &[ReplicaId]> {
    let commands = state.votes.iter().map(|vote| &vote.command);
    let later = commands.filter(move |command| command.log_index() > last);
    later.filter_map(|command| Some(command.members()?.replica_ids()))
}

impl Executive {
    /// While recovering, requests the reports that are missing.
    pub(super) fn request_reports(&mut self, out: &mut Vec<Output>) {
        self.finish_lost_recovery(out);
        let Some(LostRecovery { nonce, reports }) = &self.lost_recovery else {
            return;
        };
        let mut peers = self.known_peers();
        let last = self.log.last().log_index;
        let changes = reports.values().flat_map(|(_, it)| changes_after(last, it));
        peers.extend(
            changes
                .flatten()
                .filter(|it| **it != self.config.replica_id),
        );
        for peer in peers {
            if !reports.contains_key(&peer) {
                self.send(peer, &Message::LostRecovery { nonce: *nonce }, out);
            }
        }
    }

    pub(super) fn handle_report_request(&mut self, from: ReplicaId, nonce: u64) {
        if self.config.is_recovering {
            self.stale_recovery.empty.insert(from);
        }
        if self.config.voter {
            let state = self.own_state();
            self.send_when_durable(from, &Message::Report { nonce, state });
        }
    }

    pub(super) fn handle_report(
        &mut self,
        from: ReplicaId,
        nonce: u64,
        state: PeerState,
        out: &mut Vec<Output>,
    ) {
        if let Some(recovery) = self.lost_recovery.as_mut().filter(|it| it.nonce == nonce) {
            recovery.reports.insert(from, (self.now, state));
            self.finish_lost_recovery(out);
        }
    }

    /// Catches up with the reports, and adopts them once there are enough.
    fn finish_lost_recovery(&mut self, out: &mut Vec<Output>) {
        let (now, last) = (self.now, self.log.last().log_index);
        let (is_member, group) = (self.is_member(), self.configuration().clone());
        let Some(LostRecovery { reports, .. }) = &mut self.lost_recovery else {
            return;
        };
        let is_ahead = |state: &PeerState| state.frontier.log_index > last;
        let me = self.config.replica_id;
        let is_one_of_two = is_member && group.replica_ids().len() == 2;
        reports.retain(|_, (received, state)| match is_ahead(state) {
            true => now.since(*received) < REPORT_LIFETIME,
            false => changes_after(last, state).all(|members| is_one_of_two && members != [me]),
        });
        if let Some((&peer, _)) = reports.iter().find(|(_, (_, state))| is_ahead(state)) {
            return self.ask_for_committed(peer, out);
        }
        let changes = reports.values().flat_map(|(_, it)| changes_after(last, it));
        if changes
            .flatten()
            .any(|it| *it != me && !reports.contains_key(it))
        {
            return;
        }
        let members = group.replica_ids();
        let of_members = members.iter().filter_map(|member| reports.get(member));
        let states: Vec<PeerState> = of_members.map(|(_, state)| state.clone()).collect();
        let needed = match is_member {
            true => (members.len() - 1).max(1),
            false => group.quorum(),
        };
        if states.len() < needed {
            return;
        }
        self.check(!self.config.voter, "a replica without data has no vote");
        for state in states {
            self.next_ballot = self.next_ballot.max(state.promised);
            let votes = state.votes.into_iter().filter(|_| is_member);
            votes.for_each(|vote| self.adopt(vote));
        }
        self.stable.write(&Record::Promised(self.next_ballot));
        self.stable.hold(Held::ResumeVoting);
        self.lost_recovery = None;
    }
}
