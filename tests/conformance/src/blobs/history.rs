//! The operations on each blob, and the check that they are linearizable.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

/// An operation on a blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Read(usize, usize),
    Size,
    Write(usize, Vec<u8>),
    Flip(usize, Vec<u8>),
    Append(Vec<u8>),
    AppendAt(usize, Vec<u8>),
    Resize(usize),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Bytes(Vec<u8>),
    Number(usize),
    Done,
    /// `append_at` found another size.
    OtherSize,
    /// It took effect, but its result is lost.
    Executed,
    /// It had no effect.
    Failed,
    /// It may have taken effect.
    Unknown,
}

#[derive(Clone, Debug)]
struct Operation {
    blob: usize,
    call: Call,
    outcome: Outcome,
    invoked: Duration,
    has_ended: bool,
}

#[derive(Debug, Default)]
pub(super) struct History {
    operations: Vec<Operation>,
    /// The order in which operations began and ended. Each index occurs first for the one and then for the other.
    events: Vec<usize>,
}

/// A possible content of a blob, with the running operations that have already taken effect.
type State = (Vec<u8>, BTreeSet<usize>);

impl Call {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Read(..) | Self::Size)
    }

    fn apply(&self, content: &mut Vec<u8>) -> Outcome {
        let size = content.len();
        match self {
            Self::Read(offset, count) => {
                return Outcome::Bytes(
                    content.iter().skip(*offset).take(*count).copied().collect(),
                );
            }
            Self::Size => return Outcome::Number(size),
            Self::Write(_, bytes) | Self::Flip(_, bytes) if bytes.is_empty() => {}
            Self::Write(offset, bytes) | Self::Flip(offset, bytes) => {
                content.resize(size.max(offset + bytes.len()), 0);
                for (old, new) in content[*offset..].iter_mut().zip(bytes) {
                    *old = if matches!(self, Self::Flip(..)) {
                        *old ^ new
                    } else {
                        *new
                    };
                }
            }
            Self::AppendAt(expected, _) if *expected != size => return Outcome::OtherSize,
            Self::AppendAt(_, bytes) => content.extend(bytes),
            Self::Append(bytes) => {
                content.extend(bytes);
                return Outcome::Number(size);
            }
            Self::Resize(size) => content.resize(*size, 0),
        }
        Outcome::Done
    }
}

impl History {
    pub(super) fn begin(&mut self, blob: usize, call: Call, invoked: Duration) -> usize {
        let (index, outcome) = (self.operations.len(), Outcome::Unknown);
        self.operations.push(Operation {
            blob,
            call,
            outcome,
            invoked,
            has_ended: false,
        });
        self.events.push(index);
        index
    }

    /// Ends an operation. One whose outcome is unknown stays open until `end_unknown`.
    pub(super) fn end(&mut self, index: usize, outcome: Outcome) {
        if outcome != Outcome::Unknown && !self.operations[index].has_ended {
            (
                self.operations[index].outcome,
                self.operations[index].has_ended,
            ) = (outcome, true);
            self.events.push(index);
        }
    }

    /// Returns the current position in the order of events.
    pub(super) fn mark(&self) -> usize {
        self.events.len()
    }

    /// Ends an operation at an earlier position.
    pub(super) fn end_at(&mut self, index: usize, outcome: Outcome, mark: usize) {
        self.end(index, outcome);
        self.events[mark..].rotate_right(1);
    }

    /// Ends the operations that began before a time, because they can no longer take effect.
    pub(super) fn end_unknown(&mut self, before: Duration) {
        for (index, operation) in self.operations.iter_mut().enumerate() {
            if operation.invoked < before && !std::mem::replace(&mut operation.has_ended, true) {
                self.events.push(index);
            }
        }
    }

    /// Returns the number of changes to a blob that may still take effect. The time for the check grows fast with it.
    pub(super) fn open_changes(&self, blob: usize) -> usize {
        let open = self
            .operations
            .iter()
            .filter(|it| it.blob == blob && !it.has_ended);
        open.filter(|it| !it.call.is_read()).count()
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let blobs = BTreeSet::from_iter(self.operations.iter().map(|it| it.blob));
        blobs.into_iter().try_for_each(|blob| self.check_blob(blob))
    }

    /// Follows all possible orders at once, and lets each operation take effect as late as it can.
    fn check_blob(&self, blob: usize) -> Result<(), String> {
        let counts = |index: &&usize| {
            let it = &self.operations[**index];
            it.blob == blob
                && it.outcome != Outcome::Failed
                && !(it.call.is_read() && it.outcome == Outcome::Unknown)
        };
        let (mut states, mut running) = (BTreeSet::from([State::default()]), BTreeSet::new());
        for &index in self.events.iter().filter(counts) {
            if running.insert(index) {
                continue;
            }
            states = self.complete(index, &running, states);
            running.remove(&index);
            if states.is_empty() {
                return Err(self.describe(index));
            }
        }
        Ok(())
    }

    /// Returns the states that are possible when an operation has ended.
    fn complete(
        &self,
        index: usize,
        running: &BTreeSet<usize>,
        states: BTreeSet<State>,
    ) -> BTreeSet<State> {
        let (mut open, mut seen, mut ended) =
            (Vec::from_iter(states.clone()), states, BTreeSet::new());
        while let Some((content, mut applied)) = open.pop() {
            if applied.remove(&index) {
                ended.insert((content, applied));
                continue;
            }
            if self.operations[index].outcome == Outcome::Unknown {
                ended.insert((content.clone(), applied.clone()));
            }
            for &next in running.difference(&applied) {
                let (operation, mut after) =
                    (&self.operations[next], (content.clone(), applied.clone()));
                let outcome = operation.call.apply(&mut after.0);
                let fits = match operation.outcome {
                    Outcome::Unknown | Outcome::Executed => outcome != Outcome::OtherSize,
                    _ => outcome == operation.outcome,
                };
                after.1.insert(next);
                if fits && seen.insert(after.clone()) {
                    open.push(after);
                }
            }
        }
        ended
    }

    fn describe(&self, index: usize) -> String {
        let blob = self.operations[index].blob;
        let mut text =
            format!("no order of the operations on blob {blob} explains the last of these:");
        let earlier = Vec::from_iter(
            self.operations[..=index]
                .iter()
                .filter(|it| it.blob == blob),
        );
        for it in &earlier[earlier.len().saturating_sub(8)..] {
            let (call, outcome) = (format!("{:?}", it.call), format!("{:?}", it.outcome));
            let _ = write!(
                text,
                "\n  {:.6} s: {call:.60} -> {outcome:.60}",
                it.invoked.as_secs_f64()
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a read may return `seen` after a completed write, and while a second one has this outcome.
    fn allows(second: Outcome, seen: &[&[u8]]) -> bool {
        let mut history = History::default();
        let mut run = |call, outcome| {
            let index = history.begin(0, call, Duration::ZERO);
            history.end(index, outcome);
        };
        run(Call::Write(0, vec![1, 1]), Outcome::Done);
        run(Call::Write(0, vec![2, 2]), second);
        seen.iter()
            .for_each(|it| run(Call::Read(0, 9), Outcome::Bytes(it.to_vec())));
        history.check().is_ok()
    }

    #[test]
    fn stale_torn_and_receding_reads_are_violations() {
        assert!(allows(Outcome::Done, &[&[2, 2]]) && !allows(Outcome::Done, &[&[1, 1]]));
        assert!(allows(Outcome::Failed, &[&[1, 1]]) && !allows(Outcome::Failed, &[&[2, 2]]));
        assert!(allows(Outcome::Unknown, &[&[1, 1], &[2, 2]]));
        assert!(!allows(Outcome::Unknown, &[&[2, 2], &[1, 1]]));
        assert!(!allows(Outcome::Unknown, &[&[2, 1]]));
    }
}
