//! Merges the status reports of the hosts, which may disagree, into one status.
//!
//! The lists of hosts and servers come from the host whose directory replica has the highest
//! committed index. Hosts that are not excluded from the cluster are preferred. The health of a
//! server comes from its leader, if the leader can reach a quorum: a replica that answers the query
//! but is unreachable from the leader does not count. For a server on `protocol logical`, the
//! health comes from the members of the highest epoch.

use super::{
    Availability, ClusterStatus, HostStatus, HostView, ReplicaStatus, ServerStatus, ServerView,
};
use cmsl_base::identity::{HostId, HostInfo, ServerId};
use cmsl_base::replication::Quorum;

impl ClusterStatus {
    /// Merges the reports of individual hosts.
    #[must_use]
    pub fn merge(reports: &[HostStatus]) -> Self {
        let Some(newest) = reports
            .iter()
            .max_by_key(|report| (report.absence.is_none(), directory_progress(report)))
        else {
            return Self::default();
        };
        let (hosts, reports) = placed(&newest.hosts, reports);
        let servers = newest.servers.iter().map(|about| view(about, &reports));
        let mut servers: Vec<ServerView> = servers.collect();
        let directory = servers
            .iter()
            .find(|view| view.about.server == ServerId::DIRECTORY);
        let of_directory = directory.map_or(u32::MAX, |view| view.effective_tolerance);
        for view in &mut servers {
            match view.about.protocol.quorum() {
                Quorum::Majority | Quorum::Byzantine => {}
                Quorum::Members => judge_by_members(view, of_directory),
                Quorum::Overlapping => judge_by_write_quorum(view),
            }
            super::stores::judge(view, &reports);
        }
        let health = newest.health.iter().flatten();
        for (server, _) in health.filter(|(_, it)| it.is_fenced) {
            for view in servers.iter_mut().filter(|it| it.about.server == *server) {
                (view.availability, view.effective_tolerance) = (Availability::Unavailable, 0);
            }
        }
        let mut status = Self {
            hosts,
            servers,
            ..Self::default()
        };
        status.describe_hosts(&reports);
        status
    }

    /// Adds what each host reports about itself.
    pub(super) fn describe_hosts(&mut self, reports: &Placed<'_>) {
        for (id, report) in reports {
            let view = HostView {
                version: report.version.clone(),
                writes: report.writes,
                clock: report.clock,
                disk: report.disk,
                memory: report.memory.clone(),
                health: report.health.clone().unwrap_or_default(),
                unheard_by: unheard_by(*id, reports),
                carriers: report.carriers.clone(),
                cluster: report.cluster,
                initial_hosts: report.initial_hosts.clone(),
                main: report.main.clone(),
                process: report.process.clone(),
                versions: report.versions,
                stores: report
                    .stores
                    .iter()
                    .map(|it| (it.server, it.care))
                    .collect(),
            };
            self.absent
                .extend(report.absence.clone().map(|why| (*id, why)));
            self.programs.push((*id, report.program.clone()));
            self.answered.push((*id, view));
        }
    }
}

type Placed<'a> = Vec<(HostId, &'a HostStatus)>;

/// Returns the list of hosts, and each report with the id of its host in that list. Reports are
/// matched by name, because a host that was started with different `--peers` may use other ids. A
/// host that is not in `known` is appended.
fn placed<'a>(known: &[HostInfo], reports: &'a [HostStatus]) -> (Vec<HostInfo>, Placed<'a>) {
    let mut hosts = known.to_vec();
    for host in &mut hosts {
        host.alive = false;
        // Port 0 marks a host name that is not resolved yet. Another host may have resolved it.
        let mut others = reports.iter().flat_map(|report| &report.hosts);
        let found = |other: &&HostInfo| other.name == host.name && other.address.port() != 0;
        if host.address.port() == 0
            && let Some(other) = others.find(found)
        {
            host.address = other.address;
        }
    }
    let mut placed = Vec::new();
    for report in reports {
        let Some(own) = report.hosts.iter().find(|host| host.id == report.me) else {
            continue;
        };
        // Two processes may have been started under one name. The first report marks the host as
        // alive, so the second finds no match and is listed as a separate host.
        let same = |host: &&mut HostInfo| host.name == own.name && !host.alive;
        let id = match hosts.iter_mut().find(same) {
            Some(host) => {
                host.alive = true;
                host.id
            }
            None => {
                let last = hosts.iter().map(|host| host.id.0).max();
                let id = HostId(last.map_or(0, |last| last.saturating_add(1)));
                hosts.push(HostInfo {
                    id,
                    alive: true,
                    ..own.clone()
                });
                id
            }
        };
        placed.push((id, report));
    }
    (hosts, placed)
}

/// Returns the hosts that cannot reach host `id`, ignoring those that are excluded from the
/// cluster.
fn unheard_by(id: HostId, reports: &Placed<'_>) -> Vec<HostId> {
    let others = reports.iter();
    let others = others.filter(|(other, report)| *other != id && report.absence.is_none());
    let deaf = others.filter(|(_, report)| {
        let known = report.hosts.iter().find(|host| host.id == id);
        known.is_none_or(|host| !host.alive)
    });
    deaf.map(|(other, _)| *other).collect()
}

/// Ranks a report by its committed index in the directory. The leader wins a tie, because only the
/// leader decides which replicas move.
fn directory_progress(report: &HostStatus) -> (u64, bool) {
    report
        .replicas
        .iter()
        .find(|r| r.server == ServerId::DIRECTORY)
        .map_or((0, false), |r| (r.issued, r.leads && r.has_quorum))
}

fn view(about: &ServerStatus, reports: &Placed<'_>) -> ServerView {
    let replicas: Vec<(HostId, ReplicaStatus)> = reports
        .iter()
        .flat_map(|(id, report)| report.replicas.iter().map(move |replica| (id, replica)))
        .filter(|(_, replica)| replica.server == about.server)
        .filter(|(id, replica)| {
            // Damage on the target of a move explains why the move does not end.
            about.hosts.contains(id) || (about.coming.contains(id) && replica.damage().is_some())
        })
        .map(|(id, replica)| (*id, replica.clone()))
        .collect();
    let leading = replicas
        .iter()
        .filter(|(_, replica)| replica.leads)
        .max_by_key(|(_, replica)| (replica.has_quorum, replica.ballot));
    let heard = leading.filter(|(_, replica)| replica.has_quorum);
    let helps = |host: &HostId| {
        let votes = replicas
            .iter()
            .any(|(id, replica)| id == host && replica.votes);
        let is_full =
            |report: &HostStatus| about.durable && report.disk.is_some_and(|disk| disk.is_full);
        let can_write = !reports
            .iter()
            .any(|(id, report)| id == host && is_full(report));
        votes && can_write && heard.is_none_or(|(_, leader)| leader.hears.contains(host))
    };
    let quorum = about.hosts.len() / 2 + 1;
    let (counting, missing): (Vec<HostId>, Vec<HostId>) =
        about.hosts.iter().partition(|id| helps(id));
    let availability = match heard {
        Some(_) => Availability::Available,
        None if counting.len() >= quorum => Availability::NoLeader,
        None => Availability::Unavailable,
    };
    let most = |number: fn(&ReplicaStatus) -> u64| {
        let numbers = replicas.iter().map(|(_, replica)| number(replica));
        numbers.max().unwrap_or(0)
    };
    // A damaged replica may vote, but cannot take over.
    let healthy = replicas
        .iter()
        .filter(|(id, it)| counting.contains(id) && it.damage().is_none());
    let spare = counting
        .len()
        .saturating_sub(quorum)
        .min(healthy.count().saturating_sub(1));
    ServerView {
        about: about.clone(),
        leader: leading.map(|(host, _)| *host),
        issued: most(|replica| replica.issued),
        availability,
        effective_tolerance: u32::try_from(spare).unwrap_or(u32::MAX),
        missing,
        leader_changes: most(|replica| replica.leader_changes),
        replicas,
        verdict: None,
        store: None,
    }
}

/// Recomputes the availability of a server on `protocol logical`. Such a server is available while
/// all its members are reachable. It survives the loss of all members but one, as long as the
/// directory can start a new epoch.
fn judge_by_members(view: &mut ServerView, directory_tolerance: u32) {
    let members = || view.replicas.iter().filter(|(_, one)| view.is_member(one));
    let answering = members().find(|(_, member)| member.has_quorum);
    let counting: Vec<HostId> = match answering {
        Some((_, member)) => member.hears.clone(),
        None => members().map(|(host, _)| *host).collect(),
    };
    let (availability, others) = match answering {
        Some(_) => (Availability::Available, counting.len().saturating_sub(1)),
        None => (Availability::Unavailable, 0),
    };
    let others = u32::try_from(others).unwrap_or(u32::MAX);
    // A reachable spare counts as missing only while the server has too few members for its
    // declared tolerance.
    let is_short = answering.is_some() && others < view.about.tolerance;
    let is_missing =
        |host: &HostId| view.replica(*host).is_none() || (is_short && !counting.contains(host));
    view.missing = view
        .about
        .hosts
        .iter()
        .copied()
        .filter(is_missing)
        .collect();
    view.leader = None;
    view.availability = availability;
    view.effective_tolerance = others.min(directory_tolerance);
}

/// Recomputes the availability of a server on `protocol register`, from the member that reaches the most
/// others.
fn judge_by_write_quorum(view: &mut ServerView) {
    let members = view.replicas.iter().filter(|(_, one)| view.is_member(one));
    let best = members
        .map(|(_, one)| one)
        .max_by_key(|one| (one.has_quorum, one.hears.len()));
    let is_available = best.is_some_and(|member| member.has_quorum);
    let is_heard = |host: &HostId| {
        view.replica(*host).is_some() && best.is_some_and(|member| member.hears.contains(host))
    };
    let (counting, missing): (Vec<HostId>, _) =
        view.about.hosts.iter().partition(|it| is_heard(it));
    let needed = Quorum::Overlapping.survivors_min(view.about.hosts.len(), view.about.tolerance);
    let spare = counting.len().saturating_sub(needed);
    (view.leader, view.missing) = (None, missing);
    (view.availability, view.effective_tolerance) = match is_available {
        true => (
            Availability::Available,
            u32::try_from(spare).unwrap_or(u32::MAX),
        ),
        false => (Availability::Unavailable, 0),
    };
}

#[cfg(test)]
pub(super) mod tests;
