//! Catching up: fetching missing entries, or a certified snapshot, from any one replica.
//!
//! The source need not be trusted. Entries are fetched newest first, so that each hash is known in
//! advance, and each piece of a snapshot is checked against the certified manifest before anything
//! is parsed. A source that does not deliver in time is replaced by the next.

use std::time::Duration;

use super::Bft;
use super::chain::Gap;
use super::checkpoint::Own;
use super::entry::{Entry, Hash, Position};
use super::message::{Checkpoint, Manifest, Payload};
use super::signing::Subject;
use super::snapshot::{Encoded, Snapshot};
use super::storage::{Record, Save};
use crate::{Bytes, LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;

/// A source has this many heartbeats to answer. The time grows with each round of failures.
const PATIENCE_HEARTBEATS: u32 = 4;
/// A replica that lags behind a checkpoint fetches it once it has made no progress for this long.
const STALL: Duration = Duration::from_secs(1);
/// A replica fetches a checkpoint instead of executing more than this many bytes of requests, or
/// more than the size of its state if that is larger.
const BACKLOG_BYTES_MAX: usize = 128 << 20;
/// A snapshot counts as in use for this long after a request for it.
const IN_USE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    /// The newest entry that is missing, and the time at which it was requested.
    fetch: Option<(Position, Time)>,
    transfer: Option<Transfer>,
    /// Selects the source among the other replicas.
    turn: usize,
    /// Number of requests in a row that were not answered.
    failures: u32,
    /// The execution at the last heartbeat, and the time of the last progress.
    progress: Option<((LogIndex, u64), Time)>,
    /// The time of the last request for this replica's snapshot.
    served: Option<Time>,
}

#[derive(Debug, Clone)]
struct Transfer {
    /// `None` until a source has named a useful checkpoint.
    target: Option<(Checkpoint, Manifest)>,
    /// The pieces so far, and their number.
    bytes: Vec<u8>,
    pieces: usize,
    asked: Time,
}

impl CatchUp {
    pub fn is_active(&self) -> bool {
        self.fetch.is_some() || self.transfer.is_some()
    }
}

impl Bft {
    /// Stores an uncommitted entry. It becomes durable with the next write.
    pub(super) fn hold(&mut self, entry: &Entry) {
        if self.chain.hold(entry) {
            self.stable.write_lazily(&Record::Entry(entry.clone()));
        }
        // The entry that is being fetched may also arrive as a proposal.
        self.catch_up
            .fetch
            .take_if(|(missing, _)| *missing == entry.position());
    }

    /// Returns the entries between the committed chain and `target`, which must be authentic.
    /// Fetches them if any is missing.
    pub(super) fn reach(
        &mut self,
        target: Position,
        out: &mut Vec<Output>,
    ) -> Result<Vec<Entry>, Gap> {
        let tip = self.chain.tip().index;
        self.catch_up
            .fetch
            .take_if(|(missing, _)| missing.index <= tip);
        if let Some((missing, _)) = self
            .catch_up
            .fetch
            .filter(|(it, _)| it.index <= target.index)
        {
            // Walking a long gap at every step would take quadratic time.
            return Err(Gap::Missing(missing));
        }
        let path = self.chain.path(target);
        if let Err(Gap::Missing(missing)) = path {
            self.fetch(missing, out);
        }
        path
    }

    fn fetch(&mut self, missing: Position, out: &mut Vec<Output>) {
        self.catch_up.fetch = Some((missing, self.now));
        self.ask(Payload::WantEntries(missing, self.chain.tip().index), out);
    }

    fn ask(&self, question: Payload, out: &mut Vec<Output>) {
        let mut sources = self.others();
        sources.retain(|id| self.is_reachable(*id));
        let source = self.catch_up.turn.checked_rem(sources.len());
        self.send(
            source.and_then(|at| sources.get(at).copied()),
            question,
            out,
        );
    }

    pub(super) fn send_entries(
        &self,
        to: ReplicaId,
        mut position: Position,
        after: LogIndex,
        out: &mut Vec<Output>,
    ) {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while let Some(entry) = self.chain.get(position).filter(|_| position.index > after)
            && bytes < self.config.settings.piece_bytes
        {
            (position, bytes) = (entry.parent, bytes + entry.size());
            entries.push(entry.clone());
        }
        if !entries.is_empty() {
            self.send([to], Payload::Entries(entries), out);
        }
    }

    pub(super) fn handle_entries(&mut self, entries: &[Entry], out: &mut Vec<Output>) {
        let Some((first, _)) = self.catch_up.fetch else {
            return;
        };
        let mut missing = first;
        for entry in entries {
            if entry.position() != missing {
                break;
            }
            self.hold(entry);
            missing = entry.parent;
        }
        if missing != first {
            (self.catch_up.fetch, self.catch_up.failures) = (None, 0);
            self.catch_up.progress = Some((self.executor.execution(), self.now));
            // Continue with the oldest gap.
            let _ = self.reach(missing, out);
        }
    }

    /// Retries unanswered requests, and starts a transfer if this replica cannot reach the latest
    /// checkpoint by itself.
    pub(super) fn watch_transfer(&mut self, out: &mut Vec<Output>) {
        let sources = u32::try_from(self.others().len()).unwrap_or(1).max(1);
        let rounds = (self.catch_up.failures / sources).min(8) + 1;
        let patience = self.config.settings.heartbeat * PATIENCE_HEARTBEATS * rounds;
        let is_overdue = |asked: Time| self.now.since(asked) >= patience;
        let has_failed = self
            .catch_up
            .fetch
            .take_if(|(_, asked)| is_overdue(*asked))
            .is_some();
        let is_stuck = self
            .catch_up
            .transfer
            .as_ref()
            .is_some_and(|it| is_overdue(it.asked));
        if has_failed || is_stuck {
            self.catch_up.turn += 1;
            self.catch_up.failures += 1;
        }
        if !self.needs_snapshot() {
            self.catch_up.transfer = None;
        } else if self.catch_up.transfer.is_none() || is_stuck {
            // If no source has delivered, they may all have a newer snapshot by now.
            let has_asked_all = self.catch_up.failures.is_multiple_of(sources);
            self.catch_up.transfer.take_if(|_| has_asked_all);
            self.continue_transfer(out);
        }
        if !self.is_serving_snapshot() {
            self.checkpoints.former = None;
        }
    }

    fn needs_snapshot(&mut self) -> bool {
        let execution = self.executor.execution();
        let is_behind = self.checkpoints.certified_index() > self.executor.index();
        self.catch_up
            .progress
            .take_if(|(known, _)| *known != execution || !is_behind);
        let (_, since) = *self.catch_up.progress.get_or_insert((execution, self.now));
        let is_stalled = self.now.since(since) >= STALL;
        let limit = BACKLOG_BYTES_MAX.max(self.checkpoints.state_bytes());
        !self.has_state()
            || self.checkpoints.wrong_at().is_some()
            || (is_behind && (is_stalled || self.executor.backlog.1 > limit))
    }

    /// Asks for the next piece, or first for the manifest.
    fn continue_transfer(&mut self, out: &mut Vec<Output>) {
        let transfer = self.catch_up.transfer.get_or_insert(Transfer {
            target: None,
            bytes: Vec::new(),
            pieces: 0,
            asked: self.now,
        });
        transfer.asked = self.now;
        let question = match &transfer.target {
            None => Payload::WantManifest,
            Some((it, _)) => Payload::WantPiece(it.summary.index, transfer.pieces as u64),
        };
        self.ask(question, out);
    }

    pub(super) fn is_serving_snapshot(&self) -> bool {
        self.catch_up
            .served
            .is_some_and(|at| self.now.since(at) < IN_USE)
    }

    pub(super) fn send_manifest(&mut self, to: ReplicaId, out: &mut Vec<Output>) {
        self.renew_checkpoint_for(to, out);
        if let Some(stable) = &self.checkpoints.stable {
            let manifest = stable.body.manifest.clone();
            self.send(
                [to],
                Payload::Manifest(stable.checkpoint.clone(), manifest),
                out,
            );
            self.catch_up.served = Some(self.now);
        }
    }

    pub(super) fn send_piece(
        &mut self,
        to: ReplicaId,
        index: LogIndex,
        number: u64,
        out: &mut Vec<Output>,
    ) {
        let mut kept = self
            .checkpoints
            .stable
            .iter()
            .chain(&self.checkpoints.former);
        let own = kept.find(|own| own.index() == index);
        if let Some(piece) = own.and_then(|own| own.body.piece(number)) {
            self.send([to], Payload::Piece(piece.into()), out);
            self.catch_up.served = Some(self.now);
        }
    }

    /// Whether installing the snapshot at this log index would help.
    fn is_useful(&self, index: LogIndex) -> bool {
        match self.checkpoints.wrong_at() {
            Some(wrong) => index >= wrong,
            None => !self.has_state() || index > self.executor.index(),
        }
    }

    pub(super) fn handle_manifest(
        &mut self,
        checkpoint: Checkpoint,
        manifest: Manifest,
        out: &mut Vec<Output>,
    ) {
        let is_awaited = self
            .catch_up
            .transfer
            .as_ref()
            .is_some_and(|it| it.target.is_none());
        if is_awaited
            && self.is_useful(checkpoint.summary.index)
            // The correct replicas may no longer have an older snapshot.
            && checkpoint.summary.index >= self.checkpoints.certified_index()
            && checkpoint.summary.digest == manifest.digest()
            && let Some(checkpoint) = self.certificate_for(checkpoint)
            && let Some(transfer) = &mut self.catch_up.transfer
        {
            transfer.target = Some((checkpoint, manifest));
            self.continue_transfer(out);
        }
    }

    pub(super) fn handle_piece(&mut self, piece: &Bytes, out: &mut Vec<Output>) {
        let Some(transfer) = &mut self.catch_up.transfer else {
            return;
        };
        let expected = transfer
            .target
            .as_ref()
            .map(|(_, manifest)| &manifest.pieces);
        let Some(hashes) =
            expected.filter(|all| all.get(transfer.pieces) == Some(&Hash::of(piece)))
        else {
            return;
        };
        transfer.bytes.extend_from_slice(piece);
        transfer.pieces += 1;
        self.catch_up.failures = 0;
        if transfer.pieces < hashes.len() {
            return self.continue_transfer(out);
        }
        if let Some(Transfer {
            target: Some((checkpoint, manifest)),
            bytes,
            ..
        }) = self.catch_up.transfer.take()
        {
            let mut body = Encoded::new(vec![bytes.into()]);
            body.manifest = manifest;
            // A certified snapshot fails to decode only if another release wrote it.
            if let Ok(snapshot) = body.decode()
                && self.is_useful(snapshot.log_index())
                && snapshot.executed.configuration.epoch >= self.voting.epoch
            {
                self.install(snapshot, body, checkpoint, out);
            }
        }
    }

    fn install(
        &mut self,
        snapshot: Snapshot,
        body: Encoded,
        mut checkpoint: Checkpoint,
        out: &mut Vec<Output>,
    ) {
        let (me, log_index) = (self.config.me, snapshot.log_index());
        // The replica now has this state, and may vouch for it in place of a replaced host.
        checkpoint.signatures.retain(|(id, _)| *id != me);
        let summary = checkpoint.summary;
        let signature = self.sign(Subject::Checkpoint(summary));
        checkpoint.signatures.insert(0, (me, signature));
        if self.checkpoints.finding.is_some_and(|it| !it.is_repaired) {
            out.push(Output::Repaired { log_index });
        }
        let configuration = snapshot.executed.configuration.clone();
        self.checkpoints.start_from(Own {
            body,
            checkpoint,
            configuration: configuration.clone(),
        });
        self.note_claim(summary, (me, signature), out);
        self.skip_to(snapshot, out);
        self.begin_epoch(configuration, out);
        self.catch_up = CatchUp::default();
        self.save_snapshot(Save::First, out);
        self.chain.compact(log_index, 0);
    }

    /// Replaces the state, and executes the committed entries after the snapshot again.
    pub(super) fn skip_to(&mut self, snapshot: Snapshot, out: &mut Vec<Output>) {
        let position = snapshot.executed.position;
        self.lacks_state = false;
        self.chain.skip_to(position);
        self.executor.skip_to(snapshot, out);
        self.reload_rounds();
        for entry in self.chain.after(position.index) {
            self.executor.deliver(entry, &self.config, out);
        }
    }
}
