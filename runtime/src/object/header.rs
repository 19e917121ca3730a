//! The header of a server's state: a bound on the times that `now ()` has returned, and the program
//! that changed the state last. It precedes the deltas that change it, and snapshots.
//!
//! Invariant: `now ()` never returns less than before, and never more than the bound of the state
//! on which its reply depends. Only the replica that wrote the bound knows the latest time that was
//! returned below it. So that replica goes on from there, and may answer reads without a command.
//! Any other goes on from the bound, and writes it again: that tells the former one that it knows
//! the latest time no more.

use super::heap::DEFINED;
use super::{Damaged, Environment};
use crate::wire::{Reader, Wire, WireError, Writer};
use std::collections::VecDeque;
use std::time::Duration;

/// Begins a delta or snapshot with a header. No other begins so, because the last two bytes are an
/// overlong encoding of a number.
const WITH_HEADER: [u8; 3] = [DEFINED, 0x80, 0];

/// The source of `now ()` in one execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// The replicas that execute the call.
    pub executors: Executors,
    /// The bound of a state without one: the time of the last command that 0.2.0 or 0.1.0 stored.
    pub inherited_bound: i64,
    /// Nanoseconds to add to the system clock, if it is far ahead of those of most hosts.
    pub correction: i64,
    /// The distance by which a read puts the bound ahead of the clock.
    pub lead: Duration,
}

/// The replicas that execute a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Executors {
    /// It makes no difference: the time is used as it is given, and the header stays as it is.
    #[default]
    Any,
    /// This replica alone.
    One,
    /// All replicas, which must come to the same time.
    All {
        /// Whether this replica has ordered the call since it was started.
        is_origin: bool,
    },
}

/// The replicated facts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Header {
    /// No later time has been returned, in nanoseconds since 1970.
    pub time_bound: Option<i64>,
    /// The id of the program that changed the state last, where a leader executes.
    pub program: Option<u64>,
}

impl Wire for Header {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        to.option(self.time_bound, Writer::i64);
        to.option(self.program, Writer::u64);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            time_bound: from.option(Reader::i64)?,
            program: from.option(Reader::u64)?,
        })
    }
}

impl Header {
    /// The header with which a delta or snapshot begins, and the rest.
    pub(super) fn split(bytes: &[u8]) -> Result<(Option<Self>, &[u8]), Damaged> {
        let Some(rest) = bytes.strip_prefix(&WITH_HEADER) else {
            return Ok((None, bytes));
        };
        let mut reader = Reader::new(rest);
        Ok((Some(Self::read(&mut reader)?), reader.rest()))
    }

    /// The bytes that precede a delta or snapshot; none if the header is empty.
    pub(super) fn prefix(self) -> Writer {
        let mut out = Writer::new();
        if self != Self::default() {
            out.raw(&WITH_HEADER);
            self.write(&mut out);
        }
        out
    }
}

/// The header at one replica. Like the heap, it has one undo record for each unsettled execution.
#[derive(Default)]
pub(super) struct Headers {
    committed: Header,
    live: Header,
    /// The header before and after each unsettled execution that wrote one.
    unsettled: VecDeque<Option<(Header, Header)>>,
    /// The latest time that was returned, if this replica wrote the bound.
    returned: Option<i64>,
}

impl Headers {
    /// Those of a replica that has restored a snapshot.
    pub(super) fn restored(header: Header) -> Self {
        Self {
            committed: header,
            live: header,
            ..Self::default()
        }
    }

    pub(super) fn live(&self) -> Header {
        self.live
    }

    pub(super) fn committed(&self) -> Header {
        self.committed
    }

    /// The earliest time that an execution may see.
    pub(super) fn floor(&self, timing: Timing) -> i64 {
        let bound = self.live.time_bound.unwrap_or(timing.inherited_bound);
        match timing.executors {
            Executors::Any => i64::MIN,
            Executors::One => self.returned.unwrap_or(bound),
            Executors::All { .. } => bound,
        }
    }

    /// Adds the record of an execution, and puts the header before its delta if it has changed.
    /// `latest` is the last time that it saw, and `is_read` says whether its method only reads.
    pub(super) fn executed(
        &mut self,
        delta: &mut Vec<u8>,
        latest: Option<i64>,
        is_read: bool,
        environment: &Environment,
    ) {
        let mut header = self.live;
        let timing = environment.timing;
        let latest = latest.filter(|_| timing.executors != Executors::Any);
        let is_covered = timing.executors == Executors::One
            && self.returned.is_some()
            && latest <= header.time_bound;
        let needs_bound = latest.is_some() && !is_covered;
        if needs_bound {
            let lead = i64::try_from(timing.lead.as_nanos()).unwrap_or(0);
            let ahead = is_read.then(|| environment.now.saturating_add(lead));
            header.time_bound = header.time_bound.max(latest).max(ahead);
        }
        if needs_bound || !delta.is_empty() {
            header.program = environment.program.or(header.program);
        }
        let is_written = needs_bound || header != self.live;
        if is_written {
            delta.splice(..0, header.prefix().into_bytes());
        }
        self.push(is_written.then_some(header));
        if latest.is_some() {
            self.returned =
                latest.filter(|_| timing.executors != Executors::All { is_origin: false });
        }
    }

    /// Lets the time go on from the clock, even if that is before the bound. Returns the delta.
    pub(super) fn reset_time(&mut self, environment: &Environment) -> Vec<u8> {
        let header = Header {
            time_bound: Some(environment.now),
            ..self.live
        };
        self.applied(Some(header));
        header.prefix().into_bytes()
    }

    /// Adds the record of another replica's execution.
    pub(super) fn applied(&mut self, header: Option<Header>) {
        self.returned.take_if(|_| header.is_some());
        self.push(header);
    }

    fn push(&mut self, header: Option<Header>) {
        self.unsettled
            .push_back(header.map(|after| (self.live, after)));
        self.live = header.unwrap_or(self.live);
    }

    /// Takes back the newest record.
    pub(super) fn undo(&mut self) {
        if let Some((before, _)) = self.unsettled.pop_back().flatten() {
            (self.live, self.returned) = (before, None);
        }
    }

    /// Makes the oldest record final.
    pub(super) fn discard_undo(&mut self) {
        if let Some((_, after)) = self.unsettled.pop_front().flatten() {
            self.committed = after;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Executes a read of the time at this clock; returns the time and the delta.
    fn read(headers: &mut Headers, clock: i64, executors: Executors) -> (i64, Vec<u8>) {
        let mut environment = Environment::isolated(clock, 0);
        environment.timing = Timing {
            executors,
            lead: Duration::from_secs(1),
            ..Timing::default()
        };
        let (time, mut delta) = (clock.max(headers.floor(environment.timing)), Vec::new());
        headers.executed(&mut delta, Some(time), true, &environment);
        (time, delta)
    }

    fn apply(headers: &mut Headers, delta: &[u8]) {
        headers.applied(Header::split(delta).unwrap().0);
    }

    #[test]
    fn reads_below_the_bound_need_no_delta_and_never_go_back() {
        let mut leader = Headers::default();
        assert!(!read(&mut leader, 10 * SECOND, Executors::One).1.is_empty());
        assert_eq!(
            read(&mut leader, 10 * SECOND + 5, Executors::One),
            (10 * SECOND + 5, Vec::new())
        );
        leader.undo();
        assert_eq!(
            read(&mut leader, SECOND, Executors::One),
            (10 * SECOND + 5, Vec::new())
        );
        assert!(
            !read(&mut leader, 11 * SECOND + 1, Executors::One)
                .1
                .is_empty()
        );
    }

    #[test]
    fn a_leader_that_returns_does_not_go_back_behind_the_one_in_between() {
        let (mut first, mut second) = (Headers::default(), Headers::default());
        let (_, delta) = read(&mut first, 10 * SECOND, Executors::One);
        apply(&mut second, &delta);
        let (time, delta) = read(&mut second, 9 * SECOND, Executors::One);
        assert_eq!(time, 11 * SECOND);
        apply(&mut first, &delta);
        assert_eq!(
            read(&mut first, 10 * SECOND + 1, Executors::One).0,
            11 * SECOND
        );
    }

    #[test]
    fn all_replicas_come_to_one_time_and_only_the_origin_reads_without_a_command() {
        let (mut origin, mut other) = (Headers::default(), Headers::default());
        for clock in [10 * SECOND, 10 * SECOND + 1] {
            let at_origin = read(&mut origin, clock, Executors::All { is_origin: true });
            assert_eq!(
                at_origin,
                read(&mut other, clock, Executors::All { is_origin: false })
            );
        }
        assert!(read(&mut origin, 11 * SECOND, Executors::One).1.is_empty());
        assert!(!read(&mut other, 11 * SECOND, Executors::One).1.is_empty());
    }

    #[test]
    fn the_time_of_an_earlier_release_counts_until_a_reset() {
        let mut environment = Environment::isolated(SECOND, 0);
        environment.timing = Timing {
            executors: Executors::One,
            inherited_bound: 99 * SECOND,
            ..Timing::default()
        };
        let mut headers = Headers::default();
        assert_eq!(headers.floor(environment.timing), 99 * SECOND);
        headers.reset_time(&environment);
        assert_eq!(headers.floor(environment.timing), SECOND);
    }
}
