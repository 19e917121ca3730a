//! Upgrades the bank, and applies the manual's remedies to the servers that this blocks.

use super::accounts::IDLE;
use super::disturbances::abandon;
use super::ingredients::Ingredient;
use super::route::{Hop, Way};
use super::teller::Teller;
use super::{Bank, Task, Traffic};
use crate::episodes::byzantine::switch_to;
use crate::episodes::upgrades::restart;
use crate::operator::{Operator, SECOND, Step};
use crate::versions::Version;
use cmsl_runtime::kernel::commands::AbandonMode;
use cmsl_runtime::status::ReplicaStatus;
use cmsl_runtime::world;

/// Starts a client whose call waits for the second version.
pub(super) fn await_second_version(bank: &Bank) -> Task {
    bank.spawn(|bank| {
        while Teller::new(bank).pay(&[Hop(Way::Upgraded, IDLE)]).is_err() {
            world::sleep(SECOND);
        }
        Ok(())
    })
}

pub(super) fn upgrade(operator: &mut Operator, bank: &Bank) -> Step {
    if operator.protocol.is_byzantine() {
        // The hosts stop serving clients, and would wait forever for a method that waits for one.
        if bank.has(Ingredient::Nested) && bank.has(Ingredient::Waiting) {
            bank.set_traffic(Traffic::Admissions);
            for account in 0..IDLE {
                let admit = [Hop(Way::Call, account), Hop(Way::Admit, 0)];
                operator.insist("admitting", || Teller::new(bank).pay(&admit))?;
            }
        }
        switch_to(operator, Version::Second)?;
        bank.set_traffic(Traffic::Full);
        return Ok(());
    }
    operator.version = Version::Second;
    let members = operator.shuffled();
    match operator.random.below(3) {
        0 if bank.has(Ingredient::Crashes) => {
            members.iter().for_each(|it| operator.kill(*it));
            members
                .iter()
                .for_each(|it| operator.start(*it, Version::Second));
        }
        1 => restart_together(operator, bank)?,
        _ => {
            operator.maybe_start_noise();
            for machine in members {
                restart(operator, machine, Version::Second);
                operator.pause(SECOND);
                let _ = operator.within(SECOND * 10, || operator.is_ready(machine));
            }
        }
    }
    Ok(())
}

/// Stops all hosts gracefully at the same time, and starts them with the operator's version.
pub(super) fn restart_together(operator: &mut Operator, bank: &Bank) -> Step {
    let members = operator.shuffled();
    let stop = |&machine| {
        let assistant = operator.assistant();
        bank.spawn(move |_| {
            assistant.stop(machine);
            Ok(())
        })
    };
    for task in Vec::from_iter(members.iter().map(stop)) {
        task.join(operator, "a graceful stop")?;
    }
    members
        .iter()
        .for_each(|it| operator.start(*it, operator.version));
    Ok(())
}

/// Returns the accounts that have such a replica.
fn accounts_with(operator: &Operator, bank: &Bank, test: fn(&ReplicaStatus) -> bool) -> Vec<usize> {
    let (status, liars) = (operator.status(), operator.cluster.liars());
    let liars = Vec::from_iter(liars.into_iter().map(|it| operator.cluster.id(it)));
    let has_one = |account: &usize| {
        let view = status.server(bank.accounts[*account].server);
        let mut replicas = view.into_iter().flat_map(|it| &it.replicas);
        replicas.any(|(host, it)| test(it) && !liars.contains(host))
    };
    (0..=IDLE).filter(has_one).collect()
}

/// Checks that the graceful stops have let the methods of `executive` servers finish.
pub(super) fn expect_no_interruption(operator: &Operator, bank: &Bank) -> Step {
    world::sleep(SECOND * 3);
    let interrupted = accounts_with(operator, bank, |it| it.interrupted.is_some());
    match interrupted
        .iter()
        .find(|it| bank.accounts[**it].is_executive())
    {
        Some(it) => Err(format!("graceful stop: a method of account{it} was interrupted").into()),
        None => Ok(()),
    }
}

/// Abandons interrupted methods, or lets the first version finish them on one host at a time.
pub(super) fn unblock(operator: &mut Operator, bank: &Bank) {
    bank.set_traffic(Traffic::Admissions);
    for machine in operator.shuffled().repeat(3) {
        world::sleep(SECOND * 3);
        if accounts_with(operator, bank, |it| it.outdated || it.interrupted.is_some()).is_empty() {
            break;
        }
        let interrupted = accounts_with(operator, bank, |it| it.interrupted.is_some());
        let mut executive = interrupted
            .iter()
            .filter(|it| bank.accounts[**it].is_executive());
        if let Some(account) = executive.next().filter(|_| bank.has(Ingredient::Abandon)) {
            let _ = abandon(operator, bank, *account, AbandonMode::Force);
            continue;
        }
        operator.count("previous version unblocks a server");
        restart(operator, machine, Version::First);
        world::sleep(SECOND * 4);
        restart(operator, machine, Version::Second);
    }
    bank.set_traffic(Traffic::Full);
}
