//! A simulated disk. A sync takes time, and a crash can lose any write that is not yet synced.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::scenario::Unsynced;
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Ballot, CommandId, Record, Recovered};
use cmsl_runtime::protocol::{Bytes, LogIndex, WriteSequence};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::{Part, Wire};

/// Time from the sync of the preceding records until a background snapshot is durable.
const SNAPSHOT: Duration = Duration::from_millis(5);

/// The disk of one replica.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    snapshot: Option<Part>,
    records: Vec<Bytes>,
    /// The background snapshot in progress, the number of records that it replaces, and its
    /// completion time. Nothing depends on such a snapshot, so later records do not wait for it.
    background: Option<(Part, usize, Time)>,
    pending: VecDeque<Write>,
    /// The highest promise in any record that was ever durable. Like a replica's promise, it never
    /// decreases.
    promise: Option<Ballot>,
    /// The durable vote with the highest ballot at each log index.
    votes: BTreeMap<LogIndex, (Ballot, CommandId)>,
}

#[derive(Debug, Clone)]
struct Write {
    write_sequence: Option<WriteSequence>,
    content: Content,
    done_at: Time,
}

#[derive(Debug, Clone)]
enum Content {
    Records(Vec<Bytes>),
    Snapshot(Part),
}

impl Disk {
    /// Starts a write of records that completes at `done_at`, or after earlier writes if they take
    /// longer.
    pub fn append(&mut self, write_sequence: WriteSequence, records: Vec<Bytes>, done_at: Time) {
        self.write(Some(write_sequence), Content::Records(records), done_at);
    }

    /// Starts writing a snapshot that replaces all earlier records. Without a write sequence
    /// number, the snapshot is written in the background.
    pub fn save(
        &mut self,
        write_sequence: Option<WriteSequence>,
        snapshot: &[Part],
        done_at: Time,
    ) {
        self.write(
            write_sequence,
            Content::Snapshot(snapshot.concat().into()),
            done_at,
        );
    }

    fn write(&mut self, write_sequence: Option<WriteSequence>, content: Content, done_at: Time) {
        // Writes become durable in order.
        let after = self
            .pending
            .back()
            .map_or(Time::ZERO, |write| write.done_at);
        let done_at = done_at.max(after);
        self.pending.push_back(Write {
            write_sequence,
            content,
            done_at,
        });
    }

    /// Returns the completion time of the next write.
    #[must_use]
    pub fn next_done(&self) -> Option<Time> {
        let background = self.background.as_ref().map(|(_, _, done_at)| *done_at);
        let next = self.pending.front().map(|write| write.done_at);
        next.into_iter().chain(background).min()
    }

    /// Makes durable the writes that are complete at `now`. Returns the highest write sequence
    /// number among them.
    pub fn sync(&mut self, now: Time) -> Option<WriteSequence> {
        let mut last = None;
        while self
            .pending
            .front()
            .is_some_and(|write| write.done_at <= now)
        {
            let write = self.pending.pop_front()?;
            last = last.max(write.write_sequence);
            match write.content {
                // A background snapshot takes extra time, during which later writes proceed.
                Content::Snapshot(snapshot) if write.write_sequence.is_none() => {
                    let again = write.done_at + SNAPSHOT;
                    self.background = Some((snapshot, self.records.len(), again));
                }
                content => self.keep(content),
            }
        }
        if self
            .background
            .as_ref()
            .is_some_and(|background| background.2 <= now)
        {
            self.finish_background_snapshot();
        }
        last
    }

    /// Completes the background snapshot and drops the records that it replaces.
    fn finish_background_snapshot(&mut self) {
        if let Some((snapshot, count, _)) = self.background.take() {
            self.records.drain(..count);
            self.snapshot = Some(snapshot);
        }
    }

    fn keep(&mut self, content: Content) {
        match content {
            Content::Records(records) => {
                for record in &records {
                    self.note(record);
                }
                self.records.extend(records);
            }
            Content::Snapshot(snapshot) => {
                (self.records, self.background) = (Vec::new(), None);
                self.snapshot = Some(snapshot);
            }
        }
    }

    fn note(&mut self, record: &Bytes) {
        match Record::from_bytes(record) {
            Ok(Record::Tried(ballot) | Record::Promised(ballot) | Record::PeerState(ballot)) => {
                self.promise = self.promise.max(Some(ballot));
            }
            Ok(Record::Voted(vote)) => {
                self.promise = self.promise.max(Some(vote.ballot));
                let cast = (vote.ballot, vote.command.id);
                let kept = self.votes.entry(vote.command.log_index()).or_insert(cast);
                if kept.0 < cast.0 {
                    *kept = cast;
                }
            }
            Ok(Record::Committed(_) | Record::Learnt(_)) | Err(_) => {}
        }
    }

    /// Simulates a power failure. Returns whether any pending write was lost.
    pub fn crash(&mut self, unsynced: Unsynced, random: &mut Random) -> bool {
        if self.background.is_some() && random.one_in(2) {
            self.finish_background_snapshot();
        }
        self.background = None;
        match unsynced {
            Unsynced::Lost => {
                let lost = self.is_busy();
                self.pending.clear();
                lost
            }
            Unsynced::Kept => {
                while let Some(write) = self.pending.pop_front() {
                    self.keep(write.content);
                }
                false
            }
            Unsynced::Chance => self.crash_by_chance(random),
        }
    }

    fn crash_by_chance(&mut self, random: &mut Random) -> bool {
        let mut lost = false;
        while let Some(write) = self.pending.pop_front() {
            match write.content {
                Content::Records(mut records) if !lost => {
                    let survive = random.below(records.len() as u64 + 1) as usize;
                    lost = survive < records.len();
                    records.truncate(survive);
                    self.keep(Content::Records(records));
                }
                Content::Records(_) => {}
                // A snapshot is written to a temporary file and renamed, so it is atomic.
                Content::Snapshot(snapshot) if !lost && random.one_in(2) => {
                    self.keep(Content::Snapshot(snapshot));
                }
                Content::Snapshot(_) => lost = true,
            }
        }
        lost
    }

    /// Returns the snapshot and the records that a restarting replica reads.
    #[must_use]
    pub fn recovered(&self) -> Recovered {
        Recovered {
            snapshot: self.snapshot.clone(),
            records: self.records.clone(),
        }
    }

    /// Reverts the contents to an older copy. The promise and the votes are kept, so that the
    /// checkers can still compare against them.
    pub fn revert_to(&mut self, copy: Disk) {
        self.snapshot = copy.snapshot;
        self.records = copy.records;
        self.pending.clear();
        self.background = None;
    }

    /// Returns the highest durable promise.
    #[must_use]
    pub fn promise(&self) -> Option<Ballot> {
        self.promise
    }

    /// Returns the durable vote at a log index.
    #[must_use]
    pub fn vote(&self, number: LogIndex) -> Option<(Ballot, CommandId)> {
        self.votes.get(&number).copied()
    }

    /// Returns the durable votes, one per log index.
    pub fn votes(&self) -> impl Iterator<Item = (LogIndex, (Ballot, CommandId))> + '_ {
        self.votes.iter().map(|(number, cast)| (*number, *cast))
    }

    /// Whether any write is waiting to be synced.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.pending.is_empty()
    }
}
