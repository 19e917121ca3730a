//! Adds hosts and clients to an ordinary cluster.

use super::health::Health;
use super::remote::{Input, quoted};
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::project::is_name;
use crate::say;
use cmsl_runtime::identity::read_key_file;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// A machine that needs a new host, and the lost host that it replaces.
type Join<'a> = (&'a Machine, Option<String>);

impl Deployment {
    /// Compares the machines with the hosts of the cluster. Fails if a host would be left behind.
    pub(super) fn plan_joins(&self, health: Option<&Health>) -> Result<Vec<Join<'_>>, Failure> {
        let Some(health) = health else {
            let new = self.machines.iter().filter(|it| !it.has_data());
            return Ok(new
                .map(|it| (it, it.had_data().then(|| it.host.clone())))
                .collect());
        };
        self.check_none_is_left_out(health)?;
        // Only the directory can tell that a host was removed or replaced.
        let is_out =
            |it: &Machine| it.had_data() && health.has_directory() && !health.knows(&it.host);
        let new = self
            .machines
            .iter()
            .filter(|it| !it.has_data() || is_out(it));
        let mut lost = health.hosts().filter(|host| !self.is_listed(host));
        let mut joins = Vec::new();
        for machine in new {
            let (name, host) = (machine.name(), machine.host.as_str());
            if health.is_alive(host) {
                return Err(Failure::world_with_help(
                    format!(
                        "{name} has no data, but the cluster already has a live host named {host}"
                    ),
                    "refer to the machine by another name",
                ));
            }
            let replaces = Some(host)
                .filter(|host| health.knows(host))
                .or_else(|| lost.next());
            if let Some((old, why)) =
                replaces.and_then(|old| Some((old, health.unavailable(Some(old))?)))
            {
                return Err(Failure::world_with_help(
                    format!("{name} cannot replace the host {old}: {why}"),
                    "bring back the missing machines or their disks; if the data is lost, use --restore \
                     FILE, or give a single server up with `kernel delete`",
                ));
            }
            joins.push((machine, replaces.map(str::to_owned)));
        }
        for host in lost {
            say::warning(format_args!(
                "the host {host} is down and not in --to; list a new machine to replace it"
            ));
        }
        Ok(joins)
    }

    pub(super) fn check_none_is_left_out(&self, health: &Health) -> Result<(), Failure> {
        let others = health
            .hosts()
            .filter(|host| !self.is_listed(host) && health.is_alive(host));
        match Vec::from_iter(others).join(", ").as_str() {
            "" => Ok(()),
            others => Err(Failure::world_with_help(
                format!("--to leaves out running hosts of the cluster: {others}"),
                "list all machines; to retire one, run `cmsl deploy` with --remove and only that machine in --to",
            )),
        }
    }

    /// Returns the options that give a new host its address.
    pub(super) fn address_options(machine: &Machine) -> String {
        format!(
            "--listen {} --address {}",
            machine.listen(),
            machine.at().replace('%', "%%")
        )
    }

    pub(super) fn bootstrap(&self, machine: &Machine) -> Result<(), Failure> {
        let (host, listen) = (&machine.host, Self::address_options(machine));
        self.install(machine, &format!("init --name {host} {listen}"))?;
        self.wait_for_new(machine)
    }

    /// Makes all other machines join the new cluster on `first`.
    pub(super) fn grow_from(&self, first: &Machine) -> Result<(), Failure> {
        let mut others = self.machines.iter().filter(|it| it.host != first.host);
        others.try_for_each(|machine| self.join_through(machine, first, None))
    }

    pub(super) fn join(
        &self,
        machine: &Machine,
        by: &Machine,
        replaces: Option<&str>,
    ) -> Result<(), Failure> {
        if machine.has_files {
            self.step(machine, "move the data of its former host aside", || {
                self.stop(machine)
                    .and_then(|()| self.set_data_aside(machine))
            })?;
        }
        self.join_through(machine, by, replaces)
    }

    fn join_through(
        &self,
        machine: &Machine,
        by: &Machine,
        replaces: Option<&str>,
    ) -> Result<(), Failure> {
        let instead = replaces.map(|old| format!(", in place of the lost host {old}"));
        let what = format!(
            "join the cluster of {}{}",
            by.name(),
            instead.unwrap_or_default()
        );
        self.step(machine, &what, || {
            let replaces = replaces.map(|old| format!(" --replaces {}", quoted(old)));
            let words = format!(
                "invite {}{}",
                quoted(&machine.host),
                replaces.unwrap_or_default()
            );
            let invitation = by.remote.output(&self.kernel(by, &words))?;
            let file = format!("{}.join", self.service.data());
            let script = format!(
                "set -eu
                 {user}
                 mkdir -p \"$(dirname {file})\"
                 rm -f {file}
                 (umask 077; cat > {file})
                 chown {owner}: {file}",
                user = self.service.make_user(&machine.build.version),
                owner = self.service.user()
            );
            machine.remote.run(&script, &Input::Text(&invitation))?;
            self.install(
                machine,
                &format!("join {file} {}", Self::address_options(machine)),
            )?;
            self.wait_for_new(machine)?;
            machine.remote.output(&format!("rm {file}")).map(drop)
        })
    }

    /// Waits for a host that runs `kernel init` or `kernel join`, and stops it if it keeps failing.
    fn wait_for_new(&self, machine: &Machine) -> Result<(), Failure> {
        match self.try_wait(machine)? {
            Ok(()) => self.switch_to_run(machine),
            Err(unready) => {
                if unready.keeps_failing {
                    self.stop(machine)?;
                }
                Err(unready.resumable())
            }
        }
    }

    /// Admits a client to the cluster and writes its key to `file`, unless that has a key for this cluster.
    pub fn admit_client(&self, file: &Path) -> Result<(), Failure> {
        let Some(machine) = self.machines.first() else {
            return Ok(());
        };
        if file.exists() {
            let own = machine
                .remote
                .output(&format!("grep '^cluster ' {}/cluster", self.service.data()))?;
            let text = read_key_file(file, "cmsl deploy --client").map_err(Failure::Usage)?;
            if text.lines().any(|line| line == own.trim()) {
                return Ok(());
            }
            // A restored cluster does not know the keys of the old one.
            let old = file.with_added_extension("old");
            std::fs::rename(file, &old).map_err(|why| Failure::file("rename", file, &why))?;
            say::note(
                "kept",
                format_args!("the key for another cluster as {}", old.display()),
            );
        }
        write_client_key(file, |name| {
            machine
                .remote
                .output(&self.kernel(machine, &format!("invite --client {name}")))
        })
    }
}

/// Writes the key that `invite` returns for the client that is named after `file`.
pub fn write_client_key(
    file: &Path,
    invite: impl FnOnce(&str) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let key = invite(&client_name(file)?)?;
    let written = OpenOptions::new()
        .create_new(true)
        .write(true)
        .mode(0o600)
        .open(file)
        .and_then(|mut file| file.write_all(key.as_bytes()));
    written.map_err(|why| Failure::file("write", file, &why))
}

/// Returns the name of the client whose key is in `file`.
pub fn client_name(file: &Path) -> Result<String, Failure> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    if !is_name(&name) {
        return Err(Failure::Usage(format!(
            "`{}`: the file name becomes the client's name in the cluster, so it may contain \
             only letters, digits, `-` and `_`",
            file.display()
        )));
    }
    Ok(name.into_owned())
}
