//! Installs or upgrades a program on several machines, over ssh. Each machine runs one host as a
//! systemd service, which a unit file defines.
//!
//! The steps are derived from the state found on the machines, so running the same command again
//! resumes an interrupted deployment. Machines are changed one at a time, and each host must be
//! ready before the next is touched.

mod byzantine;
mod health;
mod kubernetes;
mod machine;
mod readiness;
mod remote;
mod unit;

use crate::failure::Failure;
use crate::project::is_name;
use crate::say;
pub use kubernetes::Manifest;
use machine::{Build, Machine};
use remote::{Input, Remote};
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
pub use unit::Service;

/// The program's systemd service and the machines to run it on.
#[derive(Debug)]
pub struct Deployment {
    service: Service,
    port: u16,
    machines: Vec<Machine>,
}

/// One action on one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Copy the program to the machine.
    Copy,
    /// Bootstrap a new cluster.
    Bootstrap,
    /// Join the cluster through the machine with this index.
    Join(usize),
    /// Restart the running host with the new version.
    Upgrade,
    /// Start a stopped host.
    Start,
}

impl Deployment {
    /// Inspects the machines. `build` returns the executable for a `uname -m` architecture.
    pub fn find(
        service: Service,
        build: impl Fn(&str) -> Result<PathBuf, Failure>,
        to: &[String],
        (ssh, port): (&str, u16),
    ) -> Result<Self, Failure> {
        let mut machines: Vec<Machine> = Vec::new();
        let mut builds: BTreeMap<String, Build> = BTreeMap::new();
        for destination in to {
            let find = |architecture: &str| {
                if let Some(known) = builds.get(architecture) {
                    return Ok(known.clone());
                }
                let build = Build::of(build(architecture)?, &service)?;
                builds.insert(architecture.to_owned(), build.clone());
                Ok(build)
            };
            let machine = Machine::find(Remote::new(ssh, destination), &service, find)?;
            let same =
                |other: &&Machine| other.address == machine.address || other.host == machine.host;
            if let Some(other) = machines.iter().find(same) {
                return Err(Failure::Usage(format!(
                    "{} and {destination} have the same address or host name",
                    other.remote.name()
                )));
            }
            machines.push(machine);
        }
        Ok(Self {
            service,
            port,
            machines,
        })
    }

    /// If no machine has data now, returns one that had data before. Bootstrapping a new cluster in
    /// that situation would hide the loss.
    fn lost(&self) -> Option<&Machine> {
        let mut machines = self.machines.iter();
        let has_data = machines.clone().any(|machine| machine.has_data);
        machines.find(|machine| machine.had_data && !has_data)
    }

    /// Returns the steps in order, each with the index of its machine.
    fn steps(&self) -> Vec<(usize, Step)> {
        let machines = || self.machines.iter().enumerate();
        let copies = machines().filter(|(_, machine)| !machine.is_current());
        let mut steps: Vec<_> = copies.map(|(at, _)| (at, Step::Copy)).collect();
        // Start the existing hosts first, because a new host can only join a running cluster.
        for (at, machine) in machines().filter(|(_, machine)| machine.has_data) {
            if !machine.is_running {
                steps.push((at, Step::Start));
            } else if !machine.is_current() {
                steps.push((at, Step::Upgrade));
            }
        }
        let first = machines().find(|(_, machine)| machine.has_data);
        let first = first.map_or_else(
            || {
                steps.push((0, Step::Bootstrap));
                0
            },
            |(at, _)| at,
        );
        let new = machines().filter(|(at, machine)| !machine.has_data && *at != first);
        steps.extend(new.map(|(at, _)| (at, Step::Join(first))));
        steps
    }

    /// Fails if the data is lost, or belongs to the other kind of cluster.
    fn check_data(&self, is_byzantine: bool) -> Result<(), Failure> {
        let is_other = |it: &&Machine| it.has_data && it.is_byzantine != is_byzantine;
        if let Some(name) = self
            .machines
            .iter()
            .find(is_other)
            .map(|it| it.remote.name())
        {
            return Err(Failure::Usage(match is_byzantine {
                true => {
                    format!("{name} belongs to an ordinary cluster, which cannot become Byzantine")
                }
                false => {
                    format!("{name} belongs to a Byzantine cluster; pass `--byzantine` and `--key`")
                }
            }));
        }
        if let Some(machine) = self.lost() {
            let (name, data) = (machine.remote.name(), self.service.data());
            return Err(Failure::world_with_help(
                format!("{name} ran a host before, but no machine has data in {data} now"),
                format!(
                    "mount the disks, or add the machines that have the data to --to; to start \
                     over without the data, remove {} on each machine",
                    self.service.unit_file()
                ),
            ));
        }
        Ok(())
    }

    /// Prints each step, and executes it unless `is_dry`.
    pub fn execute(&self, is_dry: bool) -> Result<(), Failure> {
        self.check_data(false)?;
        let steps = self.steps();
        for (at, step) in &steps {
            let Some(machine) = self.machines.get(*at) else {
                continue;
            };
            say::note(machine.remote.name(), self.describe(machine, *step));
            if !is_dry {
                self.take(machine, *step)?;
            }
        }
        if steps.is_empty() {
            say::note("unchanged", "every machine already runs this version");
        }
        Ok(())
    }

    /// Returns the addresses of the hosts, in the format of `CMSL_CLUSTER`.
    pub fn cluster(&self) -> String {
        let machines = self.machines.iter();
        let addresses: Vec<String> = machines.map(|machine| self.listens(machine)).collect();
        addresses.join(",")
    }

    fn listens(&self, machine: &Machine) -> String {
        if machine.address.contains(':') {
            format!("[{}]:{}", machine.address, self.port)
        } else {
            format!("{}:{}", machine.address, self.port)
        }
    }

    fn describe(&self, machine: &Machine, step: Step) -> String {
        let program = self.service.executable(&machine.build.version);
        match step {
            Step::Copy => format!("copy the program to {program}"),
            Step::Bootstrap => "bootstrap the cluster".to_owned(),
            Step::Join(by) => {
                let by = self.machines.get(by).map_or("?", |by| by.remote.name());
                format!("join the cluster of {by}")
            }
            Step::Upgrade => "restart the host with the new version".to_owned(),
            Step::Start => "start the stopped host".to_owned(),
        }
    }

    fn take(&self, machine: &Machine, step: Step) -> Result<(), Failure> {
        match step {
            Step::Copy => self.copy(machine),
            Step::Bootstrap => {
                let (listen, host) = (self.arguments(machine), &machine.host);
                self.install(machine, &format!("init --name {host} {listen}"))?;
                self.wait(machine)?;
                self.switch_to_run(machine)
            }
            Step::Join(by) => {
                let by = self.machines.get(by).unwrap_or(machine);
                self.join(machine, by)
            }
            Step::Upgrade => {
                self.may_stop(machine)?;
                self.install(machine, "run")?;
                self.wait(machine)
            }
            Step::Start => {
                self.install(machine, "run")?;
                self.wait(machine)
            }
        }
    }

    fn arguments(&self, machine: &Machine) -> String {
        let any = if machine.address.contains(':') {
            "[::]"
        } else {
            "0.0.0.0"
        };
        format!(
            "--listen {any}:{} --address {}",
            self.port,
            self.listens(machine)
        )
    }

    fn copy(&self, machine: &Machine) -> Result<(), Failure> {
        let executable = machine.build.executable.as_path();
        let program = self.service.executable(&machine.build.version);
        let length = std::fs::metadata(executable).map(|file| file.len());
        let length = length.map_err(|why| Failure::file("read", executable, &why))?;
        let script = format!(
            "set -eu
             mkdir -p \"$(dirname {program})\"
             cat > {program}.new
             test \"$(wc -c < {program}.new)\" -eq {length} || {{ echo 'the upload is incomplete' >&2; exit 1; }}
             chmod 755 {program}.new
             {program}.new kernel --help > /dev/null
             mv {program}.new {program}"
        );
        machine.remote.run(&script, &Input::File(executable))?;
        Ok(())
    }

    /// Activates the new version, writes a unit file that runs `kernel` with `arguments`, and
    /// restarts the service.
    fn install(&self, machine: &Machine, arguments: &str) -> Result<(), Failure> {
        let service = &self.service;
        let (name, data, programs) = (service.name(), service.data(), service.programs());
        let owner = service.user();
        let version = &machine.build.version;
        let script = format!(
            "set -eu
             {user}
             mkdir -p {data}
             chown {owner}: {data}
             chmod 700 {data}
             # Keep only this version and the previous one.
             before=$(readlink {programs}/current || true)
             ln -sfn {version} {programs}/current
             for one in $(ls {programs}); do
                 case $one in current|{version}|$before) ;; *) rm -r {programs}/$one ;; esac
             done
             {write}
             systemctl daemon-reload
             systemctl enable --quiet {name}
             systemctl restart {name}",
            user = service.make_user(),
            write = self.write_unit()
        );
        let unit = service.unit(arguments);
        machine.remote.run(&script, &Input::Text(&unit))?;
        Ok(())
    }

    fn write_unit(&self) -> String {
        let file = self.service.unit_file();
        format!("cat > {file}.new && mv {file}.new {file}")
    }

    /// Rewrites the unit file to use `kernel run` instead of `kernel init` or `kernel join`, so
    /// that later starts use the existing data folder.
    fn switch_to_run(&self, machine: &Machine) -> Result<(), Failure> {
        let script = format!("{} && systemctl daemon-reload", self.write_unit());
        let unit = self.service.unit("run");
        machine.remote.run(&script, &Input::Text(&unit))?;
        Ok(())
    }

    fn join(&self, machine: &Machine, by: &Machine) -> Result<(), Failure> {
        let (data, owner) = (self.service.data(), self.service.user());
        let (program, host) = (self.service.executable(&by.build.version), &machine.host);
        let health = self.health(by)?;
        if health.is_alive(host) {
            return Err(Failure::world_with_help(
                format!(
                    "{} has no data, but the cluster already has a live host named {host}",
                    machine.remote.name()
                ),
                "refer to the machine by another name",
            ));
        }
        let replaces = if health.knows(host) {
            format!(" --replaces {host}")
        } else {
            String::new()
        };
        let invitation = by.remote.output(&format!(
            "{program} kernel invite {host}{replaces} --data {data}"
        ))?;
        let file = format!("{data}.join");
        let script = format!(
            "set -eu
             {user}
             mkdir -p \"$(dirname {data})\"
             umask 077
             cat > {file}
             chown {owner}: {file}
             chmod 600 {file}",
            user = self.service.make_user()
        );
        machine.remote.run(&script, &Input::Text(&invitation))?;
        self.install(machine, &format!("join {file} {}", self.arguments(machine)))?;
        self.wait(machine)?;
        self.switch_to_run(machine)?;
        machine.remote.output(&format!("rm {file}"))?;
        Ok(())
    }

    /// Admits a client to the cluster and writes its key to `file`.
    pub fn admit_client(&self, file: &Path) -> Result<(), Failure> {
        let Some(machine) = self.machines.first() else {
            return Ok(());
        };
        let (program, data) = (
            self.service.executable(&machine.build.version),
            self.service.data(),
        );
        write_client_key(file, |name| {
            machine.remote.output(&format!(
                "{program} kernel invite --client {name} --data {data}"
            ))
        })
    }
}

/// Writes the key that `invite` returns for the client that is named after `file`.
pub fn write_client_key(
    file: &Path,
    invite: impl FnOnce(&str) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    if !is_name(&name) {
        return Err(Failure::Usage(format!(
            "`{}`: the file name becomes the client's name in the cluster, so it may contain \
                 only letters, digits, `-` and `_`",
            file.display()
        )));
    }
    let key = invite(&name)?;
    let written = OpenOptions::new()
        .create_new(true)
        .write(true)
        .mode(0o600)
        .open(file)
        .and_then(|mut file| file.write_all(key.as_bytes()));
    written.map_err(|why| Failure::file("write", file, &why))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a deployment from `(installed version, has data, is running)` for each machine.
    fn found(machines: &[(Option<&str>, bool, bool)]) -> Deployment {
        let machine =
            |(at, (version, has_data, is_running)): (usize, &(Option<&str>, bool, bool))| Machine {
                remote: Remote::new("ssh", &format!("h{at}")),
                address: format!("10.0.0.{at}"),
                host: format!("h{at}"),
                build: Build {
                    executable: PathBuf::new(),
                    version: "new".to_owned(),
                },
                version: version.map(str::to_owned),
                has_data: *has_data,
                had_data: *is_running,
                is_running: *is_running,
                is_byzantine: false,
                is_configured: false,
            };
        Deployment {
            service: Service::of("auction", None, None),
            port: 4000,
            machines: machines.iter().enumerate().map(machine).collect(),
        }
    }

    #[test]
    fn steps_are_derived_from_the_state_of_the_machines() {
        use Step::{Bootstrap, Copy, Join, Start, Upgrade};
        let (empty, old, new) = (
            (None, false, false),
            (Some("old"), true, true),
            (Some("new"), true, true),
        );
        let all = [(0, Copy), (1, Copy), (2, Copy)];
        let founded = [(0, Bootstrap), (1, Join(0)), (2, Join(0))];
        assert_eq!(found(&[empty; 3]).steps(), [all, founded].concat());
        let upgraded = [(0, Upgrade), (1, Upgrade), (2, Upgrade)];
        assert_eq!(found(&[old; 3]).steps(), [all, upgraded].concat());
        assert_eq!(found(&[new; 3]).steps(), []);
        // One machine is upgraded, one is down, and one is new or has lost its disk.
        let stopped = (Some("new"), true, false);
        let steps = [(2, Copy), (1, Start), (2, Join(0))];
        assert_eq!(found(&[new, stopped, empty]).steps(), steps);
        // The deployment was interrupted after the copy.
        let copied = (Some("new"), false, false);
        assert_eq!(found(&[copied, new]).steps(), [(0, Join(1))]);
    }

    #[test]
    fn no_cluster_is_bootstrapped_after_all_data_is_lost() {
        let (gone, there) = ((Some("new"), false, true), (Some("new"), true, true));
        assert!(found(&[gone, gone]).lost().is_some());
        assert!(found(&[gone, there]).lost().is_none());
        assert!(found(&[(None, false, false)]).lost().is_none());
    }
}
