//! The data folder of a simulated host.
//!
//! The logs are real logs on simulated disks. The small files, such as `cluster` and `replicas`, are
//! values in memory, and the code of `cmsl-storage` decides what they mean.

use super::drives::Drives;
use super::links::address;
use cmsl_base::identity::{HostId, JoinState, Known, Secret, ServerId, Trust};
use cmsl_kernel::backup::MemoryBackup;
use cmsl_storage::{Kept, Recovered, Replicas, StorageError, Stored, log_name};
use std::sync::Arc;

/// The identity of a host, as a data folder or an invitation holds it.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// The host's id in its cluster. It differs from the number of its machine if the host was
    /// invited.
    pub me: HostId,
    /// The names of the hosts that bootstrapped the cluster.
    pub initial_hosts: Vec<String>,
    pub known: Vec<Known>,
    /// The key and the configuration of a host of a Byzantine cluster.
    pub trust: Option<(Secret, Trust)>,
}

impl Identity {
    /// Returns the identity of the host on `machine` if the first `hosts` machines bootstrap a
    /// cluster.
    pub(crate) fn initial(machine: HostId, hosts: u16) -> Self {
        let known = (0..hosts).map(|number| known(HostId(number), HostId(number)));
        Self {
            me: machine,
            initial_hosts: (0..hosts).map(HostId).map(name).collect(),
            known: known.collect(),
            trust: None,
        }
    }
}

/// Returns the name of a machine, which is also the name of every host that runs on it.
pub(crate) fn name(machine: HostId) -> String {
    format!("host{}", machine.0 + 1)
}

/// Describes the host `id` that runs on `machine`.
pub(crate) fn known(id: HostId, machine: HostId) -> Known {
    Known {
        number: id.0,
        name: name(machine),
        address: address(machine).to_string(),
        key: None,
        next_key: None,
    }
}

/// A data folder.
pub(crate) struct Folder {
    pub drives: Drives,
    /// `None` until a host has started on the folder.
    pub identity: Option<Identity>,
    /// The key of a host that waits for `kernel configure`, and the backup that it will restore.
    pub unconfigured: Option<(Secret, Option<Arc<MemoryBackup>>)>,
    /// The ids of the programs that have run here.
    pub programs: Vec<u64>,
    /// The fingerprint of the original folder, which copies keep.
    pub began: u64,
    /// Differs between a folder and its copies.
    fingerprint: u64,
    stored: Option<Stored>,
    replicas: Replicas,
}

impl Folder {
    /// Creates an empty folder. The fingerprint must be unique, and not 0.
    pub(crate) fn new(drives: Drives, fingerprint: u64) -> Self {
        Self {
            drives,
            identity: None,
            unconfigured: None,
            programs: Vec::new(),
            began: fingerprint,
            fingerprint,
            stored: None,
            replicas: Replicas::simulated(fingerprint, None),
        }
    }

    pub(crate) fn join_state(&self) -> JoinState {
        let join_state = |stored: Stored| stored.join_state_in(self.fingerprint);
        self.stored.map_or(JoinState::New, join_state)
    }

    pub(crate) fn store(&mut self, join_state: JoinState) {
        self.stored = Some(Stored {
            join_state,
            fingerprint: Some(self.fingerprint),
            began: Some(self.began),
        });
    }

    /// Opens or creates a replica's log, and returns how much of its data is left.
    pub(crate) fn open_log(
        &mut self,
        cluster: u128,
        server: ServerId,
    ) -> Result<(Recovered, Kept), StorageError> {
        let name = log_name(u128::from(server.0));
        let has_log = self.drives.has_log(server);
        let kept = self.replicas.before_open(&name, has_log)?;
        if kept == Kept::Lost {
            self.drives.remove(server);
        }
        let recovered = self.drives.open(cluster, server)?;
        self.replicas.after_open(&name, kept)?;
        Ok((recovered, kept))
    }

    /// Removes the log of a deleted server.
    pub(crate) fn remove_log(&mut self, server: ServerId) -> Result<(), StorageError> {
        self.drives.remove(server);
        self.replicas.gone(&log_name(u128::from(server.0)))
    }

    /// Returns the table in which the replicas record whether they may vote.
    pub(crate) fn replicas(&mut self) -> &mut Replicas {
        &mut self.replicas
    }

    /// Returns the key of a host of a Byzantine cluster.
    pub(crate) fn key(&self) -> Option<&Secret> {
        let configured = self.identity.as_ref().and_then(|it| it.trust.as_ref());
        configured
            .map(|it| &it.0)
            .or(self.unconfigured.as_ref().map(|it| &it.0))
    }

    /// Returns a copy that its host cannot tell from the original.
    pub(crate) fn duplicate(&self) -> Self {
        self.copy(self.fingerprint)
    }

    /// Returns a copy, as `cp -r` makes it.
    pub(crate) fn copy(&self, fingerprint: u64) -> Self {
        Self {
            drives: self.drives.copy(),
            identity: self.identity.clone(),
            unconfigured: self.unconfigured.clone(),
            programs: self.programs.clone(),
            began: self.began,
            fingerprint,
            stored: self.stored,
            replicas: Replicas::simulated(fingerprint, Some(&self.replicas)),
        }
    }
}
