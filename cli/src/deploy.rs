//! Installs or upgrades a program on several machines, over ssh. Each machine runs one host as a
//! systemd service, which a unit file defines.
//!
//! A deployment has three phases. It *checks* everything that it can before it stops a host. It *acts*
//! on one machine at a time, and each host must be ready before the next is touched. Finally it
//! *verifies* the service. The steps are derived from the state found on the machines, so running the
//! same command again resumes an interrupted deployment.

mod byzantine;
mod checks;
mod gateway;
mod health;
mod install;
mod joining;
mod kubernetes;
mod machine;
mod migration;
mod monitoring;
mod process;
mod readiness;
mod remote;
mod remove;
mod restore;
mod saved;
mod unit;
mod upgrade;
mod verify;

use crate::failure::Failure;
use crate::say;
pub use gateway::GatewayOptions;
pub use joining::{client_name, write_client_key};
pub use kubernetes::{Manifest, Scheme};
use machine::{Build, Machine};
pub use monitoring::MonitoringOptions;
pub use process::ProcessOptions;
pub use saved::Saved;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
pub use unit::Service;

/// The port of the hosts of a new cluster.
pub const PORT: u16 = 4000;

/// The program's systemd service and the machines to run it on.
#[derive(Debug)]
pub struct Deployment {
    service: Service,
    machines: Vec<Machine>,
    mode: Mode,
    /// Whether any step has been announced.
    has_steps: Cell<bool>,
}

/// The options that apply to one run only.
#[derive(Debug, Clone, Copy)]
pub struct Mode {
    /// Whether to only print the steps.
    pub is_dry: bool,
    /// Whether the program is an earlier version, which may be unable to read the data.
    pub is_rollback: bool,
    /// Whether the user agrees that a rollback drops data, a restore replaces it, or a removal
    /// goes ahead without the cluster.
    pub is_confirmed: bool,
    /// Whether a restore keeps the gateway's tokens.
    pub keeps_tokens: bool,
}

impl Deployment {
    /// Connects to the machines and inspects them. Without `port`, existing hosts keep theirs.
    pub fn find(
        service: Service,
        to: &[String],
        ssh: &str,
        port: Option<u16>,
        mode: Mode,
    ) -> Result<Self, Failure> {
        let find = |target: &String| Machine::find(target, ssh, port.unwrap_or(PORT), &service);
        let mut machines = to.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        checks::adopt_addresses(&mut machines, port)?;
        Ok(Self {
            service,
            machines,
            mode,
            has_steps: Cell::new(false),
        })
    }

    /// Gets the executable for each machine. `build` returns it for a `uname -m` architecture.
    pub fn build(
        &mut self,
        build: impl Fn(&str) -> Result<PathBuf, Failure>,
    ) -> Result<(), Failure> {
        let mut builds: BTreeMap<String, Build> = BTreeMap::new();
        for machine in &mut self.machines {
            machine.build = match builds.get(&machine.architecture) {
                Some(known) => known.clone(),
                None => Build::of(build(&machine.architecture)?, &self.service)?,
            };
            builds.insert(machine.architecture.clone(), machine.build.clone());
            // The installed executable may be broken, so questions go to the new one.
            machine.tool =
                match self.mode.is_dry && !machine.copies.contains(&machine.build.version) {
                    true => self.service.trial_executable(),
                    false => self.service.executable(&machine.build.version),
                };
        }
        Ok(())
    }

    /// Bootstraps, repairs, extends or upgrades an ordinary cluster.
    pub fn execute(&self) -> Result<(), Failure> {
        self.check_folders(false)?;
        self.warn_of_dropped_options();
        self.upload()?;
        self.check_release()?;
        let Some(first) = self.machines.first() else {
            return Ok(());
        };
        if self.members().next().is_none() {
            self.check_ports(&[])?;
            self.step(first, "bootstrap the cluster", || self.bootstrap(first))?;
            return self.grow_from(first).and_then(|()| self.verify(&[]));
        }
        let (mut running, mut failing) = self.start_stopped()?;
        let health = self.settled_health(&running)?;
        let joins = self.plan_joins(health.as_ref())?;
        let stays = |machine: &Machine| joins.iter().all(|(new, _)| new.host != machine.host);
        running.retain(|machine| stays(machine));
        failing.retain(|(machine, _)| stays(machine));
        let failing = self.repairable(failing)?;
        let outdated: Vec<&Machine> = running
            .iter()
            .copied()
            .filter(|it| self.is_outdated(it))
            .collect();
        if !(joins.is_empty() && outdated.is_empty() && failing.is_empty()) {
            self.check_ports(&running)?;
            self.check_data(&[&running[..], &failing].concat(), health.as_ref())?;
        }
        // The cluster gets its tolerance back first, because an upgrade needs it.
        self.repair(&failing)?;
        for (machine, replaces) in &joins {
            let by = running.iter().chain(&failing).next().unwrap_or(&first);
            self.join(machine, by, replaces.as_deref())?;
        }
        self.upgrade(&outdated, health.as_ref())?;
        let undoable = self.undoable(&outdated, health.as_ref())?;
        self.verify(undoable)
    }

    /// Returns the addresses of the hosts, in the format of `CMSL_CLUSTER`.
    pub fn cluster(&self) -> String {
        Vec::from_iter(self.machines.iter().map(Machine::at)).join(",")
    }

    /// Returns the machines that had a data folder at the start.
    fn members(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.has_data())
    }

    fn is_listed(&self, host: &str) -> bool {
        self.machines.iter().any(|machine| machine.host == host)
    }

    /// Prints a step, and takes it unless the run is dry.
    fn step(
        &self,
        machine: &Machine,
        what: &str,
        take: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.step_of(machine.name(), what, take)
    }

    fn step_of(
        &self,
        who: &str,
        what: &str,
        take: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.has_steps.set(true);
        say::note(who, what);
        if self.mode.is_dry { Ok(()) } else { take() }
    }

    /// Returns the shell command for `kernel WORDS` with the machine's data folder.
    fn kernel(&self, machine: &Machine, words: &str) -> String {
        format!(
            "{} kernel {words} --data {}",
            machine.tool,
            self.service.data()
        )
    }
}

impl Drop for Deployment {
    fn drop(&mut self) {
        let trial = self.service.trial_executable();
        for machine in self.machines.iter().filter(|it| it.tool == trial) {
            let _ = machine
                .remote
                .attempt(&format!("rm -f {trial} {trial}.new"));
        }
    }
}
