//! The actions that assistants of the operator take in the middle of a round. Their commands may fail,
//! because anything else can be happening to the cluster.

use super::Bank;
use super::accounts::IDLE;
use super::books::Abandonment;
use super::ingredients::Ingredient;
use super::route::pick;
use crate::episodes::clocks::{HOUR, set_all};
use crate::operator::{Operator, SECOND};
use cmsl_runtime::kernel::commands::{self, AbandonMode, CommandError};
use cmsl_runtime::sim::Kind;
use cmsl_runtime::status::DiskSpace;
use cmsl_runtime::world;

type Disturbance = fn(&mut Operator, &Bank);

pub(super) const DISTURBANCES: [(Ingredient, Disturbance); 5] = [
    (Ingredient::Stops, stop_hosts),
    (Ingredient::Moves, move_replicas),
    (Ingredient::FullDisks, fill_disks),
    (Ingredient::ClockResets, step_clocks),
    (Ingredient::Abandon, abandon_methods),
];

fn stop_hosts(operator: &mut Operator, _: &Bank) {
    for machine in operator.shuffled().into_iter().take(2) {
        operator.inject(machine, Kind::Stop, SECOND);
        operator.pause(SECOND * 2);
    }
}

fn move_replicas(operator: &mut Operator, bank: &Bank) {
    let account = &bank.accounts[operator.random.below(IDLE as u64) as usize];
    for (tolerance, replicas) in [(0, pick(&[1, 2], &mut operator.random)), (1, 3)] {
        let said = operator
            .cluster
            .set_tolerance(account.server, tolerance, replicas);
        operator.note(format!(
            "{} gets {replicas} replicas: {said:?}",
            account.name
        ));
        operator.pause(SECOND * 3);
    }
}

/// Most disks fall below their reserve, and one may fill up.
fn fill_disks(operator: &mut Operator, _: &Bank) {
    let machines = operator.shuffled();
    for free_bytes in [1 << 20, 1 << 30] {
        operator.note(format!("most disks have {free_bytes} bytes free"));
        let space = DiskSpace {
            free_bytes,
            total_bytes: 2 << 30,
            reserve_bytes: 64 << 20,
            is_full: false,
        };
        for machine in &machines[1..] {
            operator.cluster.report_space(*machine, space);
        }
        if operator.random.one_in(3) {
            operator.inject(machines[0], Kind::FullDisk, SECOND);
        }
        operator.pause(SECOND * 4);
    }
}

fn step_clocks(operator: &mut Operator, _: &Bank) {
    for ahead in [HOUR, 0] {
        operator.note(format!("all clocks are {} h ahead", ahead / HOUR));
        set_all(operator, ahead);
        world::sleep(SECOND * 2);
    }
    let _ = reset_clock(operator);
}

pub(super) fn reset_clock(operator: &Operator) -> Result<String, String> {
    let said = commands::reset_clock(&operator.cluster.contact()?).map_err(|why| why.to_string());
    operator.note(format!("kernel reset-clock: {said:?}"));
    said
}

/// Abandons methods that would have finished. The manual forbids that if all replicas execute them.
fn abandon_methods(operator: &mut Operator, bank: &Bank) {
    for _ in 0..8 {
        let account = operator.random.below(IDLE as u64) as usize;
        if bank.accounts[account].is_executive() {
            let mode = pick(
                &[AbandonMode::Safe, AbandonMode::Force],
                &mut operator.random,
            );
            let _ = abandon(operator, bank, account, mode);
        }
        operator.pause(SECOND / 2);
    }
}

pub(super) fn abandon(
    operator: &Operator,
    bank: &Bank,
    account: usize,
    mode: AbandonMode,
) -> Result<String, String> {
    let begun = operator.cluster.elapsed();
    let said = commands::abandon(
        &operator.cluster.contact()?,
        &bank.accounts[account].name,
        mode,
    );
    if !matches!(said, Err(CommandError::NothingToAbandon { .. })) {
        operator.note(format!("kernel abandon account{account}: {said:?}"));
        operator.count("kernel abandon");
        let period = begun..operator.cluster.elapsed();
        bank.history()
            .abandonments
            .push(Abandonment { account, period });
    }
    said.map_err(|why| why.to_string())
}
