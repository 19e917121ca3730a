//! `cmsl deploy --remove`: uninstalls the program. No data is deleted.

use super::readiness::{READY_TIMEOUT, Waiting};
use super::remote::quoted;
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;

impl Deployment {
    /// Uninstalls the service from all machines. If the cluster goes on without them, their replicas move
    /// to its other hosts first.
    pub fn remove(&self) -> Result<(), Failure> {
        let mut leaving = Vec::new();
        for machine in self.members() {
            let health = self.health(machine)?.ok();
            let stays = |host: &str| {
                !self.is_listed(host) && health.as_ref().is_some_and(|it| it.is_alive(host))
            };
            let has_others = health.as_ref().is_some_and(|it| it.hosts().any(stays));
            let is_byzantine = machine.data.as_ref().is_some_and(|it| it.is_byzantine);
            if has_others && is_byzantine {
                return Err(Failure::world_with_help(
                    "a Byzantine cluster cannot shrink, and --to leaves out some of its running hosts",
                    "list all machines to remove the cluster",
                ));
            }
            let hosts = machine.data.iter().flat_map(|data| &data.hosts);
            let (listed, others): (Vec<_>, Vec<_>) =
                hosts.cloned().partition(|it| self.is_listed(it));
            if has_others || health.is_some_and(|it| it.is_removed(&machine.host)) {
                leaving.push(machine);
            } else if listed.len() <= others.len() && !self.mode.is_confirmed {
                return Err(Failure::world_with_help(
                    format!(
                        "{} cannot leave its cluster, because it cannot reach {}",
                        machine.name(),
                        others.join(", ")
                    ),
                    "add --yes to uninstall the program anyway; if the cluster still runs, also use `kernel remove` there",
                ));
            }
        }
        for machine in self
            .machines
            .iter()
            .filter(|it| it.had_data() && !it.has_data())
        {
            let host = &machine.host;
            say::warning(format_args!(
                "{} has lost its data; if its cluster still runs, use `kernel remove {host}` there",
                machine.name()
            ));
        }
        for machine in &leaving {
            self.step(machine, "move its replicas to other hosts", || {
                self.retire(machine)
            })?;
        }
        for machine in &self.machines {
            if machine.unit.is_empty() && machine.copies.is_empty() {
                say::note(
                    "unchanged",
                    format_args!("the program is not installed on {}", machine.name()),
                );
                continue;
            }
            let has_left = leaving.iter().any(|it| it.host == machine.host);
            self.step(machine, "stop the host and uninstall the program", || {
                self.uninstall(machine, has_left)
            })?;
        }
        Ok(())
    }

    /// Removes a host from its cluster, and waits until it has left.
    fn retire(&self, machine: &Machine) -> Result<(), Failure> {
        // The other hosts stop answering a host that has left.
        let has_left = || {
            let health = self.health(machine)?;
            Ok::<_, Failure>(health.is_ok_and(|it| it.is_removed(&machine.host)))
        };
        if has_left()? {
            return Ok(());
        }
        if !machine.is_running {
            self.reinstall_previous(machine)?;
            self.comes_up(machine)?
                .map_err(|unready| unready.resumable())?;
        }
        if let Some(server) = self
            .health(machine)?
            .ok()
            .and_then(|it| it.pinned_to(&machine.host))
        {
            return Err(Failure::world_with_help(
                format!(
                    "{server} keeps its state only in memory, so `cmsl deploy` does not move it away from {}",
                    machine.name()
                ),
                "remove the host with `kernel remove`, or delete the server with `kernel delete`, first",
            ));
        }
        let words = format!("remove {}", quoted(&machine.host));
        machine.remote.output(&self.kernel(machine, &words))?;
        let mut waiting = Waiting::up_to(READY_TIMEOUT);
        while !has_left()? {
            if !waiting.goes_on(&format!(
                "{}: its replicas are moving to other hosts",
                machine.name()
            )) {
                return Err(Failure::world_with_help(
                    format!(
                        "the host on {} has not left the cluster yet",
                        machine.name()
                    ),
                    "`kernel status` shows the servers that it still has; run the same command again to resume",
                ));
            }
        }
        Ok(())
    }

    fn uninstall(&self, machine: &Machine, has_left: bool) -> Result<(), Failure> {
        let (unit, programs, data) = (
            self.service.unit_file(),
            self.service.programs(),
            self.service.data(),
        );
        self.stop(machine)?;
        if has_left {
            // The machine can then join again as a new host.
            self.set_data_aside(machine)?;
        } else if machine.has_data() {
            say::note(
                "kept",
                format_args!("the data of {} in {data}", machine.name()),
            );
        }
        let script = format!("rm -rf {unit} {programs} {data}.join && systemctl daemon-reload");
        machine.remote.output(&script).map(drop)
    }
}
