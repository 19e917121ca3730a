//! Starts, repairs and upgrades the existing hosts of an ordinary cluster.

use super::checks::has_earlier_release;
use super::health::Health;
use super::readiness::Unready;
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;

pub(super) const START: &str = "start the stopped host";
pub(super) const RESTART: &str = "restart the host with the new version";

type Failing<'a> = (&'a Machine, Unready);

impl Deployment {
    /// Starts all stopped hosts at once, because none can serve before a majority is up. Returns the
    /// machines whose hosts run, and those whose hosts keep failing.
    pub(super) fn start_stopped(&self) -> Result<(Vec<&Machine>, Vec<Failing<'_>>), Failure> {
        for machine in self.members().filter(|it| !it.is_running) {
            self.step(machine, START, || match has_earlier_release(machine) {
                true => self.install(machine, "run"),
                false => self.start(machine),
            })?;
        }
        let (mut running, mut failing) = (Vec::new(), Vec::new());
        for machine in self.members() {
            let is_skipped = self.mode.is_dry && !machine.is_running;
            match if is_skipped {
                Ok(())
            } else {
                self.comes_up(machine)?
            } {
                Ok(()) => running.push(machine),
                Err(unready) => failing.push((machine, unready)),
            }
        }
        Ok((running, failing))
    }

    /// Returns the failing machines, provided that restarting them with the new version is safe and may help.
    pub(super) fn repairable<'a>(
        &self,
        failing: Vec<Failing<'a>>,
    ) -> Result<Vec<&'a Machine>, Failure> {
        let (name, data) = (self.service.name(), self.service.data());
        let check = |(machine, unready): Failing<'a>| {
            let help = if machine.is_running && !unready.keeps_failing {
                // It may only be slow, and still be serving.
                format!("to restart it anyway, run `systemctl stop {name}` there and deploy again")
            } else if self.is_outdated(machine) {
                return Ok(machine);
            } else {
                format!(
                    "if its data is damaged, move {data} away and deploy again to replace the host"
                )
            };
            Err(Failure::world_with_help(unready.what, help))
        };
        failing.into_iter().map(check).collect()
    }

    /// Whether a member still has another version after [`Deployment::start_stopped`].
    pub(super) fn is_outdated(&self, machine: &Machine) -> bool {
        machine.version.is_some()
            && machine.had_data()
            && !machine.is_current()
            && !has_earlier_release(machine)
    }

    /// Installs the new version on the machines where the old one keeps failing.
    pub(super) fn repair(&self, failing: &[&Machine]) -> Result<(), Failure> {
        for machine in failing {
            let what = "restart the failing host with the new version";
            self.step(machine, what, || self.install(machine, "run"))?;
        }
        for machine in failing.iter().filter(|_| !self.mode.is_dry) {
            self.comes_up(machine)?
                .map_err(|unready| unready.resumable())?;
        }
        Ok(())
    }

    /// Restarts these hosts with the new version, one at a time. One that fails gets its old version back.
    pub(super) fn upgrade(
        &self,
        outdated: &[&Machine],
        before: Option<&Health>,
    ) -> Result<(), Failure> {
        for server in before
            .iter()
            .filter(|_| !outdated.is_empty())
            .flat_map(|it| it.in_memory())
        {
            say::warning(format_args!(
                "{server} keeps its state only in memory, and loses it in this upgrade"
            ));
        }
        // A resumed upgrade must not take one more gateway down.
        let upgraded = self
            .machines
            .iter()
            .filter(|it| it.is_current() && it.is_running);
        for machine in upgraded.filter(|_| !outdated.is_empty() && !self.mode.is_dry) {
            self.check_gateway(machine)?;
        }
        // A host that is short of disk space goes first, because the new version may lower its reserve.
        let mut outdated = outdated.to_vec();
        outdated.sort_by_key(|machine| !before.is_some_and(|it| it.is_short(&machine.host)));
        for machine in outdated {
            self.step(machine, RESTART, || {
                self.may_stop(machine)?;
                // The version that is being rolled back may be what fills the disks.
                if !self.mode.is_rollback {
                    self.check_space_without(machine)?;
                }
                self.install(machine, "run")?;
                // During a rollback, the servers that this version cannot read keep the host from being ready.
                let waited = match self.mode.is_rollback {
                    true => self.comes_up(machine)?,
                    false => self.try_wait(machine)?,
                };
                match waited {
                    // The host may have migrated data by now, so it keeps the new version.
                    Ok(()) => self.check_gateway(machine),
                    Err(unready) if unready.keeps_failing => {
                        Err(self.undo(&[machine], unready.what))
                    }
                    Err(unready) => Err(unready.resumable()),
                }
            })?;
        }
        match self.mode.is_rollback && !self.mode.is_dry {
            true => self.drop_unreadable_data(),
            false => Ok(()),
        }
    }

    /// Runs `kernel rollback`, which changes nothing without the user's confirmation.
    fn drop_unreadable_data(&self) -> Result<(), Failure> {
        let Some(machine) = self.machines.first() else {
            return Ok(());
        };
        let words = if self.mode.is_confirmed {
            "rollback --yes"
        } else {
            "rollback"
        };
        let report = machine.remote.output(&self.kernel(machine, words))?;
        if !self.mode.is_confirmed && report.contains("--yes") {
            return Err(Failure::world_with_help(
                report.trim_end(),
                "these servers are unavailable until you do so, or deploy the later version again",
            ));
        }
        say::note("rollback", report.trim_end());
        Ok(())
    }

    /// Returns the upgraded machines if their previous version is sure to read what the new one stores,
    /// and otherwise none.
    pub(super) fn undoable<'a>(
        &self,
        upgraded: &'a [&'a Machine],
        before: Option<&Health>,
    ) -> Result<&'a [&'a Machine], Failure> {
        if self.mode.is_dry || upgraded.len() < self.machines.len() {
            return Ok(&[]);
        }
        let both = before.zip(self.cluster_health()?);
        let is_same = both.is_some_and(|(before, now)| {
            upgraded
                .iter()
                .all(|it| before.program(&it.host) == now.program(&it.host))
        });
        Ok(if is_same { upgraded } else { &[] })
    }

    /// Puts the previous version back on these machines. Returns the failure to report for `what`.
    pub(super) fn undo(&self, machines: &[&Machine], what: String) -> Failure {
        let undone = machines.iter().rev().try_for_each(|machine| {
            self.step(machine, "roll back to the previous version", || {
                self.may_stop(machine)?;
                self.reinstall_previous(machine)?;
                self.wait(machine)
            })
        });
        let names = Vec::from_iter(machines.iter().map(|it| it.name())).join(", ");
        let help = match undone {
            Ok(()) => format!(
                "the previous version runs again on {names}; correct the problem and deploy again"
            ),
            Err(why) => format!("the rollback failed too: {why}"),
        };
        Failure::world_with_help(what, help)
    }
}
