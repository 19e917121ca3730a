//! Detects changes to files that are made outside the editor, for example by a checkout.
//!
//! Editors that can watch files are asked to report changes, which then take effect immediately.
//! Some editors do not watch files, or report only their own saves, so the language server also
//! polls the files that it has read.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The polling interval.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the request that registers for file change notifications.
pub fn request() -> Value {
    let globs = ["**/*.cmsl", "**/cmsl.toml"].map(|glob| json!({ "globPattern": glob }));
    json!({
        "jsonrpc": "2.0",
        "id": 1,
        "method": "client/registerCapability",
        "params": { "registrations": [{
            "id": "files",
            "method": "workspace/didChangeWatchedFiles",
            "registerOptions": { "watchers": globs },
        }] },
    })
}

/// The modification time and size of a file, or `None` if it does not exist.
type Stamp = Option<(SystemTime, u64)>;

/// The stamps of files at the time when they were read or found missing.
#[derive(Debug, Clone, Default)]
pub struct Files(BTreeMap<PathBuf, Stamp>);

impl Files {
    /// Records the current stamp of a file and returns whether the file exists. Call this before
    /// reading the file, so that a concurrent change is not missed.
    pub fn note(&mut self, path: &Path) -> bool {
        let stamp = stamp(path);
        self.0.insert(path.to_owned(), stamp);
        stamp.is_some()
    }

    /// Whether any of the files has changed since it was recorded.
    pub fn have_changed(&self) -> bool {
        self.0.iter().any(|(path, known)| stamp(path) != *known)
    }
}

fn stamp(path: &Path) -> Stamp {
    let found = std::fs::metadata(path)
        .ok()
        .filter(|found| found.is_file())?;
    Some((found.modified().ok()?, found.len()))
}
