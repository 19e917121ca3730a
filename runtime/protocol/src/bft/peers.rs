//! The exchange of progress between replicas, and the retransmission of lost messages.
//!
//! No message is acknowledged. Instead, each replica sends its state at intervals, and repeats its
//! own latest messages while that state does not change.

use cmsl_base::sorted::Sort;
use std::time::Duration;

use super::Bft;
use super::admission::Copies;
use super::entry::{Content, Hash};
use super::message::{Certificate, Mark, Payload, Progress, Rank, Summary, View};
use super::order::Vote;
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;
use cmsl_base::finding::Finding;
use cmsl_base::identity::{HostId, Signature};

/// An idle replica sends its progress once per this many heartbeats.
pub(super) const IDLE_HEARTBEATS: u32 = 10;
/// A replica that has been silent for this long counts as disconnected in `status`.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Minimum interval between checkpoints that are requested because of one other replica. A faulty replica
/// could otherwise keep the others busy with snapshots. It grows by a second per MiB of state.
const AUDIT_PAUSE: Duration = Duration::from_secs(5);
/// Time after which a replica joins another's request for a checkpoint. The replicas usually ask at
/// about the same time, and that must not use up the one checkpoint that [`AUDIT_PAUSE`] allows.
const JOIN_DELAY: Duration = Duration::from_secs(1);

/// The latest messages of one replica. A faulty replica cannot make this grow without bound.
#[derive(Debug, Clone, Default)]
pub(super) struct Peer {
    /// The epoch, the progress and the time of its arrival.
    progress: Option<(u64, Progress, Time)>,
    pub vote: Option<Vote>,
    /// The verified report for a view that this replica leads.
    pub report: Option<(View, Option<Certificate>, Signature)>,
    pub statements: Vec<(Hash, Signature)>,
    pub copies: Copies,
    /// Verified signatures on recent checkpoints, oldest first.
    pub claims: Vec<(Summary, Signature)>,
    /// A checksum that this replica cannot compare until it has executed as far.
    mark: Option<Mark>,
    /// The latest checkpoint at which the replica's state differed from the certified one.
    pub finding: Option<Finding>,
}

impl Peer {
    pub fn progress_in(&self, epoch: u64) -> Option<Progress> {
        let current = self.progress.filter(|(known, ..)| *known == epoch);
        current.map(|(_, progress, _)| progress)
    }

    /// Returns the log index that the replica claims to have committed, in any epoch.
    pub fn committed(&self) -> LogIndex {
        self.progress
            .map_or(LogIndex(0), |(_, progress, _)| progress.committed.index)
    }
}

impl Bft {
    /// Returns what is known of each replica of the current configuration, including this one.
    pub(super) fn members(&self) -> impl Iterator<Item = (ReplicaId, &Peer)> {
        let peers = self.peers.iter().map(|(id, peer)| (*id, peer));
        peers.filter(|(id, _)| self.configuration.host(HostId(id.0)).is_some())
    }

    /// Returns the other replicas of the current and of the newest configuration.
    pub(super) fn others(&self) -> Vec<ReplicaId> {
        let newest = &self.config.authority.newest;
        let hosts = self.configuration.hosts.iter().chain(&newest.hosts);
        let mut ids: Vec<ReplicaId> = hosts.map(|host| ReplicaId(host.id.0)).collect();
        ids.order();
        ids.dedup();
        ids.retain(|id| *id != self.config.me);
        ids
    }

    pub(super) fn is_reachable(&self, id: ReplicaId) -> bool {
        id == self.config.me || self.reachable.as_ref().is_none_or(|all| all.contains(&id))
    }

    /// Whether a replica is in the same epoch, and its messages arrive.
    pub(super) fn is_connected(&self, id: ReplicaId) -> bool {
        let progress = self.peers.get(&id).and_then(|peer| peer.progress);
        let is_recent = progress.is_some_and(|(epoch, _, heard)| {
            epoch == self.voting.epoch && self.now.since(heard) < SILENCE_MAX
        });
        id == self.config.me || (is_recent && self.is_reachable(id))
    }

    /// Returns the certificate on which this replica is durably locked.
    pub(super) fn locked(&self) -> Option<Rank> {
        self.durable_lock.filter(|_| self.is_voter())
    }

    /// Whether this replica would not propose requests if it were the leader.
    fn abdicates(&self) -> bool {
        self.stops
            || !self.is_voter()
            || !self.can_read
            || (self.config.build != self.configuration.build
                && self.announced_configuration().is_none())
    }

    pub(super) fn has_abdicated(&self, id: ReplicaId) -> bool {
        let progress = self
            .peers
            .get(&id)
            .and_then(|it| it.progress_in(self.voting.epoch));
        match id == self.config.me {
            true => self.abdicates(),
            false => progress.is_some_and(|it| it.abdicates),
        }
    }

    fn progress(&self, is_periodic: bool) -> Progress {
        Progress {
            view: self.voting.view,
            wish: if self.is_voter() {
                self.watch.wish
            } else {
                View(0)
            },
            locked: self.locked(),
            committed: self.chain.tip(),
            executed: self.executor.mark(),
            certified: self.checkpoints.certified_index(),
            abdicates: self.abdicates(),
            is_periodic,
        }
    }

    pub(super) fn send_progress(&self, is_periodic: bool, out: &mut Vec<Output>) {
        self.send(
            self.others(),
            Payload::Progress(self.progress(is_periodic)),
            out,
        );
    }

    pub(super) fn handle_progress(
        &mut self,
        from: ReplicaId,
        epoch: u64,
        progress: Progress,
        out: &mut Vec<Output>,
    ) {
        let peer = self.peers.entry(from).or_default();
        let before = peer.progress.replace((epoch, progress, self.now));
        peer.mark.get_or_insert(progress.executed);
        if epoch == self.voting.epoch && progress.wish > self.voting.view && self.has_state() {
            self.follow_wishes(out);
        }
        if !progress.is_periodic {
            return;
        }
        self.offer_checkpoint(from, progress.certified, out);
        // A replica whose lock is still advancing does not need help.
        let is_stuck = before.is_none_or(|(_, before, _)| before.locked == progress.locked);
        if let Some(high) = &self.voting.high
            && (epoch == self.voting.epoch && is_stuck)
            && (progress.view <= high.rank.view && progress.locked < Some(high.rank))
        {
            self.send([from], Payload::Certificate(high.clone()), out);
        }
    }

    /// Handles the heartbeat timer.
    pub(super) fn beat(&mut self, out: &mut Vec<Output>) {
        self.purge(out);
        self.expire_pending(out);
        self.age_expiries();
        self.watch_leader(out);
        self.watch_suspension(out);
        self.audit(out);
        self.join_checkpoint_request(out);
        self.send_progress(true, out);
        let state = (self.voting.view, self.voting.voted, self.chain.tip());
        if self.beaten.replace(state) == Some(state) {
            self.retransmit(out);
        }
        self.send_claims(out);
        self.watch_transfer(out);
        // No further write is coming, and a replica with unwritten records cannot become quiet.
        if self.is_settled() {
            self.stable.flush_lazy();
        }
    }

    fn retransmit(&mut self, out: &mut Vec<Output>) {
        self.send_statements(out);
        let view = self.voting.view;
        if let Some(proposal) = &self.round.proposal {
            let has_voted = |id: &ReplicaId| {
                let vote = self.peers.get(id).and_then(|peer| peer.vote);
                vote.is_some_and(|vote| vote.is_for(view, self.voting.voted))
            };
            let mut silent = self.others();
            silent.retain(|id| !has_voted(id));
            self.send(silent, Payload::Propose(view, proposal.clone()), out);
        }
        if self.stable.is_writing() {
            return;
        }
        self.send_report(out);
        let vote = self.voting.voted.map(|position| Rank { view, position });
        let high = self.voting.high.as_ref().map(|high| high.rank);
        if let Some(vote) = vote.filter(|_| vote > high && self.is_voter()) {
            self.send_vote(vote, out);
        }
    }

    /// Whether every reachable replica is connected, and reports the same results as this one.
    pub(super) fn agrees_with_peers(&self) -> bool {
        let agrees = |id: ReplicaId| {
            let progress = self.peers.get(&id).and_then(|peer| peer.progress);
            let differs = progress.is_some_and(|(_, it, _)| self.executor.contradicts(it.executed));
            !self.is_reachable(id) || (self.is_connected(id) && !differs)
        };
        self.others().into_iter().all(agrees)
    }

    /// Asks for a checkpoint if another replica's results differ. The certificate then shows who is
    /// wrong, and gives that replica the right state.
    fn audit(&mut self, out: &mut Vec<Output>) {
        let executor = &self.executor;
        let marks = self.peers.values_mut().filter_map(|peer| {
            let mark = peer.mark.take_if(|mark| mark.index <= executor.index());
            // A mark far ahead must not hide the later ones of the same replica.
            let latest = peer.progress.map(|(_, progress, _)| progress.executed);
            mark.or(latest)
        });
        let differs = marks.filter(|mark| executor.contradicts(*mark)).count() > 0;
        if differs {
            self.want_checkpoint_sparingly(out);
        }
    }

    /// Asks for a checkpoint if a replica wants a snapshot although it does not lag behind the latest.
    /// Its state is damaged, and that snapshot or an entry after it may be the cause.
    pub(super) fn renew_checkpoint_for(&mut self, id: ReplicaId, out: &mut Vec<Output>) {
        let progress = self
            .peers
            .get(&id)
            .and_then(|it| it.progress_in(self.voting.epoch));
        if progress.is_some_and(|it| it.executed.index >= self.checkpoints.stable_index()) {
            self.want_checkpoint_sparingly(out);
        }
    }

    /// Whether another replica has asked for a checkpoint that this one could take.
    pub(super) fn is_asked_for_checkpoint(&self) -> bool {
        let last = self.executor.last.index;
        let request = Content::Checkpoint(last);
        let mut statements = self.members().flat_map(|(_, peer)| &peer.statements);
        self.executor.index() > last
            && self.executor.awaits(&request)
            && statements.any(|(hash, _)| *hash == request.hash())
    }

    /// Signs another replica's request for a checkpoint, which needs t + 1 signatures. A replica asks
    /// alone if it has lost a file, or if it began a compaction after the others had finished theirs.
    fn join_checkpoint_request(&mut self, out: &mut Vec<Output>) {
        let (last, is_asked) = (self.executor.last.index, self.is_asked_for_checkpoint());
        self.asked.take_if(|(after, _)| !is_asked || *after != last);
        if is_asked {
            let (_, since) = *self.asked.get_or_insert((last, self.now));
            if self.now.since(since) >= JOIN_DELAY {
                self.want_checkpoint_sparingly(out);
            }
        }
    }

    fn want_checkpoint_sparingly(&mut self, out: &mut Vec<Output>) {
        if self.now >= self.next_audit {
            let seconds = self.checkpoints.state_bytes() >> 20;
            self.next_audit = self.now + AUDIT_PAUSE + Duration::from_secs(seconds as u64);
            self.want_checkpoint(out);
        }
    }
}
