//! Takes backups, and checks that they are recent.

use crate::clients::Workload;
use crate::operator::{Operator, SECOND, Step, Storage};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::kernel::backup::MemoryBackup;
use cmsl_runtime::protocol::{executive, logical};
use cmsl_runtime::sim::Kind;
use cmsl_runtime::status::ServerView;
use std::time::Duration;

/// Takes a backup, which must have every command that a replica had committed when it began.
/// Returns it with that time.
pub(super) fn back_up(operator: &Operator) -> Step<(Duration, MemoryBackup)> {
    let (begun, before, backup) = operator.insist("kernel backup", || {
        let (begun, before) = (operator.cluster.elapsed(), operator.cluster.status());
        let backup = MemoryBackup::take_with_blobs(&operator.cluster.contact()?);
        Ok((begun, before, backup.map_err(|why| why.to_string())?))
    })?;
    for ServerView { about, issued, .. } in before.servers {
        let (server, seconds) = (about.server, begun.as_secs_f64());
        if let Some(last) = last_command(&backup, server, about.protocol)
            && last < issued
        {
            return Err(format!(
                "backup: {server} ends at command {last}, but had committed {issued} at \
                 {seconds:.6} s"
            )
            .into());
        }
    }
    Ok((begun, backup))
}

/// A script for [`run_with`](crate::run_with). It takes many backups while faults make leaders and
/// members change. The clocks are perfect, so `now ()` may never be behind.
pub fn backups_during_faults(operator: &mut Operator) -> Step {
    operator.set_up(3, 3, Storage::Durable)?;
    let workload = Workload {
        thinking: SECOND / 50,
        padding_max: 0,
    };
    operator.start_clients(2, workload);
    for _ in 0..10 {
        // With slow disks, a new leader takes long to commit the commands of its predecessor.
        for machine in operator.shuffled() {
            operator.inject(machine, Kind::SlowDisk, SECOND);
        }
        operator.pause(SECOND / 2);
        let victim = operator.victim();
        operator.inject(victim, Kind::Reset, SECOND);
        back_up(operator)?;
        operator.calm()?;
    }
    operator.start_noise();
    for _ in 0..50 {
        operator.pause(SECOND / 10);
        back_up(operator)?;
    }
    operator.calm()?;
    operator.finish()
}

/// Returns `None` if the backup lacks the server, or has no log index to compare. For the other
/// protocols, only the history after a restore shows what a backup holds.
fn last_command(backup: &MemoryBackup, server: ServerId, protocol: Replication) -> Option<u64> {
    let part = backup.part(server)?;
    let log_index = match protocol {
        Replication::Executive => {
            executive::Backup::read_with_deltas(&part).map(|(it, _)| it.log_index())
        }
        Replication::Logical | Replication::Timed => {
            logical::Backup::read(&part).map(|it| it.log_index())
        }
        _ => return None,
    };
    Some(log_index.map_or(0, |it| it.0))
}
