//! The problems of a server that its quorum does not show: blocked methods, failing timers and lost state.

use super::{Availability, ClusterStatus, Partition, Running, ServerView};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::wire_struct;
use std::time::Duration;

/// The running time from which a method counts as blocking its server.
pub const BLOCKED_AFTER: Duration = Duration::from_secs(10);
/// The same for methods that wait for each other.
const CYCLE_AFTER: Duration = Duration::from_secs(2);
/// The age from which a lock shows that its home cannot decide.
const LOCK_OVERDUE_AFTER: Duration = Duration::from_secs(5);
/// The end of the description of a blockage whose calls form a cycle.
pub(super) const CYCLE: &str = ": a cycle";

/// The failures that one replica knows of, and the facts that only some servers have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// The number of runs of the server's timers that have raised an exception.
    pub timer_failures: u64,
    /// The number of due timers that no method of the program fits.
    pub suspended_timers: u64,
    /// Messages about timers that are failing, suspended, paused or overdue.
    pub timer_problems: Vec<String>,
    /// The number of calls that the replica has refused to break deadlocks, since it started.
    pub deadlocks: u64,
    /// The number of the waiting call that the replica is running. It shares its request with the call that woke it.
    pub woken_call: Option<u64>,
    /// Whether the server is not durable and has lost its state. A host without a replica can know this too.
    pub is_state_lost: bool,
    /// The first servers that the running method has called to change them.
    pub called: Vec<ServerId>,
    /// Whether the running method has been abandoned, and its calls are being cancelled.
    pub is_cancelling: bool,
    /// The servers with calls that have not begun, and that cannot be cancelled while the method runs.
    pub uncancellable_callers: Vec<ServerId>,
    /// Whether the running method may have finished before a restart, or on another replica.
    pub may_have_finished: bool,
    /// Whether a Byzantine cluster runs the server under `protocol bft`, although it has a weaker model.
    pub is_promoted: bool,
    /// Set if the server is a partition of a keyed server. A host without a replica reports this too.
    pub partition: Option<Partition>,
    /// The number of keys in that partition.
    pub keys: u64,
    /// The number of atomic blocks of which the server is the home, and that some participant has yet to finish.
    pub open_blocks: u64,
    /// The number of atomic blocks that hold locks in the server.
    pub prepared_blocks: u64,
    /// The homes of the blocks whose locks are overdue.
    pub overdue_homes: Vec<ServerId>,
    /// Whether `kernel decide` has fenced the server. A host without a replica reports this too.
    pub is_fenced: bool,
    /// Whether the state predates a migration of the host's program.
    pub needs_migration: bool,
    /// The reason why the migration has failed.
    pub migration_failure: Option<String>,
    /// The number of calls that the replica has answered since it started.
    pub calls: u64,
    /// The sum of the times from their arrival to their replies.
    pub call_time: Duration,
}

impl Health {
    /// Counts a prepared block of this home.
    pub fn note_lock(&mut self, home: ServerId, age: Duration) {
        self.prepared_blocks += 1;
        if age >= LOCK_OVERDUE_AFTER && !self.overdue_homes.contains(&home) {
            self.overdue_homes.push(home);
        }
    }
}

wire_struct!(Health, 10, { timer_failures as Varint, suspended_timers as Varint, timer_problems, deadlocks as Varint, woken_call, is_state_lost, called, is_cancelling, uncancellable_callers, may_have_finished, is_promoted, partition, keys as Varint, open_blocks as Varint, prepared_blocks as Varint, overdue_homes, is_fenced, needs_migration, migration_failure, calls as Varint, call_time });

impl ClusterStatus {
    /// Whether this is a plain server in a Byzantine cluster. It runs on one host, which is trusted with it.
    #[must_use]
    pub fn is_plain(&self, view: &ServerView) -> bool {
        self.byzantine.is_some() && view.verdict.is_none()
    }

    /// Whether a Byzantine cluster runs the server under `protocol bft`, although it has a weaker model.
    #[must_use]
    pub fn is_promoted(&self, view: &ServerView) -> bool {
        self.is_confirmed(view, |it| it.is_promoted)
    }

    /// Returns the number of a server's replicas whose word alone does not count.
    #[must_use]
    pub fn liars_among(&self, view: &ServerView) -> usize {
        let cluster = self.byzantine.as_ref().filter(|_| !self.is_plain(view));
        cluster.map_or(0, |it| it.tolerance.into())
    }

    /// Returns the health of a replica, or `None` if it has nothing to report.
    #[must_use]
    pub fn health(&self, host: HostId, server: ServerId) -> Option<&Health> {
        let all = &self.answer(host)?.health;
        let at = all.binary_search_by_key(&server, |(id, _)| *id).ok()?;
        all.get(at).map(|(_, health)| health)
    }

    /// Whether a server that is not durable has lost its state, so that it can only be deleted.
    #[must_use]
    pub fn is_state_lost(&self, view: &ServerView) -> bool {
        let is_trusted =
            |host: &HostId| self.byzantine.is_none() || view.about.hosts.contains(host);
        let mut hosts = self.answered.iter().filter(|(host, _)| is_trusted(host));
        let knows =
            |host| (self.health(host, view.about.server)).is_some_and(|it| it.is_state_lost);
        let is_down = !view.about.durable && view.availability != Availability::Available;
        is_down && hosts.any(|(host, _)| knows(*host))
    }

    /// Whether a replica of the server has a migration to run, which may have failed.
    #[must_use]
    pub fn needs_migration(&self, view: &ServerView) -> bool {
        let mut reports = self.current_health(view).filter(|it| it.needs_migration);
        reports.nth(self.liars_among(view)).is_some()
    }

    /// Returns the reason why the server's migration has failed, so that it runs no methods.
    #[must_use]
    pub fn migration_failure(&self, view: &ServerView) -> Option<&str> {
        let mut failures = self
            .current_health(view)
            .filter_map(|it| it.migration_failure.as_deref());
        failures.nth(self.liars_among(view))
    }

    /// Returns the reports of the replicas that do not lag.
    fn current_health<'a, 'v>(
        &'a self,
        view: &'v ServerView,
    ) -> impl Iterator<Item = &'a Health> + use<'a, 'v> {
        let is_current = move |issued| self.liars_among(view) > 0 || issued >= view.issued;
        let current = view
            .replicas
            .iter()
            .filter(move |(_, it)| is_current(it.issued));
        current.filter_map(move |(host, _)| self.health(*host, view.about.server))
    }

    /// Returns messages about the timers of a server that are failing, suspended, paused or overdue.
    #[must_use]
    pub fn timer_problems(&self, view: &ServerView) -> &[String] {
        let mut problems = (self.current_health(view))
            .map(|it| it.timer_problems.as_slice())
            .filter(|it| !it.is_empty());
        problems.nth(self.liars_among(view)).unwrap_or_default()
    }

    /// Whether a condition holds for the health of some correct replica of a server.
    fn is_confirmed(&self, view: &ServerView, condition: fn(&Health) -> bool) -> bool {
        let replicas = view.replicas.iter();
        let reports = replicas.filter_map(|(host, _)| self.health(*host, view.about.server));
        reports.filter(|it| condition(it)).count() > self.liars_among(view)
    }

    fn running_for<'a>(&self, view: &'a ServerView, age: Duration) -> Option<&'a Running> {
        let running = view
            .replicas
            .iter()
            .filter_map(|(_, it)| it.running.as_ref());
        running
            .filter(|it| it.age >= age)
            .nth(self.liars_among(view))
    }

    /// Describes the method that keeps a server from answering calls, if there is one.
    #[must_use]
    pub fn blockage(&self, view: &ServerView) -> Option<String> {
        let running = self.running_for(view, CYCLE_AFTER)?;
        let (mut path, mut next) = (vec![view], running.calls.first());
        let mut is_cycle = false;
        while !is_cycle && let Some(callee) = next.and_then(|id| self.server(*id)) {
            is_cycle = path.iter().any(|it| it.about.server == callee.about.server);
            path.push(callee);
            next = self
                .running_for(callee, CYCLE_AFTER)
                .and_then(|it| it.calls.first());
        }
        let mut text = format!("{} has run for {} s", running.method, running.age.as_secs());
        for (index, callee) in path.iter().enumerate().skip(1) {
            text.push_str(if index == 1 {
                ", and calls "
            } else {
                ", which calls "
            });
            text.push_str(&callee.title());
        }
        text.extend(is_cycle.then_some(CYCLE));
        if self.is_confirmed(view, |it| it.is_cancelling) {
            text.push_str("; it was abandoned, and its calls are being cancelled");
        } else if self.is_confirmed(view, |it| it.may_have_finished) {
            text.push_str("; it may be a replay of a finished call");
        }
        (is_cycle || running.age >= BLOCKED_AFTER).then_some(text)
    }
}
