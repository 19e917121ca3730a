//! Renders the status of a cluster as JSON. Scripts depend on the output, so keys that have
//! appeared in a release are never removed or reordered.

use super::{
    Availability, ClusterStatus, DiskSpace, HostView, MainStatus, MemorySpace, ReplicaStatus,
    Running, ServerView, StopPhase, WriteTimes, hex,
};
use crate::transport::Carrier;
use cmsl_base::identity::{HostId, HostInfo};
use cmsl_base::json::{Json, Layout};
use std::time::Duration;

impl ClusterStatus {
    /// Renders the status as one line of JSON, as `cmsl status --json` prints it.
    #[must_use]
    pub fn to_json(&self) -> String {
        let hosts = self.hosts.iter().map(|host| self.host_json(host));
        let servers = self.servers.iter().map(|server| self.server_json(server));
        let byzantine = self.byzantine.as_ref().map(|it| {
            Json::object([
                ("tolerance", u32::from(it.tolerance).into()),
                ("epoch", it.epoch.into()),
                ("other_build", self.names_json(&it.other_build)),
            ])
        });
        Json::object([
            ("hosts", Json::array(hosts)),
            ("servers", Json::array(servers)),
            ("byzantine", byzantine.into()),
            (
                "cluster_version",
                self.cluster_version().map(u32::from).into(),
            ),
        ])
        .render(Layout::Compact)
    }

    fn host_json(&self, host: &HostInfo) -> Json {
        let answer = self.answer(host.id);
        let unheard_by = answer.map_or(&[][..], |answer| &answer.unheard_by);
        let writes = answer.map(|answer| writes_json(&answer.writes));
        let carriers = answer.map_or(&[][..], |answer| &answer.carriers);
        let carrier = |(to, carrier): &(HostId, Carrier)| {
            Json::object([
                ("to", self.host_name(*to).into()),
                ("carrier", carrier.name().into()),
            ])
        };
        let disk = answer.and_then(|answer| answer.disk);
        let memory = answer.and_then(|answer| answer.memory.as_ref()?.space);
        let cluster = answer.map(|answer| answer.cluster).filter(|id| *id != 0);
        let main = answer.and_then(|answer| answer.main.as_ref());
        let clock = answer.map(|answer| answer.clock);
        let difference = clock.map(|clock| Json::fixed(clock.difference as f64 / 1e9, 3));
        let skew = clock.map(|clock| Json::fixed(clock.skew.as_secs_f64(), 6));
        Json::object([
            ("name", host.name.as_str().into()),
            ("address", host.address.to_string().into()),
            ("alive", host.alive.into()),
            ("absence", self.absence(host.id).into()),
            ("program", self.program(host.id).into()),
            ("version", answer.map(|answer| &answer.version).into()),
            ("unheard_by", self.names_json(unheard_by)),
            ("writes", writes.into()),
            ("carriers", Json::array(carriers.iter().map(carrier))),
            ("disk", disk.map(disk_json).into()),
            ("clock_difference_seconds", difference.into()),
            ("clock_skew_seconds", skew.into()),
            (
                "clock_synchronised",
                clock.map(|clock| clock.is_synchronised).into(),
            ),
            ("dns_name", host.dns_name.as_deref().into()),
            ("cluster", cluster.map(|id| format!("{id:032x}")).into()),
            ("main", main.map(main_json).into()),
            (
                "supported_version",
                answer.map(|it| u32::from(it.versions.supported)).into(),
            ),
            ("memory", memory.map(MemorySpace::to_json).into()),
            (
                "gateway_failure",
                answer.and_then(HostView::gateway_failure).into(),
            ),
            (
                "stopping",
                (self.phase(host.id) != StopPhase::Running).into(),
            ),
        ])
    }

    fn server_json(&self, server: &ServerView) -> Json {
        let about = &server.about;
        let state = match server.availability {
            Availability::Available => "available",
            Availability::NoLeader => "no_leader",
            Availability::Unavailable => "unavailable",
        };
        let verdict = server.verdict.as_ref();
        let found = |is_repaired: bool| {
            let findings = verdict.iter().flat_map(|verdict| &verdict.findings);
            let findings = findings.filter(|(_, it)| it.is_repaired == is_repaired);
            Json::array(findings.map(|(id, _)| self.host_name(*id)))
        };
        let partition = |it: super::Partition| {
            Json::object([
                ("first", it.first.0.into()),
                ("count", it.count.into()),
                ("keys", self.key_count(server).into()),
            ])
        };
        let replicas = server.replicas.iter();
        let replicas =
            replicas.map(|(host, replica)| self.replica_json(*host, replica, server.issued));
        Json::object([
            ("id", about.server.0.into()),
            ("class", about.class.as_str().into()),
            ("name", about.name.as_deref().into()),
            ("tolerance", about.tolerance.into()),
            ("effective_tolerance", server.effective_tolerance.into()),
            ("durable", about.durable.into()),
            ("leader", server.leader.map(|id| self.host_name(id)).into()),
            ("issued", server.issued.into()),
            ("leader_changes", server.leader_changes.into()),
            ("state", state.into()),
            ("missing", self.names_json(&server.missing)),
            ("hosts", self.names_json(&about.hosts)),
            ("replicas", Json::array(replicas)),
            ("protocol", about.protocol.name().into()),
            (
                "epoch",
                verdict.map(|it| it.epoch).or(server.epoch()).into(),
            ),
            ("promoted", self.is_promoted(server).into()),
            ("wrong", found(false)),
            ("repaired", found(true)),
            ("reads", about.reads.name().into()),
            ("coming", self.names_json(&about.coming)),
            (
                "store",
                server
                    .store
                    .as_ref()
                    .map(super::StoreStatus::to_json)
                    .into(),
            ),
            ("blocked", self.blockage(server).into()),
            ("overdue_locks", Json::array(self.overdue_locks(server))),
            ("timer_problems", Json::array(self.timer_problems(server))),
            ("needs_migration", self.needs_migration(server).into()),
            ("migration_failure", self.migration_failure(server).into()),
            ("state_lost", self.is_state_lost(server).into()),
            ("fenced", self.is_fenced(server).into()),
            ("partition", self.partition(server).map(partition).into()),
        ])
    }

    /// `committed` is the highest committed log index among the server's replicas.
    fn replica_json(&self, host: HostId, replica: &ReplicaStatus, committed: u64) -> Json {
        let state_hash = replica.state_hash.map(|hash| hex(&hash));
        let interrupted = replica.interrupted.as_ref().map(running_json);
        let ids = replica.request_ids;
        let health = self
            .health(host, replica.server)
            .cloned()
            .unwrap_or_default();
        let frozen_until = replica.stands_still_until.as_deref();
        let unreadable = replica.unreadable.as_ref().map(|it| &it.reason);
        Json::object([
            ("host", self.host_name(host).into()),
            ("leads", replica.leads.into()),
            ("votes", replica.votes.into()),
            ("outdated", replica.outdated.into()),
            ("ballot", replica.ballot.into()),
            ("issued", replica.issued.into()),
            ("leader_changes", replica.leader_changes.into()),
            ("state_hash", state_hash.into()),
            ("behind", committed.saturating_sub(replica.issued).into()),
            ("hears", self.names_json(&replica.hears)),
            ("waiting", replica.waiting.into()),
            ("running", replica.running.as_ref().map(running_json).into()),
            ("interrupted", interrupted.into()),
            ("stands_still_until", frozen_until.into()),
            ("quiet", replica.is_quiet.into()),
            ("waiting_calls", replica.waiting_calls.into()),
            ("timers", replica.timers.into()),
            ("unreadable", unreadable.into()),
            (
                "request_ids",
                Json::object([
                    ("count", ids.count.into()),
                    ("bytes", ids.bytes.into()),
                    ("budget_bytes", ids.budget_bytes.into()),
                    ("window_seconds", ids.window_seconds.into()),
                ]),
            ),
            ("state_bytes", self.state_bytes(host, replica.server).into()),
            ("timer_failures", health.timer_failures.into()),
            ("suspended_timers", health.suspended_timers.into()),
            ("open_blocks", health.open_blocks.into()),
            ("prepared_blocks", health.prepared_blocks.into()),
            ("deadlocks", health.deadlocks.into()),
            ("calls", health.calls.into()),
            (
                "call_seconds",
                Json::fixed(health.call_time.as_secs_f64(), 6),
            ),
        ])
    }

    fn names_json(&self, hosts: &[HostId]) -> Json {
        Json::array(hosts.iter().map(|id| self.host_name(*id)))
    }
}

fn running_json(running: &Running) -> Json {
    Json::object([
        ("method", running.method.as_str().into()),
        ("request", running.request.to_string().into()),
        ("seconds", Json::fixed(running.age.as_secs_f64(), 3)),
        ("calls", Json::array(running.calls.iter().map(|id| id.0))),
    ])
}

fn main_json(main: &MainStatus) -> Json {
    let running = main.running.map(|time| Json::fixed(time.as_secs_f64(), 3));
    Json::object([
        ("running_seconds", running.into()),
        ("exits", main.exits.into()),
    ])
}

fn writes_json(writes: &WriteTimes) -> Json {
    let seconds = |time: Duration| Json::fixed(time.as_secs_f64(), 6);
    Json::object([
        ("usual_seconds", seconds(writes.usual)),
        ("slowest_seconds", seconds(writes.slowest)),
        ("waiting_seconds", seconds(writes.waiting)),
    ])
}

fn disk_json(disk: DiskSpace) -> Json {
    Json::object([
        ("free_bytes", disk.free_bytes.into()),
        ("total_bytes", disk.total_bytes.into()),
        ("reserve_bytes", disk.reserve_bytes.into()),
        ("full", disk.is_full.into()),
    ])
}
