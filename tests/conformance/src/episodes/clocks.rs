//! Episodes with wrong clocks, and the small errors that clocks always have.

use crate::clients::{JOURNAL, RELAY, Request};
use crate::history::ClockErrors;
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::commands::reset_clock;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::Cluster;
use cmsl_runtime::world;

const MILLISECOND: i64 = 1_000_000;
pub(crate) const HOUR: i64 = 3_600_000 * MILLISECOND;
/// Maximum error of a clock that has just been set.
const OFFSET_MAX: i64 = 100 * MILLISECOND;
/// Maximum drift, in parts per million.
const DRIFT_MAX: i64 = 200;
/// Maximum error of a correct clock, including its drift in the longest run.
const ERROR_MAX: i64 = 300 * MILLISECOND;

/// Sets a clock to about `ahead` nanoseconds after the true time, and lets it drift.
fn set(cluster: &Cluster, machine: HostId, ahead: i64, random: &mut Random) {
    let mut around = |most: i64| random.below(2 * most.unsigned_abs()) as i64 - most;
    cluster.set_clock(
        machine,
        ahead + around(OFFSET_MAX),
        around(DRIFT_MAX) as i32,
    );
}

/// Sets the clock of a client's machine, in half of the cases to another day.
pub(super) fn set_any(cluster: &Cluster, machine: HostId, random: &mut Random) {
    let ahead = [0, 0, -24 * HOUR, 24 * HOUR][random.below(4) as usize];
    set(cluster, machine, ahead, random);
}

/// Sets the clocks of all hosts.
pub(crate) fn set_all(operator: &mut Operator, ahead: i64) {
    for machine in (0..operator.settings.machines).map(HostId) {
        set(&operator.cluster, machine, ahead, &mut operator.random);
    }
    if operator.clients.board().history.clock_errors.is_empty() {
        expect_errors(operator, 0, 0);
    }
}

/// Records by how much `now ()` may differ from a correct clock from now on.
fn expect_errors(operator: &Operator, least: i64, most: i64) {
    let errors = ClockErrors {
        since: operator.cluster.elapsed(),
        range: least - ERROR_MAX..most + ERROR_MAX,
    };
    operator.clients.board().history.clock_errors.push(errors);
}

/// One clock steps, and is corrected later. A clock that is far ahead must have no effect.
pub(super) fn one_wrong(operator: &mut Operator) -> Step {
    let machine = operator.victim();
    let ahead = [HOUR, HOUR, -HOUR, -3_000 * MILLISECOND][operator.random.below(4) as usize];
    let (name, seconds) = (Cluster::name(machine), ahead / 1_000 / MILLISECOND);
    operator.note(format!("the clock of {name} steps by {seconds} s"));
    expect_errors(operator, ahead.min(0), 0);
    set(&operator.cluster, machine, ahead, &mut operator.random);
    operator.maybe_start_noise();
    world::sleep(SECOND * 5);
    operator.note(format!("the clock of {name} is corrected"));
    set(&operator.cluster, machine, 0, &mut operator.random);
    operator.calm()?;
    operator.await_health()?;
    expect_errors(operator, 0, 0);
    Ok(())
}

/// All clocks step forward, and `now ()` follows. After they are corrected, it needs a reset.
pub(super) fn all_ahead(operator: &mut Operator) -> Step {
    operator.note("all clocks step ahead by an hour");
    expect_errors(operator, 0, HOUR);
    set_all(operator, HOUR);
    world::sleep(SECOND);
    expect_errors(operator, HOUR, HOUR);
    world::sleep(SECOND * 2);
    operator.note("all clocks are corrected");
    expect_errors(operator, 0, HOUR);
    operator.maybe_start_noise();
    set_all(operator, 0);
    world::sleep(SECOND * 2);
    operator.calm()?;
    // The command fails at a server that has lost its quorum for good.
    operator.renew_volatile()?;
    operator.await_health()?;
    let begun = operator.cluster.elapsed();
    let said = operator.insist("kernel reset-clock", || {
        reset_clock(&operator.cluster.contact()?).map_err(|why| why.to_string())
    })?;
    operator.note(format!("kernel reset-clock: {said}"));
    // Under `reads any`, a follower answers with the old time until it has learnt of the reset.
    world::sleep(SECOND);

    let period = begun..operator.cluster.elapsed();
    operator.clients.board().history.clock_resets.push(period);
    expect_errors(operator, 0, 0);
    world::sleep(SECOND * 2);
    Ok(())
}

/// All hosts restart with clocks that are synchronised, but further apart than a call takes. While they
/// converge, a client asks two servers for the time in turn.
pub(super) fn slightly_apart(operator: &mut Operator) -> Step {
    let members = operator.shuffled();
    members.iter().for_each(|machine| operator.kill(*machine));
    world::sleep(SECOND);
    for machine in members {
        let ahead = operator.random.below(24 * MILLISECOND as u64) as i64;
        operator.cluster.set_clock(machine, ahead, 0);
        operator.start(machine, operator.version);
    }
    operator.insist("synchronising the clocks", || {
        let answered = operator.status().answered;
        let ready = answered
            .iter()
            .filter(|(_, it)| it.clock.is_synchronised && it.unheard_by.is_empty());
        (ready.count() == operator.members.len())
            .then_some(())
            .ok_or_else(String::new)
    })?;
    let begun = operator.cluster.elapsed();
    let stamps = [JOURNAL, RELAY].into_iter().cycle().take(40);
    let client = operator.visit(stamps.map(|it| Request::Stamp(it.to_owned())).collect());
    operator.await_client(client, "a client that asks for the time")?;
    let period = begun..operator.cluster.elapsed();
    operator.clients.board().history.synchronised.push(period);
    Ok(())
}
