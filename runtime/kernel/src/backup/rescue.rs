//! `BIN kernel rescue`: writes a backup from the data folders of stopped hosts, without a quorum.
//!
//! The folders are only read, and no connection is opened. The directory is rescued first, and then each
//! server that it lists. A failure affects only its server. Everything that is or may be missing gets a line
//! in the report.

mod folders;
mod fragments;
mod replay;

use super::file::BackupWriter;
use super::selection::title;
use super::{Failed, Selection, Sink, counted};
use crate::directory::{Catalogue, Entry};
use crate::driver::assumes_unchanged;
use crate::job::Offline;
use crate::replication::Salvager;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::thread;
use cmsl_base::wire::{Part, Wire};
use cmsl_object::Program;
use cmsl_object::limits::Interrupt;
use folders::{Folders, Found};
use replay::Replayer;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel};

/// The arguments of `kernel rescue`.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rescue {
    /// The backup to write, which must not exist.
    pub file: PathBuf,
    /// The data folders of one cluster.
    pub folders: Vec<PathBuf>,
    /// The servers to rescue.
    pub servers: Selection,
}

/// Writes the backup, and returns the report.
///
/// # Errors
/// Fails without writing the file if a folder cannot be used, or if no server can be rescued.
pub fn rescue(program: &'static Program, options: Rescue) -> Result<String, Failed> {
    let (watchdog, methods) = channel();
    // Methods need the stack of one of our threads.
    let work = thread::spawn("rescue", move || {
        thread::contain(|| write(program, &options, watchdog))
    });
    let work = work.map_err(Failed::new)?;
    Offline::watch(&methods);
    work.join()
        .expect("a panic is contained")
        .map_err(Failed::new)?
}

fn write(
    program: &'static Program,
    options: &Rescue,
    watchdog: Sender<Interrupt>,
) -> Result<String, Failed> {
    let folders = Folders::open(program, &options.folders)?;
    check_target(options)?;
    let assumes_unchanged = assumes_unchanged();
    let mut replayer = Replayer {
        salvager: Salvager {
            program,
            authority: None,
            version: folders.version(),
            assumes_unchanged,
        },
        offline: Offline {
            access: folders.access(),
            assumes_unchanged,
            watchdog,
        },
        first_classes: folders.first_classes(),
    };
    let mut report = Report(folders.damage());
    let (directory, catalogue) = rescue_directory(&folders, &mut replayer, &mut report)?;
    let mut file = BackupWriter::create(&options.file, folders.cluster, program.name)?;
    file.put(ServerId::DIRECTORY, &directory)?;
    let (selected, mut rescued) = (options.servers.among(&catalogue)?, 0);
    for entry in &selected {
        let found = folders.find(entry.id);
        let Some(part) = replayer.best(entry, &found, &mut report) else {
            continue;
        };
        if let Some(hosts) = sufficient_absentees(entry, &found, &folders, &catalogue) {
            report.add(
                entry,
                format_args!("may lack the latest calls, if only {hosts} stored them"),
            );
        }
        match program.coder().filter(|_| entry.layout().is_some()) {
            Some(coder) => {
                for name in
                    fragments::write_store(entry.id, &part, coder, &folders.fragments(), &mut file)?
                {
                    report.add(
                        entry,
                        format_args!("blob {name:?} is missing: too few of its fragments remain"),
                    );
                }
            }
            None => file.put(entry.id, &part)?,
        }
        rescued += 1;
    }
    if options.servers.only.is_empty() {
        for entry in catalogue.entries().filter(|it| !it.durable) {
            report.add(entry, "is missing: its state was only in memory");
        }
        for server in folders.servers().range(ServerId(catalogue.next())..) {
            report.0.push(format!(
                "{server}: is missing: the rescued directory ends before its creation"
            ));
        }
    }
    if rescued == 0 {
        return Err(Failed::new(format_args!(
            "no server could be rescued{}",
            report.lines()
        )));
    }
    file.finish()?;
    let verdict = match report.0.is_empty() {
        true => {
            "No answered call is missing, unless the cluster went on after these folders were copied.\n"
        }
        false => "",
    };
    let trust = replayer.salvager.authority.map(|it| {
        format!(
            "\nThe certificates lead back to operator key {}; check that it is yours.",
            it.operator
        )
    });
    Ok(format!(
        "rescued {rescued} of {} to {}{}\n{verdict}The backup may include calls that were never answered.{}",
        counted(selected.len()),
        options.file.display(),
        report.lines(),
        trust.unwrap_or_default()
    ))
}

/// An existing file may be a better backup than the one that a rescue can make.
fn check_target(options: &Rescue) -> Result<(), Failed> {
    let (file, shown) = (&options.file, options.file.display());
    if file.exists() {
        return Err(Failed::new(format_args!(
            "{shown} already exists; choose another name"
        )));
    }
    let parent = file
        .parent()
        .filter(|it| *it != Path::new(""))
        .unwrap_or(Path::new("."));
    let parent = parent.canonicalize().unwrap_or_default();
    match options
        .folders
        .iter()
        .flat_map(|it| it.canonicalize())
        .any(|it| parent.starts_with(it))
    {
        true => Err(Failed::new(format_args!(
            "{shown} is inside a data folder; choose another place"
        ))),
        false => Ok(()),
    }
}

/// Also gives the replayer the configurations of a Byzantine cluster.
fn rescue_directory(
    folders: &Folders,
    replayer: &mut Replayer,
    report: &mut Report,
) -> Result<(Part, Catalogue), Failed> {
    let (mut entry, found) = (folders.directory_entry(), folders.find(ServerId::DIRECTORY));
    let stored = found.remnants.iter().flat_map(Salvager::configurations_in);
    replayer.salvager.authority = folders.authority(stored.clone());
    let Some(part) = replayer.best(&entry, &found, report) else {
        return Err(Failed::new(format_args!(
            "no server can be rescued without the directory{}",
            report.lines()
        )));
    };
    let state = entry.policy().state_in(&part);
    let catalogue = state
        .and_then(|it| Catalogue::from_bytes(&it))
        .map_err(Failed::new)?;
    replayer.salvager.authority =
        folders.authority(stored.chain(catalogue.roster.configurations.clone()));
    if !catalogue.members().has_initial_members() {
        entry.hosts = catalogue.members().joined().map(|(id, _)| id).collect();
    }
    if let Some(hosts) = sufficient_absentees(&entry, &found, folders, &catalogue) {
        report.add(&entry, format_args!("may lack the latest creations, deletions and moves of servers, if only {hosts} stored them"));
    }
    Ok((part, catalogue))
}

/// Names the hosts without a whole log in the folders, if they could have answered a call by themselves.
fn sufficient_absentees(
    entry: &Entry,
    found: &Found,
    folders: &Folders,
    catalogue: &Catalogue,
) -> Option<String> {
    let (mut hosts, needed): (Vec<HostId>, usize) = match catalogue.roster.current() {
        // The folders of t hosts may hide what these hosts have stored.
        Some(it) => (
            it.hosts.iter().map(|host| host.id).collect(),
            it.quorum() - usize::from(it.tolerance),
        ),
        // One of an even number of hosts may have no vote.
        None if entry.id == ServerId::DIRECTORY => {
            (entry.hosts.clone(), entry.hosts.len().div_ceil(2))
        }
        None => match catalogue.coming(entry.id) {
            Some(coming) => ([&entry.hosts[..], &coming.hosts].concat(), 1),
            None => (
                entry.all_hosts(),
                entry
                    .protocol
                    .kind()
                    .quorum()
                    .survivors_min(entry.hosts.len(), entry.tolerance),
            ),
        },
    };
    hosts.retain(|host| !found.whole.contains(host));
    // A state of the callers counts only if several folders have it.
    let needed = if entry.protocol.kind().callers_execute() {
        1
    } else {
        needed
    };
    (hosts.len() >= needed)
        .then(|| Vec::from_iter(hosts.iter().map(|it| folders.host_name(*it))).join(", "))
}

/// The descriptions of what is or may be missing.
struct Report(Vec<String>);

impl Report {
    fn add(&mut self, entry: &Entry, what: impl std::fmt::Display) {
        self.0.push(format!("{}: {what}", title(entry)));
    }

    fn lines(&self) -> String {
        self.0.iter().flat_map(|line| ["\n  ", line]).collect()
    }
}
