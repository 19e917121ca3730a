//! Waits until a host is ready, or until the cluster can do without it.

use super::health::Health;
use super::{Deployment, Machine};
use crate::failure::Failure;
use std::time::{Duration, Instant};

/// Time limit for a host to become ready or safe to stop. Copying a large state is slow.
const READY_TIMEOUT: Duration = Duration::from_secs(600);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Number of restarts by systemd after which a host is considered unable to start.
const RESTARTS_MAX: u32 = 3;

impl Deployment {
    /// Queries the status of the cluster from `machine`.
    pub(super) fn health(&self, machine: &Machine) -> Result<Health, Failure> {
        // Use the new executable: the installed one may be broken.
        let (program, data) = (
            self.service.executable(&machine.build.version),
            self.service.data(),
        );
        let status = machine
            .remote
            .output(&format!("{program} kernel status --json --data {data}"))?;
        Health::read(&status).map_err(|why| machine.remote.failed(&why))
    }

    /// Waits until every server can stay available without this machine's host.
    pub(super) fn may_stop(&self, machine: &Machine) -> Result<(), Failure> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            // If no machine responds, there is no availability to preserve.
            let mut answers = self.machines.iter().filter_map(|one| self.health(one).ok());
            let Some(why) = answers
                .next()
                .and_then(|health| health.needs(&machine.host))
            else {
                return Ok(());
            };
            if Instant::now() > deadline {
                return Err(Failure::world_with_help(
                    format!("{} was not upgraded: {why}", machine.remote.name()),
                    "start the other hosts first",
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the host is ready.
    pub(super) fn wait(&self, machine: &Machine) -> Result<(), Failure> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let (program, data) = (
                self.service.executable(&machine.build.version),
                self.service.data(),
            );
            let ready = format!("{program} kernel status --ready --data {data}");
            let Err(why) = machine.remote.output(&ready) else {
                return Ok(());
            };
            if Instant::now() > deadline || !self.is_trying(machine) {
                return Err(self.not_ready(machine, &why));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Describes a host that does not come up, with the end of its log or else with `why`.
    pub(super) fn not_ready(&self, machine: &Machine, why: &Failure) -> Failure {
        let (name, host) = (self.service.name(), machine.remote.name());
        let log = format!("journalctl --unit {name} --lines 3 --no-pager --output cat");
        let log = machine.remote.output(&log).unwrap_or_default();
        let why = Some(log.trim_end())
            .filter(|log| !log.is_empty())
            .map_or_else(|| why.to_string(), str::to_owned);
        Failure::world_with_help(
            format!("the host on {host} did not become ready; it reports:\n{why}"),
            "the remaining hosts were not changed; run the same command again to resume",
        )
    }

    /// Whether the host may still come up, that is, systemd has not restarted it too often.
    pub(super) fn is_trying(&self, machine: &Machine) -> bool {
        let show = format!(
            "systemctl show --property NRestarts --value {}",
            self.service.name()
        );
        let restarts = machine.remote.output(&show);
        let restarts = restarts
            .ok()
            .and_then(|text| text.trim().parse::<u32>().ok());
        restarts.is_none_or(|restarts| restarts < RESTARTS_MAX)
    }
}
