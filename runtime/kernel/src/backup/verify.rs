//! `BIN kernel verify`: checks that this program can load the servers of a backup or of a running
//! cluster, and runs its migrations on a copy of them. Nothing is written.

use super::fetch::download;
use super::hosts::catalogue;
use super::memory::MemoryBackup;
use super::rehearsal::Rehearsal;
use super::restore::{Restoration, open_for, part_of, unreadable};
use super::{BackupOptions, Failed, OldTokens, Sink, Source, byzantine, counted, print_remarks};
use crate::directory::Catalogue;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::contact::Contact;
use cmsl_object::Program;
use std::path::Path;
use std::time::Duration;

/// Makes the checks of a restore. Returns a summary line.
///
/// # Errors
/// Returns the reason why the file could not be restored.
pub fn verify_file(program: &Program, file: &Path) -> Result<String, Failed> {
    let (count, rehearsal) = check_whole(program, &open_for(program, file)?)?;
    let (file, count, rehearsed) = (file.display(), counted(count), rehearsal.finish());
    Ok(format!(
        "{file} is intact, and this program can read its {count}{rehearsed}"
    ))
}

/// Checks the current state of every durable server. Returns a summary line.
///
/// # Errors
/// Fails if a server is unavailable, or this program cannot read its state.
pub fn verify_cluster(
    program: &Program,
    cluster: &Contact,
    wait: Option<Duration>,
) -> Result<String, Failed> {
    let (count, rehearsal) = if cluster.configuration.is_some() {
        check_whole(program, &MemoryBackup::download(cluster, None, wait)?)?
    } else {
        let checker = || Checker {
            program,
            catalogue: Catalogue::default(),
            part: None,
            rehearsal: Rehearsal::default(),
        };
        let options = BackupOptions {
            wait,
            ..BackupOptions::default()
        };
        let mut downloaded = download(cluster, None, &options, |_| Ok(checker()))?;
        downloaded.sink.check_part()?;
        let Checker {
            catalogue,
            rehearsal,
            ..
        } = downloaded.sink;
        rehearsal.check_version(catalogue.version.active)?;
        (downloaded.servers, rehearsal)
    };
    let (count, rehearsed) = (counted(count), rehearsal.finish());
    Ok(format!(
        "this program can read the cluster's {count}{rehearsed}"
    ))
}

/// Returns the number of servers, and the results of their migrations.
fn check_whole(program: &Program, whole: &impl Source) -> Result<(usize, Rehearsal), Failed> {
    let (count, mut rehearsal) = (check_restorable(program, whole)?, Rehearsal::default());
    let directory = super::catalogue_in(whole)?;
    for entry in whole
        .servers()
        .into_iter()
        .filter_map(|it| directory.entry(it))
    {
        let state = entry.policy().state_in(&part_of(program, whole, entry)?);
        rehearsal.add(program, entry, &state.map_err(unreadable(entry.id))?)?;
    }
    Ok((count, rehearsal))
}

fn check_restorable(program: &Program, whole: &impl Source) -> Result<usize, Failed> {
    if byzantine::is_byzantine(whole)? {
        return byzantine::write_restored(program, whole, None, |_, _| Ok(()));
    }
    print_remarks(&Restoration::prepare(program, whole, HostId(0), OldTokens::Drop)?.remarks());
    Ok(whole.servers().len().saturating_sub(1))
}

/// Checks each server as soon as it is downloaded, so that only one is in memory at a time.
struct Checker<'a> {
    program: &'a Program,
    catalogue: Catalogue,
    part: Option<(ServerId, Vec<u8>)>,
    rehearsal: Rehearsal,
}

impl Checker<'_> {
    fn check_part(&mut self) -> Result<(), Failed> {
        let Some((server, bytes)) = self.part.take() else {
            return Ok(());
        };
        // The directory comes first, and does not list itself.
        let Some(entry) = self.catalogue.entry(server) else {
            self.catalogue = catalogue(&bytes)?;
            return Ok(());
        };
        let state = entry.policy().state_in(&bytes.into());
        let state =
            state.map_err(|why| Failed::new(format_args!("cannot read {server}: {why}")))?;
        self.rehearsal.add(self.program, entry, &state)
    }
}

impl Sink for Checker<'_> {
    const IS_RESTORABLE: bool = false;

    fn begin(&mut self, server: ServerId, _bytes: u64) -> Result<(), Failed> {
        self.check_part()?;
        self.part = Some((server, Vec::new()));
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        if let Some((_, part)) = &mut self.part {
            part.extend_from_slice(bytes);
        }
        Ok(())
    }
}
