//! Deploys a Byzantine cluster.
//!
//! No host may admit another, so this machine acts as the operator. It runs `kernel configure` with
//! the operator key, which is never copied to a host, and must be able to reach the hosts' port.

use super::readiness::POLL_INTERVAL;
use super::{Deployment, Machine, Step};
use crate::failure::Failure;
use crate::operator::Operator;
use crate::say;
use cmsl_runtime::identity::Configuration;
use std::time::{Duration, Instant};

/// Time limit for a host to create its key, or to answer after a start.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Prints a step with the name of its subject, and takes it unless the run is dry.
type Report<'a> =
    &'a mut dyn FnMut(&str, &str, &dyn Fn() -> Result<(), Failure>) -> Result<(), Failure>;

impl Deployment {
    /// Like `execute`, for a Byzantine cluster.
    pub fn execute_byzantine(&self, operator: &Operator, is_dry: bool) -> Result<(), Failure> {
        self.check_data(true)?;
        let known = operator.trust()?.and_then(|it| it.configuration);
        let known = known.map(|it| it.configuration);
        self.check_hosts(operator, known.as_deref())?;
        let mut steps = 0;
        let mut step = |who: &str, what: &str, take: &dyn Fn() -> Result<(), Failure>| {
            steps += 1;
            say::note(who, what);
            if is_dry { Ok(()) } else { take() }
        };
        if !operator.key.exists() {
            let what = format!(
                "create the operator key {}; keep it safe",
                operator.key.display()
            );
            step("operator", &what, &|| operator.create_key())?;
        }
        for machine in self.machines.iter().filter(|it| !it.is_current()) {
            step(
                machine.remote.name(),
                &self.describe(machine, Step::Copy),
                &|| self.copy(machine),
            )?;
        }
        let (old, new): (Vec<&Machine>, Vec<&Machine>) =
            self.machines.iter().partition(|it| it.is_configured);
        for machine in old.iter().filter(|it| !it.is_running) {
            // The installed version finishes the methods that it has begun.
            let start = format!("systemctl restart {}", self.service.name());
            step(
                machine.remote.name(),
                &self.describe(machine, Step::Start),
                &|| match machine.version {
                    Some(_) => machine.remote.output(&start).map(drop),
                    None => self.install(machine, "run"),
                },
            )?;
        }
        // No configuration can be ordered while the installed version keeps failing.
        let (mut outdated, mut failed) = (Vec::new(), Vec::new());
        let mut restart = |machine: &Machine, step: Report<'_>| {
            let (name, what) = (machine.remote.name(), self.describe(machine, Step::Upgrade));
            // The service is paused, so one bad machine must not keep the others waiting.
            failed.extend(step(name, &what, &|| self.install(machine, "run")).err());
        };
        for machine in old.iter().filter(|it| !it.is_current()) {
            match is_dry || self.comes_up(machine) {
                true => outdated.push(machine),
                false => restart(machine, &mut step),
            }
        }
        for machine in &new {
            step(machine.remote.name(), "start a new host", &|| {
                self.start_new(machine, operator)
            })?;
        }
        // Only a host that was lost or replaced has a key that the first configuration lacks.
        let is_listed = |machine: &&Machine| {
            let line = self.introduction_now(machine).unwrap_or_default();
            let first = known.iter().filter(|it| it.epoch == 1);
            first
                .flat_map(|it| &it.hosts)
                .any(|it| line.ends_with(&it.key.to_string()))
        };
        let Some(known) = known.as_ref().filter(|_| !new.iter().any(is_listed)) else {
            step("operator", "bootstrap the cluster", &|| {
                self.bootstrap(operator)
            })?;
            return self.wait_for_all(is_dry);
        };
        let configure = || operator.configure_build();
        if !operator.has_build(known.build)? {
            step(
                "operator",
                "configure the new build; calls wait until the hosts have restarted",
                &configure,
            )?;
        } else if !is_dry {
            // This completes an interrupted command.
            configure()?;
        }
        outdated
            .into_iter()
            .for_each(|machine| restart(machine, &mut step));
        for machine in &new {
            step(
                "operator",
                &format!("replace the host {}", machine.host),
                &|| operator.replace(&self.introduction(machine)?),
            )?;
        }
        if steps == 0 {
            say::note("unchanged", "every machine already runs this version");
        }
        failed
            .into_iter()
            .next()
            .map_or_else(|| self.wait_for_all(is_dry), Err)
    }

    fn wait_for_all(&self, is_dry: bool) -> Result<(), Failure> {
        let mut machines = self.machines.iter().filter(|_| !is_dry);
        machines.try_for_each(|machine| self.wait(machine))
    }

    /// Waits until a host answers, and returns false if it keeps failing instead.
    fn comes_up(&self, machine: &Machine) -> bool {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self
            .health(machine)
            .is_ok_and(|it| it.is_alive(&machine.host))
        {
            if Instant::now() > deadline || !self.is_trying(machine) {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }

    /// Fails unless the key, the tolerance and the machines belong to one cluster.
    fn check_hosts(
        &self,
        operator: &Operator,
        known: Option<&Configuration>,
    ) -> Result<(), Failure> {
        let key = operator.key.display();
        let Some(known) = known else {
            return match self.machines.iter().find(|it| it.is_configured) {
                Some(machine) => Err(Failure::Usage(format!(
                    "{} already belongs to a cluster, but `{key}` is not that cluster's operator key",
                    machine.remote.name()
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
        if machine.has_data {
            return self.install(machine, "run");
        }
        let public = operator.public_key()?;
        let (tolerance, name, listen) =
            (operator.tolerance, &machine.host, self.arguments(machine));
        self.install(
            machine,
            &format!("init --byzantine {tolerance} --operator {public} --name {name} {listen}"),
        )?;
        self.introduction(machine)?;
        self.switch_to_run(machine)
    }

    fn bootstrap(&self, operator: &Operator) -> Result<(), Failure> {
        let hosts: Result<Vec<String>, Failure> = self
            .machines
            .iter()
            .map(|it| self.introduction(it))
            .collect();
        operator.bootstrap(&hosts?)
    }

    /// Waits until a host has a key, and returns its `NAME=ADDRESS/KEY`.
    fn introduction(&self, machine: &Machine) -> Result<String, Failure> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match self.introduction_now(machine) {
                Err(_) if Instant::now() < deadline && self.is_trying(machine) => {
                    std::thread::sleep(POLL_INTERVAL)
                }
                Err(why) => return Err(self.not_ready(machine, &why)),
                line => return line,
            }
        }
    }

    fn introduction_now(&self, machine: &Machine) -> Result<String, Failure> {
        let (program, data) = (
            self.service.executable(&machine.build.version),
            self.service.data(),
        );
        let line = machine
            .remote
            .output(&format!("{program} kernel introduce --data {data}"))?;
        // The machine chooses only its key.
        let key = line.trim().rsplit('/').next().unwrap_or_default();
        let key: String = key.chars().take_while(char::is_ascii_hexdigit).collect();
        Ok(format!("{}={}/{key}", machine.host, self.listens(machine)))
    }
}
