//! Requests, and the inputs and results of executing them.

use cmsl_base::sorted::SortedMap;
use std::sync::Arc;

use super::{Bytes, ReplicaId, RequestId};
use cmsl_base::clock::Time;

/// A client's request to run one call on the replicated service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// A retry carries the same id.
    pub id: RequestId,
    /// The client has finished with (received a reply to, or given up on) every request of the
    /// session up to this sequence number, so their replies may be dropped.
    pub acknowledged: u64,
    /// The method and its arguments, encoded for the service.
    pub call: Bytes,
}

/// A call that the driver must run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execute {
    pub ticket: Ticket,
    pub id: RequestId,
    pub call: Bytes,
    /// The time of the last command that release 0.1.0 or 0.2.0 stored, or zero if there is
    /// none. It is a lower bound for `now()`. Later releases keep that bound in the service's
    /// state instead.
    pub time: Time,
    /// `None` if this server has never called another server.
    pub journaled: Option<Box<Journaled>>,
    /// `None` unless all replicas execute the call.
    pub stamped: Option<Stamped>,
}

impl Execute {
    /// Whether an earlier leader has already started this execution.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let told = self.journaled.as_ref();
        told.is_some_and(|told| !told.recorded_values.is_empty())
    }
}

/// The way in which an execution ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Completed,
    /// The method raised an exception. The state is unchanged, and the reply describes the
    /// exception.
    Raised,
    /// The method's precondition did not hold. The leader may retry the call after running other
    /// waiting requests.
    PreconditionFailed,
}

/// The result of executing one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// The state change for the other replicas to apply. Empty unless the method completed.
    pub delta: Bytes,
    pub reply: Bytes,
    pub verdict: Verdict,
}

/// Identifies one [`Output::Execute`](super::Output::Execute).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// One entry of the journal of nested calls: the calls that a method is about to make, and the
/// nondeterministic values that it has observed so far.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// The session under which this server calls other servers.
    pub session: u128,
    /// For each call, the target server and the call's sequence number among the session's requests
    /// to that server. An element flagged with [`Step::RENEWAL`] is not a call.
    pub calls: Vec<(u64, u64)>,
    /// The values that the execution has recorded since its previous step, for replay if the method
    /// is executed again. When all replicas execute, this is a single value, preceded by a varint
    /// that counts the earlier values.
    pub recorded_values: Bytes,
}

impl Step {
    /// Flag in the server number of an element of [`Step::calls`]. A flagged element is not a call:
    /// it records that the server has evicted the session, and holds the generation to use for
    /// later calls to that server.
    pub const RENEWAL: u64 = 1 << 63;
    /// Sentinel key in [`Journaled::last`]. If it is present, the next method must start a new
    /// session.
    pub const ENDED: u64 = u64::MAX;

    /// Appends the time at which the replicas agreed on this step to its recorded value.
    #[must_use]
    pub fn with_time(&self, time: Time) -> Self {
        let recorded_values = [&self.recorded_values[..], &time.nanos().to_le_bytes()].concat();
        Self {
            recorded_values: recorded_values.into(),
            ..self.clone()
        }
    }

    /// Returns the time that [`Step::with_time`] has appended.
    #[must_use]
    pub fn time(&self) -> Option<Time> {
        let nanos = self.recorded_values.last_chunk()?;
        Some(Time::from_nanos(i64::from_le_bytes(*nanos)))
    }
}

/// The journal state that is passed to an execution which may call other servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Journaled {
    /// The session under which this server calls other servers, or 0 if it has never called one.
    pub session: u128,
    /// The last sequence number used in that session, for each server called.
    pub last: Arc<SortedMap<u64, u64>>,
    /// The values recorded by an earlier execution of the same request, which this execution
    /// replays. Empty for the first execution.
    pub recorded_values: Vec<Bytes>,
}

/// Inputs for a request that all replicas execute. The replica that stamped the request (gave it
/// its place in the multicast order) fixes them, so that they are the same everywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamped {
    /// The seed for `random()`.
    pub seed: u64,
    /// The stamping replica, for `my_host()`.
    pub replica_id: ReplicaId,
    /// The system time of the stamping replica, for `now()`.
    pub now: Time,
    pub mode: Mode,
    /// The cluster version whose results the execution must give.
    pub version: u16,
}

/// How the local replica executes a stamped request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// This replica stamped the request, and has not restarted since.
    Own,
    /// Another replica stamped the request, or this replica did before a restart.
    Foreign,
    /// Release 0.2.0 stamped the request, so the request must be executed as that release would
    /// have executed it.
    Legacy,
    /// An operator abandoned the method. It raises an exception immediately and changes nothing.
    Abandoned,
}
