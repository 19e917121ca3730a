//! Waits until a host is up or ready, or until the cluster can do without it, and says what for.

use super::health::Health;
use super::remote::Answer;
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;
use std::time::{Duration, Instant};

/// Time limit for a host to become ready or safe to stop. Copying a large state is slow.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(600);
/// Time limit for a host to answer after a start, and for running hosts to elect their leaders.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Minimum interval between two lines about a wait, and the delay before the first.
const NOTE_INTERVAL: Duration = Duration::from_secs(3);
/// Number of restarts by systemd after which a host is considered unable to start.
const RESTARTS_MAX: u32 = 3;

/// A polling loop with a time limit.
pub(super) struct Waiting {
    deadline: Instant,
    /// The last line that was printed, and when.
    noted: (String, Instant),
}

impl Waiting {
    pub fn up_to(limit: Duration) -> Self {
        Self {
            deadline: Instant::now() + limit,
            noted: (String::new(), Instant::now()),
        }
    }

    /// Pauses before the next attempt. Returns false if the time is up.
    pub fn goes_on(&mut self, why: &str) -> bool {
        if self.noted.0 != why && self.noted.1.elapsed() > NOTE_INTERVAL {
            say::note("waiting", why);
            self.noted = (why.to_owned(), Instant::now());
        }
        std::thread::sleep(POLL_INTERVAL);
        Instant::now() < self.deadline
    }
}

/// A host that did not come up.
pub(super) struct Unready {
    pub what: String,
    /// Whether its process keeps exiting or its gateway is down, as opposed to being slow.
    pub keeps_failing: bool,
}

impl Unready {
    pub fn resumable(self) -> Failure {
        let help = "the remaining hosts were not changed; run the same command again to resume";
        Failure::world_with_help(self.what, help)
    }
}

impl Deployment {
    /// Queries the status of the cluster from `machine`. The inner error means that no host answered.
    pub(super) fn health(&self, machine: &Machine) -> Result<Result<Health, String>, Failure> {
        let status = machine
            .remote
            .attempt(&self.kernel(machine, "status --json"))?;
        Ok(status.and_then(|status| Health::read(&status)))
    }

    /// Returns the status according to a machine that reaches the directory, or else to any machine.
    pub(super) fn cluster_health(&self) -> Result<Option<Health>, Failure> {
        let mut any = None;
        for machine in &self.machines {
            match self.health(machine)? {
                Ok(health) if health.has_directory() => return Ok(Some(health)),
                Ok(health) => drop(any.get_or_insert(health)),
                Err(_) => {}
            }
        }
        Ok(any)
    }

    /// Returns the status once the `running` hosts have had time to elect their leaders.
    pub(super) fn settled_health(&self, running: &[&Machine]) -> Result<Option<Health>, Failure> {
        let mut waiting = Waiting::up_to(START_TIMEOUT);
        loop {
            let health = self.cluster_health()?;
            let why = health.as_ref().and_then(|it| it.unavailable(None));
            let may_change = !running.is_empty() && !self.mode.is_dry;
            if !why.is_some_and(|why| may_change && waiting.goes_on(&why)) {
                return Ok(health);
            }
        }
    }

    /// Waits until every server can stay available without this machine's host.
    pub(super) fn may_stop(&self, machine: &Machine) -> Result<(), Failure> {
        let mut waiting = Waiting::up_to(READY_TIMEOUT);
        loop {
            // If no host answers, there is no availability to preserve.
            let health = self.cluster_health()?;
            let Some((why, missing)) = health.as_ref().and_then(|it| it.needs(&machine.host))
            else {
                return Ok(());
            };
            let may_return = missing.is_empty() || missing.iter().any(|host| self.is_listed(host));
            if !(may_return && waiting.goes_on(&format!("{}: {why}", machine.name()))) {
                return Err(Failure::world_with_help(
                    format!("{} was not restarted: {why}", machine.name()),
                    "start the missing hosts, or list new machines in --to to replace them",
                ));
            }
        }
    }

    /// Checks that every durable server can still accept changes without this machine's host.
    pub(super) fn check_space_without(&self, machine: &Machine) -> Result<(), Failure> {
        let health = self.cluster_health()?;
        match health.and_then(|it| it.needs_space_of(&machine.host)) {
            None => Ok(()),
            Some(why) => Err(Failure::world_with_help(
                format!("{} was not restarted: {why}", machine.name()),
                "free disk space there, or lower the reserve with `--env CMSL_DISK_RESERVE_MIB=N`, \
                 and deploy again",
            )),
        }
    }

    /// Waits until the host is ready.
    pub(super) fn wait(&self, machine: &Machine) -> Result<(), Failure> {
        self.try_wait(machine)?.map_err(Unready::resumable)
    }

    pub(super) fn try_wait(&self, machine: &Machine) -> Result<Result<(), Unready>, Failure> {
        let ready = || {
            machine
                .remote
                .attempt(&self.kernel(machine, "status --ready"))
        };
        Ok(self.poll(machine, READY_TIMEOUT, ready)?.map(drop))
    }

    /// Checks the gateway of a host that has been restarted. The host runs without it, so an upgrade could
    /// otherwise take all gateways down, one by one.
    pub(super) fn check_gateway(&self, machine: &Machine) -> Result<(), Failure> {
        if !super::unit::has_option(&self.service.unit("run"), "--gateway") {
            return Ok(());
        }
        let health = self.health(machine)?.ok();
        match health
            .as_ref()
            .and_then(|it| it.gateway_failure(&machine.host))
        {
            None => Ok(()),
            Some(why) => Err(Failure::world_with_help(
                format!("the gateway on {} is down: {why}", machine.name()),
                "its replicas are running; remove the cause, and deploy again",
            )),
        }
    }

    /// Waits until the host answers, which it does even without a quorum.
    pub(super) fn comes_up(&self, machine: &Machine) -> Result<Result<(), Unready>, Failure> {
        let answers = || {
            let is_alive = self
                .health(machine)?
                .is_ok_and(|it| it.is_alive(&machine.host));
            Ok(is_alive
                .then(String::new)
                .ok_or_else(|| "its host does not answer".to_owned()))
        };
        Ok(self.poll(machine, START_TIMEOUT, answers)?.map(drop))
    }

    /// Repeats `ask` until it succeeds, the time is up, or the host keeps failing.
    pub(super) fn poll(
        &self,
        machine: &Machine,
        limit: Duration,
        ask: impl Fn() -> Result<Answer, Failure>,
    ) -> Result<Result<String, Unready>, Failure> {
        let (mut waiting, mut fewest) = (Waiting::up_to(limit), u32::MAX);
        loop {
            let why = match ask()? {
                Ok(answer) => return Ok(Ok(answer)),
                // The advice for lost data does not apply to a new host.
                Err(why) if !machine.has_data() && why.contains("contains no host data") => {
                    "the new host has not started".to_owned()
                }
                Err(why) => why.trim_start_matches("kernel status: ").to_owned(),
            };
            // Not every release of systemd resets the counter when the service is restarted.
            let restarts = self.restarts(machine)?;
            fewest = fewest.min(restarts);
            let keeps_failing = restarts - fewest >= RESTARTS_MAX;
            if keeps_failing || !waiting.goes_on(&format!("{}: {why}", machine.name())) {
                let (name, log) = (machine.name(), self.log(machine)?);
                let what = match keeps_failing {
                    true => format!("the host on {name} does not start; it reports:\n{log}"),
                    false => format!(
                        "the host on {name} did not become ready: {why}; it reports:\n{log}"
                    ),
                };
                return Ok(Err(Unready {
                    what,
                    keeps_failing,
                }));
            }
        }
    }

    /// Returns the last distinct lines that the host and `main` have written.
    pub(super) fn log(&self, machine: &Machine) -> Result<String, Failure> {
        let (name, program) = (self.service.name(), self.service.program());
        // The identifier excludes systemd's own lines about the restarts.
        let log = format!(
            "journalctl --unit {name} --identifier {program} --lines 8 --no-pager --output cat"
        );
        let log = machine.remote.attempt(&log)?.unwrap_or_default();
        let mut lines: Vec<&str> = Vec::new();
        for line in log.lines() {
            lines.retain(|earlier| *earlier != line);
            lines.push(line);
        }
        Ok(Vec::from_iter(lines.iter().map(|line| format!("  {line}"))).join("\n"))
    }

    fn restarts(&self, machine: &Machine) -> Result<u32, Failure> {
        let show = format!(
            "systemctl show --property NRestarts --value {}",
            self.service.name()
        );
        let restarts = machine.remote.attempt(&show)?.unwrap_or_default();
        Ok(restarts.trim().parse().unwrap_or(0))
    }
}
