//! Episodes without calls. Idle servers must become quiet, and still recover from faults and run their
//! timers.

use crate::operator::{Operator, SECOND, Step, Storage};
use cmsl_runtime::sim::Kind;
use cmsl_runtime::status::{Availability, ServerView};
use cmsl_runtime::world;

const ALARM: &str = "alarm";

/// The clients pause, and faults strike the quiet servers.
pub(super) fn idle_servers(operator: &mut Operator) -> Step {
    let victim = operator.victim();
    if operator.random.one_in(2) {
        // This host misses the last calls, so it must catch up although nothing is called any more.
        operator.inject(victim, Kind::Cut, SECOND * 4);
        world::sleep(SECOND);
    }
    let has_timers = !operator.protocol.has_cells() && operator.protocol.has_relays();
    if has_timers {
        operator.create(ALARM, ALARM, Storage::Durable)?;
    }
    operator.note("the clients pause");
    operator.clients.board().is_paused = true;
    operator.calm()?;
    await_quiet(operator)?;
    match operator.random.below(3) {
        0 => {
            operator.kill(victim);
            world::sleep(SECOND);
            await_quiet(operator)?;
            operator.start(victim, operator.version);
        }
        1 => {
            operator.start_noise();
            operator.pause(SECOND * 4);
        }
        _ => super::load::blackout(operator)?,
    }
    operator.calm()?;
    operator.await_health()?;
    if has_timers {
        await_alarm(operator)?;
    }
    await_quiet(operator)?;
    operator.clients.board().is_paused = false;
    operator.delete(ALARM, ALARM)
}

/// A script for [`run_with`](crate::run_with). The only host of a server restarts with a clock that is
/// an hour ahead, shortly before the other hosts. The server's timer must not run early.
pub fn timer_on_a_fast_clock(operator: &mut Operator) -> Step {
    operator.set_up(3, 3, Storage::Durable)?;
    let server = operator.create_with_replicas(ALARM, ALARM, 0, 1)?;
    let host_with_timer = |operator: &Operator| {
        world::sleep(SECOND * 2);
        let views = operator.status().servers.into_iter();
        let mut replicas = views
            .filter(|it| it.about.server == server)
            .flat_map(|it| it.replicas);
        let found = replicas.find(|(_, it)| it.timers == 1);
        found
            .map(|(host, _)| host)
            .ok_or_else(|| "time: a timer ran early".to_owned())
    };
    let (fast, members) = (host_with_timer(operator)?, operator.shuffled());
    members.iter().for_each(|machine| operator.kill(*machine));
    world::sleep(SECOND);
    operator.cluster.set_clock(fast, super::clocks::HOUR, 0);
    operator.start(fast, operator.version);
    world::sleep(SECOND / 3);
    for machine in members.into_iter().filter(|it| *it != fast) {
        operator.start(machine, operator.version);
    }
    host_with_timer(operator)?;
    await_alarm(operator)
}

/// Waits until the servers that the clients call are available, level and quiet.
fn await_quiet(operator: &Operator) -> Step {
    if !operator.cluster.liars().is_empty() {
        // A host that lies can keep the others awake.
        world::sleep(SECOND * 3);
        return Ok(());
    }
    let names = operator.clients.board().durable.clone();
    let is_called = |view: &&ServerView| {
        view.about
            .name
            .as_ref()
            .is_some_and(|it| names.contains(it))
    };
    operator.insist("idle servers do not come to rest", || {
        let status = operator.status();
        status
            .servers
            .iter()
            .filter(is_called)
            .try_for_each(|view| {
                let mut replicas = view.replicas.iter().map(|(_, replica)| replica);
                let problem = if view.availability == Availability::Unavailable {
                    "is unavailable"
                } else if replicas.clone().any(|it| it.issued != view.issued) {
                    "has a replica that lags"
                } else if replicas.any(|it| !it.is_quiet) {
                    "is not quiet"
                } else {
                    return Ok(());
                };
                Err(format!("{} {problem}", view.title()))
            })
    })
}

fn await_alarm(operator: &Operator) -> Step {
    operator.insist("the timer of a quiet server does not run", || {
        let status = operator.status();
        let alarms = status.servers.iter().filter(|it| it.about.class == ALARM);
        let mut replicas = alarms.flat_map(|view| &view.replicas);
        let has_rung = replicas.any(|(_, it)| it.timers == 0 && it.issued > 1);
        has_rung
            .then_some(())
            .ok_or_else(|| "it is still set".to_owned())
    })
}
