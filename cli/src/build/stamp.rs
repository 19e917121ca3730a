//! The record of the inputs from which an executable was built.

use crate::cache::{self, Cache};
use crate::cargo;
use serde::{Deserialize, Serialize};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The time of a file's last change, in seconds and nanoseconds. Unlike the time of modification, no
/// program can set it back.
pub type Changed = (i64, i64);

pub fn changed(file: &Path) -> Option<Changed> {
    let metadata = fs::metadata(file).ok().filter(fs::Metadata::is_file)?;
    Some((metadata.ctime(), metadata.ctime_nsec()))
}

#[derive(Deserialize, Serialize)]
pub struct Stamp {
    fingerprint: String,
    /// The sources that `cmsl` has not written, such as the user's own crates, and their manifests.
    foreign: Vec<(PathBuf, Changed)>,
}

impl Stamp {
    /// Describes an executable that cargo began to build at `began`. Returns `None` if only cargo can tell
    /// whether it is current.
    pub fn of(built: &Path, fingerprint: String, began: Changed, cache: &Cache) -> Option<Self> {
        let mut files = cargo::sources(built)?;
        files.retain(|file| !cache.holds(file));
        let folders = files.iter().flat_map(|file| file.ancestors());
        let manifests = Vec::from_iter(
            folders
                .map(|it| it.join("Cargo.toml"))
                .filter(|it| it.exists() && !cache.holds(it)),
        );
        files.extend(manifests);
        files.sort();
        files.dedup();
        let describe = |file: PathBuf| {
            // A build script may read anything.
            let changed = changed(&file).filter(|it| *it < began && !file.ends_with("build.rs"))?;
            Some((file, changed))
        };
        let foreign = files.into_iter().map(describe).collect::<Option<_>>()?;
        Some(Self {
            fingerprint,
            foreign,
        })
    }

    /// Without a stamp, the next build merely runs cargo, so errors are ignored.
    pub fn write(&self, path: &Path) {
        let _ = serde_json::to_string(self).map(|text| cache::write(path, &text));
    }

    /// Reads the stamp, if none of its inputs has changed.
    pub fn current(path: &Path, fingerprint: &str) -> Option<Self> {
        let stamp: Self = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
        let is_same = |(file, then): &(PathBuf, Changed)| changed(file) == Some(*then);
        (stamp.fingerprint == fingerprint && stamp.foreign.iter().all(is_same)).then_some(stamp)
    }

    pub fn has_foreign_sources(&self) -> bool {
        !self.foreign.is_empty()
    }
}
