//! The three phases that commit an entry: proposal, vote and commit.
//!
//! The leader proposes one entry at a time. The signed votes of a quorum form a certificate. A
//! replica that sees a certificate from its current view stores it, and then reports that it is
//! *locked* on that entry. An entry is committed once a quorum is locked on it, or on a descendant,
//! in the same view.
//!
//! The certified entries of a view form a single chain, for three reasons. A replica votes only for
//! rising log indexes. It votes only for a child of an entry that has a certificate from this view,
//! except for the entry that opens the view. And only its first vote in a view may be an opening.

use cmsl_base::sorted::Sort;
use std::time::Duration;

use super::chain::Gap;
use super::entry::{Body, Content, Entry, Item, Position};
use super::message::{Certificate, Payload, Proposal, Rank, View};
use super::pool::Key;
use super::signing::Subject;
use super::storage::Record;
use super::{Bft, Deferred};
use crate::{Output, ReplicaId, Request};
use cmsl_base::clock::Time;
use cmsl_base::identity::Signature;

/// Maximum difference between the time of an entry and the clock of a replica that votes for it.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(1);
/// Maximum size of an entry. It has room for the largest recorded value, and fits in a message.
const ENTRY_BYTES_MAX: usize = 12 << 20;
/// A replica that knows the next configuration stops voting for requests after this long, so that a
/// leader cannot prolong the epoch.
const CLOSING_GRACE: Duration = Duration::from_secs(1);

/// The latest proposal of the current view.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    position: Position,
    /// `None` if the entry opens the view again, in which case a quorum has already checked it.
    entry: Option<Entry>,
    is_opening: bool,
    /// The replica's clock when the proposal arrived.
    received: Time,
    /// Whether the replica has voted for the entry, or refused to.
    is_decided: bool,
}

/// The latest vote of a replica.
#[derive(Debug, Clone, Copy)]
pub(super) struct Vote {
    rank: Rank,
    signature: Signature,
    is_verified: bool,
}

impl Bft {
    /// Proposes the next entry if this replica leads and the previous one has a certificate.
    pub(super) fn propose(&mut self, out: &mut Vec<Output>) {
        if !self.leads() || self.round.proposal.is_some() {
            return;
        }
        let proposal = match self.high_of_this_view() {
            // After a restart, the leader may have voted for an entry that has no certificate yet.
            Some(high) if self.voting.voted <= Some(high.rank.position) => {
                let high = high.clone();
                let entry = self.next_entry(high.rank.position, out);
                entry.map(|entry| Proposal::Next(high, entry))
            }
            None if self.voting.voted.is_none() => self.opening(out),
            Some(_) | None => None,
        };
        if let Some(proposal) = proposal {
            self.round.proposal = Some(proposal.clone());
            let view = self.voting.view;
            self.broadcast(Payload::Propose(view, proposal.clone()), out);
            self.consider(proposal);
        }
    }

    /// Builds a child of `parent` from the pending items. Returns `None` if there is nothing to
    /// order.
    pub(super) fn next_entry(&mut self, parent: Position, out: &mut Vec<Output>) -> Option<Entry> {
        let next = self
            .next_configuration()
            .filter(|_| self.executor.index() == parent.index);
        if next.is_none() && !self.pool.has_news {
            return None;
        }
        if self.reach(parent, out).is_err() || self.ends_epoch(parent) {
            return None;
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        let limits = self.config.settings;
        let open = self.pool.iter().filter(|(_, pending)| !pending.is_proposed);
        let keys: Vec<Key> = open.map(|(key, _)| key).collect();
        for key in keys {
            if items.len() == limits.batch_max || bytes >= limits.command_bytes_max {
                break;
            }
            if self.pool.get(key).is_some_and(|it| self.is_ready(it))
                && let Some(item) = self.verify_pending(key, out)
            {
                self.pool.mark_proposed(key);
                bytes += item.content.size();
                items.push(item);
            }
        }
        self.pool.has_news = !items.is_empty() || self.executor.is_overloaded(&self.config);
        (next.is_some() || !items.is_empty()).then(|| {
            Entry::new(Body {
                parent,
                time: self.clock(),
                items,
                next,
            })
        })
    }

    /// Whether this entry is the last of the current epoch.
    pub(super) fn ends_epoch(&self, position: Position) -> bool {
        let next = self
            .chain
            .get(position)
            .and_then(|entry| entry.next.as_ref());
        next.is_some_and(|next| next.epoch > self.voting.epoch)
    }

    /// Whether a request is committed and not executed, or may still be executed in this epoch. A
    /// request that has left the pool counts while it is in an entry that this replica has voted for
    /// or is locked on. Requests without an effect do not count, since a leader can repeat them.
    pub(super) fn has_work(&self) -> bool {
        let would_run = |request: &Request| self.would_run(request);
        let high = self.voting.high.as_ref().map(|high| high.rank.position);
        let open = [high, self.voting.voted].into_iter().flatten();
        let mut entries = open.flat_map(|last| self.chain.path(last).unwrap_or_default());
        let pending = self.pool.iter().map(|(_, it)| &it.item.content);
        self.executor.backlog.0 > 0
            || pending.filter_map(Content::request).any(would_run)
            || entries.any(|entry| entry.requests().any(would_run))
    }

    fn high_of_this_view(&self) -> Option<&Certificate> {
        let high = self.voting.high.as_ref();
        high.filter(|high| high.rank.view == self.voting.view)
    }

    pub(super) fn handle_proposal(&mut self, from: ReplicaId, view: View, proposal: Proposal) {
        if view < self.voting.view || from != self.leader_of(view) {
            return;
        }
        let is_justified = match &proposal {
            Proposal::Next(parent, entry) => {
                self.handle_certificate(parent);
                let high = self.high_of_this_view().map(|high| high.rank.position);
                if high == Some(entry.position()) {
                    // The votes of the others have overtaken the proposal.
                    return self.hold(entry);
                }
                view == self.voting.view && high == Some(entry.parent)
            }
            Proposal::First(changes, _) => self.may_open(view, changes, None),
            Proposal::Again(changes, high) => self.may_open(view, changes, Some(high)),
        };
        if is_justified {
            self.enter(view);
            self.consider(proposal);
        }
    }

    fn consider(&mut self, proposal: Proposal) {
        let is_opening = !matches!(proposal, Proposal::Next(..));
        let (position, entry) = match proposal {
            Proposal::Again(_, high) => (high.rank.position, None),
            Proposal::First(_, entry) | Proposal::Next(_, entry) => (entry.position(), Some(entry)),
        };
        self.round.candidate = Some(Candidate {
            position,
            entry,
            is_opening,
            received: self.clock(),
            is_decided: false,
        });
        self.hold_if_certified();
    }

    /// Keeps the latest proposal if it has a certificate, even if this replica did not vote for it.
    fn hold_if_certified(&mut self) {
        let high = self.voting.high.as_ref().map(|high| high.rank.position);
        let candidate = self.round.candidate.as_ref();
        let certified = candidate.filter(|it| Some(it.position) == high);
        if let Some(entry) = certified.and_then(|it| it.entry.clone()) {
            self.hold(&entry);
        }
    }

    /// Votes for the latest proposal if it is acceptable.
    pub(super) fn vote(&mut self, out: &mut Vec<Output>) {
        let candidate = self.round.candidate.clone();
        let Some(candidate) = candidate.filter(|it| !it.is_decided && self.is_voter()) else {
            return;
        };
        let Some(accepts) = self.accepts(&candidate, out) else {
            return;
        };
        if let Some(candidate) = &mut self.round.candidate {
            candidate.is_decided = true;
        }
        if !accepts {
            return;
        }
        if let Some(entry) = &candidate.entry {
            self.hold(entry);
            self.adopt_requests(entry);
        }
        let (view, position) = (self.voting.view, candidate.position);
        self.voting.voted = Some(position);
        self.save_voting();
        self.stable
            .hold(Deferred::Vote(self.voting.epoch, Rank { view, position }));
    }

    /// Decides whether to vote for a proposal. Returns `None` if that cannot be decided yet.
    fn accepts(&mut self, candidate: &Candidate, out: &mut Vec<Output>) -> Option<bool> {
        let voted = self.voting.voted;
        if candidate.is_opening && voted.is_some() {
            return Some(false);
        }
        if voted.is_some_and(|voted| voted.index >= candidate.position.index) {
            return Some(false);
        }
        // No certificate vouches for the parent of a first entry, so it must not be fetched.
        let parent = candidate.entry.as_ref().map(|entry| entry.parent);
        if candidate.is_opening && parent.is_some_and(|parent| parent != self.chain.tip()) {
            return Some(false);
        }
        // A voter holds all ancestors, so that other replicas can fetch them.
        match self.reach(parent.unwrap_or(candidate.position), out) {
            Ok(_) => {}
            Err(Gap::Missing(_)) => return None,
            Err(Gap::Conflict) => return Some(false),
        }
        let Some(entry) = &candidate.entry else {
            return Some(true);
        };
        if entry.next.is_some() {
            if entry.next != self.announced_configuration() || entry.requests().next().is_some() {
                return Some(false);
            }
            // A method that is still running may need entries that this epoch will not have.
            if self.executor.index() < entry.parent.index || self.next_configuration().is_none() {
                return None;
            }
        }
        let is_awaited = |item: &Item| self.executor.awaits(&item.content);
        if self.executor.is_overloaded(&self.config)
            && (entry.items.is_empty() || !entry.items.iter().all(is_awaited))
        {
            return None;
        }
        Some(self.is_valid(entry, candidate.received))
    }

    fn is_valid(&self, entry: &Entry, received: Time) -> bool {
        // Under load a proposal can be late, so the limit for old times grows with the timeout.
        let is_timely = entry.time.since(received) <= CLOCK_DIFFERENCE_MAX
            && received.since(entry.time) <= CLOCK_DIFFERENCE_MAX.max(self.timeout());
        let is_closed = self
            .closing
            .is_some_and(|since| self.now.since(since) > CLOSING_GRACE);
        is_timely
            && !self.ends_epoch(entry.parent)
            && entry.size() <= ENTRY_BYTES_MAX
            && entry.items.len() <= self.config.settings.batch_max
            && entry
                .requests()
                .all(|it| !is_closed && self.can_execute(it))
            && entry.items.iter().all(|item| self.is_authentic(item))
    }

    /// Sends a vote that has become durable.
    pub(super) fn send_vote(&mut self, rank: Rank, out: &mut Vec<Output>) {
        let me = self.config.me;
        let known = self.peers.get(&me).and_then(|own| own.vote);
        let signature = match known.filter(|vote| vote.rank == rank) {
            Some(vote) => vote.signature,
            None => self.sign(Subject::Vote(self.voting.epoch, rank)),
        };
        self.broadcast(Payload::Vote(rank, signature), out);
        self.handle_vote(me, rank, signature);
    }

    pub(super) fn handle_vote(&mut self, from: ReplicaId, rank: Rank, signature: Signature) {
        let latest = &mut self.peers.entry(from).or_default().vote;
        if latest.is_none_or(|latest| latest.rank != rank) {
            *latest = Some(Vote {
                rank,
                signature,
                is_verified: from == self.config.me,
            });
        }
        if self.is_news(rank) {
            self.count_votes(rank);
        }
    }

    /// Forms a certificate if a quorum has voted. Signatures are verified only then.
    fn count_votes(&mut self, rank: Rank) {
        let votes = self
            .members()
            .filter_map(|(id, peer)| Some((id, peer.vote?)));
        let mut votes: Vec<_> = votes.filter(|(_, vote)| vote.rank == rank).collect();
        let (quorum, subject) = (
            self.configuration.quorum(),
            Subject::Vote(self.voting.epoch, rank),
        );
        if votes.len() < quorum {
            return;
        }
        votes.order_by_key(|(_, vote)| !vote.is_verified);
        let mut valid = Vec::new();
        for (id, vote) in votes {
            let signed = (id, vote.signature);
            let is_valid = vote.is_verified
                || self
                    .notary
                    .verify_replica(&self.configuration, subject, signed);
            let is_verified = true;
            self.peers.entry(id).or_default().vote = is_valid.then_some(Vote {
                is_verified,
                ..vote
            });
            valid.extend(is_valid.then_some(signed));
            if valid.len() == quorum {
                return self.lock(Certificate { rank, votes: valid });
            }
        }
    }

    /// Whether a certificate of this rank would be the highest, and is not from an earlier view.
    fn is_news(&self, rank: Rank) -> bool {
        let high = self.voting.high.as_ref().map(|high| high.rank);
        let order = |rank: Rank| (rank.view, rank.position.index);
        rank.view >= self.voting.view && Some(order(rank)) > high.map(order)
    }

    pub(super) fn is_certificate(&self, certificate: &Certificate) -> bool {
        let subject = Subject::Vote(self.voting.epoch, certificate.rank);
        let signed = certificate.votes.iter().map(|vote| (subject, *vote));
        let (configuration, votes) = (&self.configuration, certificate.votes.len());
        votes <= configuration.hosts.len()
            && self
                .notary
                .verify_many(configuration, configuration.quorum(), signed)
    }

    pub(super) fn handle_certificate(&mut self, certificate: &Certificate) {
        if self.is_news(certificate.rank) && self.is_certificate(certificate) {
            self.lock(certificate.clone());
        }
    }

    /// Stores a new highest certificate, and reports it once it is durable.
    fn lock(&mut self, certificate: Certificate) {
        let rank = certificate.rank;
        // A certificate from a later view proves that a quorum has entered that view.
        self.enter(rank.view);
        assert_eq!(
            rank.view, self.voting.view,
            "a replica must not lock in a view that it has left"
        );
        self.voting.high = Some(certificate);
        self.round.proposal = None;
        self.hold_if_certified();
        self.save_voting();
        self.stable.hold(Deferred::Lock(self.voting.epoch, rank));
    }

    /// Commits everything that a quorum is locked on, or that t + 1 replicas have committed.
    pub(super) fn commit(&mut self, out: &mut Vec<Output>) {
        let (tip, epoch) = (self.chain.tip().index, self.voting.epoch);
        let reports = || {
            self.members()
                .filter_map(move |(_, peer)| peer.progress_in(epoch))
        };
        let is_proven = |position: &Position| {
            let same = reports().filter(|it| it.committed == *position);
            same.count() >= self.configuration.witnesses()
        };
        let proven = reports()
            .map(|it| it.committed)
            .filter(|it| it.index > tip)
            .find(is_proven);

        // Each replica is locked on a certified entry of the view, and those form one chain.
        let high = self.voting.high.as_ref().map(|high| high.rank);
        let locked = reports().filter_map(|it| it.locked).chain(self.locked());
        let same_view = locked.filter(|it| Some(it.view) == high.map(|high| high.view));
        let mut indexes: Vec<_> = same_view.map(|it| it.position.index).collect();
        indexes.order_by(|one, other| other.cmp(one));
        let by_quorum = high.zip(indexes.get(self.configuration.quorum() - 1).copied());

        let targets = [
            proven.map(|position| (position, position.index)),
            by_quorum.map(|(high, index)| (high.position, high.position.index.min(index))),
        ];
        for (target, last) in targets.into_iter().flatten() {
            if last > self.chain.tip().index
                && let Ok(path) = self.reach(target, out)
            {
                for entry in path.iter().take_while(|entry| entry.parent.index < last) {
                    self.deliver(entry, out);
                }
                self.stable
                    .write_lazily(&Record::Committed(self.chain.tip()));
            }
        }
    }

    /// Commits the next entry.
    pub(super) fn deliver(&mut self, entry: &Entry, out: &mut Vec<Output>) {
        self.chain.commit(entry);
        self.executor.deliver(entry, &self.config, out);
        for item in &entry.items {
            self.forget_committed(&item.content);
        }
        self.watch.committed();
    }
}

impl Vote {
    pub fn is_for(self, view: View, position: Option<Position>) -> bool {
        self.rank.view == view && Some(self.rank.position) == position
    }
}
