//! A host that stops in order: methods that call other servers finish, others take over what it
//! leads, and then its replicas end.
//!
//! A method that is interrupted between its nested calls can be finished by the same code only. So
//! a stopping host first *drains*: its servers that call others take nested calls only, while all
//! others go on as usual. Hosts that stop at the same time wait for each other.

use super::{Effect, Host};
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::membership::HEARTBEAT;
use crate::kernel::replica::Replica;
use crate::message::Stop;
use std::collections::BTreeMap;
use std::time::Duration;

/// Within this time a stopping host hears of others that were told to stop together with it.
const GRACE: Duration = HEARTBEAT.saturating_mul(3);

/// The progress of all hosts towards an orderly stop.
#[derive(Debug, Default)]
pub(super) struct Stopping {
    pub own: Stop,
    since: Option<Time>,
    /// No method needs this host any more, so none may begin.
    is_over: bool,
    others: BTreeMap<HostId, Stop>,
}

impl Stopping {
    pub(super) fn heard(&mut self, host: HostId, stop: Stop) {
        self.others.insert(host, stop);
    }
}

impl Host {
    /// Begins or continues to drain. Returns whether no method on a stopping host needs this one.
    pub fn drain(&mut self, now: Time, effects: &mut Vec<Effect>) -> bool {
        let since = *self.stopping.since.get_or_insert(now);
        let is_needed = self
            .replicas
            .values()
            .any(|replica| self.must_finish(replica));
        let own = if is_needed {
            Stop::Draining
        } else {
            Stop::Drained
        };
        if std::mem::replace(&mut self.stopping.own, own) != own {
            effects.push(Effect::Heartbeat(self.heartbeat()));
        }
        let others: Vec<Stop> = self
            .peers
            .keys()
            .filter_map(|host| self.stop_of(*host))
            .collect();
        let calls_servers = self.options.classes.iter().any(|class| class.calls_servers);
        let may_hear_more =
            calls_servers && others.contains(&Stop::Running) && now.since(since) < GRACE;
        self.stopping.is_over = !is_needed && !may_hear_more && !others.contains(&Stop::Draining);
        if !self.stopping.is_over
            && now.since(since) >= GRACE
            && let Err(why) = self.hand_over_idle(now, effects)
        {
            effects.push(Effect::Fail(why));
        }
        self.stopping.is_over
    }

    /// Lets hosts that stay lead the idle servers whose clients this host turns away.
    fn hand_over_idle(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), String> {
        let stays = |host: HostId| self.stop_of(host) == Some(Stop::Running);
        let idle = self.replicas.values().filter(|replica| {
            replica.entry.group.is_none()
                && replica.may_call_servers()
                && !replica.is_busy()
                && replica.group().into_iter().any(stays)
        });
        let idle: Vec<ServerId> = idle.map(|replica| replica.entry.id).collect();
        idle.into_iter()
            .try_for_each(|server| self.with_replica(server, now, effects, Replica::hand_over))
    }

    /// The progress of another host, if that is alive.
    fn stop_of(&self, host: HostId) -> Option<Stop> {
        let stop = self.stopping.others.get(&host).copied();
        stop.filter(|_| self.membership.is_alive(host))
    }

    /// Whether a replica has methods to finish that may call servers. Under `protocol logical`, any
    /// member that stays finishes them too.
    fn must_finish(&self, replica: &Replica) -> bool {
        let stays = |host: HostId| self.stop_of(host) == Some(Stop::Running);
        let is_covered = || replica.entry.group.is_some() && replica.group().into_iter().any(stays);
        replica.may_call_servers() && replica.is_busy() && !is_covered()
    }

    /// Whether a call of this server is turned away because the host stops.
    pub(super) fn drains(&self, server: ServerId, is_nested: bool) -> bool {
        self.stopping.since.is_some()
            && (!is_nested || self.stopping.is_over)
            && self
                .replicas
                .get(&server)
                .is_some_and(Replica::may_call_servers)
    }
    pub(super) fn hand_over(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), String> {
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        servers.into_iter().try_for_each(|server| {
            self.with_replica(server, now, effects, |replica, cx| replica.hand_over(cx))
        })
    }

    /// Whether it leads any server, or the directory.
    #[must_use]
    pub fn leads_any(&self) -> bool {
        self.replicas.keys().any(|server| self.leads(*server))
    }

    /// Ends all replicas, and the methods that wait in them. Nobody is told: to all others this is
    /// a crash. No event may follow.
    pub fn end(&mut self) {
        for replica in std::mem::take(&mut self.replicas).into_values() {
            replica.end(&mut Vec::new());
        }
    }
}
