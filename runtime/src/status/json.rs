//! The status of a cluster as JSON, for programs: a key that was there once stays.

use super::{
    Availability, ClusterStatus, DiskSpace, ReplicaStatus, Running, ServerView, WriteTimes, hex,
    quoted,
};
use crate::identity::{HostId, HostInfo, Replication};
use std::fmt::Write as _;

impl ClusterStatus {
    /// The whole as one JSON object.
    #[must_use]
    pub fn to_json(&self) -> String {
        let hosts = list(&self.hosts, |host| self.host_json(host));
        let servers = list(&self.servers, |server| self.server_json(server));
        format!("{{\"hosts\":{hosts},\"servers\":{servers}}}")
    }

    fn host_json(&self, host: &HostInfo) -> String {
        let mut json = format!(
            "{{\"name\":{},\"address\":\"{}\",\"alive\":{},\"absence\":{},\"program\":{}",
            quoted(&host.name),
            host.address,
            host.alive,
            or_null(self.absence(host.id).map(quoted)),
            or_null(self.program(host.id).map(quoted)),
        );
        let answer = self.answer(host.id);
        let carriers = answer.map_or(&[][..], |answer| &answer.carriers);
        let carriers = list(carriers, |(to, carrier)| {
            let to = quoted(self.host_name(*to));
            format!("{{\"to\":{to},\"carrier\":\"{}\"}}", carrier.name())
        });
        let _ = write!(
            json,
            ",\"version\":{},\"unheard_by\":{},\"writes\":{},\"carriers\":{carriers},\"disk\":{},\
             \"clock_difference_seconds\":{}}}",
            or_null(answer.map(|answer| quoted(&answer.version))),
            self.names_json(answer.map_or(&[], |answer| &answer.unheard_by)),
            or_null(answer.map(|answer| writes_json(&answer.writes))),
            or_null(answer.and_then(|answer| answer.disk).map(disk_json)),
            or_null(answer.map(|answer| format!("{:.3}", answer.clock_difference as f64 / 1e9))),
        );
        json
    }

    fn server_json(&self, server: &ServerView) -> String {
        let about = &server.about;
        let mut json = format!(
            "{{\"id\":{},\"class\":{},\"name\":{},\"tolerance\":{},\"effective_tolerance\":{},\
             \"durable\":{},\"leader\":{},\"issued\":{},\"leader_changes\":{}",
            about.server.0,
            quoted(&about.class),
            or_null(about.name.as_deref().map(quoted)),
            about.tolerance,
            server.effective_tolerance,
            about.durable,
            or_null(server.leader.map(|id| quoted(self.host_name(id)))),
            server.issued,
            server.leader_changes,
        );
        let replicas = list(&server.replicas, |(host, replica)| {
            self.replica_json(*host, replica, server.issued)
        });
        let _ = write!(
            json,
            ",\"state\":\"{}\",\"missing\":{},\"hosts\":{},\"replicas\":{replicas},\
             \"protocol\":\"{}\",\"epoch\":{}}}",
            match server.availability {
                Availability::Available => "available",
                Availability::NoLeader => "no_leader",
                Availability::Unavailable => "unavailable",
            },
            self.names_json(&server.missing),
            self.names_json(&about.hosts),
            match about.protocol {
                Replication::Executive => "executive",
                Replication::Logical => "logical",
            },
            or_null(server.epoch().map(|epoch| epoch.to_string())),
        );
        json
    }

    fn replica_json(&self, host: HostId, replica: &ReplicaStatus, issued: u64) -> String {
        format!(
            "{{\"host\":{},\"leads\":{},\"votes\":{},\"outdated\":{},\"ballot\":{},\"issued\":{},\
             \"leader_changes\":{},\"state_hash\":{},\"behind\":{},\"hears\":{},\"waiting\":{},\
             \"running\":{},\"interrupted\":{},\"stands_still_until\":{},\"unreadable\":{}}}",
            quoted(self.host_name(host)),
            replica.leads,
            replica.votes,
            replica.outdated,
            replica.ballot,
            replica.issued,
            replica.leader_changes,
            or_null(replica.state_hash.map(|hash| quoted(&hex(&hash)))),
            issued.saturating_sub(replica.issued),
            self.names_json(&replica.hears),
            replica.waiting,
            or_null(replica.running.as_ref().map(running_json)),
            or_null(replica.interrupted.as_ref().map(running_json)),
            or_null(replica.stands_still_until.as_deref().map(quoted)),
            or_null(replica.unreadable.as_ref().map(|it| quoted(&it.reason))),
        )
    }

    fn names_json(&self, hosts: &[HostId]) -> String {
        list(hosts, |id| quoted(self.host_name(*id)))
    }
}

fn running_json(running: &Running) -> String {
    format!(
        "{{\"method\":{},\"request\":\"{}\",\"seconds\":{:.3},\"calls\":{}}}",
        quoted(&running.method),
        running.request,
        running.age.as_secs_f64(),
        list(&running.calls, |server| server.0.to_string()),
    )
}

fn writes_json(writes: &WriteTimes) -> String {
    format!(
        "{{\"usual_seconds\":{:.6},\"slowest_seconds\":{:.6},\"waiting_seconds\":{:.6}}}",
        writes.usual.as_secs_f64(),
        writes.slowest.as_secs_f64(),
        writes.waiting.as_secs_f64(),
    )
}

fn disk_json(disk: DiskSpace) -> String {
    format!(
        "{{\"free_bytes\":{},\"total_bytes\":{},\"reserve_bytes\":{},\"full\":{}}}",
        disk.free_bytes, disk.total_bytes, disk.reserve_bytes, disk.is_full
    )
}

fn or_null(json: Option<String>) -> String {
    json.unwrap_or_else(|| "null".to_owned())
}

fn list<T>(items: &[T], json: impl Fn(&T) -> String) -> String {
    let items: Vec<String> = items.iter().map(json).collect();
    format!("[{}]", items.join(","))
}
