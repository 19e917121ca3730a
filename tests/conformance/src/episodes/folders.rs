//! Episodes in which a host restarts without some of the data that it has acknowledged.

use crate::clients::JOURNAL;
use crate::operator::{Operator, SECOND, Step, Storage};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::sim::{Cluster, Invitation, Kind};
use cmsl_runtime::world;

/// A host restarts on an older copy of its data folder.
pub(super) fn stale_copy(operator: &mut Operator) -> Step {
    let machines = operator.machines_of(JOURNAL);
    let victim = machines[operator.random.below(machines.len() as u64) as usize];
    operator.note(format!("the folder of {} is copied", Cluster::name(victim)));
    let copy = operator.cluster.copy_folder(victim);
    let server = if operator.random.one_in(2) {
        JOURNAL.to_owned()
    } else {
        // The copy has no trace of this server.
        let name = operator.new_name(JOURNAL);
        let mut machines = operator.shuffled();
        machines.sort_by_key(|machine| *machine != victim);
        operator.create_on(machines, ("journal", &name), Storage::Durable)?;
        operator.clients.board().durable.push(name.clone());
        operator.await_health()?;
        name
    };
    forget(operator, victim, &server, |operator| {
        operator.note("its folder is replaced by the copy");
        operator.cluster.use_copy(victim, copy);
    });
    Ok(())
}

/// A host restarts without the folder of one replica, which must rejoin by itself.
pub(super) fn lost_replica(operator: &mut Operator) -> Step {
    let machines = operator.machines_of(JOURNAL);
    let victim = machines[operator.random.below(machines.len() as u64) as usize];
    let status = operator.status();
    let mut servers = status.servers.iter().map(|view| &view.about);
    let journal = servers.find(|about| about.name.as_deref() == Some(JOURNAL));
    let journal = journal
        .ok_or_else(|| "the journal is gone".to_owned())?
        .server;
    forget(operator, victim, JOURNAL, |operator| {
        operator.note("its replica of the journal is deleted");
        operator.cluster.erase_replica(victim, journal);
    });
    operator.calm()?;
    world::sleep(SECOND);
    // Other servers do not count: one that is still catching up may have its only copy on the victim.
    let has_rejoined = || operator.has_its_tolerance(JOURNAL);
    operator.insist("the replica to rejoin", has_rejoined)
}

/// All hosts lose their data some time after a backup, from which a new cluster is restored.
pub(crate) fn restore(operator: &mut Operator) -> Step {
    let backup = back_up_and_destroy(operator)?;
    let members = operator.shuffled();
    operator.note(format!(
        "the backup is restored on {}",
        Cluster::name(members[0])
    ));
    operator.cluster.restore(members[0], backup)?;
    operator.add_member(members[0]);
    operator.maybe_start_noise();
    members[1..]
        .iter()
        .try_for_each(|machine| operator.invite(*machine, Invitation::Add))
}

/// Restarts `victim` after `damage` has made it forget its latest votes.
///
/// If the server has a replica to spare, that replica misses the same commands, and afterwards the
/// others are unreachable for a while. A victim that voted again would then lose those commands.
fn forget(operator: &mut Operator, victim: HostId, server: &str, damage: impl FnOnce(&Operator)) {
    let mut others = operator.machines_of(server);
    others.retain(|machine| *machine != victim);
    let has_spare = operator
        .status()
        .servers
        .iter()
        .all(|view| view.about.hosts.len() > 2);
    let lagging = others.pop().filter(|_| has_spare);
    if let Some(lagging) = lagging {
        operator.kill(lagging);
    }
    world::sleep(SECOND * 3 / 2);
    operator.kill(victim);
    damage(operator);
    match lagging {
        Some(lagging) => {
            for machine in others {
                operator.inject(machine, Kind::Power, SECOND * 3);
            }
            operator.start(lagging, operator.version);
        }
        None => operator.maybe_start_noise(),
    }
    operator.start(victim, operator.version);
    world::sleep(SECOND * 3);
}

/// Takes a backup, and some time later destroys all hosts.
pub(crate) fn back_up_and_destroy(operator: &mut Operator) -> Step<MemoryBackup> {
    operator.maybe_start_noise();
    let (begun, backup) = super::backups::back_up(operator)?;
    operator.note(format!("the backup is complete: {:?}", backup.remarks()));
    operator.clients.board().history.is_backup_torn = !backup.is_consistent();
    operator.pause(SECOND * 2);
    operator.calm()?;
    operator.cluster.compare_states();
    let members = operator.shuffled();
    for machine in &members {
        operator.kill(*machine);
        operator.cluster.erase_folder(*machine);
    }
    // The last replies of the old cluster arrive.
    world::sleep(SECOND);
    operator.clients.board().history.restored = Some(begun..operator.cluster.elapsed());
    Ok(backup)
}
