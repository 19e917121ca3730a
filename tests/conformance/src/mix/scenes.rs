//! Situations that random routes hardly ever produce. Each runs between two rounds, on a healthy cluster.

use super::Bank;
use super::accounts::IDLE;
use super::disturbances::abandon;
use super::ingredients::Ingredient;
use super::route::{Hop, Way};
use super::teller::Teller;
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::kernel::commands::AbandonMode;
use cmsl_runtime::status::Running;
use cmsl_runtime::world;

type Scene = fn(&Operator, &Bank) -> Step;

pub(super) const SCENES: [(Ingredient, Scene); 4] = [
    (Ingredient::Backlog, backlog),
    (Ingredient::LargeReads, large_reads),
    (Ingredient::BusyCaller, busy_caller),
    (Ingredient::Abandon, abandon_with_queued_call),
];

/// Returns the number of times that a coin has reached the end of its route in the idle account.
fn arrivals(bank: &Bank, coin: i64) -> Result<usize, String> {
    let entries = Teller::new(bank).entries(IDLE)?;
    Ok(entries
        .iter()
        .filter(|it| (it.coin, it.route) == (coin, 0))
        .count())
}

/// Returns a value that changes when balancing gives the idle account another leader or member.
fn ballot(operator: &Operator, bank: &Bank) -> Option<u64> {
    let status = operator.status();
    let replicas = &status.server(bank.accounts[IDLE].server)?.replicas;
    replicas.iter().map(|(_, it)| it.ballot).max()
}

pub(super) fn running(operator: &Operator, bank: &Bank, account: usize) -> Option<Running> {
    let status = operator.status();
    let replicas = &status.server(bank.accounts[account].server)?.replicas;
    replicas.iter().find_map(|(_, it)| it.running.clone())
}

/// A call must not have to wait for all of 50 slow timers.
fn backlog(operator: &Operator, bank: &Bank) -> Step {
    let route = [Hop(Way::Call, IDLE), Hop(Way::Burst, 5), Hop(Way::Sleep, 1)];
    let coin = operator.insist("setting timers", || Teller::new(bank).pay(&route))?;
    world::sleep(SECOND);
    match operator.insist("a call among timers", || arrivals(bank, coin))? {
        50 => Err("starvation: a call has waited for all due timers"
            .to_owned()
            .into()),
        _ => Ok(()),
    }
}

/// The audit checks that none of the timers has exceeded a limit.
fn large_reads(operator: &Operator, bank: &Bank) -> Step {
    let route = [Hop(Way::Call, 0), Hop(Way::Burst, 1), Hop(Way::Scan, 0)];
    let task = bank.spawn(move |bank| {
        Teller::new(bank).send(bank.mint(&route));
        Ok(())
    });
    task.join(operator, "setting timers")
}

/// A caller that stays connected must keep its waiting call, although it does not ask for the outcome.
fn busy_caller(operator: &Operator, bank: &Bank) -> Step {
    let admit = [Hop(Way::Call, IDLE), Hop(Way::Admit, 0)];
    let mut teller = Teller::new(bank);
    operator.insist("connecting", || teller.pay(&admit))?;
    let (before, coin) = (ballot(operator, bank), bank.mint(&[Hop(Way::Wait, IDLE)]));
    let caller = bank.spawn(move |_| {
        teller.busy = SECOND * 13;
        teller.send(coin);
        Ok(())
    });
    world::sleep(SECOND * 13);
    operator.insist("admitting", || Teller::new(bank).pay(&admit))?;
    caller.join(operator, "a busy caller")?;
    let attempt = bank.with_payment(coin, |it| it.attempts[0].clone());
    match attempt.outcome.is_success() || ballot(operator, bank) != before {
        true => Ok(()),
        false => Err(format!("busy caller: {}", attempt.message).into()),
    }
}

/// A method is abandoned while its call is queued behind a slow method. Either the command refuses, or that
/// call never runs.
fn abandon_with_queued_call(operator: &Operator, bank: &Bank) -> Step {
    let send = |coin| {
        bank.spawn(move |bank| {
            Teller::new(bank).send(coin);
            Ok(())
        })
    };
    let slow = send(bank.mint(&[Hop(Way::Call, IDLE), Hop(Way::Sleep, 6)]));
    world::sleep(SECOND / 2);
    let blocker = || {
        Some((
            running(operator, bank, IDLE)?.request,
            ballot(operator, bank),
        ))
    };
    let before = blocker();
    let coin = bank.mint(&[Hop(Way::Call, 0), Hop(Way::Call, IDLE)]);
    let caller = send(coin);
    world::sleep(SECOND * 2);
    let callee = bank.accounts[IDLE].server;
    let is_cancelled = running(operator, bank, 0).is_some_and(|it| it.calls.contains(&callee))
        && abandon(operator, bank, 0, AbandonMode::Safe).is_ok()
        && before.is_some()
        && blocker() == before;
    slow.join(operator, "a slow method")?;
    caller.join(operator, "an abandoned method")?;
    world::sleep(SECOND);
    if is_cancelled && operator.insist("reading", || arrivals(bank, coin))? > 0 {
        return Err(format!("abandon: the queued call of coin {coin} has run").into());
    }
    Ok(())
}
