//! The header of a server's state, which keeps the CMSL function `now ()` monotonic across leader
//! changes and restarts.
//!
//! The header holds an upper bound on the times that `now ()` has returned, and the id of the
//! program that last changed the state. It is prefixed to snapshots, and to each delta that writes
//! the header.
//!
//! Invariant: `now ()` never decreases, and a reply never depends on a time beyond the bound that
//! is stored in the replicated state.
//!
//! The last time that `now ()` actually returned is kept only in the memory of the replica that
//! wrote the bound. That replica uses it as the minimum for `now ()`, and can answer read-only
//! calls without a command until the clock passes the bound. Any other replica must use the bound
//! itself as the minimum. It then writes the bound again, which makes the previous writer discard
//! the time that it kept in memory.

use super::heap::DEFINED;
use super::{Damaged, Environment};
use cmsl_base::clock::Time;
use cmsl_base::wire::{Reader, Wire, Writer};
use cmsl_base::wire_struct;
use std::collections::VecDeque;
use std::time::Duration;

/// `now ()` counts as frozen if the bound is more than this far ahead of the clock.
pub const FROZEN_BEYOND: Duration = Duration::from_secs(2);

/// Marks a delta or snapshot that has a header. The marker is unambiguous, because its last two
/// bytes are an overlong varint, which is never written otherwise.
const WITH_HEADER: [u8; 3] = [DEFINED, 0x80, 0];

/// The settings that determine `now ()` in one execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    pub executors: Executors,
    /// The bound to use if the state has none: the time of the last command stored by release 0.2.0
    /// or 0.1.0.
    pub inherited_bound: i64,
    /// This host's cluster clock at the start of the execution. A method that calls servers continues
    /// from it on the monotonic clock.
    pub clock: Option<i64>,
    /// The time by which a read-only call sets the bound ahead of the clock, so that further
    /// read-only calls within this time need no command.
    pub lead: Duration,
    /// The latest time that the caller has seen, under `reads any`.
    pub not_before: Option<i64>,
}

/// The replicas that execute a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Executors {
    /// Unspecified: `now ()` returns the supplied time unchanged, and the bound is not updated.
    /// This applies to a call that is replayed from the log of an earlier release, and to
    /// executions outside a cluster.
    #[default]
    Any,
    /// Only this replica, such as the leader under `protocol executive`.
    One,
    /// Only this replica, for a read under `reads any`. The bound is not updated.
    Reader,
    /// All replicas (`protocol logical`), which must compute the same time.
    All {
        /// Whether this replica gave the call its stamp, and has not restarted since.
        is_origin: bool,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    /// Upper bound on the times returned so far, in nanoseconds since 1970.
    pub time_bound: Option<i64>,
    /// The id of the program that last changed the state. Recorded only if the leader alone
    /// executes methods (`protocol executive`).
    pub program: Option<u64>,
}

wire_struct!(Header, 2, { time_bound, program });

impl Header {
    /// Splits a delta or snapshot into its header, if any, and the remaining bytes.
    pub(crate) fn split(bytes: &[u8]) -> Result<(Option<Self>, &[u8]), Damaged> {
        let Some(rest) = bytes.strip_prefix(&WITH_HEADER) else {
            return Ok((None, bytes));
        };
        let mut reader = Reader::new(rest);
        Ok((Some(Self::read(&mut reader)?), reader.rest()))
    }

    /// Encodes the header as the prefix of a delta or snapshot. An empty header takes no bytes.
    pub(crate) fn prefix(self) -> Writer {
        let mut out = Writer::new();
        if self != Self::default() {
            out.raw(&WITH_HEADER);
            self.write(&mut out);
        }
        out
    }
}

/// A replica's committed header, and its live header, which includes uncommitted changes. Like the
/// heap, it keeps one undo record for each uncommitted execution.
#[derive(Default)]
pub(crate) struct Headers {
    committed: Header,
    live: Header,
    /// For each uncommitted execution, the header before and after it, if it wrote one.
    uncommitted: VecDeque<Option<(Header, Header)>>,
    /// The latest time returned, if this replica wrote the bound.
    returned: Option<i64>,
    /// The latest time returned in the latest execution, if that was a read under `reads any`.
    pub time_of_read: Option<i64>,
}

impl Headers {
    /// Returns the headers of a replica that has restored a snapshot.
    pub(crate) fn restored(header: Header) -> Self {
        Self {
            committed: header,
            live: header,
            ..Self::default()
        }
    }

    pub(crate) fn live(&self) -> Header {
        self.live
    }

    pub(crate) fn committed(&self) -> Header {
        self.committed
    }

    fn bound(&self, timing: Timing) -> i64 {
        self.live.time_bound.unwrap_or(timing.inherited_bound)
    }

    /// Returns the earliest time that `now ()` may return in the next execution.
    pub(crate) fn floor(&self, timing: Timing) -> i64 {
        let bound = self.bound(timing);
        let floor = match timing.executors {
            Executors::Any => i64::MIN,
            Executors::One => self.returned.unwrap_or(bound),
            Executors::Reader | Executors::All { .. } => bound,
        };
        floor.max(timing.not_before.unwrap_or(floor))
    }

    /// Pushes the undo record of a local execution, and prefixes the header to `delta` if it must
    /// be written. `latest` is the last time that `now ()` returned in the execution, and `is_read`
    /// is whether the method is read-only.
    pub(crate) fn executed(
        &mut self,
        delta: &mut Vec<u8>,
        latest: Option<i64>,
        is_read: bool,
        environment: &Environment,
    ) {
        let mut header = self.live;
        let timing = environment.timing;
        let is_reader = timing.executors == Executors::Reader;
        self.time_of_read = latest.filter(|_| is_reader);
        let latest = latest.filter(|_| timing.executors != Executors::Any && !is_reader);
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

    /// Moves the bound back to the clock if `now ()` is frozen. Returns the old bound and the delta.
    pub(crate) fn reset_time(&mut self, environment: &Environment) -> Option<(i64, Vec<u8>)> {
        let limit = Time::from_nanos(environment.now) + FROZEN_BEYOND;
        let bound = self.bound(environment.timing);
        if bound <= limit.nanos() {
            self.applied(None);
            return None;
        }
        let header = Header {
            time_bound: Some(environment.now),
            ..self.live
        };
        self.applied(Some(header));
        Some((bound, header.prefix().into_bytes()))
    }

    /// Pushes the undo record of another replica's execution.
    pub(crate) fn applied(&mut self, header: Option<Header>) {
        self.returned.take_if(|_| header.is_some());
        self.time_of_read = None;
        self.push(header);
    }

    fn push(&mut self, header: Option<Header>) {
        self.uncommitted
            .push_back(header.map(|after| (self.live, after)));
        self.live = header.unwrap_or(self.live);
    }

    /// Rolls back the newest undo record.
    pub(crate) fn undo(&mut self) {
        if let Some((before, _)) = self.uncommitted.pop_back().flatten() {
            (self.live, self.returned) = (before, None);
        }
    }

    /// Commits the oldest undo record.
    pub(crate) fn discard_undo(&mut self) {
        if let Some((_, after)) = self.uncommitted.pop_front().flatten() {
            self.committed = after;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Simulates a read-only call of `now ()` at time `clock`. Returns the time and the delta.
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
    fn reset_moves_only_a_frozen_time_back() {
        let mut headers = Headers::default();
        read(&mut headers, 10 * SECOND, Executors::One);
        let mut reset = |clock| headers.reset_time(&Environment::isolated(clock, 0));
        assert_eq!(reset(9 * SECOND), None);
        assert_eq!(reset(8 * SECOND).map(|it| it.0), Some(11 * SECOND));
        assert_eq!(read(&mut headers, 8 * SECOND, Executors::One).0, 8 * SECOND);
    }

    #[test]
    fn reads_below_the_bound_need_no_delta_and_are_monotonic() {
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
    fn reelected_leader_continues_from_the_time_of_the_intermediate_leader() {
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
    fn replicas_agree_on_the_time_and_only_the_origin_reads_without_a_command() {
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
    fn inherited_bound_applies_until_a_reset() {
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
