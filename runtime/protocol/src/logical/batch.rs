//! Batches, the unit of ordering. A batch carries requests, at most one recorded value, and a
//! logical timestamp.
//!
//! The *source* of a batch is the member that stamped it. To *deliver* a batch is to commit it as
//! the next command of the *history*, the log of this protocol. A batch stamped by release 0.2.0 is
//! called *legacy*.

use cmsl_base::wire_struct;
use std::fmt;

use crate::{Decline, LogIndex, ReplicaId, Request, Step};
use cmsl_base::clock::Time;
use cmsl_base::identity::{VERSION_MAX, WAITING_VERSION};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// A Lamport timestamp. Stamps increase along the history, even across epochs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Stamp {
    /// The logical clock of the source.
    pub time: u64,
    /// The source, which breaks ties between equal times.
    pub replica_id: ReplicaId,
}

/// The release whose execution semantics apply to the requests of a batch. A later release that
/// replays the batch must reproduce those semantics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rules {
    /// The rules of release 0.2.0. The `build` of such a batch is a hash of the generated Rust
    /// code, which later releases cannot compute.
    Legacy,
    /// The rules of a cluster version. Release 0.3.0 has the first.
    Version(u16),
}

impl Rules {
    pub const FIRST_VERSION: Self = Self::Version(3);

    pub(super) fn has_declines(self) -> bool {
        matches!(self, Self::Version(WAITING_VERSION..))
    }
}

/// Prefix of an encoded batch with the rules of version 3. For a later version, it stands twice and is
/// followed by the number. A legacy batch starts directly with its stamp, whose time is never 0.
const VERSIONED: u8 = 0;

/// A message from one member to all members. On delivery it becomes a command and gets a log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Position in the total order.
    pub stamp: Stamp,
    /// Fingerprint of the behaviour of the source's methods. Only a replica with the same
    /// fingerprint may execute the requests.
    pub build: u64,
    pub rules: Rules,
    /// The cluster clock of the source, used for `now()`.
    pub now: Time,
    /// Seed for `random()`.
    pub seed: u64,
    pub requests: Vec<Request>,
    /// A value recorded by the method that is running at the source.
    pub recorded_value: Option<RecordedValue>,
    /// Requests that must not run. Only a batch of cluster version 4 or later has any.
    pub declines: Vec<Decline>,
}

/// The result of a nondeterministic step of a method at one replica. Several replicas may send a
/// value for the same step; all replicas use the first one in the total order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedValue {
    /// The log index of the command, and the position of the method's request within it.
    pub execution: (LogIndex, u64),
    /// The value, and the calls that the method has made since its previous recorded value.
    pub step: Step,
}

impl Stamp {
    /// A stamp that precedes all others.
    pub const ZERO: Self = Self {
        time: 0,
        replica_id: ReplicaId(0),
    };
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({},{})", self.time, self.replica_id)
    }
}

impl Batch {
    /// Returns the approximate size in bytes.
    pub(super) fn size(&self) -> usize {
        let calls = self.requests.iter().map(|request| request.call.len() + 32);
        let recorded_value = self.recorded_value.iter().map(|recorded_value| {
            recorded_value.step.recorded_values.len() + 16 * recorded_value.step.calls.len()
        });
        let declines = self.declines.iter().map(|it| it.reply.len() + 48);
        128 + calls.chain(recorded_value).chain(declines).sum::<usize>()
    }
}

impl RecordedValue {
    /// Returns the special value that abandons an execution. Only this value has an empty step.
    pub(super) fn abandonment(execution: (LogIndex, u64)) -> Self {
        Self {
            execution,
            step: Step::default(),
        }
    }

    pub(super) fn is_abandonment(&self) -> bool {
        self.step.recorded_values.is_empty()
    }
    /// Returns the number of earlier recorded values of the same execution.
    pub(super) fn index(&self) -> Option<usize> {
        let index = Reader::new(&self.step.recorded_values).varint().ok()?;
        usize::try_from(index).ok()
    }
}

wire_struct!(Stamp, 3, { time as Counter, replica_id });

wire_struct!(RecordedValue, 27, { execution, step as RecordedValue });
wire_struct!(Step as RecordedValue, 18, { session, calls, recorded_values });

impl Wire for Batch {
    const BYTES_MIN: usize = 29;
    fn write(&self, to: &mut Writer) {
        match self.rules {
            Rules::Legacy => {}
            Rules::FIRST_VERSION => to.u8(VERSIONED),
            Rules::Version(version) => {
                to.raw(&[VERSIONED; 2]);
                to.u16(version);
            }
        }
        self.stamp.write(to);
        self.build.write(to);
        self.now.write(to);
        self.seed.write(to);
        self.requests.write(to);
        self.recorded_value.write(to);
        if self.rules.has_declines() {
            self.declines.write(to);
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let prefix = LogIndex(VERSIONED.into());
        let (mut rules, mut time): (_, LogIndex) = (Rules::Legacy, from.value()?);
        if time == prefix {
            (rules, time) = (Rules::FIRST_VERSION, from.value()?);
        }
        if time == prefix {
            let version = Some(from.u16()?).filter(|it| (4..=VERSION_MAX).contains(it));
            let version = version.ok_or(WireError::BadValue("the version of a batch"))?;
            (rules, time) = (Rules::Version(version), from.value()?);
        }
        let stamp = Stamp {
            time: time.0,
            replica_id: from.value()?,
        };
        Ok(Self {
            stamp,
            rules,
            build: from.value()?,
            now: from.value()?,
            seed: from.value()?,
            requests: from.value()?,
            recorded_value: from.value()?,
            declines: match rules.has_declines() {
                true => from.value()?,
                false => Vec::new(),
            },
        })
    }
}
