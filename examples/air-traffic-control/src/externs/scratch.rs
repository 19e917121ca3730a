//! The temporary folder of a run, which holds its journals and its spool file.
//!
//! The folder has the same path on every machine with a sensor. `main` removes only the one on its
//! own machine, and none if it is killed, so a starting sensor removes those of earlier runs.

use super::entries::Entries;
use super::source::now_microseconds;
use cmsl_runtime::Outside;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const PREFIX: &str = "air-traffic-";
/// Number of hexadecimal digits after the prefix.
const DIGITS: usize = 16;

/// Journals without a new line for this long belong to a run that has ended, in microseconds. A
/// sensor on a live feed writes twice a second even if the feed is silent.
const IDLE_MAX: i64 = 3_600_000_000;

/// Files of this size or more are not journals.
const READ_BYTES_MAX: u64 = 1 << 20;

/// Returns the path of a new temporary folder. Whoever first writes to the folder creates it.
pub fn journal_folder(outside: &mut Outside) -> String {
    let base = outside
        .variable("CMSL_RUN_DATA")
        .map_or_else(std::env::temp_dir, PathBuf::from);
    let folder = base.join(format!("{PREFIX}{:0DIGITS$x}", outside.random()));
    folder.to_string_lossy().into_owned()
}

/// Removes a folder named by `journal_folder`.
pub fn remove_folder(outside: &mut Outside, folder: &str) {
    // If this fails, a later run tries again.
    let _ = outside.remove_folder(folder);
}

/// If `folder` was named by `journal_folder`, removes the abandoned folders of other runs beside
/// it. This happens in the background, and errors are ignored: the folders may belong to another
/// user.
pub fn remove_abandoned(outside: &Outside, folder: &str) {
    let own = PathBuf::from(folder);
    let Some(base) = own
        .parent()
        .filter(|_| is_temporary(&own))
        .map(Path::to_owned)
    else {
        return;
    };
    let _ = outside.spawn("cleanup", move |outside| {
        for name in outside.list(&base).unwrap_or_default() {
            let other = base.join(name);
            if other != own && is_temporary(&other) && is_abandoned(outside, &other) {
                let _ = outside.remove_folder(other);
            }
        }
    });
}

fn is_temporary(folder: &Path) -> bool {
    let digits = folder
        .file_name()
        .and_then(|name| name.to_str()?.strip_prefix(PREFIX));
    digits.is_some_and(|digits| digits.len() == DIGITS && u64::from_str_radix(digits, 16).is_ok())
}

/// Whether the folder contains idle journals and nothing else.
fn is_abandoned(outside: &Outside, folder: &Path) -> bool {
    let is_idle = |name: &String| {
        let file = outside.open(folder.join(name));
        let text = file.and_then(|file| io::read_to_string(file.take(READ_BYTES_MAX)));
        let entries = Entries::parse(&text.unwrap_or_default(), 0);
        entries.started.is_some() && entries.latest < now_microseconds(outside) - IDLE_MAX
    };
    let names = outside.list(folder).unwrap_or_default();
    !names.is_empty()
        && names.iter().all(|name| name.starts_with("sensor-"))
        && names.iter().all(is_idle)
}
