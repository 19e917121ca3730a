//! Renders the status of a cluster as text.

mod keyed;

use super::health::CYCLE;
use super::{
    Availability, ClusterStatus, HostView, ReplicaStatus, Running, ServerView, hex, size_text,
};
use crate::transport::Carrier;
use cmsl_base::identity::{HostId, HostInfo, Reads, WAITING_VERSION};
use cmsl_base::replication::Quorum;
use std::fmt::Write as _;
use std::time::Duration;

/// Number of hexadecimal digits shown of a hash: enough to tell two hashes apart by eye.
const HASH_SHOWN: usize = 12;
/// Threshold for reporting a slow write.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// Threshold for reporting a running method.
const LONG_RUN: Duration = Duration::from_millis(100);

/// Threshold for reporting a clock difference, in seconds. A smaller one may just be the delay of a
/// heartbeat.
const CLOCK_DIFFERENCE_MIN: f64 = 0.25;

impl ServerView {
    /// Returns the server's class, followed by its name if it has one.
    #[must_use]
    pub fn title(&self) -> String {
        match &self.about.name {
            Some(name) => format!("{} \"{name}\"", self.about.class),
            None => self.about.class.clone(),
        }
    }
}

impl ClusterStatus {
    /// Renders the status as human-readable text, as `cmsl status` prints it.
    #[must_use]
    pub fn to_text(&self) -> String {
        render(self)
    }
}

fn render(status: &ClusterStatus) -> String {
    let mut text = match &status.byzantine {
        Some(it) => format!(
            "hosts (Byzantine: {} may be faulty; configuration {})\n",
            it.tolerance, it.epoch
        ),
        None => String::from("hosts\n"),
    };
    let width = status
        .hosts
        .iter()
        .map(|host| host.name.len())
        .max()
        .unwrap_or(0);
    let runs = |host: &HostInfo| {
        let (program, answer) = (status.program(host.id)?, status.answer(host.id)?);
        let program = program.get(..HASH_SHOWN).unwrap_or(program);
        Some(format!("  program {program}, CMSL {}", answer.version))
    };
    let mut all = status.hosts.iter().filter_map(runs);
    let first = all.next();
    let several = all.any(|other| Some(other) != first);
    for host in &status.hosts {
        let state = match (status.absence(host.id), status.answer(host.id)) {
            (Some(why), _) => why.to_owned(),
            (None, Some(answer)) => up(status, answer),
            (None, None) => "does not answer".to_owned(),
        };
        let mut program = runs(host).filter(|_| several).unwrap_or_default();
        if status
            .byzantine
            .as_ref()
            .is_some_and(|it| it.other_build.contains(&host.id))
        {
            program.push_str("  does not run the configured build");
        }
        let name = &host.name;
        let address = match host.address {
            unknown if unknown.port() == 0 => "address not found".to_owned(),
            known => known.to_string(),
        };
        let _ = writeln!(text, "  {name:width$}  {address}  {state}{program}");
    }
    text.extend(pending_upgrade(status));
    text.push_str("servers\n");
    let mut rendered = std::collections::BTreeSet::new();
    for view in &status.servers {
        match status.partition(view) {
            None => render_server(status, view, width, &mut text),
            Some(it) if rendered.insert(it.first) => {
                keyed::render(status, &status.with_all_partitions(view), width, &mut text);
            }
            Some(_) => {}
        }
    }
    text
}

/// Returns a line about a later cluster version that some host supports.
fn pending_upgrade(status: &ClusterStatus) -> Option<String> {
    let versions = || status.answered.iter().map(|(id, it)| (*id, it.versions));
    let latest = versions().map(|(_, it)| it.supported).max()?;
    let active = status.cluster_version().filter(|active| *active < latest)?;
    let ready = Vec::from_iter(
        versions()
            .filter(|(_, it)| it.supported == latest)
            .map(|(id, _)| id),
    );
    let progress = if versions().any(|(_, it)| it.stored == latest) {
        "is finalized, and takes effect once all hosts have stored it".to_owned()
    } else if ready.len() == status.hosts.len() {
        "is not finalized yet, so hosts can still go back to the earlier release".to_owned()
    } else {
        format!("is supported only by {}", status.names(&ready))
    };
    Some(format!(
        "  cluster version {active}; version {latest} {progress}\n"
    ))
}

/// Describes a host that answered, including any problems.
fn up(status: &ClusterStatus, answer: &HostView) -> String {
    let mut text = String::from("up");
    if !answer.writes.usual.is_zero() {
        let millis = answer.writes.usual.as_secs_f64() * 1000.0;
        let _ = write!(text, ", writes take {millis:.1} ms");
    }
    if !answer.unheard_by.is_empty() {
        let _ = write!(
            text,
            ", unreachable from {}",
            status.names(&answer.unheard_by)
        );
    }
    for carrier in Carrier::ALL {
        let served = answer.carriers.iter().filter(|(_, by)| *by == carrier);
        let served: Vec<&str> = served.map(|(to, _)| status.host_name(*to)).collect();
        if !served.is_empty() {
            let _ = write!(text, ", {} to {}", carrier.name(), served.join(" "));
        }
    }
    let slowest = answer.writes.slowest.max(answer.writes.waiting);
    if slowest >= SLOW_WRITE {
        let _ = write!(
            text,
            ", slow disk: a write took {:.1} s",
            slowest.as_secs_f64()
        );
    }
    let seconds = answer.clock.difference as f64 / 1e9;
    if seconds.abs() >= CLOCK_DIFFERENCE_MIN {
        let side = if seconds > 0.0 { "ahead of" } else { "behind" };
        let _ = write!(text, ", clock {:.1} s {side} most hosts", seconds.abs());
    }
    if let Some(disk) = answer.disk {
        let (free, total) = (size_text(disk.free_bytes), size_text(disk.total_bytes));
        let _ = write!(text, ", {free} of {total} free");
        if disk.is_full {
            text.push_str(", writes wait for disk space");
        } else if disk.is_short() {
            let _ = write!(
                text,
                ", below the reserve of {}",
                size_text(disk.reserve_bytes)
            );
        }
    }
    text.extend(
        answer
            .memory
            .as_ref()
            .and_then(|it| Some(it.space?.to_text())),
    );
    text.extend(
        answer
            .gateway_failure()
            .map(|why| format!(", gateway down: {why}")),
    );
    text
}

/// Describes whether a server is available, and how many more host failures it tolerates.
fn availability(status: &ClusterStatus, view: &ServerView) -> String {
    let missing = status.names(&view.missing);
    let outdated = status.byzantine.as_ref().map(|it| &it.other_build[..]);
    let outdated = status.names(outdated.unwrap_or_default());
    match view.availability {
        _ if status.is_state_lost(view) => "lost its state (see `kernel delete`)".to_owned(),
        _ if status.is_fenced(view) => "fenced (see `kernel readmit`)".to_owned(),
        Availability::Unavailable if !outdated.is_empty() => {
            format!("unavailable; restart {outdated} with the configured build")
        }
        Availability::Unavailable if missing.is_empty() => "unavailable".to_owned(),
        Availability::Unavailable => format!("unavailable without {missing}"),
        Availability::NoLeader if view.replicas.iter().all(|(_, it)| it.damage().is_some()) => {
            "unavailable: no replica is healthy".to_owned()
        }
        Availability::NoLeader if !unreadable(view).is_empty() => {
            "waits for another program".to_owned()
        }
        Availability::NoLeader => "has no leader at this moment".to_owned(),
        Availability::Available => {
            let (now, declared) = (view.effective_tolerance, view.about.tolerance);
            let without = if now < declared && !missing.is_empty() {
                format!(" (without {missing})")
            } else {
                String::new()
            };
            format!("tolerates {now} now of {declared}{without}")
        }
    }
}

fn render_server(status: &ClusterStatus, view: &ServerView, width: usize, text: &mut String) {
    let about = &view.about;
    let durable = if about.durable { ", durable" } else { "" };
    let reads = match about.reads {
        _ if about.is_turns => ", grants turns",
        Reads::Latest => "",
        Reads::Any => ", reads any",
    };
    let round = about.protocol.quorum().round_name();
    let protocol = match about.protocol.quorum() {
        _ if status.is_plain(view) => "plain: its callers trust its host".to_owned(),
        _ if status.is_promoted(view) => {
            "protocol bft, stronger than its declared model".to_owned()
        }
        Quorum::Majority => format!("leader changed {}×", view.leader_changes),
        Quorum::Members | Quorum::Byzantine | Quorum::Overlapping => {
            format!("protocol {}", about.protocol.name())
        }
    };
    let _ = writeln!(
        text,
        "  {} ({}): committed {}, {}{durable}{reads}, {protocol}",
        view.title(),
        about.server,
        view.issued,
        availability(status, view),
    );
    text.push_str(&problems(status, view));
    let mut replicas = view.replicas.iter().map(|(_, replica)| replica);
    if let Some(latest) = replicas.clone().max_by_key(|replica| replica.issued)
        && latest.waiting_calls + latest.timers > 0
    {
        let _ = writeln!(
            text,
            "    waiting calls: {}, timers: {}",
            latest.waiting_calls, latest.timers
        );
    }
    if let Some(latest) = replicas
        .clone()
        .max_by_key(|replica| (replica.leads, replica.issued))
        && let ids = latest.request_ids
        && ids.count > 0
    {
        let (count, used, budget) = (ids.count, ids.bytes >> 20, ids.budget_bytes >> 20);
        let window = ids.window_seconds.map(|seconds| match seconds {
            ..600 => format!(", remembered for {seconds} s"),
            600..36_000 => format!(", remembered for {} min", seconds / 60),
            _ => format!(", remembered for {} h", seconds / 3600),
        });
        let window = window.unwrap_or_default();
        let _ = writeln!(
            text,
            "    request ids: {count}, in {used} of {budget} MiB{window}"
        );
    }
    if let Some(until) = replicas
        .clone()
        .find_map(|replica| replica.stands_still_until.as_ref())
    {
        let _ = writeln!(
            text,
            "    now () is frozen until {until}, a time that it has already returned; see `kernel \
             reset-clock`"
        );
    }
    if let Some(Running { method, .. }) = replicas.find_map(|replica| replica.interrupted.as_ref())
    {
        let _ = writeln!(
            text,
            "    {method} was interrupted, and waits for the program that started it; see `kernel \
             abandon`"
        );
    }
    text.push_str(&unreadable(view));
    for (host, replica) in &view.replicas {
        let line = |why| format!("    damaged on {}: {why}\n", status.host_name(*host));
        text.extend(replica.damage().map(line));
    }
    text.extend(view.store.as_ref().map(super::StoreStatus::to_text));
    if about.protocol.waits_for_skew() {
        text.push_str(&clocks(status));
    }
    for (host, finding) in view.verdict.iter().flat_map(|verdict| &verdict.findings) {
        let (name, index) = (status.host_name(*host), finding.log_index);
        let since = match finding.is_repaired {
            true => ", and has been repaired",
            false => "",
        };
        let _ = writeln!(
            text,
            "    the state on host {name} was wrong at log index {index}{since}"
        );
    }
    for id in &about.hosts {
        let name = status.host_name(*id);
        let Some(replica) = view.replica(*id) else {
            let _ = writeln!(text, "    {name:width$}  does not answer");
            continue;
        };
        let role = role(view, *id, replica);
        let hash = match replica.state_hash {
            Some(hash) => hex(&hash),
            None if replica.unreadable.is_some() => "unreadable".to_owned(),
            None => "busy".to_owned(),
        };
        let size = status.state_bytes(*id, about.server);
        let size = size.map_or_else(String::new, |bytes| format!("  size {}", size_text(bytes)));
        let _ = writeln!(
            text,
            "    {name:width$}  {role:7}  committed {}  {round} {}  state {}{size}{}",
            replica.issued,
            replica.ballot,
            hash.get(..HASH_SHOWN).unwrap_or(&hash),
            work(view, replica),
        );
    }
}

/// Returns the lines about a blocked method and about timers that do not work.
fn problems(status: &ClusterStatus, view: &ServerView) -> String {
    let blocked = status.blockage(view).map(|why| {
        let breaks_cycles = status.cluster_version() >= Some(WAITING_VERSION);
        match why.ends_with(CYCLE) && !breaks_cycles {
            true => format!("blocked: {why}; `kernel finalize` lets the hosts break it"),
            false => format!("blocked: {why}; see `kernel abandon`"),
        }
    });
    let locks = status.overdue_locks(view);
    let migration = match status.migration_failure(view) {
        Some(why) => Some(format!("keeps its old state and runs no methods: {why}")),
        None => (status.needs_migration(view)).then(|| "a migration is pending".to_owned()),
    };
    let lines = blocked
        .iter()
        .chain(&migration)
        .chain(&locks)
        .chain(status.timer_problems(view));
    lines.flat_map(|line| ["    ", line, "\n"]).collect()
}

/// Returns the line that says whether the times of a server are in order with those of other servers.
fn clocks(status: &ClusterStatus) -> String {
    let clocks = || status.answered.iter().map(|(id, host)| (*id, host.clock));
    let apart = clocks().filter(|(_, clock)| !clock.is_synchronised);
    let apart = status.names(&Vec::from_iter(apart.map(|(id, _)| id)));
    if !apart.is_empty() {
        return format!("    the clocks of {apart} are not synchronised with all other hosts\n");
    }
    let skew = clocks()
        .map(|(_, clock)| clock.skew)
        .max()
        .unwrap_or_default();
    format!(
        "    the clocks are synchronised within {:.2} ms\n",
        skew.as_secs_f64() * 1e3
    )
}

/// Returns the line for a server that is unavailable because its hosts run a different program from
/// the one that wrote its state. Returns an empty string for other servers.
fn unreadable(view: &ServerView) -> String {
    let reports = view
        .replicas
        .iter()
        .filter_map(|(_, it)| it.unreadable.as_ref())
        .filter(|it| !it.is_damage());
    let report = reports.max_by_key(|report| report.stored);
    let report = report.filter(|_| view.availability != Availability::Available);
    report.map_or_else(String::new, |report| {
        format!(
            "    the program here cannot read its state ({}); start the one that wrote it, or see `kernel \
             rollback`\n",
            report.reason
        )
    })
}

fn role(view: &ServerView, host: HostId, replica: &ReplicaStatus) -> &'static str {
    match view.about.protocol.quorum() {
        _ if replica.damage().is_some() => "damaged",
        Quorum::Byzantine if replica.outdated => "waits",
        Quorum::Majority | Quorum::Byzantine if view.leader == Some(host) => "leads",
        Quorum::Majority if replica.outdated => "stores",
        Quorum::Majority | Quorum::Byzantine if replica.votes => "follows",
        Quorum::Majority | Quorum::Byzantine => "no vote",
        Quorum::Members if replica.outdated => "waits",
        Quorum::Members | Quorum::Overlapping if view.is_member(replica) => "member",
        Quorum::Members => "spare",
        Quorum::Overlapping => "joins",
    }
}

/// Describes a replica's lag, long-running method and queue. Empty if it has none.
fn work(view: &ServerView, replica: &ReplicaStatus) -> String {
    let mut text = String::new();
    let behind = view.issued.saturating_sub(replica.issued);
    let is_spare = view.about.protocol.quorum() == Quorum::Members && !view.is_member(replica);
    if behind > 0 && !is_spare {
        let _ = write!(text, "  {behind} behind");
    }
    if let Some(running) = replica.running.as_ref().filter(|one| one.age >= LONG_RUN) {
        let seconds = running.age.as_secs_f64();
        let _ = write!(text, "  runs {} for {seconds:.1} s", running.method);
        for (index, server) in running.calls.iter().enumerate() {
            let before = if index == 0 { ", calls" } else { "," };
            let _ = write!(text, "{before} {server}");
        }
    }
    if replica.waiting > 0 {
        let _ = write!(text, "  {} waiting", replica.waiting);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{DiskSpace, HostStatus, Running, ServerStatus, WriteTimes};
    use cmsl_base::identity::{Replication, RequestId, ServerId};
    use std::net::SocketAddr;

    const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];

    fn server(id: u64, class: &str, hosts: &[HostId]) -> ServerStatus {
        ServerStatus {
            server: ServerId(id),
            class: class.to_owned(),
            name: None,
            tolerance: 1,
            protocol: Replication::Executive,
            reads: Reads::Latest,
            is_turns: false,
            durable: true,
            hosts: hosts.to_vec(),
            coming: Vec::new(),
        }
    }

    /// Two of three hosts answer; host2 leads server 3.
    fn status() -> ClusterStatus {
        let hosts: Vec<HostInfo> = HOSTS
            .iter()
            .map(|id| HostInfo {
                id: *id,
                name: format!("host{}", id.0 + 1),
                address: SocketAddr::from(([127, 0, 0, 1], 4001 + id.0)),
                dns_name: None,
                alive: true,
                key: None,
                next_key: None,
            })
            .collect();
        let report = |me: HostId| HostStatus {
            versions: Default::default(),
            cluster: 1,
            initial_hosts: Vec::new(),
            main: None,
            memory: None,
            health: None,
            process: None,
            byzantine: None,
            stores: Vec::new(),
            me,
            program: ["former", "later"][usize::from(me.0)].to_owned(),
            version: "0.1.0".to_owned(),
            clock: crate::status::ClockStatus::default(),
            writes: WriteTimes {
                slowest: Duration::from_millis(2500) * u32::from(me.0),
                ..WriteTimes::default()
            },
            disk: Some(DiskSpace {
                free_bytes: 3 << 19,
                total_bytes: 20 << 30,
                reserve_bytes: 64 << 20,
                is_full: false,
            }),
            absence: (me == HOSTS[0]).then(|| "takes no part".to_owned()),
            hosts: hosts.clone(),
            carriers: Vec::new(),
            servers: vec![
                server(0, "directory", &HOSTS),
                server(2, "sensor", &HOSTS[..1]),
                server(3, "database", &HOSTS),
            ],
            replicas: vec![ReplicaStatus {
                audit: None,
                server: ServerId(3),
                leads: me == HOSTS[1],
                votes: me == HOSTS[1],
                outdated: false,
                unreadable: None,
                ballot: 7,
                issued: 40 + u64::from(me.0),
                leader_changes: 2,
                syncs: 9,
                state_hash: Some([0xab; 32]),
                hears: HOSTS[..2].to_vec(),
                has_quorum: true,
                waiting: 2 * u64::from(me.0),
                interrupted: None,
                stands_still_until: None,
                is_quiet: false,
                waiting_calls: 0,
                request_ids: Default::default(),
                timers: 0,
                running: (me == HOSTS[1]).then(|| Running {
                    method: "add".to_owned(),
                    request: RequestId {
                        session: 1,
                        sequence: 2,
                    },
                    age: Duration::from_secs(12),
                    calls: vec![ServerId(2), ServerId(4)],
                }),
            }],
        };
        ClusterStatus::merge(&[report(HOSTS[0]), report(HOSTS[1])])
    }

    #[test]
    fn text_shows_the_leader_and_unreachable_hosts() {
        let text = status().to_text();
        for expected in [
            "  host1  127.0.0.1:4001  takes no part  program former, CMSL 0.1.0\n",
            "  host3  127.0.0.1:4003  does not answer\n",
            "  host2  127.0.0.1:4002  up, slow disk: a write took 2.5 s, 1.5 MiB of 20.0 GiB free, below the reserve of 64.0 MiB  program later, CMSL 0.1.0\n",
            "  directory (server 0): committed 0, unavailable without host1, host2, host3, durable",
            "  database (server 3): committed 41, tolerates 0 now of 1 (without host1, host3), durable",
            "    host1  no vote  committed 40  ballot 7  state abababababab  1 behind\n",
            "    host2  leads    committed 41  ballot 7  state abababababab  runs add for 12.0 s, calls server 2, server 4  2 waiting\n",
            "    host3  does not answer\n",
        ] {
            assert!(text.contains(expected), "{text}");
        }
    }
}
