//! The `replicas` file of a data folder: the replicas that have started here, each with the
//! fingerprint that the data folder had at the time. A *fingerprint* is a hash that differs between
//! a folder and its copies.
//!
//! A replica votes only after its folder, and then its line in this file, are durable. So a replica
//! that has a line but no folder has lost its data. A replica whose line has a different
//! fingerprint is running on a copy, which may be older than its votes. So may a replica
//! without a line, as long as the directory runs on a copy. The file is append-only, and the last
//! line about a replica wins.

use super::{Room, StorageError, log_name, private};
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const NAME: &str = "replicas";
const LOST: &str = "lost";
const GONE: &str = "gone";
/// The fingerprint recorded for a replica whose data turned out to be stale. It matches no folder.
const STALE_FINGERPRINT: u64 = 0;

/// How much of a replica's data this folder still holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// Everything that the replica has acknowledged.
    All,
    /// A copy, which may lack data that the replica has acknowledged.
    Copy,
    /// Nothing, although the replica has acknowledged data before.
    Lost,
}

/// The state recorded in the last line about a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line {
    /// The replica votes with the data folder that has this fingerprint.
    Votes(u64),
    Lost,
}

/// The open `replicas` file.
#[derive(Debug)]
struct Appender {
    path: PathBuf,
    file: File,
    room: Arc<Room>,
}

/// The contents of the `replicas` file.
#[derive(Debug)]
pub struct Replicas {
    /// `None` in a simulated folder.
    file: Option<Appender>,

    lines: SortedMap<String, Line>,
    /// Fingerprint of the data folder.
    fingerprint: u64,
}

impl Replicas {
    /// Reads the file, dropping the lines of removed replicas. `known` lists replicas that have
    /// data from release 0.1.0, which did not write this file.
    pub(crate) fn open(
        folder: &Path,
        fingerprint: u64,
        known: &[String],
        room: Arc<Room>,
    ) -> Result<Self, StorageError> {
        let path = folder.join(NAME);
        let failed =
            |action, error: &io::Error| StorageError::io(action, path.display().to_string(), error);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(failed("read", &error)),
        };
        let mut lines = parse(&text);
        for name in known {
            lines.insert(name.clone(), Line::Votes(fingerprint));
        }
        // Rewrite the file, so that a partial line left by the previous process cannot corrupt the
        // next line appended.
        let text = lines.iter().fold(String::new(), |mut text, (name, line)| {
            let _ = writeln!(text, "{}", shown(name, *line));
            text
        });
        let temporary = folder.join("replicas.new");
        let write = || -> io::Result<()> {
            let mut file = private::file()
                .create(true)
                .truncate(true)
                .open(&temporary)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(folder)?.sync_all()
        };
        write().map_err(|error| failed("write", &error))?;
        let file = OpenOptions::new()
            .append(true)
            .open(&path)
            .map_err(|error| failed("open", &error))?;
        Ok(Self {
            file: Some(Appender { path, file, room }),
            lines,
            fingerprint,
        })
    }

    /// Creates the table of a simulated folder that is new, or a copy of `original`.
    pub fn simulated(fingerprint: u64, original: Option<&Self>) -> Self {
        Self {
            file: None,
            lines: original.map_or_else(SortedMap::new, |original| original.lines.clone()),
            fingerprint,
        }
    }

    /// Returns how much of a replica's data is left, before its log is opened. If that is
    /// [`Kept::Lost`], the caller must delete whatever the replica's folder contains.
    pub fn before_open(&mut self, name: &str, has_log: bool) -> Result<Kept, StorageError> {
        let kept = self.kept(name, has_log);
        if kept == Kept::Lost {
            // Record the loss before creating a new folder, which could be mistaken for the lost
            // one.
            self.lost(name)?;
        }
        Ok(kept)
    }

    /// Records whether a replica may vote, now that its log is durable.
    pub fn after_open(&mut self, name: &str, kept: Kept) -> Result<(), StorageError> {
        match kept {
            Kept::All => self.votes(name, true),
            Kept::Copy if !self.lines.contains_key(name) => self.votes(name, false),
            Kept::Copy | Kept::Lost => Ok(()),
        }
    }

    /// Returns how much of a replica's data is left. `has_folder` is whether its folder exists and
    /// contains a log.
    fn kept(&self, name: &str, has_folder: bool) -> Kept {
        match self.lines.get(name) {
            // The replica may have started, and voted, after the copy was made.
            None if self.is_directory_stale() => Kept::Copy,
            None => Kept::All,
            Some(Line::Votes(_)) if !has_folder => Kept::Lost,
            Some(Line::Votes(fingerprint)) if *fingerprint != self.fingerprint => Kept::Copy,
            Some(Line::Votes(_)) => Kept::All,
            Some(Line::Lost) => Kept::Lost,
        }
    }

    /// Whether the replica of the directory has yet to catch up with what a copy lacks. Until it has,
    /// this table may lack replicas too.
    fn is_directory_stale(&self) -> bool {
        let directory = self.lines.get(&log_name(ServerId::DIRECTORY.0.into()));
        matches!(directory, Some(Line::Votes(fingerprint)) if *fingerprint != self.fingerprint)
    }

    /// Records that a replica votes from now on or, if `again` is false, that it must not vote
    /// because its data is older than its acknowledgements.
    pub fn votes(&mut self, name: &str, again: bool) -> Result<(), StorageError> {
        let fingerprint = if again {
            self.fingerprint
        } else {
            STALE_FINGERPRINT
        };
        self.add(name, Line::Votes(fingerprint))
    }

    /// Records that a replica has lost data that it had acknowledged.
    pub fn lost(&mut self, name: &str) -> Result<(), StorageError> {
        self.add(name, Line::Lost)
    }

    /// Whether a replica has started here, has not lost its data, and is not being removed.
    pub(crate) fn is_known(&self, name: &str) -> bool {
        matches!(self.lines.get(name), Some(Line::Votes(_)))
    }

    /// Marks the data of all replicas as stale, after the loss of records that any of them may have
    /// acknowledged.
    pub(crate) fn mark_all_stale(&mut self) -> Result<(), StorageError> {
        let voting = self.lines.iter();
        let voting = voting.filter(|(_, line)| matches!(line, Line::Votes(_)));
        let names: Vec<String> = voting.map(|(name, _)| name.clone()).collect();
        names.iter().try_for_each(|name| self.votes(name, false))
    }

    /// Records that a replica has been removed and can be forgotten.
    pub fn gone(&mut self, name: &str) -> Result<(), StorageError> {
        if self.lines.remove(name).is_none() {
            return Ok(());
        }
        self.write(&format!("{name} {GONE}\n"))
    }

    fn add(&mut self, name: &str, line: Line) -> Result<(), StorageError> {
        if self.lines.get(name) == Some(&line) {
            return Ok(());
        }
        self.write(&format!("{}\n", shown(name, line)))?;
        self.lines.insert(name.to_owned(), line);
        Ok(())
    }

    fn write(&mut self, text: &str) -> Result<(), StorageError> {
        let Some(Appender { path, file, room }) = &self.file else {
            return Ok(());
        };
        room.write_all(file, text.as_bytes())
            .and_then(|()| file.sync_data())
            .map_err(|error| StorageError::io("write", path.display().to_string(), &error))
    }
}

/// Returns the logs of a data folder that are known to lack acknowledged data.
pub(crate) fn incomplete_logs(folder: &Path) -> BTreeSet<String> {
    let mut lines = parse(&fs::read_to_string(folder.join(NAME)).unwrap_or_default());
    lines.retain(|_, line| matches!(line, Line::Lost | Line::Votes(STALE_FINGERPRINT)));
    lines.into_keys().collect()
}

fn shown(name: &str, line: Line) -> String {
    match line {
        Line::Votes(fingerprint) => format!("{name} {fingerprint:016x}"),
        Line::Lost => format!("{name} {LOST}"),
    }
}

fn parse(text: &str) -> SortedMap<String, Line> {
    let mut lines = SortedMap::new();
    // Text after the last newline was never durable, so nothing depends on it.
    let whole = text
        .rfind('\n')
        .map_or("", |end| text.get(..end).unwrap_or(""));
    for line in whole.lines() {
        let Some((name, what)) = line.split_once(' ') else {
            continue;
        };
        match (what, u64::from_str_radix(what, 16)) {
            (LOST, _) => lines.insert(name.to_owned(), Line::Lost),
            (_, Ok(fingerprint)) => lines.insert(name.to_owned(), Line::Votes(fingerprint)),
            _ => lines.remove(name),
        };
    }
    lines
}
