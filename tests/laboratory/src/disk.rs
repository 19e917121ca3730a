//! A simulated disk: what was written is lost in a crash until it was synced, and a sync takes its
//! time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::scenario::Unsynced;
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Ballot, CommandId, Random, Record, Recovered};
use cmsl_runtime::protocol::{Bytes, LogIndex, WriteSequence};
use cmsl_runtime::wire::{Part, Wire};

/// A snapshot on which nothing depends is there so long after the records before it.
const SNAPSHOT: Duration = Duration::from_millis(5);

/// One device's disk.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    snapshot: Option<Part>,
    records: Vec<Bytes>,
    /// A snapshot on which nothing depends. It stands for so many of the records once it is there,
    /// while others follow.
    beside: Option<(Part, usize, Time)>,
    pending: VecDeque<Write>,
    /// The highest promise in durable records; never goes back, as the device's must not.
    promise: Option<Ballot>,
    /// The durable vote of the highest ballot for each number.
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
    /// Starts to write records.
    pub fn append(&mut self, write_sequence: WriteSequence, records: Vec<Bytes>, done_at: Time) {
        self.write(Some(write_sequence), Content::Records(records), done_at);
    }

    /// Starts to write a snapshot that replaces everything before.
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

    /// When the next write is done.
    #[must_use]
    pub fn next_done(&self) -> Option<Time> {
        let beside = self.beside.as_ref().map(|(_, _, done_at)| *done_at);
        let next = self.pending.front().map(|write| write.done_at);
        next.into_iter().chain(beside).min()
    }

    /// Makes durable what is done by now; the token up to which that is.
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
                // It takes as long again, beside what follows.
                Content::Snapshot(snapshot) if write.write_sequence.is_none() => {
                    let again = write.done_at + SNAPSHOT;
                    self.beside = Some((snapshot, self.records.len(), again));
                }
                content => self.keep(content),
            }
        }
        if self.beside.as_ref().is_some_and(|beside| beside.2 <= now) {
            self.finish_beside();
        }
        last
    }

    /// The snapshot that was written beside the records takes the place of those before it.
    fn finish_beside(&mut self) {
        if let Some((snapshot, count, _)) = self.beside.take() {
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
                (self.records, self.beside) = (Vec::new(), None);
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

    /// The power fails. Says whether anything was lost.
    pub fn crash(&mut self, unsynced: Unsynced, random: &mut Random) -> bool {
        if self.beside.is_some() && random.one_in(2) {
            self.finish_beside();
        }
        self.beside = None;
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
                // A snapshot is written beside and renamed: it is there or not.
                Content::Snapshot(snapshot) if !lost && random.one_in(2) => {
                    self.keep(Content::Snapshot(snapshot));
                }
                Content::Snapshot(_) => lost = true,
            }
        }
        lost
    }

    /// What a restart finds.
    #[must_use]
    pub fn recovered(&self) -> Recovered {
        Recovered {
            snapshot: self.snapshot.clone(),
            records: self.records.clone(),
        }
    }

    /// Holds again what it held when it was copied. What the device had promised and voted for
    /// stays known here, so that it can be judged.
    pub fn go_back(&mut self, copy: Disk) {
        self.snapshot = copy.snapshot;
        self.records = copy.records;
        self.pending.clear();
        self.beside = None;
    }

    /// The highest durable promise.
    #[must_use]
    pub fn promise(&self) -> Option<Ballot> {
        self.promise
    }

    /// The durable vote for a number.
    #[must_use]
    pub fn vote(&self, number: LogIndex) -> Option<(Ballot, CommandId)> {
        self.votes.get(&number).copied()
    }

    /// The durable votes, one for each number.
    pub fn votes(&self) -> impl Iterator<Item = (LogIndex, (Ballot, CommandId))> + '_ {
        self.votes.iter().map(|(number, cast)| (*number, *cast))
    }

    /// Whether something waits to be durable.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.pending.is_empty()
    }
}
