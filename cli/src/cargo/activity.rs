//! Tracks the current activity of a build, for the progress line. Does no I/O.
//!
//! Cargo announces lock waits, downloads and the start of a crate in status lines on stderr, and
//! finished crates in JSON on stdout. The pipes are read independently, so the end of a crate may
//! be seen before its start. No total is shown: cargo does not report one, and its lock file lists
//! many crates that are never built.

use std::collections::BTreeSet;
use std::fmt;

/// Width of the column in which cargo right-aligns the verb of a status line.
const VERB_WIDTH: usize = 12;
/// Maximum number of crates that the progress line names.
const NAMES_MAX: usize = 3;

/// The name and version of a package.
type Package = (String, String);

/// One of cargo's status lines, such as `   Compiling libc v0.2.1`.
#[derive(Debug, PartialEq, Eq)]
pub enum Status {
    /// Cargo is waiting for another cargo to release the lock on this resource.
    Blocking(String),
    Downloading,
    Downloaded,
    Compiling(Package),
    /// A status line that the progress line does not reflect.
    Other,
}

impl Status {
    /// Parses a line of cargo's stderr. Returns `None` for errors, warnings and other output.
    pub fn parse(line: &str) -> Option<Self> {
        let (verb, rest) = line.trim_end().split_at_checked(VERB_WIDTH)?;
        let rest = rest.strip_prefix(' ')?;
        let mut words = rest.split(' ');
        let package = words.next().zip(words.next());
        let package = package.and_then(|(name, version)| Some((name, version.strip_prefix('v')?)));
        Some(match (verb.trim_start(), package) {
            ("Blocking", _) => {
                let resource = rest.trim_start_matches("waiting for file lock on ");
                Self::Blocking(resource.to_owned())
            }
            // Without a package, `Updating` refers to a registry index or a git repository.
            ("Downloading", _) | ("Updating", None) => Self::Downloading,
            ("Downloaded", Some(_)) => Self::Downloaded,
            ("Compiling", Some((name, version))) => Self::Compiling((name.into(), version.into())),
            ("Adding" | "Downgrading" | "Removing" | "Updating", _)
            | ("Downloaded" | "Finished" | "Locking", _) => Self::Other,
            _ => return None,
        })
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Starting,
    WaitingForCmsl,
    WaitingForCargo(String),
    Downloading,
    Compiling,
}

/// The state of a build. Displays as the text of the progress line.
#[derive(Debug, Default)]
pub struct Activity {
    phase: Phase,
    downloaded: usize,
    /// The packages that cargo has begun to compile, oldest first.
    started: Vec<Package>,
    /// The packages that were compiled, excluding those that were already up to date.
    finished: BTreeSet<Package>,
}

impl Activity {
    /// Records that another `cmsl` process is building and holds the lock on the shared target
    /// folder. Returns whether the wait has just begun.
    pub fn wait_for_lock(&mut self) -> bool {
        std::mem::replace(&mut self.phase, Phase::WaitingForCmsl) != Phase::WaitingForCmsl
    }

    /// Records that a cargo process is being started.
    pub fn start_cargo(&mut self) {
        self.phase = Phase::Starting;
    }

    /// Applies a status line.
    pub fn status(&mut self, status: Status) {
        self.phase = match status {
            Status::Blocking(resource) => Phase::WaitingForCargo(resource),
            Status::Downloading => Phase::Downloading,
            Status::Downloaded => {
                self.downloaded += 1;
                Phase::Downloading
            }
            Status::Compiling(package) => {
                self.started.push(package);
                Phase::Compiling
            }
            // Cargo does not announce that it got a lock, but any further output implies it.
            Status::Other if matches!(self.phase, Phase::WaitingForCargo(_)) => Phase::Starting,
            Status::Other => return,
        };
    }

    /// Records that the package with this id in cargo's JSON output was compiled.
    pub fn finish(&mut self, package_id: &str) {
        self.finished.insert(package(package_id));
        self.phase = Phase::Compiling;
    }

    /// Returns the number of crates compiled so far, as in "2 crates".
    pub fn compiled(&self) -> String {
        crates(self.finished.len())
    }

    /// Returns the progress text, which names up to `NAMES_MAX` of the most recently started
    /// packages that are unfinished. It gives no count of the other unfinished packages, because
    /// many of them are idle: they have run their build script and are waiting for a dependency.
    fn compiling(&self) -> String {
        let unfinished = |package: &&Package| !self.finished.contains(package);
        let latest = self.started.iter().rev().filter(unfinished).take(NAMES_MAX);
        let names: Vec<&str> = latest.map(|(name, _)| name.as_str()).collect();
        format!("compiling {}", names.join(", "))
            .trim_end()
            .to_owned()
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (doing, done) = match &self.phase {
            Phase::Starting => ("starting cargo".to_owned(), 0),
            Phase::WaitingForCmsl => (
                "waiting for another `cmsl` to release the build lock".to_owned(),
                0,
            ),
            Phase::WaitingForCargo(resource) => {
                (format!("waiting for cargo's lock on the {resource}"), 0)
            }
            Phase::Downloading => ("downloading".to_owned(), self.downloaded),
            Phase::Compiling => (self.compiling(), self.finished.len()),
        };
        match done {
            0 => f.write_str(&doing),
            _ => write!(f, "{doing} ({} done)", crates(done)),
        }
    }
}

/// Parses a package id: `URL#NAME@VERSION`, or `URL#VERSION` if the URL's path ends in the name.
fn package(id: &str) -> Package {
    let (url, fragment) = id.rsplit_once('#').unwrap_or((id, ""));
    let (name, version) = fragment.split_once('@').unwrap_or_else(|| {
        let path = url.split_once('?').map_or(url, |(path, _)| path);
        (path.rsplit('/').next().unwrap_or(path), fragment)
    });
    (name.to_owned(), version.to_owned())
}

fn crates(count: usize) -> String {
    match count {
        1 => "1 crate".to_owned(),
        _ => format!("{count} crates"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

    /// Applies a status line and returns the new progress text.
    fn after(activity: &mut Activity, line: &str) -> String {
        activity.status(Status::parse(line).unwrap());
        activity.to_string()
    }

    #[test]
    fn lock_waits_and_downloads_are_shown() {
        let mut activity = Activity::default();
        assert!(activity.wait_for_lock() && !activity.wait_for_lock());
        assert!(activity.to_string().ends_with("release the build lock"));
        activity.start_cargo();
        assert_eq!(activity.to_string(), "starting cargo");
        for (line, expected) in [
            (
                "    Blocking waiting for file lock on package cache\n",
                "waiting for cargo's lock on the package cache",
            ),
            ("     Locking 1 package", "starting cargo"),
            ("    Updating libc v0.2.0 -> v0.2.1", "starting cargo"),
            ("    Updating crates.io index", "downloading"),
            (" Downloading crates ...", "downloading"),
            ("  Downloaded libc v0.2.1", "downloading (1 crate done)"),
            ("  Downloaded ring v0.17.1", "downloading (2 crates done)"),
            ("  Downloaded 2 crates in 1s", "downloading (2 crates done)"),
            ("   Compiling libc v0.2.1", "compiling libc"),
        ] {
            assert_eq!(after(&mut activity, line), expected, "{line}");
        }
    }

    #[test]
    fn crates_are_named_until_they_finish() {
        let mut activity = Activity::default();
        after(&mut activity, "   Compiling syn v1.0.0");
        after(&mut activity, "   Compiling syn v2.0.0");
        after(&mut activity, "   Compiling own v0.1.0 (/my folder/own)");
        let all = after(&mut activity, "   Compiling a-b v0.0.0-cmsl+1f (/c/crate)");
        assert_eq!(all, "compiling a-b, own, syn");
        activity.finish(&format!("{REGISTRY}#syn@1.0.0"));
        activity.finish("path+file:///my%20folder/own#0.1.0");
        assert_eq!(activity.to_string(), "compiling a-b, syn (2 crates done)");
        activity.finish("git+https://example.com/syn?branch=a/b#2.0.0");
        activity.finish("path+file:///c/crate#a-b@0.0.0-cmsl+1f");
        assert_eq!(activity.to_string(), "compiling (4 crates done)");
    }

    #[test]
    fn crate_counts_once_even_if_its_end_is_seen_first() {
        let mut activity = Activity::default();
        activity.finish(&format!("{REGISTRY}#libc@0.2.1"));
        activity.finish(&format!("{REGISTRY}#libc@0.2.1"));
        let text = after(&mut activity, "   Compiling libc v0.2.1");
        assert_eq!(text, "compiling (1 crate done)");
    }

    #[test]
    fn error_output_is_not_a_status_line() {
        for line in [
            "",
            "error: failed to download `libc v0.2.1`",
            "Caused by:",
            "  Compiling libc v0.2.1",
            "  Unexpected end of file",
            "           ä is split by the column",
        ] {
            assert_eq!(Status::parse(line), None, "{line}");
        }
    }
}
