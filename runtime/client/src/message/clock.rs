//! The part of a heartbeat from which the hosts compute the cluster clock.

use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::wire_struct;

/// A host's clocks. Offsets are from its monotonic time, in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockReport {
    /// The sender's monotonic time.
    pub sent: Time,
    /// The offset of its system clock.
    pub system: i64,
    /// The offset of its cluster clock.
    pub cluster: i64,
    /// Whether it has run for a while, and has compared its clock with those of a majority.
    pub is_settled: bool,
    /// For some other hosts, each with its incarnation, a lower bound on the lead of its monotonic
    /// time over the sender's.
    pub echoes: Vec<((HostId, u64), i64)>,
}

wire_struct!(ClockReport, 26, { sent, system, cluster, is_settled, echoes });
