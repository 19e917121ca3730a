//! `BIN kernel backup FOLDER --keep N`: a folder with the latest backups of a cluster.
//!
//! The files are named `PROGRAM-CLUSTER-TIME.backup`. Only files of the same cluster are deleted, so a
//! cluster that was started by mistake cannot push out the backups of the real one.

use super::fetch::download;
use super::file::{BackupWriter, remove_leftover};
use super::{BackupOptions, Failed};
use crate::monitoring::log::Rfc3339;
use cmsl_base::sorted::Sort;
use cmsl_base::wall::system_time;
use cmsl_client::contact::Contact;
use cmsl_object::Program;
use std::fs;
use std::io::ErrorKind;
use std::num::NonZero;
use std::path::Path;

const EXTENSION: &str = ".backup";

/// Adds a backup to `folder`, and then deletes all but the latest `keep`. Returns a summary line.
///
/// # Errors
/// Returns the reason for the failure. Nothing is deleted unless the new backup is complete.
pub fn backup_into(
    program: &Program,
    folder: &Path,
    keep: NonZero<usize>,
    cluster: &Contact,
    options: &BackupOptions,
) -> Result<String, Failed> {
    let failed = |why| {
        Failed::new(format_args!(
            "cannot use the folder {}: {why}",
            folder.display()
        ))
    };
    fs::create_dir_all(folder).map_err(failed)?;
    let time = Rfc3339(system_time()).to_string().replace([':', '-'], "");
    let (mut prefix, mut name) = (String::new(), String::new());
    let downloaded = download(cluster, program.coder(), options, |id| {
        prefix = format!("{}-{:08x}-", program.name, id >> 96);
        name = format!("{prefix}{time}{EXTENSION}");
        BackupWriter::create(&folder.join(&name), id, program.name)
    })?;
    let summary = downloaded.finish(&folder.join(&name))?;
    // The new file stays even if the clock has gone back.
    let mut earlier = names(folder, &prefix, EXTENSION);
    earlier.retain(|other| *other != name);
    earlier.truncate((earlier.len() + 1).saturating_sub(keep.get()));
    for name in earlier {
        match fs::remove_file(folder.join(name)) {
            // A concurrent backup may have removed it.
            Err(why) if why.kind() != ErrorKind::NotFound => return Err(failed(why)),
            Ok(()) | Err(_) => {}
        }
    }
    // A process that was killed leaves its temporary file behind.
    for name in names(folder, &prefix, ".backup.new") {
        remove_leftover(&folder.join(name));
    }
    Ok(summary)
}

/// Describes the backups in a folder, for a user who has named a file that is not there.
pub(super) fn listing(folder: &Path) -> String {
    match names(folder, "", EXTENSION).join(", ").as_str() {
        "" => String::new(),
        names => format!("; {} has {names}", folder.display()),
    }
}

/// Returns the names of the matching files, in order.
fn names(folder: &Path, prefix: &str, suffix: &str) -> Vec<String> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    let mut names =
        Vec::from_iter(names.filter(|it| it.starts_with(prefix) && it.ends_with(suffix)));
    names.order();
    names
}
