//! The checks that precede the first restart of a running host.

use super::health::Health;
use super::remote::quoted;
use super::{Deployment, Machine};
use crate::failure::Failure;
use crate::say;
use cmsl_runtime::identity::VERSION_MIN;
use std::collections::BTreeMap;

/// Gives each machine the name and the address that its host already has, and new machines the port of
/// the others. `port` is the value of `--port`.
pub(super) fn adopt_addresses(machines: &mut [Machine], port: Option<u16>) -> Result<(), Failure> {
    let mut usual = port;
    for machine in machines.iter_mut() {
        // A host of a Byzantine cluster must not choose its own name or address.
        let data = machine.data.as_ref().filter(|data| !data.is_byzantine);
        let Some((host, (address, own_port))) =
            data.and_then(|it| Some((it.host.clone(), it.at.clone()?)))
        else {
            continue;
        };
        let moves = machine.has_own_address && machine.address != address;
        (machine.host, machine.address, machine.port) = (host, address, own_port);
        if moves || port.is_some_and(|port| port != own_port) {
            return Err(Failure::Usage(format!(
                "the host on {} is at {}, and a deployment cannot change its address or port; leave out --port \
                 and `=ADDRESS`, or retire the machine with --remove and add it again",
                machine.name(),
                machine.at()
            )));
        }
        usual.get_or_insert(own_port);
    }
    for machine in machines.iter_mut().filter(|it| !it.has_data()) {
        machine.port = usual.unwrap_or(machine.port);
    }
    for (at, machine) in machines.iter().enumerate() {
        let same =
            |other: &&Machine| other.address == machine.address || other.host == machine.host;
        if let Some(other) = machines.iter().take(at).find(same) {
            return Err(Failure::Usage(format!(
                "{} and {} have the same address or host name; if they are different machines, give \
                 each its own ssh alias and its address in the cluster, as in `--to h1=10.0.0.1`",
                other.name(),
                machine.name()
            )));
        }
    }
    Ok(())
}

impl Deployment {
    /// Fails unless the data folders belong to one cluster of this kind.
    pub(super) fn check_folders(&self, is_byzantine: bool) -> Result<(), Failure> {
        self.check_kind(is_byzantine)?;
        // Bootstrapping a new cluster would hide the loss.
        let lost = self.machines.iter().find(|it| it.had_data());
        if let Some(machine) = lost.filter(|_| self.members().next().is_none()) {
            let (name, data) = (machine.name(), self.service.data());
            return Err(Failure::world_with_help(
                format!("{name} ran a host before, but no machine has data in {data} now"),
                "mount the disks, or add the machines that have the data to --to; otherwise use \
                 --restore FILE, or start over with --remove",
            ));
        }
        let mut clusters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for machine in self.members() {
            if let Some(cluster) = machine.data.as_ref().and_then(|it| it.cluster.as_deref()) {
                clusters.entry(cluster).or_default().push(machine.name());
            }
        }
        if clusters.len() > 1 {
            let groups: Vec<String> = clusters.values().map(|names| names.join(", ")).collect();
            return Err(Failure::world_with_help(
                format!(
                    "the machines belong to different clusters: one on {}",
                    groups.join(", another on ")
                ),
                format!(
                    "on the machines of the cluster that you do not want, stop the service {} and move {} away",
                    self.service.name(),
                    self.service.data()
                ),
            ));
        }
        match self
            .members()
            .find(|it| it.is_running && has_earlier_release(it))
        {
            Some(machine) => Err(Failure::world_with_help(
                format!(
                    "{} runs release 0.2.0 of CMSL or an earlier one, whose hosts cannot work with those of this one",
                    machine.name()
                ),
                format!(
                    "run `systemctl stop {}` on all machines, and deploy again",
                    self.service.name()
                ),
            )),
            None => Ok(()),
        }
    }

    /// Fails if the cluster has finalized a version that the executable's release does not support. The
    /// executable must be asked, because it may come from another release than this command.
    pub(super) fn check_release(&self) -> Result<(), Failure> {
        let format = |it: &&Machine| it.data.as_ref().map_or(0, |data| data.format);
        let latest = self.members().max_by_key(format);
        let Some(machine) = latest.filter(|it| format(it) > VERSION_MIN.into()) else {
            return Ok(());
        };
        let version = format(&machine);
        match machine.remote.attempt(&self.kernel(machine, "status"))? {
            Err(why) if why.contains(&format!("has format {version},")) => {
                Err(Failure::world_with_help(
                    format!(
                        "the cluster has finalized version {version}, which this executable's release of CMSL does not support"
                    ),
                    "no host was stopped; build the program with the release that the hosts run, or a later one",
                ))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(super) fn check_kind(&self, is_byzantine: bool) -> Result<(), Failure> {
        let is_other = |it: &&Machine| {
            it.data
                .as_ref()
                .is_some_and(|it| it.is_byzantine != is_byzantine)
        };
        match self.machines.iter().find(is_other).map(Machine::name) {
            Some(name) if is_byzantine => Err(Failure::Usage(format!(
                "{name} belongs to an ordinary cluster, which cannot become Byzantine"
            ))),
            Some(name) => Err(Failure::Usage(format!(
                "{name} belongs to a Byzantine cluster; pass `--byzantine` and `--key`"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn warn_of_dropped_options(&self) {
        for (flag, what, remedy) in [
            ("--main", "`main`", "--service"),
            ("--metrics", "the metrics", "--metrics"),
            ("--gateway", "the gateway", "--gateway"),
        ] {
            let has = |unit: &str| super::unit::has_option(unit, flag);
            if self.machines.iter().any(|it| has(&it.unit)) && !has(&self.service.unit("run")) {
                say::warning(format_args!(
                    "this deployment switches {what} off, because it lacks {remedy}"
                ));
            }
        }
    }

    /// Checks that every machine can reach the `running` hosts, and the ports of the machines without a host.
    pub(super) fn check_ports(&self, running: &[&Machine]) -> Result<(), Failure> {
        let mut targets: Vec<&Machine> = running
            .iter()
            .copied()
            .filter(|it| it.is_running || !self.mode.is_dry)
            .collect();
        let mut listeners = Vec::new();
        let mut check = || {
            for machine in self.machines.iter().filter(|it| !it.has_data()) {
                if !machine.unit.is_empty() {
                    // The remains of an earlier host may hold the port.
                    if self.mode.is_dry {
                        continue;
                    }
                    self.stop(machine)?;
                }
                listeners.push((machine, listen(machine)?));
                targets.push(machine);
            }
            self.machines
                .iter()
                .try_for_each(|machine| self.probe(machine, &targets))
        };
        let checked = check();
        for (machine, pid) in listeners {
            let ended = format!(
                "kill {pid}; while grep -qs '^State:.[RSD]' /proc/{pid}/status; do sleep 0.05; done"
            );
            let _ = machine.remote.attempt(&ended)?;
        }
        checked
    }

    fn probe(&self, machine: &Machine, targets: &[&Machine]) -> Result<(), Failure> {
        let others = targets.iter().filter(|it| it.host != machine.host);
        let addresses: Vec<String> = others.map(|it| quoted(&it.at())).collect();
        if addresses.is_empty() {
            return Ok(());
        }
        let mut probe = format!("{} kernel probe {}", machine.tool, addresses.join(" "));
        let user = self.service.user();
        // Root may resolve names and pass firewalls that the host cannot. A dry run creates no user.
        if !self.mode.is_dry {
            let make_user = self.service.make_user(&machine.build.version);
            machine.remote.output(&make_user)?;
            probe = format!("runuser -u {user} -- {probe}");
        }
        machine.remote.attempt(&probe)?.map(drop).map_err(|why| {
            Failure::world_with_help(
                format!("{} {}", machine.name(), why.trim_start_matches("kernel probe: ")),
                format!("open the port in the firewalls, and check that the user {user} can resolve the names; if the \
                 machines must use other addresses than ssh does, give them as in `--to root@h1=10.0.0.1`"),
            )
        })
    }

    /// Checks that the new version can read the state of every durable server.
    pub(super) fn check_data(
        &self,
        members: &[&Machine],
        health: Option<&Health>,
    ) -> Result<(), Failure> {
        if self.mode.is_rollback {
            return Ok(());
        }
        let (installed, mut differs) = (self.service.executable("current"), None);
        for machine in members {
            let same = format!("cmp -s {installed} {}", machine.tool);
            if differs.is_none() && machine.remote.attempt(&same)?.is_err() {
                differs = Some(machine);
            }
        }
        let Some(machine) = differs else {
            return Ok(());
        };
        if !begin_data_check(health) {
            return Ok(());
        }
        // If memory runs out, the check must be the process that is killed, and not the host.
        let verify = self.kernel(machine, "verify");
        let script = format!(
            "echo 1000 > /proc/self/oom_score_adj
             report=$({verify} 2>&1)
             case $? in 0) printf '%s\\n' \"$report\";; 137) ;; *) printf '%s\\n' \"$report\" >&2; exit 1;; esac"
        );
        match machine.remote.attempt(&script)? {
            Ok(summary) if summary.is_empty() => {
                unchecked(&format!("{} has too little memory", machine.name()));
                self.back_up(machine)?;
            }
            Ok(summary) => {
                if self.report_rehearsal(&summary) {
                    self.back_up(machine)?;
                }
            }
            Err(why) => {
                let help = "no host was stopped; if this is an earlier version that you want to return to, add --rollback";
                return Err(unreadable(&why, help));
            }
        }
        Ok(())
    }
}

/// Announces the check of the data. Returns false, with a warning, if the cluster does not allow it.
pub(super) fn begin_data_check(health: Option<&Health>) -> bool {
    let obstacle = health.map_or(Some("no host answers".to_owned()), |it| {
        it.unavailable(None)
    });
    match &obstacle {
        Some(why) => unchecked(why),
        None => say::note("checking", "that the new version can read the data"),
    }
    obstacle.is_none()
}

fn unchecked(why: &str) {
    say::warning(format_args!(
        "cannot check that the new version can read the data: {why}"
    ));
}

/// Returns the failure for an error of `kernel verify`.
pub(super) fn unreadable(why: &str, help: &str) -> Failure {
    Failure::world_with_help(
        format!(
            "the new version failed the check of the data:\n{}",
            why.trim_start_matches("kernel verify: ")
        ),
        help,
    )
}

pub(super) fn has_earlier_release(machine: &Machine) -> bool {
    machine
        .data
        .as_ref()
        .is_some_and(|data| data.format < VERSION_MIN.into())
}

/// Starts a process that listens where the host will, and returns its pid.
fn listen(machine: &Machine) -> Result<u32, Failure> {
    let pid = machine.remote.output(&format!(
        "log=$(mktemp) || exit
         trap 'rm $log' EXIT
         {} kernel probe --listen {} > $log 2>&1 < /dev/null &
         until [ -s $log ] || ! kill -0 $! 2> /dev/null; do sleep 0.05; done
         grep -q ^listening $log && echo $! || {{ wait; sed 's/^kernel probe: //' $log >&2; exit 1; }}",
        machine.tool,
        quoted(&machine.listen())
    ))?;
    pid.trim()
        .parse()
        .map_err(|_| machine.remote.failed("cannot test the port"))
}
