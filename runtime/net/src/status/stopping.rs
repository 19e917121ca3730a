//! Decides whether a host may be stopped now, or whether a server needs it until other hosts have recovered.

use super::{Availability, Care, ClusterStatus, DiskSpace, ServerView};
use cmsl_base::identity::{CONTAINMENT_VERSION, HostId};
use cmsl_base::replication::Quorum;
use cmsl_base::wire_enum;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time for which a needed host keeps waiting after another host has stopped answering without notice.
const STALL_MAX: Duration = Duration::from_secs(300);

/// The progress of a host's planned stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopPhase {
    /// No stop is planned.
    #[default]
    Running,
    /// `kernel prestop` is running for the host.
    Announced,
    /// The host is finishing its calls, and will then exit.
    ShuttingDown,
}

wire_enum!(StopPhase, 1, "stop phase" { 0 => Running, 1 => Announced, 2 => ShuttingDown, });

/// The wait of one host for its turn to stop.
///
/// If a further host stalls, a single status shows servers that have nothing left to lose. They recover when that host
/// continues, but a state in memory does so only if the waiting host has kept its copy.
#[derive(Debug, Default)]
pub struct StopWait {
    /// The hosts that answered while this one was needed, and were not about to stop.
    staying: Vec<HostId>,
    /// The incarnations of the hosts that have been seen to stop.
    leaving: Vec<u64>,
    last_need: Duration,
}

impl StopWait {
    /// Takes the latest status, and returns the reason why `host` must keep running, if there is one.
    pub fn reason(
        &mut self,
        status: &ClusterStatus,
        host: HostId,
        now: Duration,
    ) -> Option<String> {
        // A frozen host is of no use, and would wait for its own return.
        status.answer(host)?;
        let need = status.need_for(host);
        for (id, view) in &status.answered {
            let incarnation = view.process.as_ref().map(|it| it.incarnation);
            let has_announced = incarnation.is_some_and(|it| self.leaving.contains(&it));
            if status.phase(*id) != StopPhase::Running {
                self.leaving.extend(incarnation.filter(|_| !has_announced));
                self.staying.retain(|it| it != id);
            } else if need.is_some() && !has_announced && !self.staying.contains(id) {
                self.staying.push(*id);
            }
        }
        if need.is_some() {
            self.last_need = now;
            return need;
        }
        let mut silent = self.staying.clone();
        silent.retain(|it| status.answer(*it).is_none());
        (!silent.is_empty() && now < self.last_need + STALL_MAX)
            .then(|| format!("this host may be needed when {}", status.are_back(&silent)))
    }
}

impl ClusterStatus {
    fn need_for(&self, host: HostId) -> Option<String> {
        // If the whole cluster is being stopped, its missing hosts will not return.
        self.hosts_in(StopPhase::Running).next()?;
        let mut going = Vec::from_iter(self.hosts_in(StopPhase::ShuttingDown));
        if going.contains(&host) {
            return None;
        }
        // Hosts with lower numbers go first, but only if they can: they may be waiting for this one to be repaired.
        for other in self.hosts_in(StopPhase::Announced).filter(|it| *it < host) {
            if self.need_without(other, &going).is_none() {
                going.push(other);
            }
        }
        self.need_without(host, &going)
    }

    fn need_without(&self, host: HostId, going: &[HostId]) -> Option<String> {
        let mut servers = self.servers.iter().filter(|it| self.can_recover(it));
        servers.find_map(|server| {
            let until = self.awaited_replicas(server, host, going);
            let until = until.or_else(|| self.awaited_space(server, host, going));
            let until = until.or_else(|| self.awaited_fragments(server, host, going))?;
            Some(format!("{} needs this host until {until}", server.title()))
        })
    }

    pub(super) fn phase(&self, host: HostId) -> StopPhase {
        let process = self.answer(host).and_then(|it| it.process.as_ref());
        process.map_or(StopPhase::Running, |it| it.stop)
    }

    /// Lists the hosts that answered and are in this phase, in the same order on every host.
    fn hosts_in(&self, phase: StopPhase) -> impl Iterator<Item = HostId> {
        let hosts = BTreeSet::from_iter(self.answered.iter().map(|it| it.0));
        hosts.into_iter().filter(move |it| self.phase(*it) == phase)
    }

    fn any_of(&self, hosts: &[HostId]) -> String {
        Vec::from_iter(hosts.iter().map(|it| self.host_name(*it))).join(" or ")
    }

    fn are_back(&self, hosts: &[HostId]) -> String {
        format!("{} is back", self.any_of(hosts))
    }

    /// Whether the server has something to lose, and can regain its replicas while this host keeps running.
    fn can_recover(&self, server: &ServerView) -> bool {
        // The upgraded replicas of such a server rejoin only when all have the new build.
        let awaits_upgrade =
            server.about.protocol.all_execute() && server.replicas.iter().any(|it| it.1.outdated);
        let is_old = (self.answered.iter()).all(|(_, it)| it.versions.active < CONTAINMENT_VERSION);
        server.availability != Availability::Unavailable
            && !awaits_upgrade
            && !(is_old && drops_lost_replicas(server))
    }

    fn awaited_replicas(
        &self,
        server: &ServerView,
        host: HostId,
        going: &[HostId],
    ) -> Option<String> {
        let (about, counting) = (&server.about, counting(server));
        let mut absent = common(going, &counting);
        if !counting.contains(&host) || server.effective_tolerance as usize > absent.len() {
            return None;
        }
        // Such a server is lost with the first of its hosts, whatever the order.
        if about.tolerance == 0 {
            absent.clear();
        }
        absent.extend(&server.missing);
        if !absent.is_empty() {
            return Some(self.are_back(&absent));
        }
        let will_grow = drops_lost_replicas(server)
            && about.hosts.len() <= 2 * about.tolerance as usize
            && about.hosts.len() < self.hosts.len();
        (about.tolerance > 0 && (will_grow || !about.coming.is_empty()))
            .then(|| "its state has been copied to another host".to_owned())
    }

    /// A durable server accepts changes only while enough of its hosts have more than their reserve of disk space.
    fn awaited_space(&self, server: &ServerView, host: HostId, going: &[HostId]) -> Option<String> {
        let is_short = |host: &HostId| {
            let disk = self.answer(*host).and_then(|it| it.disk);
            disk.is_some_and(DiskSpace::is_short)
        };
        let (short, others): (Vec<HostId>, Vec<HostId>) =
            counting(server).into_iter().partition(is_short);
        // With more short hosts, changes are refused already, and the remedy may take a restart.
        let spare = (server.effective_tolerance as usize).checked_sub(short.len())?;
        let is_needed = server.about.durable
            && self.byzantine.is_none()
            && !short.is_empty()
            && others.contains(&host)
            && spare <= common(going, &others).len();
        is_needed.then(|| format!("{} has more free disk space", self.any_of(&short)))
    }

    fn awaited_fragments(
        &self,
        server: &ServerView,
        host: HostId,
        going: &[HostId],
    ) -> Option<String> {
        let store = server.store.as_ref()?;
        let mut absent = common(going, &store.holders);
        let is_needed = store.check_fragments > 0 && store.survives as usize <= absent.len();
        if !is_needed || !store.holders.contains(&host) {
            return None;
        }
        absent.extend(self.hosts.iter().filter(|it| !it.alive).map(|it| it.id));
        if !absent.is_empty() {
            return Some(self.are_back(&absent));
        }
        let mut reports = self.answered.iter().flat_map(|(_, it)| &it.stores);
        let is_catching_up =
            reports.any(|(id, care)| *id == server.about.server && *care != Care::Done);
        // The fragments of a lost stripe stay pending for good.
        (is_catching_up || (store.pending_fragments > 0 && store.unreadable_stripes == 0))
            .then(|| "its missing fragments have been rebuilt".to_owned())
    }
}

/// Lists the hosts that count towards the server's quorum.
fn counting(server: &ServerView) -> Vec<HostId> {
    let hosts = server.about.hosts.iter().copied();
    hosts.filter(|it| !server.missing.contains(it)).collect()
}

fn common(hosts: &[HostId], others: &[HostId]) -> Vec<HostId> {
    let hosts = hosts.iter().copied();
    hosts.filter(|it| others.contains(it)).collect()
}

/// Whether a restarted host leaves the server's list of hosts, until it has a new copy of the state.
fn drops_lost_replicas(server: &ServerView) -> bool {
    !server.about.durable && server.about.protocol.quorum() == Quorum::Majority
}

#[cfg(test)]
mod tests;
