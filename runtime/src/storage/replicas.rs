//! The file `replicas` of a data folder: which replicas have begun here, and where.
//!
//! A replica votes only after its folder and then a line here are durable. So one whose folder is
//! missing although it has a line lost its data, and one whose line names another place has a copy
//! of it, which may be older than its votes. Lines are only added; the last one about a replica
//! counts.

use super::{Room, StorageError, private};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const NAME: &str = "replicas";
const LOST: &str = "lost";
const GONE: &str = "gone";
/// The place of a replica whose data turned out to be old: it is no folder's.
const NOWHERE: u64 = 0;

/// What is kept here of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// All that it answered.
    All,
    /// A copy, which may be older than what it answered.
    Copy,
    /// It answered before and has nothing of it.
    Lost,
}

/// What the last line about a replica says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line {
    /// It votes, with the data folder at this place.
    Votes(u64),
    Lost,
}

/// The lines.
#[derive(Debug)]
pub(super) struct Replicas {
    path: PathBuf,
    file: File,
    room: Arc<Room>,
    lines: BTreeMap<String, Line>,
    /// Where the data folder is.
    place: u64,
}

impl Replicas {
    /// Reads the lines, without those about replicas that are gone. `known` are replicas of which
    /// the first release left data and no lines.
    pub(super) fn open(
        folder: &Path,
        place: u64,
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
            lines.insert(name.clone(), Line::Votes(place));
        }
        // Written anew, so that what the last process left unfinished is not in the way.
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
            path,
            file,
            room,
            lines,
            place,
        })
    }

    /// What is kept of a replica whose folder is there or not.
    pub(super) fn kept(&self, name: &str, has_folder: bool) -> Kept {
        match self.lines.get(name) {
            None => Kept::All,
            Some(Line::Votes(_)) if !has_folder => Kept::Lost,
            Some(Line::Votes(place)) if *place != self.place => Kept::Copy,
            Some(Line::Votes(_)) => Kept::All,
            Some(Line::Lost) => Kept::Lost,
        }
    }

    /// A replica votes from now on; or does not, because what it has is older than its answers.
    pub(super) fn votes(&mut self, name: &str, again: bool) -> Result<(), StorageError> {
        let place = if again { self.place } else { NOWHERE };
        self.add(name, Line::Votes(place))
    }

    /// A replica has lost what it answered.
    pub(super) fn lost(&mut self, name: &str) -> Result<(), StorageError> {
        self.add(name, Line::Lost)
    }

    /// Whether a replica has begun here, and neither lost its data nor is being removed.
    pub(super) fn is_known(&self, name: &str) -> bool {
        matches!(self.lines.get(name), Some(Line::Votes(_)))
    }

    /// Something is lost that any of them may have answered.
    pub(super) fn all_are_old(&mut self) -> Result<(), StorageError> {
        let voting = self.lines.iter();
        let voting = voting.filter(|(_, line)| matches!(line, Line::Votes(_)));
        let names: Vec<String> = voting.map(|(name, _)| name.clone()).collect();
        names.iter().try_for_each(|name| self.votes(name, false))
    }

    /// A replica is no more, and nothing about it need be known.
    pub(super) fn gone(&mut self, name: &str) -> Result<(), StorageError> {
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
        self.room
            .write_all(&self.file, text.as_bytes())
            .and_then(|()| self.file.sync_data())
            .map_err(|error| StorageError::io("write", self.path.display().to_string(), &error))
    }
}

fn shown(name: &str, line: Line) -> String {
    match line {
        Line::Votes(place) => format!("{name} {place:016x}"),
        Line::Lost => format!("{name} {LOST}"),
    }
}

fn parse(text: &str) -> BTreeMap<String, Line> {
    let mut lines = BTreeMap::new();
    // What stands behind the last end of a line was not durable, and nothing depends on it.
    let whole = text
        .rfind('\n')
        .map_or("", |end| text.get(..end).unwrap_or(""));
    for line in whole.lines() {
        let Some((name, what)) = line.split_once(' ') else {
            continue;
        };
        match (what, u64::from_str_radix(what, 16)) {
            (LOST, _) => lines.insert(name.to_owned(), Line::Lost),
            (_, Ok(place)) => lines.insert(name.to_owned(), Line::Votes(place)),
            _ => lines.remove(name),
        };
    }
    lines
}
