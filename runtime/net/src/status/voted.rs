//! The status of a Byzantine cluster, in which any t reports may be lies.
//!
//! A fact is shown if t + 1 hosts report it, and a number is the highest that t + 1 hosts reach. A
//! replica is named as wrong if t + 1 hosts say so, if it says so itself, or if its state hash
//! differs from that of t + 1 replicas at the same log index. The host of a plain server is believed
//! about its replica.

#[cfg(test)]
mod tests;

use cmsl_base::sorted::Sort;
use std::cmp::Reverse;
use std::net::{Ipv4Addr, SocketAddr};

use super::{
    Availability, ByzantineStatus, ClusterStatus, HostStatus, ReplicaStatus, Running, ServerStatus,
    ServerView, Verdict,
};
use cmsl_base::finding::Finding;
use cmsl_base::identity::{Configuration, ConfiguredHost, HostId, HostInfo};
use cmsl_base::replication::Quorum;

impl ClusterStatus {
    /// Merges the reports of the hosts of a Byzantine cluster. Each report must come from a
    /// connection with the key of its host.
    #[must_use]
    pub fn merge_voted(configuration: &Configuration, reports: &[(HostId, HostStatus)]) -> Self {
        let reports: Vec<(HostId, HostStatus)> = reports
            .iter()
            .filter(|(id, _)| configuration.host(*id).is_some())
            .map(|(id, report)| (*id, printable(report.clone())))
            .collect();
        let placed: Vec<(HostId, &HostStatus)> = reports.iter().map(|(id, it)| (*id, it)).collect();
        let info = |host: &ConfiguredHost| HostInfo {
            id: host.id,
            name: host.name.clone(),
            address: address_of(host, &reports, configuration.witnesses()),
            dns_name: None,
            alive: reports.iter().any(|(id, _)| *id == host.id),
            key: Some(host.key),
            next_key: None,
        };
        let mut servers: Vec<&ServerStatus> =
            reports.iter().flat_map(|(_, it)| &it.servers).collect();
        servers.order_by_key(|about| about.server);
        let mut confirmed: Vec<&ServerStatus> = Vec::new();
        for same in servers.chunk_by(|one, other| one.server == other.server) {
            let is_confirmed = |about: &&&ServerStatus| {
                same.iter().filter(|other| other == about).count() >= configuration.witnesses()
            };
            confirmed.extend(same.iter().find(is_confirmed));
        }
        let builds = reports
            .iter()
            .filter(|(_, it)| it.build() != Some(configuration.build));
        let mut status = Self {
            hosts: configuration.hosts.iter().map(info).collect(),
            servers: confirmed
                .iter()
                .map(|about| match about.protocol.quorum() {
                    Quorum::Byzantine => view(about, configuration, &reports),
                    _ => view_of_plain(about, &reports),
                })
                .collect(),
            byzantine: Some(ByzantineStatus {
                tolerance: configuration.tolerance,
                epoch: configuration.epoch,
                other_build: builds.map(|(id, _)| *id).collect(),
            }),
            ..Self::default()
        };
        status.describe_hosts(&placed);
        for (_, host) in &mut status.answered {
            if host.unheard_by.len() < configuration.witnesses() {
                host.unheard_by.clear();
            }
        }
        status
    }
}

impl HostStatus {
    fn build(&self) -> Option<u64> {
        self.byzantine.as_ref().map(|(_, build)| *build)
    }
}

/// Returns the address of a host. A name is shown as t + 1 hosts resolve it.
fn address_of(
    host: &ConfiguredHost,
    reports: &[(HostId, HostStatus)],
    needed: usize,
) -> SocketAddr {
    let seen = reports
        .iter()
        .filter_map(|(_, it)| it.hosts.iter().find(|it| it.id == host.id));
    let seen: Vec<SocketAddr> = seen.map(|it| it.address).collect();
    let confirmed = seen
        .iter()
        .find(|one| seen.iter().filter(|it| it == one).count() >= needed);
    let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    host.address
        .parse()
        .ok()
        .or(confirmed.copied())
        .unwrap_or(nowhere)
}

/// Removes repeated servers and control characters, with which a liar could forge other reports.
fn printable(mut report: HostStatus) -> HostStatus {
    report.servers.order_by_key(|about| about.server);
    report.servers.dedup_by_key(|about| about.server);
    report.replicas.order_by_key(|replica| replica.server);
    report.replicas.dedup_by_key(|replica| replica.server);
    let of_replicas = report.replicas.iter_mut().flat_map(|replica| {
        let methods = replica.running.iter_mut().chain(&mut replica.interrupted);
        let reason = replica.unreadable.iter_mut().map(|it| &mut it.reason);
        methods
            .map(|it| &mut it.method)
            .chain(reason)
            .chain(&mut replica.stands_still_until)
    });
    // A Byzantine cluster has no gateway.
    report
        .process
        .iter_mut()
        .for_each(|it| it.gateway_failure = None);
    let of_host = [&mut report.program, &mut report.version]
        .into_iter()
        .chain(&mut report.absence);
    for text in of_host.chain(of_replicas) {
        text.retain(|c| !c.is_control());
    }
    report
}

fn view_of_plain(about: &ServerStatus, reports: &[(HostId, HostStatus)]) -> ServerView {
    let report = reports.iter().find(|(id, _)| about.hosts.contains(id));
    let replica = report.and_then(|(id, report)| {
        let own = report.replicas.iter().find(|it| it.server == about.server);
        Some((*id, own?.clone()))
    });
    let leader = replica
        .as_ref()
        .filter(|(_, it)| it.leads)
        .map(|(id, _)| *id);
    ServerView {
        store: None,
        leader,
        issued: replica.as_ref().map_or(0, |(_, it)| it.issued),
        availability: leader.map_or(Availability::Unavailable, |_| Availability::Available),
        effective_tolerance: 0,
        missing: about
            .hosts
            .iter()
            .copied()
            .filter(|_| replica.is_none())
            .collect(),
        leader_changes: 0,
        verdict: None,
        about: about.clone(),
        replicas: Vec::from_iter(replica),
    }
}

fn view(
    about: &ServerStatus,
    configuration: &Configuration,
    reports: &[(HostId, HostStatus)],
) -> ServerView {
    let replica_of = |(id, report): &(HostId, HostStatus)| {
        let at = report
            .replicas
            .binary_search_by_key(&about.server, |it| it.server);
        Some((*id, report.replicas.get(at.ok()?)?.clone()))
    };
    let mut replicas: Vec<(HostId, ReplicaStatus)> =
        reports.iter().filter_map(replica_of).collect();
    let needed = configuration.witnesses();
    drop_unconfirmed(
        &mut replicas,
        needed,
        |it| &mut it.stands_still_until,
        |_| (),
    );
    let call = |it: &Running| (it.request, it.method.clone());
    drop_unconfirmed(&mut replicas, needed, |it| &mut it.running, call);
    drop_unconfirmed(&mut replicas, needed, |it| &mut it.interrupted, call);
    // Damage concerns only the host that reports it, so its word suffices.
    let damage = replicas
        .iter_mut()
        .map(|(_, it)| it.unreadable.take_if(|it| it.is_damage()));
    let damage = Vec::from_iter(damage);
    drop_unconfirmed(
        &mut replicas,
        needed,
        |it| &mut it.unreadable,
        |it| it.surplus.clone(),
    );
    for ((_, replica), damage) in replicas.iter_mut().zip(damage) {
        replica.unreadable = damage.or(replica.unreadable.take());
    }
    let vouched = |number: fn(&ReplicaStatus) -> u64| {
        let mut numbers: Vec<u64> = replicas.iter().map(|(_, it)| number(it)).collect();
        numbers.order_by(|one, other| other.cmp(one));
        numbers.get(needed - 1).copied().unwrap_or(0)
    };
    let epoch = vouched(|it| it.audit.as_ref().map_or(0, |audit| audit.epoch));
    let hosts: Vec<HostId> = configuration.hosts.iter().map(|host| host.id).collect();
    let findings: Vec<(HostId, Finding)> = hosts
        .iter()
        .filter_map(|id| Some((*id, finding(*id, &replicas, needed)?)))
        .collect();
    let helps = |host: &HostId| {
        let is_ready = |it: &ReplicaStatus| {
            it.votes && !it.outdated && it.audit.as_ref().is_some_and(|it| it.epoch >= epoch)
        };
        let is_full = |it: &HostStatus| it.disk.is_some_and(|disk| disk.is_full);
        let listeners = replicas.iter().filter(|(_, it)| it.hears.contains(host));
        replicas.iter().any(|(id, it)| id == host && is_ready(it))
            && !reports.iter().any(|(id, it)| id == host && is_full(it))
            && listeners.count() >= needed
    };
    let voters = hosts.iter().filter(|host| helps(host)).count();
    let is_wrong = |host: &HostId| {
        findings
            .iter()
            .any(|(id, it)| id == host && !it.is_repaired)
    };
    let missing: Vec<HostId> = hosts
        .iter()
        .copied()
        .filter(|host| !helps(host) || is_wrong(host))
        .collect();
    let liars = configuration.tolerance.into();
    let answers_min = about
        .protocol
        .answers_min(about.is_turns, hosts.len(), liars);
    let view = vouched(|it| it.ballot);
    let leader = configuration.leader(about.server, view);
    let leader = replicas.iter().find(|(id, it)| *id == leader && it.leads);
    ServerView {
        store: None,
        leader: leader.map(|(id, _)| *id),
        issued: vouched(|it| it.issued),
        availability: match voters >= configuration.quorum().max(answers_min) {
            true => Availability::Available,
            false => Availability::Unavailable,
        },
        effective_tolerance: u32::from(configuration.tolerance)
            .saturating_sub(u32::try_from(missing.len()).unwrap_or(u32::MAX)),
        missing,
        leader_changes: vouched(|it| it.leader_changes),
        verdict: Some(Verdict { epoch, findings }),
        about: ServerStatus {
            hosts,
            ..about.clone()
        },
        replicas,
    }
}

/// Clears a field of each replica unless `needed` replicas have it with the same `key`.
fn drop_unconfirmed<T, K: PartialEq>(
    replicas: &mut [(HostId, ReplicaStatus)],
    needed: usize,
    field: fn(&mut ReplicaStatus) -> &mut Option<T>,
    key: fn(&T) -> K,
) {
    let keys: Vec<K> = replicas
        .iter_mut()
        .filter_map(|(_, it)| field(it).as_ref().map(key))
        .collect();
    for (_, replica) in replicas {
        field(replica).take_if(|own| keys.iter().filter(|it| **it == key(own)).count() < needed);
    }
}

/// Returns the confirmed finding about a host's replica. One that is not repaired takes precedence.
fn finding(host: HostId, replicas: &[(HostId, ReplicaStatus)], needed: usize) -> Option<Finding> {
    let named_by = |replica: &ReplicaStatus| {
        let mut findings = replica.audit.iter().flat_map(|audit| &audit.findings);
        findings.find(|(id, _)| *id == host).map(|(_, it)| *it)
    };
    let severity = |it: &Finding| (!it.is_repaired, it.log_index);
    let mut named: Vec<Finding> = replicas.iter().filter_map(|(_, it)| named_by(it)).collect();
    named.order_by_key(|it| Reverse(severity(it)));
    let own = replicas
        .iter()
        .find(|(id, _)| *id == host)
        .map(|(_, it)| it);
    let by_hash = own.filter(|own| {
        let state = |it: &ReplicaStatus| {
            it.state_hash
                .filter(|_| it.issued == own.issued && !it.outdated)
        };
        let others: Vec<_> = replicas.iter().filter_map(|(_, it)| state(it)).collect();
        let is_right = |hash: &[u8; 32]| others.iter().filter(|it| *it == hash).count() >= needed;
        state(own).is_some_and(|own| !is_right(&own)) && others.iter().any(is_right)
    });
    let by_hash = by_hash.map(|own| Finding::at(own.issued));
    let (by_itself, by_witnesses) = (own.and_then(named_by), named.get(needed - 1).copied());
    let confirmed = [by_hash, by_itself, by_witnesses].into_iter().flatten();
    confirmed.max_by_key(severity)
}
