//! The course of a run. In each round the operator follows one procedure while assistants disturb it.
//! Then the faults end, and everything must answer.

use super::accounts::{self, IDLE};
use super::audit::{audit, describe};
use super::books::{Books, Entry, Outcome};
use super::disturbances::{DISTURBANCES, reset_clock};
use super::ingredients::{Ingredient, Ingredients};
use super::route::{Hop, Way, encode, pick};
use super::scenes::SCENES;
use super::teller::Teller;
use super::{Bank, Traffic, customers, kiosks, purses, tags, upgrade};
use crate::episodes::{byzantine, clocks, folders, hosts, load};
use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::value::Text;
use cmsl_runtime::world;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Procedure {
    Nothing,
    Upgrade,
    Restore,
    Restart,
    ChangeHosts,
    Blackout,
}

const PROCEDURES: [(Ingredient, Procedure); 5] = [
    (Ingredient::Upgrade, Procedure::Upgrade),
    (Ingredient::Restore, Procedure::Restore),
    (Ingredient::Stops, Procedure::Restart),
    (Ingredient::Moves, Procedure::ChangeHosts),
    (Ingredient::Crashes, Procedure::Blackout),
];

pub(super) fn play(operator: &mut Operator, mix: Ingredients) -> Step {
    let bank = &open(operator, mix)?;
    let orders = standing_orders(operator, bank)?;
    customers::start(bank);
    let tagged = bank
        .has(Ingredient::Tags)
        .then(|| tags::start(operator, bank))
        .transpose()?;
    let enabled = PROCEDURES.iter().filter(|(it, _)| bank.has(*it));
    let mut procedures = Vec::from_iter(enabled.map(|(_, it)| *it).chain([Procedure::Nothing]));
    procedures.sort_by_cached_key(|_| operator.random.bits());
    let scenes = SCENES.map(|(it, scene)| (it, scene, pick(&procedures, &mut operator.random)));
    for procedure in procedures {
        for (ingredient, scene, before) in scenes {
            if before == procedure && bank.has(ingredient) {
                operator.note(format!("SCENE: {ingredient:?}"));
                scene(operator, bank)?;
            }
        }
        operator.note(format!("ROUND: {procedure:?}"));
        round(operator, bank, procedure)?;
        expect_answers(operator, bank)?;
        expect_orders_to_run(operator, bank, &orders)?;
        purses::audit(operator, bank)?;
        if let Some(blob) = &tagged {
            tags::audit(operator, bank, blob)?;
        }
        if bank.has(Ingredient::Plain) {
            kiosks::expect_service(operator, bank)?;
        }
    }
    if bank.has(Ingredient::Plain) {
        kiosks::expect_construction(operator, bank)?;
        kiosks::end_a_grant(operator, bank)?;
    }
    close(operator, bank)?;
    purses::audit(operator, bank)
}

pub(super) fn open(operator: &mut Operator, mix: Ingredients) -> Step<Bank> {
    if !mix.has(Ingredient::Crashes) {
        operator.mute_noise();
    }
    clocks::set_all(operator, 0);
    if operator.protocol.is_byzantine() {
        byzantine::bootstrap(operator, None)?;
    } else {
        hosts::bootstrap(operator)?;
    }
    hosts::finalize_version(operator)?;
    let accounts = accounts::create(operator, &mix)?;
    let bank = Bank::new(operator, mix, accounts);
    if bank.has(Ingredient::Blobs) {
        operator.insist("creating blobs", || {
            Teller::new(&bank).ask::<()>(0, "prepare")
        })?;
    }
    if bank.has(Ingredient::Blocks) {
        purses::open(operator, &bank)?;
    }
    operator.await_health()?;
    Ok(bank)
}

/// Sets a periodic timer in the first accounts, and returns their coins.
fn standing_orders(operator: &mut Operator, bank: &Bank) -> Step<Vec<i64>> {
    let mut coins = Vec::new();
    for account in (0..IDLE - 1).filter(|_| bank.has(Ingredient::Timers)) {
        let mut route = vec![Hop(Way::Call, account), Hop(Way::Every, 2)];
        if bank.has(Ingredient::SlowTimers) {
            route.extend([Hop(Way::Linger, 1); 2]);
        }
        if bank.has(Ingredient::Nested) && !operator.random.one_in(3) {
            route.extend([Hop(Way::Linger, 1), Hop(Way::Call, IDLE - 1)]);
        }
        coins.push(Teller::new(bank).pay(&route)?);
        operator.pause(SECOND / 2);
    }
    Ok(coins)
}

fn round(operator: &mut Operator, bank: &Bank, procedure: Procedure) -> Step {
    let is_upgrade = procedure == Procedure::Upgrade;
    let waiter = (is_upgrade && bank.has(Ingredient::EditedCondition))
        .then(|| upgrade::await_second_version(bank));
    let mut tasks = Vec::new();
    for (ingredient, disturb) in DISTURBANCES {
        if bank.has(ingredient) && !operator.random.one_in(3) {
            let mut assistant = operator.assistant();
            tasks.push(bank.spawn(move |bank| {
                assistant.pause(SECOND * 4);
                disturb(&mut assistant, bank);
                Ok(())
            }));
        }
    }
    operator.pause(SECOND * 4);
    follow(operator, bank, procedure)?;
    operator.calm()?;
    // A stopping host refuses the calls that would wake a method's waiting call.
    let may_wait = bank.has(Ingredient::Nested) && bank.has(Ingredient::Waiting);
    if is_upgrade && tasks.is_empty() && !bank.has(Ingredient::Crashes) && !may_wait {
        upgrade::expect_no_interruption(operator, bank)?;
    }
    for task in tasks {
        task.join(operator, "a command of the operator")?;
    }
    operator.calm()?;
    if is_upgrade && !operator.protocol.is_byzantine() {
        upgrade::unblock(operator, bank);
    }
    repair(operator, bank)?;
    waiter.map_or(Ok(()), |it| {
        it.join(operator, "a call whose condition has become true")
    })
}

fn follow(operator: &mut Operator, bank: &Bank, procedure: Procedure) -> Step {
    match procedure {
        Procedure::Nothing => load::transient_faults(operator),
        Procedure::Upgrade => upgrade::upgrade(operator, bank),
        Procedure::Restore if operator.protocol.is_byzantine() => {
            let backup = folders::back_up_and_destroy(operator)?;
            byzantine::bootstrap(operator, Some(backup))?;
            hosts::finalize_version(operator)
        }
        Procedure::Restore => folders::restore(operator),
        Procedure::Restart => upgrade::restart_together(operator, bank),
        Procedure::ChangeHosts => {
            hosts::add(operator)?;
            operator.calm()?;
            hosts::remove(operator)
        }
        Procedure::Blackout => load::blackout(operator),
    }
}

/// Repeats the assistants' last commands, which may have failed or been undone by a restore.
fn repair(operator: &Operator, bank: &Bank) -> Step {
    if bank.has(Ingredient::Moves) {
        for account in &bank.accounts[..IDLE] {
            let set = || operator.cluster.set_tolerance(account.server, 1, 3);
            operator.insist("kernel tolerance", set)?;
        }
    }
    operator.await_health()?;
    if bank.has(Ingredient::ClockResets) {
        operator.insist("kernel reset-clock", || reset_clock(operator))?;
    }
    Ok(())
}

/// Waits for the calls that have begun so far.
fn await_calls(operator: &Operator, bank: &Bank) -> Step {
    let now = operator.cluster.elapsed();
    operator.insist("a call does not return", || {
        bank.history()
            .payments
            .iter()
            .try_for_each(|(coin, payment)| {
                let mut periods = payment.attempts.iter().map(|it| &it.period);
                match periods.any(|it| it.start <= now && it.end == Duration::MAX) {
                    true => Err(describe(*coin, payment, &Books::new())),
                    false => Ok(()),
                }
            })
    })
}

fn expect_answers(operator: &mut Operator, bank: &Bank) -> Step {
    await_calls(operator, bank)?;
    for account in 0..=IDLE {
        let assistant = operator.assistant();
        let task = bank.spawn(move |bank| {
            let pay = || Teller::new(bank).pay(&[Hop(Way::Call, account)]);
            assistant.insist("a new client", pay).map(drop)
        });
        task.join(operator, &format!("a new client of account{account}"))?;
    }
    Ok(())
}

fn expect_orders_to_run(operator: &Operator, bank: &Bank, coins: &[i64]) -> Step {
    let teller = Teller::new(bank);
    for (account, &coin) in coins.iter().enumerate() {
        let step = (coin, bank.with_payment(coin, |it| encode(&it.route[2..])));
        let mut before = None;
        operator.insist("a periodic timer", || {
            let entries = teller.entries(account)?;
            let runs = entries
                .iter()
                .filter(|it| (it.coin, it.route) == step)
                .count();
            match runs > *before.get_or_insert(runs) {
                true => Ok(()),
                false => Err(format!("it no longer runs in account{account}")),
            }
        })?;
    }
    Ok(())
}

/// Lets all coins come to rest, and audits the books.
pub(super) fn close(operator: &Operator, bank: &Bank) -> Step {
    let teller = Teller::new(bank);
    bank.set_traffic(Traffic::Admissions);
    await_calls(operator, bank)?;
    for account in 0..IDLE {
        operator.insist("cancelling a timer", || teller.ask::<()>(account, "close"))?;
    }
    // Every account admits the last coin.
    world::sleep(SECOND * 2);
    operator.insist("the servers do not come to rest", || is_at_rest(operator))?;
    bank.set_traffic(Traffic::Over);
    await_calls(operator, bank)?;
    let books = operator.insist("reading the books", || {
        let books = read_books(bank, &teller)?;
        is_at_rest(operator)?;
        let is_stable = books == read_books(bank, &teller)?;
        is_stable
            .then_some(books)
            .ok_or_else(|| "they keep changing".to_owned())
    })?;
    let mut history = bank.history().clone();
    history.restored = operator.clients.board().history.restored.clone();
    history.is_backup_torn = is_backup_torn(operator, bank)?;
    audit(&bank.accounts, &bank.mix, &history, &books)?;
    for entry in books.iter().flatten() {
        operator.count(match entry.outcome {
            Outcome::Receipt(..) | Outcome::Done => "hop succeeds",
            Outcome::Reentrant => "hop raises reentrant_call",
            Outcome::Withdrawn => "hop is withdrawn",
            Outcome::Unknown => "hop has an unknown outcome",
            _ => "hop fails",
        });
    }
    world::sleep(SECOND * 5);
    operator.cluster.check_agreement();
    Ok(())
}

/// Whether the restored backup has warned that it does not show one instant, for which it needs a reason.
fn is_backup_torn(operator: &Operator, bank: &Bank) -> Step<bool> {
    use Ingredient::{Byzantine, Crashes, FullDisks, Moves, Stops};
    let reasons = [Byzantine, Crashes, FullDisks, Moves, Stops];
    let is_torn = operator.clients.board().history.is_backup_torn;
    if is_torn && !reasons.iter().any(|it| bank.has(*it)) {
        return Err("backup: it is not consistent, although no host has failed"
            .to_owned()
            .into());
    }
    if bank.has(Ingredient::Restore) {
        operator.count(if is_torn {
            "backup is torn"
        } else {
            "backup is consistent"
        });
    }
    Ok(is_torn)
}

fn is_at_rest(operator: &Operator) -> Result<(), String> {
    let liars = Vec::from_iter(
        operator
            .cluster
            .liars()
            .into_iter()
            .map(|it| operator.cluster.id(it)),
    );
    for view in operator.status().servers {
        for (_, it) in view
            .replicas
            .iter()
            .filter(|(host, _)| !liars.contains(host))
        {
            let (timers, calls) = (
                it.timers,
                it.waiting_calls + u64::from(it.running.is_some()),
            );
            if timers + calls > 0 {
                return Err(format!(
                    "{} has {timers} timers and {calls} calls",
                    view.title()
                ));
            }
        }
    }
    Ok(())
}

fn read_books(bank: &Bank, teller: &Teller) -> Result<Books, String> {
    let mut stored = Vec::new();
    if bank.has(Ingredient::Blobs) {
        let coins = teller.ask::<Text>(0, "stored_coins")?.to_string();
        stored.extend(
            coins
                .split_whitespace()
                .enumerate()
                .map(|(position, coin)| Entry {
                    position,
                    coin: coin.parse().unwrap_or(0),
                    route: 0,
                    outcome: Outcome::Done,
                }),
        );
    }
    (0..=IDLE)
        .map(|it| teller.entries(it))
        .chain([Ok(stored)])
        .collect()
}
