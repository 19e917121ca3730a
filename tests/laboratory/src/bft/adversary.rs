//! A faulty replica that overhears every message. It signs anything, and combines the signatures of
//! the others in any way, but cannot forge them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{REPLICAS, SERVER, any, signer};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{Signature, Signer};
use cmsl_runtime::protocol::bft::{
    Body, Certificate, Entry, Message, Notary, Payload, Position, Progress, Proposal, Rank,
    Subject, View, ViewChange,
};
use cmsl_runtime::protocol::{Bytes, ReplicaId};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::Wire;

const EPOCH: u64 = 1;
const QUORUM: usize = 3;

pub(super) struct Adversary {
    pub id: ReplicaId,
    /// The highest view of a correct replica.
    pub view: View,
    signer: Signer,
    notary: Notary,
    /// The parent of the first entry.
    root: Position,
    entries: BTreeMap<Position, Entry>,
    /// The votes and the reports of the correct replicas.
    votes: BTreeMap<Rank, BTreeMap<ReplicaId, Signature>>,
    reports: BTreeMap<(View, ReplicaId), ViewChange>,
    /// The entry that a replica has last asked for.
    pub wanted: Option<Position>,
}

impl Adversary {
    pub fn new(id: ReplicaId, cluster: u128, root: Position) -> Self {
        Self {
            id,
            view: View(0),
            signer: signer(id.0),
            notary: Notary::new(cluster, SERVER),
            root,
            entries: BTreeMap::new(),
            votes: BTreeMap::new(),
            reports: BTreeMap::new(),
            wanted: None,
        }
    }

    /// Learns from the message of a correct replica.
    ///
    /// # Errors
    /// Fails if the message is a vote that the replica must not cast.
    pub fn overhear(&mut self, from: ReplicaId, payload: Payload) -> Result<(), String> {
        match payload {
            Payload::Progress(progress) => self.view = self.view.max(progress.view),
            Payload::Propose(_, Proposal::First(_, entry) | Proposal::Next(_, entry)) => {
                self.entries.insert(entry.position(), entry);
            }
            Payload::Vote(rank, signature) => {
                self.check_vote(from, rank)?;
                self.votes.entry(rank).or_default().insert(from, signature);
            }
            Payload::ViewChange(view, high, signature) => {
                let report = ViewChange {
                    replica_id: from,
                    high: high.map(|it| it.rank),
                    signature,
                };
                self.view = self.view.max(view);
                self.reports.insert((view, from), report);
            }
            Payload::WantEntries(position, _) => self.wanted = Some(position),
            _ => {}
        }
        Ok(())
    }

    /// Checks that every vote after a replica's first in a view extends an entry that can have a
    /// certificate from this view. A lock counts for the whole chain of its view only because of this.
    fn check_vote(&self, from: ReplicaId, rank: Rank) -> Result<(), String> {
        let mut own = self
            .votes
            .iter()
            .filter(|(_, votes)| votes.contains_key(&from));
        let is_later =
            own.any(|(it, _)| it.view == rank.view && it.position.index < rank.position.index);
        let position = self.entries[&rank.position].parent;
        let votes = self
            .votes
            .get(&Rank { position, ..rank })
            .map_or(0, BTreeMap::len);
        match is_later && votes < QUORUM - 1 {
            true => Err(format!(
                "voting: replica {from} voted again in view {} without a certificate for the parent",
                rank.view.0
            )),
            false => Ok(()),
        }
    }

    /// Returns some messages for the correct replicas.
    pub fn forge(&mut self, now: Time, random: &mut Random) -> Vec<Bytes> {
        let leads = (self.view.0 + SERVER.0) % u64::from(REPLICAS) == u64::from(self.id.0);
        let payloads = match random.below(if leads { 12 } else { 7 }) {
            0 | 1 => self.certificate(random).map(|it| self.locks(it)),
            2 => self
                .certificate(random)
                .map(|it| vec![Payload::Certificate(it)]),
            3 => self
                .latest(random, 1)
                .map(|rank| vec![Payload::Vote(rank, self.sign(Subject::Vote(EPOCH, rank)))]),
            4 => Some(vec![Payload::Progress(Progress {
                wish: View(self.view.0 + 1),
                ..Progress::default()
            })]),
            5 => {
                let high = self.certificate(random).filter(|_| random.one_in(2));
                let signature = self.report(high.as_ref()).signature;
                Some(vec![Payload::ViewChange(self.view, high, signature)])
            }
            6 => self.wanted.map(|wanted| {
                let path = std::iter::successors(self.entries.get(&wanted), |it| {
                    self.entries.get(&it.parent)
                });
                vec![Payload::Entries(path.cloned().collect())]
            }),
            _ => self
                .proposal(now, random)
                .map(|it| vec![Payload::Propose(self.view, it)]),
        };
        let encode = |payload| {
            Message {
                epoch: EPOCH,
                payload,
            }
            .to_bytes()
            .into()
        };
        payloads.into_iter().flatten().map(encode).collect()
    }

    fn sign(&self, subject: Subject) -> Signature {
        self.notary.sign(&self.signer, subject)
    }

    /// Chooses an entry with at least this many correct votes, usually a recent one.
    fn latest(&self, random: &mut Random, least: usize) -> Option<Rank> {
        let ranks = self
            .votes
            .iter()
            .rev()
            .filter(|(_, votes)| votes.len() >= least);
        let count = [1, 2, 2, usize::MAX][random.below(4) as usize];
        any(random, ranks.map(|(rank, _)| *rank).take(count))
    }

    /// Returns a certificate. It is sometimes false, with the adversary's vote in it twice.
    fn certificate(&self, random: &mut Random) -> Option<Certificate> {
        let least = if random.one_in(4) { 1 } else { QUORUM - 1 };
        let rank = self.latest(random, least)?;
        let mut votes = Vec::from_iter(self.votes[&rank].clone());
        votes.resize(QUORUM, (self.id, self.sign(Subject::Vote(EPOCH, rank))));
        Some(Certificate { rank, votes })
    }

    /// Returns a certificate together with the claim to be locked on it.
    fn locks(&self, certificate: Certificate) -> Vec<Payload> {
        let rank = certificate.rank;
        let progress = Progress {
            view: rank.view,
            locked: Some(rank),
            committed: rank.position,
            ..Progress::default()
        };
        vec![
            Payload::Certificate(certificate),
            Payload::Progress(progress),
        ]
    }

    fn report(&self, high: Option<&Certificate>) -> ViewChange {
        let high = high.map(|it| it.rank);
        ViewChange {
            replica_id: self.id,
            high,
            signature: self.sign(Subject::ViewChange(EPOCH, self.view, high)),
        }
    }

    fn proposal(&mut self, now: Time, random: &mut Random) -> Option<Proposal> {
        let reports = self
            .reports
            .iter()
            .filter(|((view, _), _)| *view == self.view);
        let mut reports: Vec<ViewChange> = reports.map(|(_, it)| *it).collect();
        // The lowest reports give the adversary the widest choice.
        reports.sort_by_key(|it| it.high);
        reports.truncate(QUORUM - 1);
        reports.resize(QUORUM, self.report(None));
        let certificate = self.certificate(random);
        let other = any(random, self.entries.keys().copied().chain([self.root]))?;
        let time = now + Duration::from_nanos(random.below(1 << 20));
        let mut child = |parent| {
            let entry = Entry::new(Body {
                parent,
                time,
                items: Vec::new(),
                next: None,
            });
            self.entries.insert(entry.position(), entry.clone());
            entry
        };
        Some(match (random.below(8), certificate) {
            (0, _) | (_, None) => Proposal::First(reports, child(self.root)),
            (1, _) => Proposal::First(reports, child(other)),
            (2, Some(certificate)) => Proposal::Next(certificate, child(other)),
            (3..6, Some(certificate)) => Proposal::Again(reports, certificate),
            (_, Some(certificate)) => {
                let entry = child(certificate.rank.position);
                Proposal::Next(certificate, entry)
            }
        })
    }
}
