//! The simulator's step debugger, which pauses a run after a chosen command and describes its
//! state.

use super::record::Record;
use super::report::{History, Outcome, abridge};
use super::{BEGIN, Simulation};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::replication::Quorum;
use cmsl_kernel::host::Host;
use cmsl_net::status::{ClusterStatus, HostStatus, ServerView};
use std::time::Duration;

/// The step debugger's breakpoint and callback.
pub struct Steps {
    /// The run pauses once this many commands are committed.
    pub next: u64,
    /// Displays the paused run, and returns the new value of `next`.
    pub show: Box<dyn FnMut(&Moment) -> u64>,
}

/// The state of a paused run.
pub struct Moment {
    /// Number of commands committed by all servers, plus one once the run has finished.
    pub command: u64,
    /// Virtual time since the start of the run.
    pub at: Duration,
    /// Descriptions of the commands just committed, or of the run's outcome.
    pub committed: Vec<String>,
    /// The calls and faults since the previous command, or the report once the run has finished.
    pub recent: Vec<String>,
    /// The abridged history of the run so far.
    pub history: Vec<String>,
    /// Lines that describe the replicas of the servers that committed those commands.
    pub changed: Vec<String>,
    /// Lines that describe the replicas of all servers, and the active faults.
    pub all: Vec<String>,
}

impl Simulation {
    /// Pauses the run if it has reached the breakpoint.
    pub(crate) fn stop_for_steps(&mut self) {
        let (count, newly, previous) = {
            let mut inner = self.shared.inner();
            let now = inner.now;
            let record: &mut Record = &mut inner.record;
            let (newly, previous) = (record.take_committed(), record.stepped);
            record.stepped = previous.max((!newly.is_empty()).then_some(now));
            (record.count, newly, previous)
        };
        self.newly.extend(newly);
        if self.steps.as_ref().is_none_or(|steps| steps.next > count) {
            // Only the commands committed by the latest event are shown.
            self.newly.clear();
            return;
        }
        let newly = std::mem::take(&mut self.newly);
        let committed = {
            let inner = self.shared.inner();
            let describe =
                |(server, number): &(ServerId, u64)| inner.record.command(*server, *number);
            newly.iter().map(describe).collect()
        };
        let servers: Vec<ServerId> = newly.into_iter().map(|(server, _)| server).collect();
        let history = self.history();
        let recent = history
            .lines
            .iter()
            .filter(|line| Some(line.known) > previous);
        let recent = recent.map(ToString::to_string).collect();
        self.show(count, committed, recent, &servers);
    }

    /// Pauses once more to show the run's outcome.
    pub(crate) fn stop_at_the_end(&mut self, outcome: &Outcome) {
        if self.steps.is_some() {
            let count = self.shared.inner().record.count;
            let how = match outcome.report.found {
                Some(_) => "the run has finished",
                None => "the run has finished; no problem was found",
            };
            self.show(count + 1, vec![how.to_owned()], outcome.lines(), &[]);
        }
    }

    fn history(&self) -> History {
        let inner = self.shared.inner();
        inner
            .record
            .story
            .as_ref()
            .map(History::of)
            .unwrap_or_default()
    }

    fn show(
        &mut self,
        command: u64,
        committed: Vec<String>,
        recent: Vec<String>,
        servers: &[ServerId],
    ) {
        let reports: Vec<HostStatus> = self.statuses();
        let cluster = ClusterStatus::merge(&reports);
        let (mut changed, mut all) = (Vec::new(), Vec::new());
        for view in &cluster.servers {
            let lines = self.replicas(view);
            if servers.contains(&view.about.server) {
                changed.extend(lines.iter().cloned());
            }
            all.extend(lines);
        }
        all.extend(self.failing().map(|fault| format!("active fault: {fault}")));
        let history = abridge(&self.history().lines);
        let moment = Moment {
            command,
            at: self.shared.inner().now.since(BEGIN),
            committed,
            recent,
            history,
            changed,
            all,
        };
        if let Some(steps) = &mut self.steps {
            steps.next = (steps.show)(&moment);
        }
    }

    /// Returns the lines that describe a server and its replicas.
    fn replicas(&self, view: &ServerView) -> Vec<String> {
        let about = &view.about;
        let server = self.shared.inner().record.names.server(about.server);
        let name = about
            .name
            .as_ref()
            .map_or(String::new(), |name| format!(" {name:?}"));
        let mut lines = vec![format!("{server}{name}, tolerance {}", about.tolerance)];
        for host in &about.hosts {
            let (machine, core) = self.machine_of(*host);
            let known = view.replicas.iter().find(|(known, _)| known == host);
            let Some((_, replica)) = known else {
                lines.push(format!("  {machine}  has no running replica"));
                continue;
            };
            let role = match (about.protocol.quorum(), replica.leads) {
                (Quorum::Majority, true) => "leads ballot",
                (Quorum::Majority, false) => "ballot",
                (Quorum::Byzantine, true) => "leads view",
                (Quorum::Byzantine, false) => "view",
                (Quorum::Members | Quorum::Overlapping, true) => "member, epoch",
                (Quorum::Members, false) => "spare, epoch",
                (Quorum::Overlapping, false) => "joins, epoch",
            };
            let state = core.and_then(|core| core.describe(about.server));
            let state = state.unwrap_or_else(|| "busy".to_owned());
            let mut state = state.lines();
            let first = state.next().unwrap_or("");
            lines.push(format!(
                "  {machine}  {role} {}  committed {}  {first}",
                replica.ballot, replica.issued
            ));
            lines.extend(state.map(|line| format!("      {line}")));
        }
        lines
    }

    /// Returns the name of a host's machine, and its kernel if that is running. A host that replaces
    /// another runs on the same machine under a new id.
    fn machine_of(&self, id: HostId) -> (String, Option<&Host>) {
        let mut machines = self.hosts.iter().zip((0..).map(HostId));
        match machines.find(|(host, _)| host.id == id) {
            Some((host, machine)) => (super::folder::name(machine), host.core.as_ref()),
            None => ("a replaced host".to_owned(), None),
        }
    }
}
