//! `cmsl deploy --restore`: replaces the cluster by a new one with the data of a backup.

use super::remote::{Input, quoted};
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;
use std::path::Path;

impl Deployment {
    /// Restores `backup` on the first machine, and makes the others join. Existing data is moved aside.
    pub fn restore(&self, backup: &Path) -> Result<(), Failure> {
        self.check_kind(false)?;
        let Some(first) = self.machines.first() else {
            return Ok(());
        };
        self.warn_of_dropped_options();
        self.upload()?;
        let file = format!(
            "{}.restore",
            if self.mode.is_dry {
                first.tool.clone()
            } else {
                self.service.data()
            }
        );
        let restored = self.restore_from(first, backup, &file);
        first.remote.output(&format!("rm -f {file}"))?;
        restored?;
        self.grow_from(first)?;
        self.verify(&[])
    }

    /// `file` is the place for the backup on the machine.
    fn restore_from(&self, first: &Machine, backup: &Path, file: &str) -> Result<(), Failure> {
        say::note("checking", backup.display());
        let script = format!("mkdir -p \"$(dirname {file})\" && umask 077 && cat > {file}");
        first.remote.run(&script, &Input::File(backup))?;
        let verified = first
            .remote
            .attempt(&format!("{} kernel verify {file}", first.tool))?;
        verified.map_err(|why| {
            let why = why
                .trim_start_matches("kernel verify: ")
                .replace(file, &backup.to_string_lossy());
            Failure::world_with_help(
                format!("cannot restore the backup: {why}"),
                "no host was stopped",
            )
        })?;
        // Such a host would go on serving the old data to its clients.
        if let Some(health) = self.cluster_health()? {
            self.check_none_is_left_out(&health)?;
        }
        let names = Vec::from_iter(self.members().map(Machine::name)).join(", ");
        if !(names.is_empty() || self.mode.is_confirmed || self.mode.is_dry) {
            return Err(Failure::world_with_help(
                format!(
                    "a restore replaces the data on {names}, including every change since the backup"
                ),
                "add --yes to go ahead; the present data folders are moved aside, not deleted",
            ));
        }
        let mut running = Vec::new();
        for machine in self.members() {
            if self
                .health(machine)?
                .is_ok_and(|it| it.is_alive(&machine.host))
            {
                running.push(machine);
            }
        }
        self.check_ports(&running)?;
        for machine in self.machines.iter().filter(|it| it.has_files) {
            self.step(machine, "stop the host", || self.stop(machine))?;
        }
        for machine in self.machines.iter().filter(|it| it.has_files) {
            self.step(machine, "move its data aside", || {
                self.set_data_aside(machine)
            })?;
        }
        self.step(first, "restore the backup as a new cluster", || {
            let [name, listen, at] =
                [first.host.clone(), first.listen(), first.at()].map(|it| quoted(&it));
            let mut words =
                format!("restore {file} --name {name} --listen {listen} --address {at}");
            words.extend(self.mode.keeps_tokens.then_some(" --keep-tokens"));
            // The command lists the tokens and its warnings on standard error.
            let script = format!("{} 2>&1 >/dev/null", self.kernel(first, &words));
            let script =
                format!(r#"said=$({script}) && echo "$said" || {{ echo "$said" >&2; false; }}"#);
            for line in first.remote.output(&script)?.trim_end().lines() {
                say::note(first.name(), line);
            }
            self.install(first, "run")?;
            self.wait(first)
        })
    }
}
