//! Graceful shutdown of a host: methods that call other servers finish, leadership moves to other
//! hosts, and then the replicas stop.
//!
//! A *nested* call is one that a method makes to another server. A method that is interrupted
//! between its nested calls can be finished only by the same code, which may be gone after an
//! upgrade. A stopping host therefore first *drains*: servers that call other servers accept only
//! nested calls, while the remaining servers work as usual. Hosts that stop at the same time wait
//! for each other.

use super::Host;
use super::schedule::TURNS_MAX;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::failure_detector::HEARTBEAT;
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::Stop;
use std::time::Duration;

/// Time within which a stopping host detects other hosts that were stopped at the same moment.
const GRACE: Duration = HEARTBEAT.saturating_mul(3);

/// The shutdown progress of all hosts.
#[derive(Debug, Default)]
pub(crate) struct Stopping {
    pub own: Stop,
    since: Option<Time>,
    /// Whether draining is complete. No method needs this host any more, so no new one may start.
    is_over: bool,
    others: SortedMap<HostId, Stop>,
}

impl Stopping {
    /// Whether servers that call other servers reject a new call.
    pub(crate) fn refuses(&self, is_nested: bool) -> bool {
        self.since.is_some() && (!is_nested || self.is_over)
    }

    pub(super) fn heard(&mut self, host: HostId, stop: Stop) {
        self.others.insert(host, stop);
    }
}

impl Host {
    pub(crate) fn is_shutting_down(&self) -> bool {
        self.stopping.since.is_some()
    }

    /// Starts or continues draining. Returns true once no method on any stopping host needs this
    /// host.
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

    /// Hands the leadership of each idle server that can call other servers to a host that keeps
    /// running. A draining host rejects the clients of such servers, so they need a leader
    /// elsewhere.
    fn hand_over_idle(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let stays = |host: HostId| self.stop_of(host) == Some(Stop::Running);
        let idle = self.replicas.values().filter(|replica| {
            replica.protocol_status().leadership.is_some()
                && replica.may_call_servers()
                && !replica.is_busy()
                && replica.group().into_iter().any(stays)
        });
        let idle: Vec<ServerId> = idle.map(|replica| replica.entry.id).collect();
        idle.into_iter()
            .try_for_each(|server| self.visit(server, now, effects, Replica::hand_over))
    }

    /// Returns the shutdown progress of another host if it is reachable.
    pub(super) fn stop_of(&self, host: HostId) -> Option<Stop> {
        let stop = self.stopping.others.get(&host).copied();
        stop.filter(|_| self.detector.is_alive(host))
    }

    /// Whether a replica has to finish methods that may call servers. If all replicas execute
    /// them, it does not while another member keeps running.
    fn must_finish(&self, replica: &Replica) -> bool {
        let stays = |host: HostId| self.stop_of(host) == Some(Stop::Running);
        let all_execute = replica.entry.all_execute();
        let is_covered = || all_execute && replica.group().into_iter().any(stays);
        replica.may_call_servers() && replica.is_busy() && !is_covered()
    }

    /// Whether a call to `server` is rejected because the host is stopping.
    pub(super) fn drains(&self, server: ServerId, is_nested: bool) -> bool {
        self.stopping.refuses(is_nested)
            && self
                .replicas
                .get(&server)
                .is_some_and(Replica::may_call_servers)
    }

    pub(super) fn hand_over(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        self.release(|_| true, now, effects)
    }

    /// Tells the chosen replicas that the host is about to stop, and wakes some of those that are still
    /// needed. Called repeatedly.
    fn release(
        &mut self,
        is_chosen: fn(&Replica) -> bool,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.visit_all(now, effects, |replica, cx| match is_chosen(replica) {
            true => replica.hand_over(cx),
            false => Ok(()),
        })?;
        let needed = self
            .replicas
            .values()
            .filter(|it| is_chosen(it) && it.is_needed());
        let next = Vec::from_iter(needed.map(|it| it.entry.id).take(TURNS_MAX));
        (next.into_iter())
            .try_for_each(|server| self.with_replica(server, now, effects, |_, _| Ok(())))
    }

    /// Whether any server, or the directory, still depends on its replica on this host.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.replicas.values().any(Replica::is_needed)
    }

    /// Prepares the replicas whose logs hold calls for this host to stop. Returns true once each of
    /// them has left its group or saved a snapshot from which another version of the program can
    /// continue.
    pub fn rest(&mut self, now: Time, effects: &mut Vec<Effect>) -> bool {
        let replays = |replica: &Replica| replica.entry.all_execute();
        if let Err(why) = self.release(replays, now, effects) {
            effects.push(Effect::Fail(why));
        }
        !(self.replicas.values()).any(|replica| replays(replica) && replica.is_needed())
    }

    /// Stops all replicas and their blocked methods. No message is sent, so other hosts see a
    /// crash. No event may be delivered afterwards.
    pub fn end(&mut self) {
        self.stores = None;
        for replica in self.replicas.remove_all() {
            replica.end(&mut Vec::new());
        }
    }
}
