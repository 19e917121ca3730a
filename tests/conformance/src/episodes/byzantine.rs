//! The episodes of a Byzantine cluster, in which one host usually lies throughout.

use super::folders::back_up_and_destroy;
use super::upgrades::abandon_interrupted;
use crate::operator::{OFFICE, Operator, SECOND, Step};
use crate::versions::Version;
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::kernel::commands::rollback::{Confirmation, rollback as roll_back};
use cmsl_runtime::sim::Cluster;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Starts a cluster that tolerates one host, with the fewest hosts possible or one more.
pub(crate) fn bootstrap(operator: &mut Operator, backup: Option<MemoryBackup>) -> Step {
    let hosts = operator.protocol.byzantine_hosts_min() + u16::from(operator.random.one_in(4));
    operator.members.clear();
    for machine in (0..hosts).map(HostId) {
        let program = operator.source.program(operator.version);
        operator.cluster.install(machine, program);
        operator.add_member(machine);
    }
    operator.cluster.init_byzantine(hosts, 1, backup)?;
    maybe_corrupt(operator);
    operator.await_health()
}

/// Turns a host into a liar, unless there already is one.
fn maybe_corrupt(operator: &mut Operator) {
    if operator.cluster.liars().is_empty() && !operator.random.one_in(8) {
        let machine = operator.shuffled()[0];
        operator.note(format!("{} begins to lie", Cluster::name(machine)));
        operator.cluster.corrupt(machine);
    }
}

pub(super) fn replace(operator: &mut Operator) -> Step {
    let machine = operator.victim();
    operator.kill(machine);
    operator.maybe_start_noise();
    operator.pause(SECOND * 2);
    replace_host(operator, machine)
}

fn replace_host(operator: &mut Operator, machine: HostId) -> Step {
    operator.note(format!(
        "kernel configure --replace {}",
        Cluster::name(machine)
    ));
    // The noise would restart the old host, or keep the new one from starting.
    operator.calm()?;
    let new = operator.cluster.introduce(machine);
    operator.add_member(machine);
    operator.maybe_start_noise();
    operator.insist("kernel configure --replace", || {
        operator.cluster.configure(Some(&new), None)
    })?;
    operator.calm()?;
    maybe_corrupt(operator);
    Ok(())
}

/// A host restarts from an old copy of its folder. It does not vote until it is replaced.
pub(super) fn stale_copy(operator: &mut Operator) -> Step {
    let machine = operator.victim();
    let copy = operator.cluster.copy_folder(machine);
    operator.pause(SECOND * 2);
    operator.kill(machine);
    operator.note("its folder is replaced by an old copy");
    operator.cluster.use_copy(machine, copy);
    operator.start(machine, operator.version);
    operator.maybe_start_noise();
    operator.pause(SECOND * 3);
    replace_host(operator, machine)
}

pub(super) fn upgrade(operator: &mut Operator) -> Step {
    if operator.version == Version::First && operator.random.one_in(3) {
        cancel_upgrade(operator)?;
    }
    switch_to(operator, Version::Second)
}

/// Goes back to the first version while the servers may still be switching to the second.
fn cancel_upgrade(operator: &mut Operator) -> Step {
    operator.maybe_start_noise();
    operator.note("kernel configure --program, and back again");
    let (cluster, has_returned) = (operator.cluster.clone(), Arc::new(AtomicBool::new(false)));
    let returns = Arc::clone(&has_returned);
    operator.cluster.spawn(OFFICE, move || {
        // The outcome does not matter, because the operator has given up on this command.
        let _ = cluster.configure(None, Some(Version::Second.program()));
        returns.store(true, Ordering::Relaxed);
    });
    operator.pause(SECOND / 4);
    operator.insist("kernel configure --program", || {
        // The first command may commit its configuration at any time until it returns.
        let is_final = has_returned.load(Ordering::Relaxed);
        let first = Version::First.program();
        operator.cluster.configure(None, Some(first))?;
        let pending = || "the first command has not returned".to_owned();
        is_final.then_some(()).ok_or_else(pending)
    })?;
    operator.count("upgrade is cancelled");
    operator.expect_recovery()
}

pub(crate) fn switch_to(operator: &mut Operator, version: Version) -> Step {
    operator.maybe_start_noise();
    operator.note(format!(
        "kernel configure --program, with version {version:?}"
    ));
    operator.insist("kernel configure --program", || {
        operator
            .cluster
            .configure(None, Some(operator.source.program(version)))
    })?;
    operator.calm()?;
    for machine in operator.shuffled() {
        operator.stop(machine);
        operator.start(machine, version);
        operator.pause(SECOND / 2);
    }
    operator.version = version;
    Ok(())
}

/// Returns to the first version, after an upgrade that has stored the new attribute.
pub(super) fn rollback(operator: &mut Operator) -> Step {
    if operator.version == Version::First {
        upgrade(operator)?;
        operator.expect_recovery()?;
    }
    switch_to(operator, Version::First)?;
    let said = operator.insist("kernel rollback", || {
        let (program, contact) = (Version::First.program(), operator.cluster.contact()?);
        abandon_interrupted(operator);
        roll_back(program, &contact, Confirmation::Given).map_err(|why| why.to_string())
    })?;
    operator.note(format!("kernel rollback: {said}"));
    Ok(())
}

/// Restores a backup on new hosts. The clients need new keys, and are started again.
pub(super) fn restore(operator: &mut Operator) -> Step {
    let backup = back_up_and_destroy(operator)?;
    bootstrap(operator, Some(backup))?;
    operator.clients.board().dismiss_all();
    super::start_old_clients(operator);
    Ok(())
}
