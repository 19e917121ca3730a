//! The metrics that a host reports for each of its replicas.

use crate::host::ListedReplica;

/// A per-replica metric: its name, type, help text, and a function that returns its value, if any.
pub(super) type Gauge = (
    &'static str,
    &'static str,
    &'static str,
    fn(&ListedReplica) -> Option<u64>,
);

pub(super) const GAUGES: [Gauge; 27] = [
    (
        "cmsl_available",
        "gauge",
        "1 if this replica takes calls and reaches a quorum, otherwise 0.",
        |listed| Some(u64::from(listed.replica.leads && listed.replica.has_quorum)),
    ),
    (
        "cmsl_server_calls_total",
        "counter",
        "Calls that this replica has answered.",
        |listed| Some(listed.health.calls),
    ),
    (
        "cmsl_commands_total",
        "counter",
        "Commands committed since the server was created, as known to this replica.",
        |listed| Some(listed.replica.issued),
    ),
    (
        "cmsl_leader_changes_total",
        "counter",
        "Leader changes observed by this replica.",
        |listed| Some(listed.replica.leader_changes),
    ),
    (
        "cmsl_syncs_total",
        "counter",
        "Syncs of this replica's log to disk.",
        |listed| Some(listed.replica.syncs),
    ),
    (
        "cmsl_leads",
        "gauge",
        "1 if this replica is the leader, otherwise 0.",
        |listed| Some(u64::from(listed.replica.leads)),
    ),
    (
        "cmsl_behind_commands",
        "gauge",
        "Commands known to be committed that this replica does not have yet.",
        |listed| Some(listed.behind),
    ),
    (
        "cmsl_waiting_requests",
        "gauge",
        "Requests waiting to be executed at this replica.",
        |listed| Some(listed.replica.waiting),
    ),
    (
        "cmsl_running_seconds",
        "gauge",
        "Age of the method that is running at this replica, or 0 if there is none.",
        |listed| {
            let running = listed.replica.running.as_ref();
            Some(running.map_or(0, |running| running.age.as_secs()))
        },
    ),
    (
        "cmsl_replica_quiet",
        "gauge",
        "1 if the replica has stopped its heartbeats because the server is idle.",
        |listed| Some(listed.replica.is_quiet.into()),
    ),
    (
        "cmsl_waiting_calls",
        "gauge",
        "Calls that wait for their `when` condition.",
        |listed| Some(listed.replica.waiting_calls),
    ),
    (
        "cmsl_keys",
        "gauge",
        "Keys in this partition of a keyed server.",
        |listed| listed.health.partition.map(|_| listed.health.keys),
    ),
    ("cmsl_timers", "gauge", "Timers that are set.", |listed| {
        Some(listed.replica.timers)
    }),
    (
        "cmsl_timer_failures_total",
        "counter",
        "Runs of the server's timers that have raised an exception.",
        |listed| Some(listed.health.timer_failures),
    ),
    (
        "cmsl_timers_suspended",
        "gauge",
        "Due timers that no method of the program fits.",
        |listed| Some(listed.health.suspended_timers),
    ),
    (
        "cmsl_timers_unhealthy",
        "gauge",
        "1 if a timer is failing, suspended, paused or overdue, otherwise 0.",
        |listed| Some(u64::from(!listed.health.timer_problems.is_empty())),
    ),
    (
        "cmsl_migration_failed",
        "gauge",
        "1 if the server runs no methods because its migration has failed, otherwise 0.",
        |listed| Some(u64::from(listed.health.migration_failure.is_some())),
    ),
    (
        "cmsl_open_blocks",
        "gauge",
        "Atomic blocks of this home that a participant has yet to finish.",
        |listed| Some(listed.health.open_blocks),
    ),
    (
        "cmsl_prepared_blocks",
        "gauge",
        "Atomic blocks that hold locks in this server.",
        |listed| Some(listed.health.prepared_blocks),
    ),
    (
        "cmsl_locks_overdue",
        "gauge",
        "1 if an atomic block has held a lock for 5 s, otherwise 0.",
        |listed| Some(u64::from(!listed.health.overdue_homes.is_empty())),
    ),
    (
        "cmsl_blocked",
        "gauge",
        "1 if a method has run for 10 s, or waits for the program that started it, otherwise 0.",
        |listed| {
            let is_long = listed
                .replica
                .running
                .as_ref()
                .is_some_and(|it| it.age >= cmsl_net::status::BLOCKED_AFTER);
            Some(u64::from(is_long || listed.replica.interrupted.is_some()))
        },
    ),
    (
        "cmsl_deadlocks_total",
        "counter",
        "Calls that this replica has refused to break deadlocks.",
        |listed| Some(listed.health.deadlocks),
    ),
    (
        "cmsl_request_id_bytes",
        "gauge",
        "Memory of the request ids that this replica remembers.",
        |listed| Some(listed.replica.request_ids.bytes),
    ),
    (
        "cmsl_request_id_window_seconds",
        "gauge",
        "Time after which a request id is forgotten, at the recent rate of calls.",
        |listed| listed.replica.request_ids.window_seconds,
    ),
    (
        "cmsl_time_stands_still",
        "gauge",
        "1 while now () is frozen because it is ahead of the clock, otherwise 0.",
        |listed| Some(u64::from(listed.replica.stands_still_until.is_some())),
    ),
    (
        "cmsl_tolerance_declared",
        "gauge",
        "Number of host failures that the server is declared to tolerate.",
        |listed| Some(u64::from(listed.tolerance)),
    ),
    (
        "cmsl_tolerance_now",
        "gauge",
        "Number of further host failures that the server can tolerate. Reported only by the \
         leader.",
        |listed| {
            let quorum = listed
                .protocol
                .quorum()
                .survivors_min(listed.hosts, listed.tolerance);
            let spare = listed.replica.hears.len().saturating_sub(quorum);
            let of_data = listed
                .store
                .as_ref()
                .map_or(u64::MAX, |it| it.survives.into());
            listed.replica.leads.then_some(of_data.min(spare as u64))
        },
    ),
];

/// The metrics of `turns`, and of servers with `protocol backoff`.
pub(super) const TURNS: [Gauge; 2] = [
    (
        "cmsl_turns_free_total",
        "counter",
        "Attempts to win a turn that this replica has answered with FREE.",
        |listed| Some(listed.turns?.free),
    ),
    (
        "cmsl_turns_locked_total",
        "counter",
        "Attempts to win a turn that this replica has answered with LOCKED.",
        |listed| Some(listed.turns?.locked),
    ),
];

/// The metrics of servers with `reads any`.
pub(super) const READS: [Gauge; 2] = [
    (
        "cmsl_reads_answered_total",
        "counter",
        "Reads that this replica has answered.",
        |listed| Some(listed.reads?.answered),
    ),
    (
        "cmsl_reads_refused_total",
        "counter",
        "Reads that this replica has refused, for example because it was behind the client.",
        |listed| Some(listed.reads?.refused),
    ),
];

/// The metrics of blob stores. Every replica of a store's map reports them.
pub(super) const STORES: [Gauge; 6] = [
    ("cmsl_blobs", "gauge", "Blobs in the store.", |listed| {
        Some(listed.store.as_ref()?.blobs)
    }),
    (
        "cmsl_blob_bytes",
        "gauge",
        "Sum of the sizes of the store's blobs.",
        |listed| Some(listed.store.as_ref()?.bytes),
    ),
    (
        "cmsl_blob_survives",
        "gauge",
        "Number of further hosts whose loss all data in the store survives.",
        |listed| Some(listed.store.as_ref()?.survives.into()),
    ),
    (
        "cmsl_blob_unreadable_stripes",
        "gauge",
        "Stripes with too few fragments on reachable hosts.",
        |listed| Some(listed.store.as_ref()?.unreadable_stripes),
    ),
    (
        "cmsl_blob_pending_fragments",
        "gauge",
        "Fragments that have yet to be rebuilt or moved.",
        |listed| Some(listed.store.as_ref()?.pending_fragments),
    ),
    (
        "cmsl_blob_rebuilt_fragments",
        "gauge",
        "Fragments that the current rebuild has finished.",
        |listed| Some(listed.store.as_ref()?.rebuilt_fragments),
    ),
];

pub(super) const VERIFICATIONS: Gauge = (
    "cmsl_verifications_total",
    "counter",
    "Signatures that this replica has verified.",
    |listed| Some(listed.replica.audit.as_ref()?.verifications),
);
