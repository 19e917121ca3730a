//! A backup in memory, which the simulator and `kernel verify` use in place of a file.

use super::fetch::download;
use super::{Failed, Sink, Source};
use crate::contact::Contact;
use crate::identity::ServerId;
use crate::wire::Part;
#[cfg(feature = "sim")]
use {
    super::restore::Restoration,
    crate::identity::{HostId, SignedConfiguration},
    crate::object::Program,
    crate::storage::StorageError,
};

/// A backup of all durable servers.
#[derive(Clone, Debug, Default)]
pub struct MemoryBackup(Vec<(ServerId, Vec<u8>)>);

impl MemoryBackup {
    /// Does what `kernel backup` does.
    ///
    /// # Errors
    /// Returns the reason for the failure.
    pub fn take(cluster: &Contact) -> Result<Self, Failed> {
        download(cluster, &[], |_| Ok(Self::default())).map(|(backup, _)| backup)
    }

    /// Passes to `save` the snapshots that `kernel restore` writes to the data folder of `host`.
    #[cfg(feature = "sim")]
    pub(crate) fn restore(
        &self,
        program: &Program,
        host: HostId,
        save: impl FnMut(ServerId, Vec<Part>) -> Result<(), StorageError>,
    ) -> Result<(), Failed> {
        Restoration::prepare(program, self, host)?.write(self, save)
    }

    /// Like `restore`, for a host of a Byzantine cluster that has received its first configuration.
    #[cfg(feature = "sim")]
    pub(crate) fn restore_configured(
        &self,
        program: &Program,
        first: &SignedConfiguration,
        mut save: impl FnMut(ServerId, Vec<Part>) -> Result<(), StorageError>,
    ) -> Result<(), Failed> {
        let save = |server, parts| save(server, parts).map_err(Failed::new);
        super::byzantine::write_restored(program, self, Some(first), save).map(drop)
    }
}

impl Sink for MemoryBackup {
    fn begin(&mut self, server: ServerId, _: u64) -> Result<(), Failed> {
        self.0.push((server, Vec::new()));
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        if let Some((_, part)) = self.0.last_mut() {
            part.extend_from_slice(bytes);
        }
        Ok(())
    }
}

impl Source for MemoryBackup {
    fn servers(&self) -> Vec<ServerId> {
        self.0.iter().map(|(server, _)| *server).collect()
    }

    fn read(&self, server: ServerId) -> Result<Part, Failed> {
        let part = self.0.iter().find(|(known, _)| *known == server);
        part.map(|(_, bytes)| bytes.clone().into())
            .ok_or_else(|| Failed::new(format_args!("{server} is not in the backup")))
    }
}
