//! The changes to one machine's files and to its service.

use super::remote::Input;
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;

const LINK_STATICALLY: &str = "the executable needs libraries that the machine lacks; deploy the \
                               program's source, or build it with `cmsl build --static`";

impl Deployment {
    /// Copies the executable to each machine that lacks it, and checks that it starts there. A dry run
    /// does so too, under a temporary name.
    pub(super) fn upload(&self) -> Result<(), Failure> {
        for machine in &self.machines {
            if !machine.copies.contains(&machine.build.version) {
                let program = self.service.executable(&machine.build.version);
                self.step(
                    machine,
                    &format!("copy the program to {program}"),
                    || Ok(()),
                )?;
                copy(machine)?;
            }
        }
        Ok(())
    }

    /// Activates the new version, writes a unit file that runs `kernel` with `arguments`, and
    /// restarts the service.
    pub(super) fn install(&self, machine: &Machine, arguments: &str) -> Result<(), Failure> {
        let mut unit = self.service.unit(arguments);
        if self.mode.is_rollback {
            unit += "[Service]\nEnvironment=CMSL_PREVIOUS_PROGRAM=1\n";
        }
        self.activate(machine, &machine.build.version, &unit)?;
        match self.mode.is_rollback {
            // The declaration is for this start only.
            true => self.write_unit(machine, &self.service.unit(arguments)),
            false => Ok(()),
        }
    }

    /// Restarts the service with the version and the unit file that the machine had at the start.
    pub(super) fn reinstall_previous(&self, machine: &Machine) -> Result<(), Failure> {
        let version = machine.version.as_deref().unwrap_or(&machine.build.version);
        self.activate(machine, version, &machine.unit)
    }

    fn activate(&self, machine: &Machine, version: &str, unit: &str) -> Result<(), Failure> {
        let service = &self.service;
        let (name, data, programs) = (service.name(), service.data(), service.programs());
        machine.remote.output(&format!(
            "set -eu
             {user}
             {writable}
             mkdir -p {data}
             chmod a+rx /var/lib/cmsl
             # Root may have restored a backup here. The running host may delete a file meanwhile.
             chown -R {owner}: {data} || chown -R {owner}: {data}
             chmod 700 {data}
             # Keep only this version and the previous one.
             before=$(readlink {programs}/current || true)
             ln -sfn {version} {programs}/current
             [ \"$before\" = {version} ] || for one in $(ls {programs}); do
                 case $one in current|{version}|$before) ;; *) rm -r {programs}/$one ;; esac
             done",
            user = service.make_user(version),
            writable = service.make_writable(),
            owner = service.user(),
        ))?;
        self.write_unit(machine, unit)?;
        let start = format!("systemctl enable --quiet {name} && systemctl restart {name}");
        machine.remote.output(&start).map(drop)
    }

    fn write_unit(&self, machine: &Machine, unit: &str) -> Result<(), Failure> {
        let file = self.service.unit_file();
        let script = format!(
            "cat > {file}.new && sync {file}.new && mv {file}.new {file} && systemctl daemon-reload"
        );
        machine.remote.run(&script, &Input::Text(unit)).map(drop)
    }

    /// Rewrites the unit file to use `kernel run` instead of `kernel init` or `kernel join`, so
    /// that later starts use the existing data folder.
    pub(super) fn switch_to_run(&self, machine: &Machine) -> Result<(), Failure> {
        self.write_unit(machine, &self.service.unit("run"))
    }

    /// Starts the installed version, which can finish the methods that it has begun. Without one, installs
    /// the new version.
    pub(super) fn start(&self, machine: &Machine) -> Result<(), Failure> {
        if machine.version.is_none() || !machine.had_data() {
            return self.install(machine, "run");
        }
        self.reinstall_previous(machine)
    }

    /// Stops the service, and keeps it from starting at boot.
    pub(super) fn stop(&self, machine: &Machine) -> Result<(), Failure> {
        let (name, file) = (self.service.name(), self.service.unit_file());
        let script = format!("[ ! -e {file} ] || systemctl disable --quiet --now {name}");
        machine.remote.output(&script).map(drop)
    }

    /// Moves the contents of a stopped host's data folder to a new folder next to it. The folder itself
    /// stays, because it may be a mount point.
    pub(super) fn set_data_aside(&self, machine: &Machine) -> Result<(), Failure> {
        let data = self.service.data();
        // `cluster` goes first. With that file but without its logs, a host would forget its votes.
        let aside = machine.remote.output(&format!(
            "set -eu
             aside={data}.old-$(date -u +%Y%m%d-%H%M%S)-$$
             mkdir -m 700 $aside
             [ ! -e {data}/cluster ] || mv {data}/cluster $aside
             sync {data}
             find {data} -mindepth 1 -maxdepth 1 ! -name lost+found -exec mv -t $aside {{}} +
             echo $aside"
        ))?;
        say::note(
            "kept",
            format_args!("the old data of {} in {}", machine.name(), aside.trim()),
        );
        Ok(())
    }
}

fn copy(machine: &Machine) -> Result<(), Failure> {
    let (executable, program) = (machine.build.executable.as_path(), &machine.tool);
    let script = format!(
        "set -eu
         mkdir -p \"$(dirname {program})\"
         cat > {program}.new || {{ rm -f {program}.new; exit 1; }}
         chmod 755 {program}.new"
    );
    machine.remote.run(&script, &Input::File(executable))?;
    let trial =
        format!("{program}.new kernel --help > /dev/null || {{ rm {program}.new; exit 1; }}");
    if let Err(why) = machine.remote.attempt(&trial)? {
        let lacks_library = why.contains("not found") || why.contains("shared libraries");
        return Err(Failure::World {
            what: format!("the program does not start on {}:\n{why}", machine.name()),
            help: lacks_library.then(|| LINK_STATICALLY.to_owned()),
        });
    }
    let keep = format!("sync {program}.new && mv {program}.new {program}");
    machine.remote.output(&keep).map(drop)
}
