//! The committed log: a contiguous sequence of commands, each the precedent of the next. Recent
//! commands stay in memory so that peers can request them. All but the latest are kept in their
//! encoding, because a small entry takes three times as much memory when it is decoded.

use std::collections::VecDeque;
use std::sync::Arc;

use super::command::{Command, CommandId};
use super::message::Frontier;
use crate::LogIndex;
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

/// The size of the commands that one step of a compaction frees.
const COMPACTED_BYTES_MAX: usize = 1 << 20;
/// The size of the latest commands that stay decoded, beside the last one.
const DECODED_BYTES_MAX: usize = 64 << 10;
/// The mean size of its entries from which a command stays decoded, because copying it would save little.
const LARGE_ENTRY_BYTES: usize = 1024;

#[derive(Debug, Clone)]
struct Kept {
    id: CommandId,
    /// As [`Command::size`] returns it.
    size: usize,
    form: Form,
}

#[derive(Debug, Clone)]
enum Form {
    Decoded(Arc<Command>),
    Encoded(Arc<[u8]>),
}

impl Kept {
    fn command(&self) -> Arc<Command> {
        match &self.form {
            Form::Decoded(command) => Arc::clone(command),
            Form::Encoded(bytes) => {
                Arc::new(Command::from_bytes(bytes).expect("a command should survive its encoding"))
            }
        }
    }

    fn encode(&mut self) {
        if let Form::Decoded(command) = &self.form
            && self.size < LARGE_ENTRY_BYTES * command.entries.len().max(1)
        {
            self.form = Form::Encoded(command.to_bytes().as_slice().into());
        }
    }
}

/// The part of the committed log that has not been compacted.
#[derive(Debug, Clone)]
pub struct Log {
    /// The last command that is not in memory.
    base: CommandId,
    commands: VecDeque<Kept>,
    /// The number and the size of the latest commands, which have yet to be encoded.
    latest: (usize, usize),
    /// Size of `commands`, in bytes.
    bytes: usize,
    last: CommandId,
    last_time: Time,
    /// Size of the commands committed since the last snapshot, in bytes.
    bytes_since_snapshot: usize,
}

impl Log {
    /// Returns a log that ends with command `base` and has no commands in memory.
    #[must_use]
    pub fn starting_after(base: CommandId, time: Time) -> Log {
        Log {
            base,
            commands: VecDeque::new(),
            latest: (0, 0),
            bytes: 0,
            last: base,
            last_time: time,
            bytes_since_snapshot: 0,
        }
    }

    /// Returns the id of the last committed command.
    #[must_use]
    pub fn last(&self) -> CommandId {
        self.last
    }

    /// Returns the time of the last committed command.
    #[must_use]
    pub fn last_time(&self) -> Time {
        self.last_time
    }

    /// Returns the last committed command in the form sent to peers.
    #[must_use]
    pub fn frontier(&self) -> Frontier {
        Frontier {
            log_index: self.last.log_index,
            id: self.last,
        }
    }

    /// Returns the first index that is not known to be committed.
    #[must_use]
    pub fn next(&self) -> LogIndex {
        self.last.log_index.next()
    }

    /// Returns the last index that is not in memory.
    #[must_use]
    pub fn base(&self) -> LogIndex {
        self.base.log_index
    }

    /// Appends the next committed command.
    pub fn push(&mut self, command: Arc<Command>) {
        self.last = command.id;
        self.last_time = self.last_time.max(command.time);
        let size = command.size();
        self.bytes += size;
        self.bytes_since_snapshot += size;
        while self.latest.1 > DECODED_BYTES_MAX {
            let at = self.commands.len() - self.latest.0;
            self.commands[at].encode();
            self.latest = (self.latest.0 - 1, self.latest.1 - self.commands[at].size);
        }
        self.latest = (self.latest.0 + 1, self.latest.1 + size);
        self.commands.push_back(Kept {
            id: command.id,
            size,
            form: Form::Decoded(command),
        });
    }

    /// Returns the command at `log_index`, if it is in memory.
    #[must_use]
    pub fn command(&self, log_index: LogIndex) -> Option<Arc<Command>> {
        let at = log_index.0.checked_sub(self.base.log_index.0 + 1)?;
        Some(self.commands.get(usize::try_from(at).ok()?)?.command())
    }

    /// Returns the commands from `first` on, until their total size reaches `bytes_max`. The result
    /// is empty only if `first` is not in memory or `bytes_max` is 0.
    #[must_use]
    pub fn from(&self, first: LogIndex, bytes_max: usize) -> Vec<Arc<Command>> {
        let Some(skip) = first.0.checked_sub(self.base.log_index.0 + 1) else {
            return Vec::new();
        };
        let mut bytes = 0;
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);
        // Uses `range` because `skip` would iterate over all earlier commands.
        let commands = self.commands.range(skip.min(self.commands.len())..);
        commands
            .take_while(|command| {
                let fits = bytes < bytes_max;
                bytes += command.size;
                fits
            })
            .map(Kept::command)
            .collect()
    }

    /// Returns all commands from `first` on. Each is decoded only when the iterator reaches it.
    pub fn all_from(&self, first: LogIndex) -> impl ExactSizeIterator<Item = Arc<Command>> + use<> {
        let later = self.commands.iter().filter(|it| it.id.log_index >= first);
        Vec::from_iter(later.cloned())
            .into_iter()
            .map(|it| it.command())
    }

    #[must_use]
    pub fn bytes_since_snapshot(&self) -> usize {
        self.bytes_since_snapshot
    }

    /// Records that a snapshot of the state after the last command is being taken.
    pub fn snapshot_begins(&mut self) {
        self.bytes_since_snapshot = 0;
    }

    /// Drops commands up to `log_index` from memory, but keeps the last ones that are within both a
    /// number and a size. It stops early to keep the step short, and returns whether it has finished.
    pub fn compact(&mut self, log_index: LogIndex, keep: usize, keep_bytes: usize) -> bool {
        let floor = self.bytes.saturating_sub(COMPACTED_BYTES_MAX);
        while (self.commands.len() > keep || self.bytes > keep_bytes) && self.drop_first(log_index)
        {
            if self.bytes < floor {
                return false;
            }
        }
        true
    }

    /// Drops commands up to `log_index` from memory until at most `keep_bytes` remain.
    pub fn trim(&mut self, log_index: LogIndex, keep_bytes: usize) {
        while self.bytes > keep_bytes && self.drop_first(log_index) {}
    }

    /// Drops the oldest command unless it comes after `log_index`. Returns whether it was dropped.
    fn drop_first(&mut self, log_index: LogIndex) -> bool {
        let Some(first) = self
            .commands
            .pop_front_if(|first| first.id.log_index <= log_index)
        else {
            return false;
        };
        self.base = first.id;
        self.bytes -= first.size;
        if self.latest.0 > self.commands.len() {
            self.latest = (self.commands.len(), self.bytes);
        }
        true
    }

    /// Returns the size of the commands in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the commands in memory span exactly from `base` to `last`. Takes constant time, for
    /// use in assertions.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.base.log_index.0 + self.commands.len() as u64 == self.last.log_index.0
            && self
                .commands
                .back()
                .is_none_or(|command| command.id == self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executive::harness::command;

    /// Returns a log of the first five commands.
    fn log() -> Log {
        let mut log = Log::starting_after(CommandId::NULL, Time::ZERO);
        (1..=5).for_each(|log_index| log.push(command(log_index)));
        log
    }

    fn numbers(log: &Log, first: u64, bytes_max: usize) -> Vec<u64> {
        let commands = log.from(LogIndex(first), bytes_max);
        commands
            .iter()
            .map(|command| command.log_index().0)
            .collect()
    }

    #[test]
    fn from_returns_commands_until_size_limit() {
        let mut log = log();
        let size = command(1).size();
        assert_eq!(numbers(&log, 1, usize::MAX), [1, 2, 3, 4, 5]);
        assert_eq!(numbers(&log, 5, usize::MAX), [5]);
        assert_eq!(numbers(&log, 6, usize::MAX), [] as [u64; 0]);
        assert_eq!(numbers(&log, 9, usize::MAX), [] as [u64; 0]);
        assert_eq!(numbers(&log, 2, 1), [2]);
        assert_eq!(numbers(&log, 2, size), [2]);
        assert_eq!(numbers(&log, 2, size + 1), [2, 3]);
        log.compact(LogIndex(3), 0, 0);
        assert_eq!(log.base(), LogIndex(3));
        assert_eq!(numbers(&log, 3, usize::MAX), [] as [u64; 0]);
        assert_eq!(numbers(&log, 4, usize::MAX), [4, 5]);
        assert_eq!(log.command(LogIndex(3)), None);
        assert_eq!(log.command(LogIndex(4)), Some(command(4)));
        assert_eq!(log.command(LogIndex(6)), None);
    }

    #[test]
    fn old_commands_are_kept_in_their_encoding() {
        let mut log = log();
        log.trim(LogIndex(2), 0);
        while log.bytes() < 3 * DECODED_BYTES_MAX {
            log.push(command(log.next().0));
        }
        let decoded = (log.commands.iter()).filter(|it| matches!(it.form, Form::Decoded(_)));
        let decoded: usize = decoded.map(|it| it.size).sum();
        assert!(decoded <= DECODED_BYTES_MAX + command(1).size());
        let all = Vec::from_iter((3..log.next().0).map(command));
        assert_eq!(log.from(LogIndex(3), usize::MAX), all);
        assert_eq!(Vec::from_iter(log.all_from(LogIndex(4))), all[1..]);
    }

    #[test]
    fn compact_keeps_requested_number_of_commands() {
        for (log_index, keep, base) in [(5, 2, 3), (5, 5, 0), (5, 9, 0), (2, 0, 2), (2, 4, 1)] {
            let mut log = log();
            assert!(log.compact(LogIndex(log_index), keep, usize::MAX));
            assert_eq!(
                log.base(),
                LogIndex(base),
                "compacted up to {log_index}, keeping {keep}"
            );
            assert!(log.is_sound());
        }
    }

    #[test]
    fn a_long_log_is_compacted_in_several_steps() {
        let mut log = log();
        while log.bytes() < 3 * COMPACTED_BYTES_MAX {
            log.push(command(log.next().0));
        }
        let last = log.last().log_index;
        let steps = (1..).find(|_| log.compact(last, usize::MAX, 0));
        assert!(steps >= Some(3), "{steps:?}");
        assert_eq!((log.base(), log.bytes()), (last, 0));
    }

    #[test]
    fn commands_that_a_snapshot_covers_are_trimmed_to_a_size() {
        let size = command(1).size();
        for (log_index, keep_bytes, base) in [(5, 2 * size, 3), (5, 2 * size - 1, 4), (2, 0, 2)] {
            let mut log = log();
            log.trim(LogIndex(log_index), keep_bytes);
            assert_eq!(log.base(), LogIndex(base));
            assert_eq!(log.bytes() as u64, (5 - base) * size as u64);
            assert!(log.is_sound());
        }
    }

    #[test]
    fn bytes_since_snapshot_restarts_at_each_snapshot() {
        let mut log = log();
        assert_eq!(log.bytes_since_snapshot(), 5 * command(1).size());
        log.snapshot_begins();
        assert_eq!(log.bytes_since_snapshot(), 0);
        log.push(command(6));
        assert_eq!(log.bytes_since_snapshot(), command(6).size());
    }

    #[test]
    fn log_with_gap_is_not_sound() {
        assert!(log().is_sound());
        let mut short = log();
        short.commands.pop_front();
        assert!(!short.is_sound());
        let mut other = log();
        other.last.ballot = other.last.ballot.above(other.last.ballot.replica_id);
        assert!(!other.is_sound());
    }
}
