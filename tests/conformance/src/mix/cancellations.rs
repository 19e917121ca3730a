//! A script in which the operator abandons methods whose callee is slow or blocked.

use super::Bank;
use super::disturbances::abandon;
use super::failovers::send;
use super::ingredients::Ingredients;
use super::rounds::{close, open};
use super::route::{Hop, Way};
use super::scenes::running;
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::kernel::commands::AbandonMode;
use cmsl_runtime::sim::Kind;
use cmsl_runtime::world;

const CALLER: Hop = Hop(Way::Call, 0);
const CALLEE: Hop = Hop(Way::Call, 1);
const SLEEP: Hop = Hop(Way::Sleep, 9);

pub(super) fn play(operator: &mut Operator, mix: Ingredients) -> Step {
    let bank = &open(operator, mix)?;
    operator.await_health()?;
    running_call(operator, bank)?;
    waiting_call_behind_a_method(operator, bank)?;
    slow_callee(operator, bank)?;
    close(operator, bank)
}

fn running_call(operator: &Operator, bank: &Bank) -> Step {
    let caller = send(bank, &[CALLER, CALLEE, SLEEP, SLEEP]);
    abandon_without_cancelling(operator, bank, AbandonMode::Safe)?;
    let _ = caller.join(operator, "the abandoned call");
    operator.insist("waiting for the callee", || {
        running(operator, bank, 1).map_or(Ok(()), |it| Err(it.method))
    })
}

fn waiting_call_behind_a_method(operator: &Operator, bank: &Bank) -> Step {
    let caller = send(bank, &[CALLER, Hop(Way::Wait, 1)]);
    let blocker = send(bank, &[CALLEE, SLEEP, SLEEP]);
    abandon_without_cancelling(operator, bank, AbandonMode::Force)?;
    let _ = caller.join(operator, "the abandoned call");
    blocker.join(operator, "the method of the callee")
}

/// The command must not wait for the method that keeps the call from being cancelled.
fn abandon_without_cancelling(operator: &Operator, bank: &Bank, mode: AbandonMode) -> Step {
    world::sleep(SECOND * 2);
    let said = abandon(operator, bank, 0, mode)?;
    if !said.contains("may still run") || running(operator, bank, 1).is_none() {
        return Err(format!("abandon: it has waited for the callee's method: {said}").into());
    }
    Ok(())
}

/// The callee responds, but needs several seconds to commit the cancellation.
fn slow_callee(operator: &mut Operator, bank: &Bank) -> Step {
    let blocker = send(bank, &[CALLEE, Hop(Way::Call, 2), SLEEP, SLEEP, SLEEP]);
    let caller = send(bank, &[CALLER, CALLEE]);
    world::sleep(SECOND * 2);
    for machine in operator.shuffled() {
        // Each write takes an eighth of this time.
        operator.inject(machine, Kind::SlowDisk, SECOND * 20);
    }
    let said = abandon(operator, bank, 0, AbandonMode::Safe)?;
    if !said.contains("was cancelled, and will never run") {
        return Err(format!("abandon: it has given up on a slow callee: {said}").into());
    }
    let _ = caller.join(operator, "the abandoned call");
    let _ = blocker.join(operator, "the method of the callee");
    operator.calm()
}
