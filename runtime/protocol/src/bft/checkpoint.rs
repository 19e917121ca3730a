//! Checkpoints: the replicas sign their snapshots, and t + 1 equal signatures certify one.
//!
//! A replica drops its log only in favour of a certified snapshot. If its own snapshot differs from
//! a certificate, its state is wrong, and it fetches the certified one.
//!
//! An epoch ends when the checkpoint after its last entry is certified. Until then the replicas
//! keep voting in it, so that those who have not seen the commit can still get it.

use super::Bft;
use super::entry::Content;
use super::message::{Checkpoint, Payload, Summary};
use super::signing::Subject;
use super::snapshot::{Encoded, Snapshot};
use super::storage::{Save, Voting};
use super::view::{Round, Watch};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::finding::Finding;
use cmsl_base::identity::{Configuration, HostId, Signature};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Number of pieces that are hashed in one step, so that a large snapshot does not stall the host.
const PIECES_PER_STEP: usize = 8;
/// Number of recent signatures that are kept for each replica.
const CLAIMS_MAX: usize = 4;

/// A snapshot of this replica.
#[derive(Debug, Clone)]
pub(super) struct Own {
    pub body: Encoded,
    /// The signatures on the snapshot. Its digest is valid once the body is hashed.
    pub checkpoint: Checkpoint,
    /// The configuration after the snapshot.
    pub configuration: Arc<Configuration>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Checkpoints {
    hashing: Option<Own>,
    /// The oldest and the newest own snapshot that have no certificate yet.
    pending: Vec<Own>,
    /// The latest certificate, whether or not this replica has the snapshot.
    certified: Option<Checkpoint>,
    /// The latest snapshot that is known to be right.
    pub stable: Option<Own>,
    /// The previous stable snapshot, if a peer was still fetching it.
    pub former: Option<Own>,
    /// The latest checkpoint at which this replica's state was wrong.
    pub finding: Option<Finding>,
    /// While the host reports the state as damaged: the earliest checkpoint that can replace it.
    pub damaged_at: Option<LogIndex>,
}

impl Own {
    pub fn index(&self) -> LogIndex {
        self.checkpoint.summary.index
    }
}

impl Checkpoints {
    pub fn certified_index(&self) -> LogIndex {
        self.certified
            .as_ref()
            .map_or(LogIndex(0), |it| it.summary.index)
    }

    pub fn stable_index(&self) -> LogIndex {
        self.stable.as_ref().map_or(LogIndex(0), Own::index)
    }

    pub fn state_bytes(&self) -> usize {
        let bytes = self.stable.as_ref().map_or(0, |it| it.body.manifest.bytes);
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Returns the log index at which this replica's state was wrong, until it is repaired.
    pub fn wrong_at(&self) -> Option<LogIndex> {
        let open = self.finding.filter(|it| !it.is_repaired);
        open.map(|it| LogIndex(it.log_index)).or(self.damaged_at)
    }

    pub fn is_hashing(&self) -> bool {
        self.hashing.is_some()
    }

    /// Whether the replica is waiting for a certificate or for a snapshot.
    pub fn is_unsettled(&self) -> bool {
        !self.pending.is_empty()
            || self.wrong_at().is_some()
            || self.certified_index() > self.stable_index()
    }

    /// Records the snapshot that the replica has read from disk or fetched.
    pub fn start_from(&mut self, stable: Own) {
        if !stable.checkpoint.signatures.is_empty() && stable.index() >= self.certified_index() {
            self.certified = Some(stable.checkpoint.clone());
        }
        (self.hashing, self.stable) = (None, Some(stable));
        (self.finding, self.damaged_at) = (self.finding.map(Finding::repaired), None);
        self.pending.clear();
    }
}

impl Bft {
    /// Asks the other replicas for a checkpoint that covers everything executed so far.
    pub(super) fn want_checkpoint(&mut self, out: &mut Vec<Output>) {
        if !self.has_state() {
            return;
        }
        let last = self.executor.last.index;
        if self.executor.index() > last {
            self.state(Content::Checkpoint(last), out);
        }
    }

    /// Hashes a part of the latest snapshot, and signs it once it is complete.
    pub(super) fn hash_snapshot(&mut self, out: &mut Vec<Output>) {
        let checkpoints = &mut self.checkpoints;
        if checkpoints.hashing.is_none() {
            checkpoints.hashing = self.executor.taken.take().map(unsigned);
        }
        let Some(mut own) = checkpoints
            .hashing
            .take_if(|it| it.body.hash_more(PIECES_PER_STEP))
        else {
            return;
        };
        own.checkpoint.summary.digest = own.body.manifest.digest();
        let summary = own.checkpoint.summary;
        let signed = (self.config.me, self.sign(Subject::Checkpoint(summary)));
        own.checkpoint.signatures.push(signed);
        self.send(
            self.others(),
            Payload::Checkpoint(own.checkpoint.clone()),
            out,
        );
        self.checkpoints.pending.truncate(1);
        self.checkpoints.pending.push(own);
        self.note_claim(summary, signed, out);
        self.compare(out);
    }

    /// Repeats the signatures on this replica's snapshots that have no certificate. After a repair
    /// it also repeats the latest certificate, because an idle server takes no further checkpoint
    /// that would show the repair to the others.
    pub(super) fn send_claims(&self, out: &mut Vec<Output>) {
        let checkpoints = &self.checkpoints;
        let is_repaired = checkpoints.finding.is_some_and(|it| it.is_repaired);
        let repaired = checkpoints.stable.iter().filter(|_| is_repaired);
        for own in repaired.chain(&checkpoints.pending) {
            self.send(
                self.others(),
                Payload::Checkpoint(own.checkpoint.clone()),
                out,
            );
        }
    }

    /// Sends the latest certificate to a replica whose own is at this log index.
    pub(super) fn offer_checkpoint(&self, to: ReplicaId, known: LogIndex, out: &mut Vec<Output>) {
        let certified = self.checkpoints.certified.as_ref();
        if let Some(certified) = certified.filter(|it| it.summary.index > known) {
            self.send([to], Payload::Checkpoint(certified.clone()), out);
        }
    }

    /// Returns the configurations whose hosts may certify a checkpoint. The keys of hosts that were
    /// replaced long ago are not trusted.
    fn certifiers(&self) -> impl Iterator<Item = &Configuration> {
        let newest = &*self.config.authority.newest;
        let is_recent = self.configuration.epoch + 1 >= newest.epoch;
        let own = Some(&*self.configuration).filter(|_| is_recent);
        [newest].into_iter().chain(own)
    }

    /// Returns a certificate for the same snapshot, if there is one. After a replacement, no single
    /// source may have enough signatures that this replica trusts.
    pub(super) fn certificate_for(&self, offered: Checkpoint) -> Option<Checkpoint> {
        let known = self.checkpoints.certified.clone();
        let known = known.filter(|it| it.summary == offered.summary);
        known.or_else(|| self.verified(offered))
    }

    /// Drops the invalid signatures, and returns the checkpoint if the others certify it.
    fn verified(&self, mut checkpoint: Checkpoint) -> Option<Checkpoint> {
        let (summary, mut seen) = (checkpoint.summary, BTreeSet::new());
        let signatures = &mut checkpoint.signatures;
        signatures.retain(|signed| seen.insert(signed.0) && self.is_claim(summary, *signed));
        self.are_enough(signatures).then_some(checkpoint)
    }

    /// Whether this is a certifier's signature on the summary.
    fn is_claim(&self, summary: Summary, (id, signature): (ReplicaId, Signature)) -> bool {
        let key = self.certifiers().find_map(|hosts| hosts.key(HostId(id.0)));
        let subject = Subject::Checkpoint(summary);
        key.is_some_and(|key| self.notary.verify(key, subject, &signature))
    }

    /// Whether these signatures, which are valid and of different replicas, form a certificate.
    fn are_enough(&self, signatures: &[(ReplicaId, Signature)]) -> bool {
        self.certifiers().any(|hosts| {
            let is_member = |(id, _): &&(ReplicaId, _)| hosts.host(HostId(id.0)).is_some();
            signatures.iter().filter(is_member).count() >= hosts.witnesses()
        })
    }

    pub(super) fn handle_checkpoint(&mut self, checkpoint: Checkpoint, out: &mut Vec<Output>) {
        let summary = checkpoint.summary;
        if summary.index < self.checkpoints.certified_index() {
            return;
        }
        let signers = self.others().len() + 1;
        for signed in checkpoint.signatures.into_iter().take(signers) {
            let claims = self.peers.get(&signed.0).map(|peer| &peer.claims);
            let is_known = claims.is_some_and(|claims| claims.contains(&(summary, signed.1)));
            if !is_known && self.is_claim(summary, signed) {
                self.note_claim(summary, signed, out);
            }
        }
        self.compare(out);
    }

    /// Records a verified signature, and forms a certificate if there are enough.
    pub(super) fn note_claim(
        &mut self,
        summary: Summary,
        (id, signature): (ReplicaId, Signature),
        out: &mut Vec<Output>,
    ) {
        let certified = self.checkpoints.certified.as_ref().map(|it| it.summary);
        let claims = &mut self.peers.entry(id).or_default().claims;
        // Anyone can replay the wrong claim that a replica made before its repair.
        let is_right = |(known, _): &(Summary, _)| Some(*known) == certified;
        if claims
            .iter()
            .any(|it| is_right(it) && it.0.index == summary.index)
        {
            return;
        }
        claims.retain(|(known, _)| known.index != summary.index);
        if claims.len() == CLAIMS_MAX {
            claims.remove(0);
        }
        claims.push((summary, signature));

        let signers = self.peers.iter().filter_map(|(id, peer)| {
            let claim = peer.claims.iter().find(|(known, _)| *known == summary);
            claim.map(|(_, signature)| (*id, *signature))
        });
        let signatures: Vec<_> = signers.collect();
        if self.are_enough(&signatures)
            && certified.is_none_or(|it| it.index < summary.index || it == summary)
        {
            let checkpoint = Checkpoint {
                summary,
                signatures,
            };
            // Further signatures keep the certificate valid after a host is replaced.
            let stable = self.checkpoints.stable.as_mut();
            if let Some(stable) = stable.filter(|it| it.checkpoint.summary == summary) {
                stable.checkpoint = checkpoint.clone();
            }
            self.checkpoints.certified = Some(checkpoint);
        }
        self.name_wrong_replicas(out);
    }

    /// Reports the other replicas that have signed a state which differs from the certified one.
    fn name_wrong_replicas(&mut self, out: &mut Vec<Output>) {
        let Some(right) = self.checkpoints.certified.as_ref().map(|it| it.summary) else {
            return;
        };
        let (me, log_index) = (self.config.me, right.index);
        for (id, peer) in self.peers.iter_mut().filter(|(id, _)| **id != me) {
            let claim = peer
                .claims
                .iter()
                .find(|(claim, _)| claim.index == log_index);
            match claim.map(|(claim, _)| *claim == right) {
                Some(true) => peer.finding = peer.finding.map(Finding::repaired),
                Some(false) => {
                    let known = peer.finding.replace(Finding::at(log_index.0));
                    if known.is_none_or(|it| it.log_index != log_index.0) {
                        let replica_id = *id;
                        out.push(Output::Wrong {
                            replica_id,
                            log_index,
                        });
                    }
                }
                None => {}
            }
        }
    }

    /// Compares this replica's snapshots with the latest certificate.
    fn compare(&mut self, out: &mut Vec<Output>) {
        let Some(certified) = self.checkpoints.certified.clone() else {
            return;
        };
        let index = certified.summary.index;
        let pending = &mut self.checkpoints.pending;
        let covered = pending.extract_if(.., |own| own.index() <= index).last();
        match covered.filter(|own| own.index() == index) {
            Some(own) if own.checkpoint.summary == certified.summary => {
                let checkpoint = certified;
                self.stabilize(Own { checkpoint, ..own }, out);
            }
            Some(_) => self.distrust_state(index, out),
            None => {}
        }
    }

    /// Stops executing until the certified snapshot at this log index, or a later one, is installed.
    pub(super) fn distrust_state(&mut self, log_index: LogIndex, out: &mut Vec<Output>) {
        self.checkpoints.finding = Some(Finding::at(log_index.0));
        self.checkpoints.pending.clear();
        self.executor.cancel(out);
        let replica_id = self.config.me;
        out.push(Output::Wrong {
            replica_id,
            log_index,
        });
    }

    /// Like `distrust_state`, for a state that the host has found to be damaged. That is no finding,
    /// because the replica has signed nothing wrong.
    pub(super) fn repair(&mut self, out: &mut Vec<Output>) {
        if self.checkpoints.wrong_at().is_none() {
            self.checkpoints.damaged_at = Some(self.checkpoints.stable_index());
            self.checkpoints.pending.clear();
            self.executor.cancel(out);
        }
        // All replicas are asked, because a new checkpoint needs the request of t + 1.
        self.send(self.others(), Payload::WantManifest, out);
    }

    /// Replaces the log with a certified snapshot of this replica.
    fn stabilize(&mut self, own: Own, out: &mut Vec<Output>) {
        let (index, configuration) = (own.index(), Arc::clone(&own.configuration));
        let before = self.checkpoints.stable.replace(own);
        self.checkpoints.former = before.filter(|_| self.is_serving_snapshot());
        let save = match self.begin_epoch(configuration, out) {
            true => Save::First,
            false => Save::Concurrently,
        };
        self.save_snapshot(save, out);
        self.chain
            .compact(index, self.config.settings.snapshot_bytes / 2);
    }

    /// Switches to a configuration if it is a later one, and returns whether it is. The caller must
    /// then save a snapshot.
    pub(super) fn begin_epoch(&mut self, next: Arc<Configuration>, out: &mut Vec<Output>) -> bool {
        let is_later = next.epoch > self.voting.epoch;
        self.configuration = next;
        if !is_later {
            return false;
        }
        self.voting = Voting::first(self.configuration.epoch);
        (self.round, self.durable_lock, self.closing) = (Round::default(), None, None);
        self.watch = Watch::after(&self.watch);
        self.chain.drop_held();
        self.pool.forget_proposals();
        self.drop_witnessed(out);
        let kept = self.others();
        self.peers
            .retain(|id, _| kept.contains(id) || *id == self.config.me);
        for peer in self.peers.values_mut() {
            (peer.vote, peer.report) = (None, None);
        }
        true
    }
}

fn unsigned(snapshot: Snapshot) -> Own {
    let summary = Summary {
        index: snapshot.log_index(),
        digest: Default::default(),
    };
    Own {
        body: snapshot.encode(),
        checkpoint: Checkpoint {
            summary,
            signatures: Vec::new(),
        },
        configuration: snapshot.executed.configuration,
    }
}
