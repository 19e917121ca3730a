//! A backup in memory, which the simulator and `kernel verify` use in place of a file.

use super::fetch::download;
use super::manifest::Manifest;
use super::restore::Restoration;
use super::{BackupOptions, Failed, OldTokens, Sink, Source, is_server};
use cmsl_base::identity::{HostId, ServerId, SignedConfiguration};
use cmsl_base::wire::Part;
use cmsl_client::blob::{Coder, REED_SOLOMON};
use cmsl_client::contact::Contact;
use cmsl_object::Program;
use cmsl_storage::{FragmentFiles, StorageError};
use std::ops::Range;
use std::time::Duration;

/// A backup of all durable servers.
#[derive(Clone, Debug, Default)]
pub struct MemoryBackup(Vec<(ServerId, Vec<u8>)>);

impl MemoryBackup {
    /// Does what `kernel backup` does.
    ///
    /// # Errors
    /// Returns the reason for the failure.
    pub fn take(cluster: &Contact) -> Result<Self, Failed> {
        Self::download(cluster, None, None)
    }

    /// Like `take`, with the content of blob stores.
    ///
    /// # Errors
    /// Returns the reason for the failure.
    pub fn take_with_blobs(cluster: &Contact) -> Result<Self, Failed> {
        Self::download(cluster, Some(&REED_SOLOMON), None)
    }

    pub(super) fn download(
        cluster: &Contact,
        coder: Option<&'static Coder>,
        wait: Option<Duration>,
    ) -> Result<Self, Failed> {
        let create = |_| Ok(Self::default());
        let options = BackupOptions {
            wait,
            ..BackupOptions::default()
        };
        Ok(download(cluster, coder, &options, create)?.sink)
    }

    /// Whether `kernel backup --consistent` would have succeeded.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        Manifest::stored_in(self).is_ok_and(|it| it.is_consistent())
    }

    /// Returns the warnings and notes that the backup stores.
    #[must_use]
    pub fn remarks(&self) -> Vec<String> {
        Manifest::stored_in(self).unwrap_or_default().remarks()
    }

    /// Returns the snapshot of a server.
    #[must_use]
    pub fn part(&self, server: ServerId) -> Option<Part> {
        self.read(server).ok()
    }

    /// Passes to `save` the snapshots that `kernel restore` writes to the data folder of `host`.
    pub fn restore(
        &self,
        program: &Program,
        host: HostId,
        fragments: FragmentFiles,
        save: impl FnMut(ServerId, Vec<Part>) -> Result<(), StorageError>,
    ) -> Result<(), Failed> {
        Restoration::prepare(program, self, host, OldTokens::Drop)?.write(self, fragments, save)
    }

    /// Like `restore`, for a host of a Byzantine cluster that has received its first configuration.
    pub fn restore_configured(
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
        let parts = self.0.iter().map(|(server, _)| *server);
        parts.filter(|part| is_server(*part)).collect()
    }

    fn length(&self, part: ServerId) -> Option<u64> {
        let found = self.0.iter().find(|(known, _)| *known == part);
        found.map(|(_, bytes)| bytes.len() as u64)
    }

    fn read_range(&self, server: ServerId, range: Range<u64>) -> Result<Part, Failed> {
        let part = self.0.iter().find(|(known, _)| *known == server);
        part.and_then(|(_, bytes)| {
            Some(
                bytes
                    .get(range.start as usize..range.end as usize)?
                    .to_vec()
                    .into(),
            )
        })
        .ok_or_else(|| Failed::new(format_args!("{server} is not in the backup")))
    }
}
