//! The messages between replicas.
//!
//! The transport authenticates the sender of every message. A signature is added only where a
//! replica must be able to pass the message on as evidence.

use super::entry::{Entry, Hash, Item, Position};
use super::terms::Report;
use crate::backoff::State;
use crate::{Bytes, LogIndex, ReplicaId, Request};
use cmsl_base::identity::Signature;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The number of a view. Each view of an epoch has one leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct View(pub u64);

/// An entry and the view in which replicas voted for it. Ordered by view, and then by log index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// The view of the votes.
    pub view: View,
    /// The entry.
    pub position: Position,
}

/// Signatures of several replicas on the same text.
pub type Signatures = Vec<(ReplicaId, Signature)>;

/// The votes of a quorum for one entry in one view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The subject of the votes.
    pub rank: Rank,
    /// The signatures of the voters.
    pub votes: Signatures,
}

/// A replica's signed report of its highest certificate, made when it entered a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ViewChange {
    /// The signer.
    pub replica_id: ReplicaId,
    /// `None` if the replica has seen no certificate in this epoch.
    pub high: Option<Rank>,
    /// Covers the epoch, the new view and `high`.
    pub signature: Signature,
}

/// An entry that a leader asks the replicas to vote for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposal {
    /// Opens a view with a new entry, because no replica of a quorum has a certificate. The first
    /// view of an epoch needs no reports.
    First(Vec<ViewChange>, Entry),
    /// Opens a view with the entry of the highest certificate that a quorum has reported.
    Again(Vec<ViewChange>, Certificate),
    /// A child of an entry that has a certificate from this view.
    Next(Certificate, Entry),
}

/// Identifies a checkpoint: the state after one log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// The last entry in the state.
    pub index: LogIndex,
    /// The hash of the [`Manifest`].
    pub digest: Hash,
}

/// Signatures on a checkpoint. With t + 1 of them it is a *checkpoint certificate*.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The signed text.
    pub summary: Summary,
    /// The replicas that have this state.
    pub signatures: Signatures,
}

/// The size of a snapshot and the hashes of its pieces, so that each piece can be checked alone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Manifest {
    /// Size of the snapshot, in bytes.
    pub bytes: u64,
    /// The hash of each piece, in order.
    pub pieces: Vec<Hash>,
}

/// A running checksum of the results of all requests up to a log index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    /// The last entry executed.
    pub index: LogIndex,
    /// The checksum.
    pub results: u32,
}

/// The state of a replica. It is sent whenever `wish` or `locked` changes, and at intervals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// The sender's view.
    pub view: View,
    /// The view that the sender wants to move to. It keeps voting in its own until others agree.
    pub wish: View,
    /// The sender's highest certificate, once it is durable. This is PBFT's `Commit` message.
    pub locked: Option<Rank>,
    /// The last entry that the sender knows to be committed.
    pub committed: Position,
    /// The last entry that the sender has executed.
    pub executed: Mark,
    /// The log index of the latest checkpoint certificate that the sender has.
    pub certified: LogIndex,
    /// Whether the sender cannot lead, for example because it is stopping.
    pub abdicates: bool,
    /// Whether a timer caused the message. The receiver then sends what the sender lacks.
    pub is_periodic: bool,
}

/// A message of `protocol bft`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The sender's epoch, or 0 if it has no state yet.
    pub epoch: u64,
    /// The rest of the message.
    pub payload: Payload,
}

/// The kinds of messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// See [`Progress`].
    Progress(Progress),
    /// The proposal of the leader of a view.
    Propose(View, Proposal),
    /// A signed vote.
    Vote(Rank, Signature),
    /// A certificate that the receiver lacks.
    Certificate(Certificate),
    /// For the leader of a new view: the sender's report, with the certificate that it names.
    ViewChange(View, Option<Certificate>, Signature),
    /// Items that the leader has not proposed in time.
    Forward(Vec<Item>),
    /// A request of the server to itself, such as a tick, with the sender's signature.
    Own(Request, Signature),
    /// The hashes of the statements that the sender wants to have ordered, with its signatures.
    Statements(Vec<(Hash, Signature)>),
    /// Asks for an entry and its ancestors after a log index.
    WantEntries(Position, LogIndex),
    /// An entry and some of its ancestors, newest first.
    Entries(Vec<Entry>),
    /// The sender's signature on its own checkpoint, or a certificate.
    Checkpoint(Checkpoint),
    /// Asks for the manifest of the receiver's latest certified checkpoint.
    WantManifest,
    /// A checkpoint certificate, and the manifest that it signs.
    Manifest(Checkpoint, Manifest),
    /// Asks for one piece of the snapshot at a log index.
    WantPiece(LogIndex, u64),
    /// A piece of the snapshot that the receiver asked for.
    Piece(Bytes),
    /// The sender's report for a sealed term, with the states that it names.
    Holdings(u64, Report, Vec<State>),
}

impl View {
    pub(super) fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Manifest {
    /// Returns the hash that replicas sign.
    #[must_use]
    pub fn digest(&self) -> Hash {
        Hash::of(&self.to_bytes())
    }
}

fields!(Rank, 34, { view, position });
fields!(Certificate, 35, { rank, votes });
fields!(ViewChange, 67, { replica_id, high, signature });
fields!(Summary, 33, { index, digest });
fields!(Checkpoint, 34, { summary, signatures });
fields!(Manifest, 9, { bytes, pieces });
fields!(Mark, 5, { index, results });
fields!(Progress, 44, {
    view, wish, locked, committed, executed, certified, abdicates, is_periodic
});

impl Wire for View {
    const BYTES_MIN: usize = 1;

    fn write(&self, to: &mut Writer) {
        LogIndex(self.0).write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        // A log index has a limit that leaves room for increments.
        from.value().map(|LogIndex(view)| Self(view))
    }
}

impl Wire for Proposal {
    const BYTES_MIN: usize = 37;

    fn write(&self, to: &mut Writer) {
        match self {
            Self::First(changes, entry) => tagged!(to, 0, changes, entry),
            Self::Again(changes, certificate) => tagged!(to, 1, changes, certificate),
            Self::Next(certificate, entry) => tagged!(to, 2, certificate, entry),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0 => Self::First(from.value()?, from.value()?),
            1 => Self::Again(from.value()?, from.value()?),
            2 => Self::Next(from.value()?, from.value()?),
            _ => return Err(WireError::BadTag("proposal")),
        })
    }
}

/// Tags start at 0xa0, a range that the other protocols do not use.
impl Wire for Message {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        match &self.payload {
            Payload::Progress(progress) => tagged!(to, 0xa0, progress),
            Payload::Propose(view, proposal) => tagged!(to, 0xa1, view, proposal),
            Payload::Vote(rank, signature) => tagged!(to, 0xa2, rank, signature),
            Payload::Certificate(certificate) => tagged!(to, 0xa3, certificate),
            Payload::ViewChange(view, high, signature) => tagged!(to, 0xa4, view, high, signature),
            Payload::Forward(items) => tagged!(to, 0xa5, items),
            Payload::Own(request, signature) => tagged!(to, 0xbf, request, signature),
            Payload::Statements(statements) => tagged!(to, 0xa6, statements),
            Payload::WantEntries(last, after) => tagged!(to, 0xa7, last, after),
            Payload::Entries(entries) => tagged!(to, 0xa8, entries),
            Payload::Checkpoint(checkpoint) => tagged!(to, 0xa9, checkpoint),
            Payload::WantManifest => to.u8(0xaa),
            Payload::Manifest(checkpoint, manifest) => tagged!(to, 0xab, checkpoint, manifest),
            Payload::WantPiece(index, number) => tagged!(to, 0xac, index, number),
            Payload::Holdings(term, report, states) => tagged!(to, 0xae, term, report, states),
            Payload::Piece(bytes) => {
                to.u8(0xad);
                to.bytes(bytes);
            }
        }
        to.varint(self.epoch);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let payload = match from.u8()? {
            0xa0 => Payload::Progress(from.value()?),
            0xa1 => Payload::Propose(from.value()?, from.value()?),
            0xa2 => Payload::Vote(from.value()?, from.value()?),
            0xa3 => Payload::Certificate(from.value()?),
            0xa4 => Payload::ViewChange(from.value()?, from.value()?, from.value()?),
            0xa5 => Payload::Forward(from.value()?),
            0xbf => Payload::Own(from.value()?, from.value()?),
            0xa6 => Payload::Statements(from.value()?),
            0xa7 => Payload::WantEntries(from.value()?, from.value()?),
            0xa8 => Payload::Entries(from.value()?),
            0xa9 => Payload::Checkpoint(from.value()?),
            0xaa => Payload::WantManifest,
            0xab => Payload::Manifest(from.value()?, from.value()?),
            0xac => Payload::WantPiece(from.value()?, from.value()?),
            0xad => Payload::Piece(from.bytes()?.into()),
            0xae => Payload::Holdings(from.value()?, from.value()?, from.value()?),
            _ => return Err(WireError::BadTag("bft message")),
        };
        let epoch = from.varint()?;
        Ok(Self { epoch, payload })
    }
}
