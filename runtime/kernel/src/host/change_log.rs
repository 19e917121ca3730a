//! Logging of the changes that a host observes: server leaders and why they changed, reachability
//! of hosts, lagging replicas and a slow disk. Each change is logged once.

use super::Host;
use super::deadlocks::Deadlocks;
use super::divergence::Agreement;
use super::refused::Refusals;
use crate::effect::Effect;
use crate::monitoring::counters::Counters;
use crate::monitoring::log::Level;
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::Stop;
use cmsl_protocol::Reason;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// A write that takes at least this long counts as slow.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// The disk counts as recovered after this long without a slow write.
const DISK_RECOVERS: Duration = Duration::from_secs(10);
/// Time for which a server may be leaderless, or a replica may lag, before that is logged.
const PATIENCE: Duration = Duration::from_secs(1);
/// Maximum number of servers named in one line.
const NAMED_MAX: usize = 3;

/// A host's observations since it started.
#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The time of the last event.
    pub now: Time,
    pub counters: Counters,
    pub refusals: Refusals,
    pub agreement: Agreement,
    pub deadlocks: Deadlocks,
    noticed: Noticed,
}

impl Observations {
    pub fn forget(&mut self, server: ServerId) {
        self.noticed.servers.remove(&server);
    }
}

/// The most recently logged state.
#[derive(Debug, Default)]
struct Noticed {
    heard: BTreeSet<HostId>,
    servers: SortedMap<ServerId, Server>,
    disk: Disk,
}

#[derive(Clone, Debug, Default)]
struct Server {
    leader: Option<HostId>,
    /// The last logged description of the membership.
    members: String,
    leaderless: LastingCondition,
    behind: LastingCondition,
}

/// A condition that is logged once it has lasted for [`PATIENCE`], and again when it ends.
#[derive(Clone, Debug, Default)]
struct LastingCondition {
    since: Option<Time>,
    told: bool,
}

/// A transition of a [`LastingCondition`] that must be logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transition {
    Begins,
    Ends,
}

impl LastingCondition {
    fn look(&mut self, is_so: bool, now: Time) -> Option<Transition> {
        if !is_so {
            self.since = None;
            return std::mem::take(&mut self.told).then_some(Transition::Ends);
        }
        let since = *self.since.get_or_insert(now);
        let begins = !self.told && now.since(since) >= PATIENCE;
        self.told |= begins;
        begins.then_some(Transition::Begins)
    }
}

#[derive(Debug, Default)]
struct Disk {
    /// Time of the last slow write. `None` unless the disk is currently reported as slow.
    slow: Option<Time>,
    slowest: Duration,
}

impl Disk {
    /// Returns the line to log, if any, given the age `waits` of the oldest pending write.
    fn look(&mut self, waits: Duration, now: Time) -> Option<String> {
        if waits >= SLOW_WRITE {
            self.slowest = self.slowest.max(waits);
            let is_news = self.slow.replace(now).is_none();
            let says = "the disk is slow: a write is still not durable after";
            return is_news.then(|| format!("{says} {:.1} s", waits.as_secs_f64()));
        }
        self.slow.take_if(|at| now.since(*at) >= DISK_RECOVERS)?;
        let slowest = std::mem::take(&mut self.slowest).as_secs_f64();
        Some(format!(
            "the disk is no longer slow: the slowest write took {slowest:.1} s"
        ))
    }
}

impl Host {
    /// Logs the changes of the hosts, the disk and these servers. Called at each heartbeat.
    pub(super) fn notice(&mut self, servers: &[ServerId], now: Time, effects: &mut Vec<Effect>) {
        let mut noticed = std::mem::take(&mut self.seen.noticed);
        let mut lines = self.notice_hosts(&mut noticed);
        lines.extend(self.notice_leaders(servers, &mut noticed, now));
        let waits = self
            .replicas
            .awake()
            .map(|replica| replica.waits_for_disk(now));
        let disk = noticed.disk.look(waits.max().unwrap_or_default(), now);
        let lines = lines.into_iter();
        effects.extend(lines.map(|line| Effect::Log(Level::Info, line)));
        effects.extend(disk.map(Effect::Note));
        self.seen.noticed = noticed;
    }

    fn notice_hosts(&self, noticed: &mut Noticed) -> Vec<String> {
        let others = self.peers.keys().filter(|host| **host != self.options.me);
        let heard: BTreeSet<HostId> = others
            .filter(|host| self.detector.is_alive(**host))
            .copied()
            .collect();
        let before = std::mem::replace(&mut noticed.heard, heard);
        let lost = before
            .difference(&noticed.heard)
            .filter(|it| self.peers.contains_key(it));
        let lost = lost.map(|host| format!("host {} is unreachable", self.name_of(*host)));
        let found = noticed.heard.difference(&before);
        let found = found.map(|host| {
            let name = self.name_of(*host);
            match self.detector.program(*host) {
                "" => format!("host {name} is reachable"),
                program if program == self.options.fingerprint => {
                    format!("host {name} is reachable")
                }
                program => {
                    format!("host {name} is reachable, and runs a different program ({program})")
                }
            }
        });
        lost.chain(found).collect()
    }

    fn notice_leaders(
        &self,
        servers: &[ServerId],
        noticed: &mut Noticed,
        now: Time,
    ) -> Vec<String> {
        let mut led: SortedMap<(HostId, String), Vec<String>> = SortedMap::new();
        let mut lines = Vec::new();
        let replicas = servers.iter().filter_map(|id| self.replicas.get(id));
        for replica in replicas.filter(|replica| !replica.is_disturbed()) {
            let known = noticed.servers.entry(replica.entry.id).or_default();
            let title = Title(replica);
            let status = replica.protocol_status();
            let Some(leadership) = status.leadership else {
                lines.extend(self.notice_members(replica, known, now));
                continue;
            };
            let leader = leadership.leader.map(|leader| HostId(leader.0));
            let (stood_for, behind) = (leadership.reason, status.behind);
            let is_other = leader.is_some() && known.leader != leader;
            if let Some(leader) = leader.filter(|_| is_other) {
                let why = known.leader.map_or(String::new(), |before| {
                    self.leader_change_reason(replica, before, stood_for)
                });
                let servers = led.entry((leader, why)).or_default();
                servers.push(title.to_string());
                known.leader = Some(leader);
            }
            match known.leaderless.look(leader.is_none(), now) {
                Some(Transition::Begins) => lines.push(format!("{title} has no leader")),
                Some(Transition::Ends) if !is_other => {
                    lines.push(format!("{title} has a leader again"));
                }
                Some(Transition::Ends) | None => {}
            }
            match known.behind.look(behind > 0, now) {
                Some(Transition::Begins) => {
                    lines.push(format!("{title} is catching up: {behind} commands behind"));
                }
                Some(Transition::Ends) => lines.push(format!("{title} has caught up")),
                None => {}
            }
        }
        let led = led.into_iter().map(|((leader, why), servers)| {
            format!("{} leads {}{why}", self.name_of(leader), some_of(&servers))
        });
        led.chain(lines).collect()
    }

    /// Returns the line for a changed membership of a server without a leader.
    fn notice_members(&self, replica: &Replica, known: &mut Server, now: Time) -> Option<String> {
        let members = replica.group().into_iter().map(|host| self.name_of(host));
        let members: Vec<&str> = members.collect();
        let text = replica
            .entry
            .policy()
            .describe(&replica.cheap_status(now), &members)?;
        let is_new = std::mem::replace(&mut known.members, text) != known.members;
        is_new.then(|| format!("{} {}", Title(replica), known.members))
    }

    /// Returns a message suffix that explains why host `before` no longer leads. `stood_for` is the
    /// reason for the election, which only the new leader knows.
    fn leader_change_reason(
        &self,
        replica: &Replica,
        before: HostId,
        stood_for: Option<Reason>,
    ) -> String {
        let name = self.name_of(before);
        match stood_for {
            _ if !self.detector.is_alive(before) => format!(", because {name} is unreachable"),
            _ if !replica.group().contains(&before) => {
                format!(", because the replica on {name} has moved")
            }
            Some(Reason::Handover)
                if self.stop_of(before).is_some_and(|it| it != Stop::Running) =>
            {
                format!(", because {name} is stopping")
            }
            Some(Reason::Handover) => {
                format!(", because {name} handed over, for balance or for faster links")
            }
            Some(Reason::Silence) => format!(", because the leader {name} timed out"),
            Some(Reason::LeaderGone | Reason::HigherBallot | Reason::NewGroup) | None => {
                format!(", because {name} stepped down")
            }
        }
    }
}

/// Displays the server of a replica.
struct Title<'a>(&'a Replica);

impl fmt::Display for Title<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = &self.0.entry;
        match &entry.name {
            Some(name) => write!(f, "{} ({} \"{name}\")", entry.id, entry.class),
            None => write!(f, "{} ({})", entry.id, entry.class),
        }
    }
}

fn some_of(servers: &[String]) -> String {
    let named = servers.get(..NAMED_MAX).unwrap_or(servers).join(", ");
    match servers.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn lasting_condition_is_logged_once_and_brief_one_is_not() {
        let mut lasting = LastingCondition::default();
        assert_eq!(lasting.look(true, at(0)), None);
        assert_eq!(lasting.look(false, at(900)), None);
        assert_eq!(lasting.look(true, at(950)), None);
        assert_eq!(lasting.look(true, at(1950)), Some(Transition::Begins));
        assert_eq!(lasting.look(true, at(2950)), None);
        assert_eq!(lasting.look(false, at(3000)), Some(Transition::Ends));
        assert_eq!(lasting.look(false, at(3050)), None);
    }

    #[test]
    fn slow_disk_is_logged_once_until_it_recovers() {
        let mut disk = Disk::default();
        let second = Duration::from_secs(1);
        assert_eq!(disk.look(second / 2, at(0)), None);
        assert!(disk.look(second, at(500)).unwrap().ends_with("after 1.0 s"));
        assert_eq!(disk.look(3 * second, at(2500)), None);
        assert_eq!(disk.look(second / 2, at(5000)), None);
        assert_eq!(disk.look(second, at(9000)), None);
        assert_eq!(disk.look(Duration::ZERO, at(18_000)), None);
        let over = disk.look(Duration::ZERO, at(19_000)).unwrap();
        assert!(over.ends_with("the slowest write took 3.0 s"), "{over}");
    }

    #[test]
    fn log_line_names_at_most_three_servers() {
        let servers: Vec<String> = (1..=5).map(|id| format!("server {id}")).collect();
        assert_eq!(some_of(&servers[..1]), "server 1");
        assert_eq!(some_of(&servers), "server 1, server 2, server 3 and 2 more");
    }
}
