//! The last phase of a deployment, which decides its exit status.

use super::health::Health;
use super::readiness::{READY_TIMEOUT, START_TIMEOUT, Waiting};
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;
use std::time::Duration;

/// Time for which `main` must run without a break.
const MAIN_UP: Duration = Duration::from_secs(5);
/// Number of exits after which `main` counts as failing.
const MAIN_EXITS_MAX: u64 = 3;
/// Time limit for `main`. It exceeds the longest pause between two of its starts.
const MAIN_TIMEOUT: Duration = Duration::from_secs(90);

impl Deployment {
    /// Checks that every server has its tolerance, every host is ready, and `main` stays up. If `main`
    /// does not, the `undoable` machines get their previous version back.
    pub(super) fn verify(&self, undoable: &[&Machine]) -> Result<(), Failure> {
        if !self.has_steps.get() {
            say::note("unchanged", "every machine already runs this version");
        }
        if self.mode.is_dry {
            return Ok(());
        }
        self.wait_for_tolerance()?;
        self.machines
            .iter()
            .try_for_each(|machine| self.wait(machine))?;
        for machine in &self.machines {
            self.check_gateway(machine)?;
        }
        self.wait_for_migrations()?;
        if !self.service.has_main() {
            return Ok(());
        }
        match self.main_failure()? {
            None => Ok(()),
            Some(what) if undoable.is_empty() => Err(Failure::world_with_help(
                what,
                "the hosts run, and keep restarting `main`; correct the program or its arguments, and deploy again",
            )),
            Some(what) => Err(self.undo(undoable, what)),
        }
    }

    fn wait_for_tolerance(&self) -> Result<(), Failure> {
        let (mut briefly, mut at_length) =
            (Waiting::up_to(START_TIMEOUT), Waiting::up_to(READY_TIMEOUT));
        loop {
            let health = self.cluster_health()?;
            let Some(why) = health
                .as_ref()
                .map_or(Some("no host answers".to_owned()), Health::shortfall)
            else {
                return Ok(());
            };
            let goes_on = match health.as_ref().is_some_and(Health::is_moving) {
                true => {
                    briefly = Waiting::up_to(START_TIMEOUT);
                    at_length.goes_on(&why)
                }
                false => briefly.goes_on(&why),
            };
            if !goes_on {
                return Err(Failure::world_with_help(
                    format!("the program is installed, but {why}"),
                    "`kernel status` shows the replicas; start the missing hosts, or list more machines in --to",
                ));
            }
        }
    }

    /// Waits until `main` has been running for a while. Returns the message if it keeps exiting instead.
    fn main_failure(&self) -> Result<Option<String>, Failure> {
        let mut waiting = Waiting::up_to(MAIN_TIMEOUT);
        // Earlier exits do not count: `main` may have failed only because hosts were missing.
        let mut fewest = u64::MAX;
        loop {
            let health = self.cluster_health()?;
            if health
                .as_ref()
                .is_some_and(|it| it.main_running() >= MAIN_UP)
            {
                return Ok(None);
            }
            let exits =
                |machine: &Machine| health.as_ref().map_or(0, |it| it.main_exits(&machine.host));
            let total = self.machines.iter().map(exits).sum();
            fewest = fewest.min(total);
            let why = format!(
                "`main` has not yet been running for {} s",
                MAIN_UP.as_secs()
            );
            if total - fewest < MAIN_EXITS_MAX && waiting.goes_on(&why) {
                continue;
            }
            let Some(machine) = self.machines.iter().max_by_key(|it| exits(it)) else {
                return Ok(None);
            };
            let (name, log) = (machine.name(), self.log(machine)?);
            if log.contains("Read-only file system") {
                say::help("`main` can write only to the folders that are given with --writable");
            }
            return Ok(Some(format!(
                "`main` does not stay up; {name} reports:\n{log}"
            )));
        }
    }
}
