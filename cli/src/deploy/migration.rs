//! The steps of a deployment whose program migrates the data: a backup before, and a wait afterwards.

use super::readiness::{READY_TIMEOUT, Waiting};
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;
use cmsl_runtime::schema::migration::REHEARSED;
use std::time::{SystemTime, UNIX_EPOCH};

impl Deployment {
    /// Prints what the output of `kernel verify` says about changes to the data. Returns whether migrations
    /// have run.
    pub(super) fn report_rehearsal(&self, summary: &str) -> bool {
        let warnings = summary
            .lines()
            .filter_map(|it| it.strip_prefix("warning: "));
        warnings.for_each(|it| say::warning(format_args!("{it}")));
        let rehearsed = summary.find(REHEARSED).map(|at| summary[at..].trim_end());
        rehearsed.inspect(|it| say::note("checked", it)).is_some()
    }

    /// Returns a file name that no earlier deployment has used. Its backup may be the only one without the
    /// migration.
    pub(super) fn backup_name(&self) -> String {
        let seconds = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |it| it.as_secs());
        format!("{}.before-upgrade-{seconds}.backup", self.service.program())
    }

    /// Saves a backup of the cluster beside the data folder of a machine.
    pub(super) fn back_up(&self, machine: &Machine) -> Result<(), Failure> {
        let folder = format!("{}.backups", self.service.data());
        let file = format!("{folder}/{}", self.backup_name());
        self.step(machine, &format!("save a backup as {file}"), || {
            let backup = self.kernel(machine, &format!("backup {file}"));
            match machine
                .remote
                .attempt(&format!("umask 077; mkdir -p {folder} && {backup}"))?
            {
                Ok(_) => Ok(()),
                Err(why) => Err(Failure::world_with_help(
                    format!("the backup before the upgrade failed:\n{why}"),
                    "no host was stopped; a backup is the only way back from a migration",
                )),
            }
        })
    }

    pub(super) fn wait_for_migrations(&self) -> Result<(), Failure> {
        let mut waiting = Waiting::up_to(READY_TIMEOUT);
        while let Some(health) = self.cluster_health()? {
            if let Some(what) = health.failed_migration() {
                let help = "correct the migration and deploy again; the other servers may have been migrated";
                return Err(Failure::world_with_help(what, help));
            }
            let Some(server) = health.unmigrated() else {
                break;
            };
            let why = format!("{server} has not finished its migration");
            if !waiting.goes_on(&why) {
                return Err(Failure::world_with_help(
                    format!("the program is installed, but {why}"),
                    "the hosts go on with it, and `kernel status` shows what it waits for",
                ));
            }
        }
        Ok(())
    }
}
