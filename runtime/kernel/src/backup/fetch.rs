//! `BIN kernel backup`: downloads the servers of a running cluster, on the caller's thread, and writes them
//! to the backup file.

use super::attempts::Captured;
use super::file::BackupWriter;
use super::hosts::{Hosts, catalogue};
use super::manifest::Manifest;
use super::{Failed, Selection, Sink, byzantine, counted, obstacles, print_remarks};
use crate::directory::Catalogue;
use cmsl_base::identity::{CAPTURE_VERSION, ServerId};
use cmsl_client::blob::Coder;
use cmsl_client::contact::Contact;
use cmsl_object::Program;
use std::path::Path;
use std::time::Duration;

/// The number of times that a backup starts again after it has lost a host with images.
const RESTARTS_MAX: u32 = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupOptions {
    pub servers: Selection,
    /// Replaces the default time limits for the snapshot of each server.
    pub wait: Option<Duration>,
    /// Whether to fail, rather than warn, if the backup may not show one instant.
    pub must_be_consistent: bool,
}

impl BackupOptions {
    fn accept(&self, manifest: Manifest) -> Result<Manifest, Failed> {
        if self.must_be_consistent && !manifest.is_consistent() {
            let flaws = manifest.flaws.join("\n  ");
            return Err(Failed::new(format_args!(
                "no backup was written, because --consistent rules out these warnings:\n  {flaws}"
            )));
        }
        Ok(manifest)
    }
}

pub(super) struct Downloaded<S> {
    pub sink: S,
    pub servers: usize,
    pub manifest: Manifest,
}

impl Downloaded<BackupWriter> {
    /// Completes the file. Returns a summary line.
    pub fn finish(self, path: &Path) -> Result<String, Failed> {
        self.sink.finish()?;
        print_remarks(&self.manifest.remarks());
        Ok(format!(
            "backed up {} to {}",
            counted(self.servers),
            path.display()
        ))
    }
}

/// Writes the selected servers of a cluster to a file. Returns a summary line.
///
/// # Errors
/// Returns the reason for the failure. An existing file at the path is left unchanged.
pub fn backup(
    program: &Program,
    path: &Path,
    cluster: &Contact,
    options: &BackupOptions,
) -> Result<String, Failed> {
    let create = |id| BackupWriter::create(path, id, program.name);
    download(cluster, program.coder(), options, create)?.finish(path)
}

/// Returns the id of a running cluster, and its current directory.
pub(crate) fn directory_of(cluster: &Contact) -> Result<(u128, Catalogue), Failed> {
    if cluster.configuration.is_some() {
        return byzantine::directory_of(cluster);
    }
    let mut hosts = Hosts::find(cluster, None)?;
    Ok((hosts.cluster, catalogue(&hosts.directory()?)?))
}

/// Copies the directory and the selected servers to the sink that `create` returns for the id of the
/// cluster. `coder` is needed for the content of blob stores.
pub(super) fn download<S: Sink>(
    cluster: &Contact,
    coder: Option<&'static Coder>,
    options: &BackupOptions,
    mut create: impl FnMut(u128) -> Result<S, Failed>,
) -> Result<Downloaded<S>, Failed> {
    let selection = &options.servers;
    if cluster.configuration.is_some() {
        let manifest = options.accept(Manifest::separate("the cluster is Byzantine"))?;
        let (sink, servers) = byzantine::download(cluster, selection, options.wait, create)?;
        return Ok(Downloaded {
            sink,
            servers,
            manifest,
        });
    }
    let (mut hosts, connector) = (Hosts::find(cluster, options.wait)?, cluster.connector());
    let mut restarts = 0;
    let (mut sink, manifest) = loop {
        let directory = hosts.directory()?;
        let version = hosts.select(&directory, selection)?.version.active;
        obstacles::check_health(cluster, &hosts.selected)?;
        let mut sink = create(hosts.cluster)?;
        let why = if version < CAPTURE_VERSION || !S::IS_RESTORABLE {
            format!("the cluster has not finalized version {CAPTURE_VERSION}")
        } else if let Some(mut captured) = Captured::take(&mut hosts, selection, &connector)? {
            let manifest = options.accept(captured.manifest(&hosts))?;
            match captured.copy(&hosts, coder, &mut sink) {
                Err(_) if captured.instant.is_lost && restarts < RESTARTS_MAX => restarts += 1,
                copied => break copied.map(|()| (sink, manifest))?,
            }
            continue;
        } else {
            hosts.select(&directory, selection)?;
            "too few hosts answered in time".to_owned()
        };
        sink.put(ServerId::DIRECTORY, &directory)?;
        break (sink, options.accept(Manifest::separate(&why))?);
    };
    let missing = super::selection::missing_partitions(hosts.selected.iter().map(|it| &**it));
    print_remarks(&Vec::from_iter(
        missing.iter().map(|it| format!("warning: {it}")),
    ));
    let mut servers = 0;
    for entry in hosts.selected.clone() {
        servers += usize::from(match entry.layout() {
            _ if manifest.is_captured(entry.id) => true,
            Some(_) if S::IS_RESTORABLE => {
                hosts.copy_store(entry.id, &connector, coder, &mut sink)?
            }
            Some(_) | None => hosts.copy(entry.id, &mut sink)?,
        });
    }
    if servers == 0 && !selection.only.is_empty() {
        return Err(Failed::new(
            "the selected servers were deleted during the backup",
        ));
    }
    Ok(Downloaded {
        sink,
        servers,
        manifest,
    })
}
