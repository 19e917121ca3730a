//! Detects methods that wait for each other, and refuses one call of each cycle.
//!
//! At each heartbeat, a host tells all others about its [`Blocked`] methods, if it has any. All hosts
//! then choose the same victim, and the host at which that call is queued refuses it.
//!
//! The reports need not be simultaneous. Each says that some calls are answered only after certain
//! others, by their ids, and a cycle of such statements can never resolve itself. Safety does not depend on
//! them either: the protocol refuses only a call that has not begun.
//!
//! The hosts of a Byzantine cluster exchange no reports. Each has a replica of every server, so it sees a
//! whole cycle by itself, and a call is refused once t + 1 hosts have chosen it.

mod graph;

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId, WAITING_VERSION};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{FRAME_BYTES_MAX, Wire};
use cmsl_client::message::blocked::{DEADLOCK, NOT_RUN};
use cmsl_client::message::{Blocked, ToPeer};
use graph::Deadlock;
use std::time::Duration;

/// Age at which the report of another host is ignored.
const REPORT_LIFETIME: Duration = Duration::from_millis(500);
/// Maximum number of methods that the message of a deadlock names.
const NAMED_MAX: usize = 16;

/// The latest report of each host, including this one, and when it arrived.
#[derive(Debug, Default)]
pub(super) struct Deadlocks {
    reports: SortedMap<HostId, (Vec<Blocked>, Time)>,
    /// The local servers in deadlocks that cannot be broken, and have been logged.
    logged: Vec<ServerId>,
}

impl Deadlocks {
    pub(super) fn heard(&mut self, host: HostId, methods: Vec<Blocked>, now: Time) {
        if methods.is_empty() {
            self.reports.remove(&host);
        } else {
            self.reports.insert(host, (methods, now));
        }
    }
}

impl Host {
    /// Called at each heartbeat.
    pub(super) fn tend_deadlocks(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        if self.upgrade.active < WAITING_VERSION {
            return Ok(());
        }
        self.report_blocked(now, effects);
        let (me, logged) = (
            self.options.me,
            std::mem::take(&mut self.seen.deadlocks.logged),
        );
        let reports = &mut self.seen.deadlocks.reports;
        reports.retain(|_, (_, at)| now.since(*at) < REPORT_LIFETIME);
        if !reports.contains_key(&me) {
            return Ok(());
        }
        let reports = self.seen.deadlocks.reports.iter();
        let methods =
            Vec::from_iter(reports.flat_map(|(host, (all, _))| all.iter().map(|it| (*host, it))));
        let own = graph::deadlocks(&methods)
            .into_iter()
            .filter(|it| it.host == me);
        for (server, victim, why) in
            Vec::from_iter(own.map(|it| (it.server, it.victim, self.explain(&it))))
        {
            self.seen
                .deadlocks
                .logged
                .extend(victim.is_none().then_some(server));
            self.visit(server, now, effects, |replica, cx| {
                match victim {
                    Some(id) => replica.break_deadlock(id, &why, cx)?,
                    None if logged.contains(&server) => {}
                    None => replica.warn(why, cx),
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn report_blocked(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let (me, mut room) = (self.options.me, FRAME_BYTES_MAX / 2);
        let blocked = self.replicas.awake().filter_map(|it| it.blocked(now));
        let fits = |it: &Blocked| {
            room.checked_sub(it.to_bytes().len())
                .inspect(|left| room = *left)
                .is_some()
        };
        let methods = Vec::from_iter(blocked.filter(fits));
        if methods.is_empty() && !self.seen.deadlocks.reports.contains_key(&me) {
            return;
        }
        if self.byzantine.is_none() {
            let message = ToPeer::Blocked(methods.clone()).sent_by(self.sender());
            let listens = |to: &&HostId| **to != me && self.detector.is_alive(**to);
            for &to in self.peers.keys().filter(listens) {
                let message = message.clone();
                effects.push(Effect::Tell { to, message });
            }
        }
        self.seen.deadlocks.heard(me, methods, now);
    }

    /// Returns the message for the exception and the log.
    fn explain(&self, deadlock: &Deadlock<'_>) -> String {
        let shared = self.shared();
        let title = |server: ServerId| match shared.committed.entry(server) {
            Some(entry) => match &entry.name {
                Some(name) => format!("{} \"{name}\"", entry.class),
                None => format!("{} ({server})", entry.class),
            },
            None if server == ServerId::DIRECTORY => "the directory".to_owned(),
            None => server.to_string(),
        };
        let Some(first) = deadlock.cycle.first() else {
            return String::new();
        };
        let named = |it: &&Blocked| format!("{} of {}", it.method, title(it.server));
        let mut others = Vec::from_iter(deadlock.cycle.iter().take(NAMED_MAX).skip(1).map(named));
        others.extend(
            (deadlock.cycle.len() > NAMED_MAX).then(|| "a chain of further methods".to_owned()),
        );
        others.push(title(first.server));
        let cycle = format!(
            "{DEADLOCK}{} waits for {}",
            named(first),
            others.join(", which waits for ")
        );
        if deadlock.victim.is_none() {
            return format!(
                "{cycle}. None of these calls can be refused. Run `kernel abandon --force`, and \
                 then check the servers: the call that the abandoned method waits for may still run"
            );
        }
        let refused = format!("{cycle}. The call to {} {NOT_RUN}", title(deadlock.server));
        match Vec::from_iter(first.changed.iter().copied().map(title)).join(", ") {
            none if none.is_empty() => refused,
            changed => format!(
                "{refused}. The other calls of {} to {changed} are not undone",
                first.method
            ),
        }
    }
}
