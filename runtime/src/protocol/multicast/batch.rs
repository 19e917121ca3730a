//! What the members put in order: batches of requests and draws, each with a logical timestamp.

use std::fmt;

use crate::clock::Time;
use crate::protocol::{LogIndex, ReplicaId, Request, RequestId, Step};
use crate::wire::{Reader, Wire, WireError, Writer};

/// A Lamport timestamp. Stamps rise along the history, also from one epoch to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The logical clock of the source.
    pub time: u64,
    /// The source; it decides between equal times.
    pub replica_id: ReplicaId,
}

/// The rules by which the requests of a batch are executed, in every later release too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rules {
    /// Those of release 0.2.0. The build of such a batch is a hash of generated Rust, which no
    /// later release can compute.
    Legacy,
    /// Those since release 0.3.0.
    Current,
}

/// Precedes a batch with the current rules. A legacy batch begins with its stamp, which is never 0.
const CURRENT_RULES: u8 = 0;

/// What one member sends to all. Once delivered it is a command, and has a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Its place in the order.
    pub stamp: Stamp,
    /// The build of the source.
    pub build: u64,
    /// The rules of its release.
    pub rules: Rules,
    /// The system clock of the source, for `now()`.
    pub now: Time,
    /// For `random()`.
    pub seed: u64,
    /// The requests, in order.
    pub requests: Vec<Request>,
    /// What the method that runs at the source has learnt.
    pub recorded_value: Option<RecordedValue>,
}

/// Something that a method learnt at one replica. The first in the order counts at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedValue {
    /// The command, and the place of the method's request in it.
    pub execution: (LogIndex, u64),
    /// What it learnt, and which calls it made since its last draw.
    pub step: Step,
}

impl Stamp {
    /// Before all others.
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
    /// Bytes that it takes, about.
    pub(super) fn size(&self) -> usize {
        let calls = self.requests.iter().map(|request| request.call.len() + 32);
        let recorded_value = self.recorded_value.iter().map(|recorded_value| {
            recorded_value.step.recorded_values.len() + 16 * recorded_value.step.calls.len()
        });
        128 + calls.chain(recorded_value).sum::<usize>()
    }
}

impl RecordedValue {
    /// The draw that abandons an execution. No other has an empty step.
    pub(super) fn abandonment(execution: (LogIndex, u64)) -> Self {
        Self {
            execution,
            step: Step::default(),
        }
    }

    pub(super) fn is_abandonment(&self) -> bool {
        self.step.recorded_values.is_empty()
    }
    /// How many draws of the same execution come before it.
    pub(super) fn index(&self) -> Option<usize> {
        let index = Reader::new(&self.step.recorded_values).varint().ok()?;
        usize::try_from(index).ok()
    }
}

impl Wire for LogIndex {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.varint(self.0);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        // There is room to count on.
        let number = Some(from.varint()?).filter(|number| *number < 1 << 62);
        number.map(Self).ok_or(WireError::BadValue("number"))
    }
}

impl Wire for Time {
    const BYTES_MIN: usize = 8;
    fn write(&self, to: &mut Writer) {
        to.i64(self.nanos());
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.i64().map(Self::from_nanos)
    }
}

impl Wire for Stamp {
    const BYTES_MIN: usize = 3;
    fn write(&self, to: &mut Writer) {
        (LogIndex(self.time), self.replica_id).write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (LogIndex(time), replica_id) = from.value()?;
        Ok(Self { time, replica_id })
    }
}

impl Wire for Request {
    const BYTES_MIN: usize = 19;
    fn write(&self, to: &mut Writer) {
        to.u128(self.id.session);
        to.varint(self.id.sequence);
        to.varint(self.acknowledged);
        to.bytes(&self.call);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            id: RequestId {
                session: from.u128()?,
                sequence: from.varint()?,
            },
            acknowledged: from.varint()?,
            call: from.bytes()?.into(),
        })
    }
}

impl Wire for RecordedValue {
    const BYTES_MIN: usize = 27;
    fn write(&self, to: &mut Writer) {
        self.execution.write(to);
        to.u128(self.step.session);
        self.step.calls.write(to);
        to.bytes(&self.step.recorded_values);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            execution: from.value()?,
            step: Step {
                session: from.u128()?,
                calls: from.value()?,
                recorded_values: from.bytes()?.into(),
            },
        })
    }
}

impl Wire for Batch {
    const BYTES_MIN: usize = 29;
    fn write(&self, to: &mut Writer) {
        if self.rules == Rules::Current {
            to.u8(CURRENT_RULES);
        }
        self.stamp.write(to);
        self.build.write(to);
        self.now.write(to);
        self.seed.write(to);
        self.requests.write(to);
        self.recorded_value.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (rules, stamp) = match from.value()? {
            LogIndex(time) if time == u64::from(CURRENT_RULES) => (Rules::Current, from.value()?),
            LogIndex(time) => (
                Rules::Legacy,
                Stamp {
                    time,
                    replica_id: from.value()?,
                },
            ),
        };
        Ok(Self {
            stamp,
            rules,
            build: from.value()?,
            now: from.value()?,
            seed: from.value()?,
            requests: from.value()?,
            recorded_value: from.value()?,
        })
    }
}
