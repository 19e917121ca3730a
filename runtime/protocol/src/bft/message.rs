//! The messages between replicas.
//!
//! The transport authenticates the sender of every message. A signature is added only where a
//! replica must be able to pass the message on as evidence.

use super::entry::{Entry, Hash, Item, Position};
use super::terms::Report;
use crate::backoff::State;
use crate::{Bytes, LogIndex, ReplicaId, Request};
use cmsl_base::identity::Signature;
use cmsl_base::wire::Wire;
use cmsl_base::{wire_enum, wire_struct};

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

wire_struct!(Rank, 34, { view, position });
wire_struct!(Certificate, 35, { rank, votes });
wire_struct!(ViewChange, 67, { replica_id, high, signature });
wire_struct!(Summary, 33, { index, digest });
wire_struct!(Checkpoint, 34, { summary, signatures });
wire_struct!(Manifest, 9, { bytes, pieces });
wire_struct!(Mark, 5, { index, results });
wire_struct!(Progress, 44, {
    view, wish, locked, committed, executed, certified, abdicates, is_periodic
});

wire_struct!(View, 1, { 0 as Counter });

wire_enum!(Proposal, 37, "proposal" {
    0 => First(changes, entry),
    1 => Again(changes, certificate),
    2 => Next(certificate, entry),
});

// Tags start at 0xa0, a range that the other protocols do not use.
wire_struct!(Message, 2, { payload, epoch as Varint });

wire_enum!(Payload, 1, "bft message" {
    0xa0 => Progress(progress),
    0xa1 => Propose(view, proposal),
    0xa2 => Vote(rank, signature),
    0xa3 => Certificate(certificate),
    0xa4 => ViewChange(view, high, signature),
    0xa5 => Forward(items),
    0xbf => Own(request, signature),
    0xa6 => Statements(statements),
    0xa7 => WantEntries(last, after),
    0xa8 => Entries(entries),
    0xa9 => Checkpoint(checkpoint),
    0xaa => WantManifest,
    0xab => Manifest(checkpoint, manifest),
    0xac => WantPiece(index, number),
    0xad => Piece(bytes),
    0xae => Holdings(term, report, states),
});
