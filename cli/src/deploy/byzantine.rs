//! Deploys a Byzantine cluster.
//!
//! No host may admit another, so this machine acts as the operator. It runs `kernel configure` with
//! the operator key, which is never copied to a host, and must be able to reach the hosts' port.

use super::checks::{begin_data_check, unreadable};
use super::readiness::START_TIMEOUT;
use super::upgrade::{RESTART, START};
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::operator::Operator;
use cmsl_runtime::identity::Configuration;

const OPERATOR: &str = "operator";

impl Deployment {
    /// Like `execute`, for a Byzantine cluster.
    pub fn execute_byzantine(&self, operator: &Operator) -> Result<(), Failure> {
        self.check_folders(true)?;
        let known = operator.trust()?.and_then(|it| it.configuration);
        let known = known.map(|it| it.configuration);
        self.check_hosts(operator, known.as_deref())?;
        self.warn_of_dropped_options();
        self.upload()?;
        self.check_release()?;
        let (old, new): (Vec<&Machine>, Vec<&Machine>) =
            self.machines.iter().partition(|it| it.is_configured());
        for machine in old.iter().filter(|it| !it.is_running) {
            self.step(machine, START, || self.start(machine))?;
        }
        let (mut running, mut failing) = (Vec::new(), Vec::new());
        for machine in old {
            match self.mode.is_dry || self.comes_up(machine)?.is_ok() {
                true => running.push(machine),
                false => failing.push(machine),
            }
        }
        if !new.is_empty() {
            self.check_ports(&running)?;
        }
        let is_new_build = known
            .as_ref()
            .map_or(Ok(false), |it| operator.has_build(it.build).map(|has| !has))?;
        let health = self.settled_health(&running)?;
        // Calls wait from the new configuration until enough hosts have been restarted.
        if let Some(health) = health.as_ref().filter(|_| is_new_build) {
            self.check_none_is_left_out(health)?;
        }
        if is_new_build && begin_data_check(health.as_ref()) {
            let summary = operator
                .verify()
                .map_err(|why| unreadable(&why.to_string(), "no host was stopped"))?;
            if self.report_rehearsal(&summary) {
                let file = operator.key.with_file_name(self.backup_name());
                let what = format!("save a backup as {}", file.display());
                self.step_of(OPERATOR, &what, || operator.back_up(&file))?;
            }
        }
        if !operator.key.exists() {
            let what = format!(
                "create the operator key {}; keep it safe",
                operator.key.display()
            );
            self.step_of(OPERATOR, &what, || operator.create_key())?;
        }
        // The service is paused, so one bad machine must not keep the others waiting.
        let restart = |machines: &[&Machine]| -> Vec<Failure> {
            let outdated = machines.iter().filter(|it| self.is_outdated(it));
            outdated
                .filter_map(|it| self.step(it, RESTART, || self.install(it, "run")).err())
                .collect()
        };
        // No configuration can be ordered while the installed version keeps failing.
        let mut failed = restart(&failing);
        for machine in &new {
            self.step(machine, "start a new host", || {
                self.start_new(machine, operator)
            })?;
        }
        if known
            .as_ref()
            .is_none_or(|known| self.awaits_first(known, &new))
        {
            self.step_of(OPERATOR, "bootstrap the cluster", || {
                self.configure_first(operator)
            })?;
            return self.verify(&[]);
        }
        if is_new_build {
            let what = "configure the new build; calls wait until the hosts have restarted";
            self.step_of(OPERATOR, what, || operator.configure_build())?;
        } else if !self.mode.is_dry {
            // This completes an interrupted command.
            operator.configure_build()?;
        }
        failed.extend(restart(&running));
        for machine in &new {
            let what = format!("replace the host {}", machine.host);
            self.step_of(OPERATOR, &what, || {
                operator.replace(&self.introduction(machine)?)
            })?;
        }
        failed
            .into_iter()
            .next()
            .map_or_else(|| self.verify(&[]), Err)
    }

    /// Whether one of the `new` hosts has yet to receive the first configuration. Only a host that was
    /// lost or replaced has a key that this configuration lacks.
    fn awaits_first(&self, known: &Configuration, new: &[&Machine]) -> bool {
        let is_listed = |machine: &&Machine| {
            let line = machine
                .remote
                .output(&self.kernel(machine, "introduce"))
                .unwrap_or_default();
            known
                .hosts
                .iter()
                .any(|it| line.trim().ends_with(&it.key.to_string()))
        };
        known.epoch == 1 && new.iter().any(is_listed)
    }

    /// Fails unless the key, the tolerance and the machines belong to one cluster.
    fn check_hosts(
        &self,
        operator: &Operator,
        known: Option<&Configuration>,
    ) -> Result<(), Failure> {
        let key = operator.key.display();
        let Some(known) = known else {
            return match self.machines.iter().find(|it| it.is_configured()) {
                Some(machine) => Err(Failure::Usage(format!(
                    "{} already belongs to a cluster, but `{key}` is not that cluster's operator key",
                    machine.name()
                ))),
                None => Ok(()),
            };
        };
        if known.tolerance != operator.tolerance {
            return Err(Failure::Usage(format!(
                "the cluster of `{key}` has `--byzantine {}`, which cannot be changed",
                known.tolerance
            )));
        }
        let names: Vec<&str> = known.hosts.iter().map(|host| host.name.as_str()).collect();
        match self
            .machines
            .iter()
            .find(|it| !names.contains(&it.host.as_str()))
        {
            Some(machine) => Err(Failure::world_with_help(
                format!(
                    "the cluster of `{key}` has no host named {}, only {}",
                    machine.host,
                    names.join(", ")
                ),
                "give a new machine the ssh name of the one that it replaces",
            )),
            None => Ok(()),
        }
    }

    /// Starts a host that waits for its configuration.
    fn start_new(&self, machine: &Machine, operator: &Operator) -> Result<(), Failure> {
        if machine.has_data() {
            return self.install(machine, "run");
        }
        let public = operator.public_key()?;
        let (tolerance, name, listen) = (
            operator.tolerance,
            &machine.host,
            Self::address_options(machine),
        );
        self.install(
            machine,
            &format!("init --byzantine {tolerance} --operator {public} --name {name} {listen}"),
        )?;
        self.introduction(machine)?;
        self.switch_to_run(machine)
    }

    fn configure_first(&self, operator: &Operator) -> Result<(), Failure> {
        let hosts: Result<Vec<String>, Failure> = self
            .machines
            .iter()
            .map(|it| self.introduction(it))
            .collect();
        operator.bootstrap(&hosts?)
    }

    /// Waits until a host has a key, and returns its `NAME=ADDRESS/KEY`.
    fn introduction(&self, machine: &Machine) -> Result<String, Failure> {
        let ask = || machine.remote.attempt(&self.kernel(machine, "introduce"));
        let line = self
            .poll(machine, START_TIMEOUT, ask)?
            .map_err(|unready| unready.resumable())?;
        // The machine chooses only its key.
        let key = line.trim().rsplit('/').next().unwrap_or_default();
        let key: String = key.chars().take_while(char::is_ascii_hexdigit).collect();
        Ok(format!("{}={}/{key}", machine.host, machine.at()))
    }
}
