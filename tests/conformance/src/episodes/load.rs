//! Episodes that need no remedy: transient faults, outages, and more callers than a server
//! remembers.

use crate::clients::{JOURNAL, RELAY, Request};
use crate::operator::{Operator, SECOND, Step, Storage};
use cmsl_runtime::client::UNAVAILABLE_AFTER;
use cmsl_runtime::sim::Kind;
use cmsl_runtime::status::Running;
use cmsl_runtime::world;
use std::time::Duration;

/// Time within which a call between servers is usually executed.
const CALL: Duration = Duration::from_millis(20);

pub(crate) fn transient_faults(operator: &mut Operator) -> Step {
    operator.start_noise();
    world::sleep(SECOND * 6);
    Ok(())
}

/// All hosts lose power at the same moment, and return one by one.
pub(crate) fn blackout(operator: &mut Operator) -> Step {
    operator.maybe_start_noise();
    operator.pause(SECOND * 2);
    let members = operator.shuffled();
    members.iter().for_each(|machine| operator.kill(*machine));
    for machine in members {
        operator.pause(SECOND);
        operator.start(machine, operator.version);
    }
    Ok(())
}

/// The journal is unavailable for so long that calls fail. Meanwhile, other replicas take over the
/// relay's methods.
pub(super) fn long_outage(operator: &mut Operator) -> Step {
    operator.pause(SECOND);
    let (mut failing, relay) = (operator.machines_of(JOURNAL), operator.machines_of(RELAY));
    // Spare the relay as far as possible, so that its calls time out too.
    failing.sort_by_key(|machine| relay.contains(machine));
    failing.truncate(failing.len() / 2 + 1);
    let lasts = UNAVAILABLE_AFTER + operator.random.between(SECOND * 2, SECOND * 5);
    let kinds = [Kind::Power, Kind::Crash, Kind::Reset, Kind::Cut];
    let kind = kinds[operator.random.below(kinds.len() as u64) as usize];
    // Fail while a method of the relay has made its call, if that happens soon.
    let _ = operator.within(SECOND * 3, || {
        let status = operator.status();
        let mut replicas = status.servers.iter().flat_map(|view| &view.replicas);
        let has_called = |method: &Running| method.age > CALL;
        let running = replicas.find(|(_, it)| it.running.as_ref().is_some_and(has_called));
        running.map(drop).ok_or_else(String::new)
    });
    for machine in &failing {
        operator.inject(*machine, kind, lasts);
    }
    if !operator.random.one_in(4) {
        for machine in relay {
            operator.inject(machine, Kind::Crash, SECOND / 4);
        }
    }
    Ok(())
}

/// More programs and more servers call the journal than it has sessions for.
pub(super) fn crowd(operator: &mut Operator) -> Step {
    let count = operator.settings.sessions.unwrap_or(0) + 1;
    let relays: Vec<String> = (0..count).map(|_| operator.new_name(RELAY)).collect();
    for relay in &relays {
        operator.create("relay", relay, Storage::Durable)?;
    }
    // The clients leave the usual relay alone, so that its session is among the least recently used.
    let usual = std::mem::replace(
        &mut operator.clients.board().durable,
        vec![JOURNAL.to_owned()],
    );
    world::sleep(SECOND);
    operator.maybe_start_noise();
    let visit = |relay: &String| {
        operator.visit(vec![
            Request::Forward(relay.clone()),
            Request::Append(JOURNAL.to_owned()),
        ])
    };
    let visitors: Vec<u64> = relays.iter().map(visit).collect();
    world::sleep(SECOND * 2);
    operator.calm()?;
    operator.insist("waiting for a crowd of clients", || {
        let busy = visitors
            .iter()
            .find(|client| operator.clients.is_busy(**client));
        busy.map_or(Ok(()), |client| {
            Err(format!("a call of client {client} does not return"))
        })
    })?;
    operator.clients.board().durable = usual;
    relays
        .iter()
        .try_for_each(|relay| operator.delete("relay", relay))
}
