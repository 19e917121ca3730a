//! The format of snapshots, which must be the same on all replicas byte for byte.
//!
//! The *body* of a snapshot is the protocol's replicated state, followed by the state of the
//! service. It is cut into pieces, whose hashes form the manifest that the replicas sign. On disk
//! and in a backup, the checkpoint certificate precedes the body.

use cmsl_base::wire_struct;
use std::sync::Arc;

use super::Config;
use super::entry::{Hash, Position};
use super::message::{Checkpoint, Manifest, Summary};
use super::signing::{Notary, Subject};
use super::terms::Term;
use crate::journal::Journal;
use crate::sessions::{Known, Sessions};
use crate::{LogIndex, RequestId};
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, Configuration, ServerId};
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer, piece_of};

/// Size of a piece. It is part of the format, because the manifest depends on it.
pub(super) const PIECE_BYTES: usize = 256 << 10;

/// The protocol state that results from the executed entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Executed {
    /// The last entry executed, and its time.
    pub position: Position,
    pub time: Time,
    /// The configuration under which the next entry is ordered.
    pub configuration: Arc<Configuration>,
    /// A running checksum of all results.
    pub results: u32,
    /// Whether the constructor has run. Nothing else may run before it.
    pub is_constructed: bool,
    pub sessions: Sessions,
    pub journal: Journal,
    /// `None` unless the server has `protocol backoff`.
    pub term: Option<Term>,
}

wire_struct!(Executed, 100, {
    position, time, configuration, results, is_constructed, sessions, journal, term
});

impl Executed {
    /// Returns the state before the first entry.
    pub fn initial(config: &Config, configuration: Arc<Configuration>) -> Self {
        let server = config.server;
        Self {
            position: origin(LogIndex(0), configuration.cluster, server),
            time: Time::ZERO,
            configuration,
            results: 0,
            is_constructed: server == ServerId::DIRECTORY,
            sessions: Sessions::default(),
            journal: Journal::default(),
            term: config.has_terms.then(Term::default),
        }
    }
}

/// Returns the position at which the chain of a server begins. It differs between servers, so that
/// `random ()` does.
fn origin(index: LogIndex, cluster: u128, server: ServerId) -> Position {
    let hash = Hash::of(&[&cluster.to_le_bytes()[..], &server.0.to_le_bytes()].concat());
    Position { index, hash }
}

/// The state after a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub(super) executed: Executed,
    /// The state of the service. Empty if the constructor has not run.
    pub state: Part,
}

/// The encoded form of a snapshot, with the hashes of its first pieces or of all.
#[derive(Debug, Clone)]
pub(super) struct Encoded {
    parts: Vec<Part>,
    pub manifest: Manifest,
}

impl Encoded {
    pub fn new(parts: Vec<Part>) -> Self {
        let bytes = parts.iter().map(|part| part.len() as u64).sum();
        let pieces = Vec::new();
        let manifest = Manifest { bytes, pieces };
        Self { parts, manifest }
    }

    /// Hashes at most `count` more pieces. Returns whether the manifest is complete.
    pub fn hash_more(&mut self, count: usize) -> bool {
        for _ in 0..count {
            let Some(piece) = self.piece(self.manifest.pieces.len() as u64) else {
                return true;
            };
            self.manifest.pieces.push(Hash::of(&piece));
        }
        false
    }

    pub fn piece(&self, number: u64) -> Option<Vec<u8>> {
        let bytes = usize::try_from(self.manifest.bytes).ok()?;
        let begin = usize::try_from(number).ok()?.checked_mul(PIECE_BYTES)?;
        (begin < bytes).then(|| piece_of(&self.parts, begin..bytes.min(begin + PIECE_BYTES)))
    }

    /// Returns the form on disk and in backups, as parts to be concatenated.
    pub fn with(&self, certificate: &Checkpoint) -> Vec<Part> {
        let mut prefix = Writer::new();
        certificate.write(&mut prefix);
        prefix.varint(self.manifest.bytes);
        let prefix = Part::from(prefix.into_bytes());
        [prefix].into_iter().chain(self.parts.clone()).collect()
    }

    /// Splits the output of [`Encoded::with`] from the bytes that follow it, and hashes the body.
    pub fn split(bytes: &Part) -> Result<(Checkpoint, Self, &[u8]), WireError> {
        let mut from = Reader::new(bytes);
        let certificate = from.value()?;
        let mut body = Self::new(vec![bytes.read_within(&mut from)?]);
        body.hash_more(usize::MAX);
        Ok((certificate, body, from.rest()))
    }

    /// Decodes a body that is in one part, without copying the state.
    pub fn decode(&self) -> Result<Snapshot, WireError> {
        let bytes = self.parts.first().cloned().unwrap_or_default();
        let mut from = Reader::new(&bytes);
        let executed = from.value()?;
        let state = bytes.part(bytes.len() - from.remaining()..bytes.len());
        let state = state.unwrap_or_default();
        Ok(Snapshot { executed, state })
    }
}

impl Snapshot {
    pub(super) fn encode(&self) -> Encoded {
        Encoded::new(vec![self.executed.to_bytes().into(), self.state.clone()])
    }

    /// Decodes the bytes that [`Protocol::snapshot`](crate::Protocol::snapshot) returns.
    /// The signatures are not verified.
    ///
    /// # Errors
    /// Fails if the bytes are not a snapshot, or differ from those that its certificate names.
    pub fn read(bytes: &Part) -> Result<Self, WireError> {
        Self::read_signed(bytes).map(|(_, snapshot)| snapshot)
    }

    /// Like [`Snapshot::read`], and also verifies that t + 1 hosts have signed the snapshot.
    ///
    /// # Errors
    /// Also fails if the signatures are missing or wrong.
    pub fn verify(
        bytes: &Part,
        server: ServerId,
        configuration: &Configuration,
    ) -> Result<Self, WireError> {
        let (checkpoint, snapshot) = Self::read_signed(bytes)?;
        let subject = Subject::Checkpoint(checkpoint.summary);
        let signed = checkpoint.signatures.into_iter().map(|one| (subject, one));
        Notary::new(configuration.cluster, server)
            .verify_many(configuration, configuration.witnesses(), signed)
            .then_some(snapshot)
            .ok_or(WireError::BadValue("a checkpoint certificate"))
    }

    fn read_signed(bytes: &Part) -> Result<(Checkpoint, Self), WireError> {
        let (checkpoint, body, rest) = Encoded::split(bytes)?;
        Reader::new(rest).finish()?;
        if body.manifest.digest() != checkpoint.summary.digest {
            return Err(WireError::BadValue("the hash of a snapshot"));
        }
        Ok((checkpoint, body.decode()?))
    }

    /// Returns the log index of the last entry in the snapshot.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.executed.position.index
    }

    /// Whether the snapshot was taken after this request was executed.
    #[must_use]
    pub fn includes(&self, id: RequestId) -> bool {
        let known = self.executed.sessions.lookup(id, 0);
        matches!(known, Known::Answered(_) | Known::Trimmed)
    }

    /// Returns a generation above that of every session of a client program.
    #[must_use]
    pub fn next_generation(&self) -> u64 {
        self.executed.sessions.next_generation(Caller::Program)
    }

    /// Returns the initial stable storage of a server that is restored from this snapshot into a
    /// cluster with this configuration. The server refuses the old sessions, and admits client
    /// programs only in generations far above `generation`.
    #[must_use]
    pub fn bootstraps(
        mut self,
        server: ServerId,
        configuration: Arc<Configuration>,
        generation: u64,
    ) -> Vec<Part> {
        let index = self.log_index();
        self.executed
            .sessions
            .end(crate::EndedSessions::All(generation));
        self.executed.journal.begin_session();
        self.executed.term = self.executed.term.map(Term::restored);
        self.executed.position = origin(index, configuration.cluster, server);
        self.executed.configuration = configuration;
        let mut body = self.encode();
        body.hash_more(usize::MAX);
        let digest = body.manifest.digest();
        body.with(&Checkpoint {
            summary: Summary { index, digest },
            signatures: Vec::new(),
        })
    }
}
