//! A simulated Byzantine cluster: the keys of its hosts, and the commands of its operator.

use super::events::ForKernel;
use super::folder::{Identity, name};
use super::kernel::{Command, SimulatedHost};
use super::links::address;
use super::shared::{Inner, Shared};
use super::{BEGIN, Simulation};
use cmsl_base::identity::{HostId, JoinState, Secret, SignedConfiguration, Trust};
use cmsl_base::wire::Wire;
use cmsl_client::contact::Contact;
use cmsl_client::message::{ToClient, ToKernel};
use cmsl_kernel::backup::MemoryBackup;
use cmsl_kernel::commands::{
    CommandError, Introduced, Operator, finalize_new, first_configuration,
};
use cmsl_kernel::host::build_of;
use cmsl_net::status::ClusterStatus;
use cmsl_object::Program;
use std::sync::Arc;
use std::time::Duration;

/// Time limit for starting a cluster without faults.
const BOOTSTRAP_WITHIN: Duration = Duration::from_secs(60);

/// The parameters of a simulated Byzantine cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Byzantine {
    /// Number of faulty hosts that the cluster is configured to tolerate.
    pub tolerance: u16,
    /// Number of hosts that lie. The seed chooses them.
    pub liars: u16,
}

/// The key files of the operator and of the programs.
#[derive(Clone)]
pub(crate) struct KeyFiles {
    operator: Operator,
    client: Secret,
}

impl Inner {
    fn new_key(&mut self) -> Secret {
        Secret::of(*blake3::hash(&self.random.bits().to_le_bytes()).as_bytes())
    }

    /// Returns the latest configuration that the operator has signed, if the cluster is Byzantine.
    pub(crate) fn configuration(&self) -> Option<&SignedConfiguration> {
        self.key_files.as_ref()?.operator.configuration.as_ref()
    }

    /// Returns the contact of a program, if the cluster is Byzantine.
    pub(crate) fn client_contact(&self) -> Option<Contact> {
        let key = self.key_files.as_ref()?.client.clone();
        Some(Contact::byzantine(key, self.configuration()?.clone()))
    }

    /// Returns the contact of the operator, if the cluster is Byzantine.
    pub(crate) fn operator_contact(&self) -> Option<Contact> {
        self.key_files.as_ref()?.operator.contact().ok()
    }
}

/// The operator's commands. The caller is a simulated thread.
impl Shared {
    /// Runs `kernel init` on the first `hosts` machines, or `kernel restore` if there is a backup.
    /// Then configures them as a new cluster, and invites the programs.
    pub(crate) fn bootstrap(
        &self,
        hosts: u16,
        tolerance: u16,
        backup: Option<&Arc<MemoryBackup>>,
    ) -> Result<(), String> {
        let introduce = |machine| self.introduce(HostId(machine), backup.cloned());
        let introduced: Vec<Introduced> = (0..hosts).map(introduce).collect();
        let program = self.order(|simulation| {
            // A restored cluster reuses log indexes for other commands.
            simulation.seen.clear();
            Ok(simulation
                .hosts
                .first()
                .map_or(simulation.program, |it| it.program))
        });
        let client = {
            let mut inner = self.inner();
            let (key, client) = (inner.new_key(), inner.new_key());
            let operator = Operator {
                key,
                configuration: None,
            };
            inner.key_files = Some(KeyFiles {
                operator,
                client: client.clone(),
            });
            client
        };
        self.operate(|operator, save| {
            let named = backup.map(|_| [0; 32]);
            let first = first_configuration(&introduced, Some(tolerance), build(program), named)?;
            operator.bootstrap(first, save)?;
            operator.admit("main", &client).map(drop)
        })
    }

    /// Runs `kernel init --byzantine` with an empty data folder.
    pub(crate) fn introduce(
        &self,
        machine: HostId,
        backup: Option<Arc<MemoryBackup>>,
    ) -> Introduced {
        let key = self.inner().new_key();
        let introduced = Introduced {
            name: name(machine),
            address: address(machine).to_string(),
            key: key.public(),
        };
        self.order(move |simulation| {
            simulation.end_kernel(machine, true);
            simulation.twins.remove(&machine);
            let shared = Arc::clone(&simulation.shared);
            if let Some(host) = simulation.host(machine) {
                host.erase(&mut shared.inner());
                (host.command, host.is_gone, host.stays_down) = (Command::Run, false, false);
                host.folder.unconfigured = Some((key, backup));
            }
            Ok(())
        });
        introduced
    }

    /// Runs `kernel configure` with `--replace`, with `--program`, or with neither.
    pub(crate) fn configure(
        &self,
        replacement: Option<&Introduced>,
        program: Option<&'static Program>,
    ) -> Result<(), String> {
        self.operate(|operator, save| operator.change(replacement, program.map(build), save))
    }

    fn operate(
        &self,
        command: impl FnOnce(
            &mut Operator,
            &mut dyn FnMut(&Operator) -> Result<(), CommandError>,
        ) -> Result<(), CommandError>,
    ) -> Result<(), String> {
        let files = self.inner().key_files.clone();
        let mut operator = files.ok_or("the cluster is not Byzantine")?.operator;
        let mut save = |operator: &Operator| {
            if let Some(files) = &mut self.inner().key_files {
                files.operator = operator.clone();
            }
            Ok(())
        };
        command(&mut operator, &mut save).map_err(|why| why.to_string())
    }
}

/// Returns the id of a program's build, and lets the simulated clients execute its methods.
fn build(program: &'static Program) -> u64 {
    cmsl_kernel::job::offer_methods(program);
    build_of(program.fingerprint, program.classes)
}

impl Simulation {
    /// If the run has a Byzantine cluster, starts it and then turns some of its hosts into liars.
    pub(crate) fn start_byzantine(&mut self) -> Result<(), String> {
        let Some(byzantine) = self.options.byzantine else {
            return Ok(());
        };
        let (shared, hosts) = (Arc::clone(&self.shared), self.options.hosts);
        let (finish, finished) = std::sync::mpsc::channel();
        let started = self.shared.start(None, move || {
            let started = shared.bootstrap(hosts, byzantine.tolerance, None);
            let finalize =
                || shared.operate(|operator, _| finalize_new(&operator.contact()?, false));
            let _ = finish.send(started.and_then(|()| finalize()));
        });
        started.map_err(|error| format!("cannot start a thread for the operator: {error}"))?;
        let result = std::cell::OnceCell::new();
        self.run_until(BEGIN + BOOTSTRAP_WITHIN, || {
            finished.try_recv().is_ok_and(|it| result.set(it).is_ok())
        })?;
        let result = result
            .into_inner()
            .ok_or("the Byzantine cluster did not start")?;
        let mut machines: Vec<HostId> = (0..hosts).map(HostId).collect();
        machines.sort_by_cached_key(|_| self.shared.inner().random.bits());
        machines.truncate(byzantine.liars.into());
        machines
            .into_iter()
            .for_each(|machine| self.corrupt(machine));
        result
    }

    /// Returns the status of the cluster, from all running kernels.
    pub(crate) fn merged_status(&mut self) -> ClusterStatus {
        let Some(signed) = self.shared.inner().configuration().cloned() else {
            return ClusterStatus::merge(&self.statuses());
        };
        let report = |host: &mut SimulatedHost| Some((host.id, host.core.as_mut()?.status()));
        let reports: Vec<_> = self.hosts.iter_mut().filter_map(report).collect();
        ClusterStatus::merge_voted(&signed.configuration, &reports)
    }
}

impl SimulatedHost {
    /// Whether the host is listening for its first configuration.
    pub(crate) fn is_unconfigured(&self) -> bool {
        self.folder.unconfigured.is_some() && !self.stays_down
    }

    /// Handles an event while the host waits for its first configuration.
    pub(crate) fn await_configuration(
        &mut self,
        what: &ForKernel,
        shared: &Arc<Shared>,
    ) -> Result<(), String> {
        let ForKernel::ClientMessage {
            client, message, ..
        } = what
        else {
            return Ok(());
        };
        let Ok(ToKernel::Configure {
            configuration,
            is_trial,
        }) = ToKernel::from_bytes(message)
        else {
            return Ok(());
        };
        self.tell(*client, ToClient::Configured(None), &mut shared.inner());
        let Some((key, backup)) = self.folder.unconfigured.take_if(|_| !is_trial) else {
            return Ok(());
        };
        let (cluster, own) = (
            configuration.configuration.cluster,
            configuration.configuration.owner(key.public()),
        );
        let me = own
            .ok_or("the configuration does not list the new host")?
            .id;
        if let Some(backup) = backup {
            let restored =
                backup.restore_configured(self.program, &configuration, |server, parts| {
                    self.folder.open_log(cluster, server)?;
                    self.folder.drives.restore(server, parts)
                });
            restored.map_err(|why| why.to_string())?;
        }
        let operator = shared
            .inner()
            .key_files
            .as_ref()
            .map(|it| it.operator.key.public());
        self.folder.identity = Some(Identity {
            me,
            initial_hosts: Vec::new(),
            known: configuration.configuration.known(),
            trust: operator.map(|operator| (key, Trust::of(operator, configuration))),
        });
        self.folder.store(JoinState::Member(cluster));
        // The listener restarts, which closes its connections.
        self.crash(false, shared);
        self.start(None, shared);
        Ok(())
    }
}
