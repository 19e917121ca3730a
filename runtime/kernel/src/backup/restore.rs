//! Restores a backup into the data folder of the first host of a new cluster.
//!
//! Before anything is written, this program loads the state of every server, as it would when a
//! host starts. So it accepts a backup from another version of the program if and only if it would
//! accept a data folder from that version. The identity file is written last, so an interrupted
//! restore does not leave a valid data folder.

use super::file::VerifiedBackup;
use super::manifest::Manifest;
use super::selection::{missing_partitions, title};
use super::series::listing;
use super::{Failed, OldTokens, Source, blobs, byzantine, counted, print_remarks};
use crate::directory::{Catalogue, Entry};
use crate::driver::{new_cluster, node_identity};
use crate::fatal::unknown_class;
use crate::host::code_of;
use crate::options::KernelOptions;
use crate::replication::DirectoryBackup;
use cmsl_base::identity::{HostId, ServerId, VERSION_MAX};
use cmsl_base::wire::{Part, Wire, WireError};
use cmsl_client::call::atomic::BlockId;
use cmsl_client::call::directory::Tokens;
use cmsl_object::{Agenda, Program};
use cmsl_protocol::{EndedSessions, ReplicaId};
use cmsl_storage::disk::RealDisk;
use cmsl_storage::{FRAGMENTS, Folder, FragmentFiles, StorageError, Store, log_name, private};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

/// Creates a single-host cluster from a backup, in the host's data folder. Returns a summary line.
///
/// # Errors
/// Returns the reason for the failure. Any files written until then are removed.
pub fn restore(
    program: &'static Program,
    file: &Path,
    host: &KernelOptions,
    tokens: OldTokens,
) -> Result<String, Failed> {
    let data = host.data.as_deref();
    let data = data.ok_or_else(|| Failed::new("restoring needs a data folder; pass --data"))?;
    let whole = open_for(program, file)?;
    let (shown, is_byzantine) = (file.display(), byzantine::is_byzantine(&whole)?);
    if is_byzantine != host.byzantine.is_some() {
        return Err(Failed::new(match is_byzantine {
            true => format!(
                "{shown} is a backup of a Byzantine cluster; add --byzantine and --operator"
            ),
            false => format!("{shown} is a backup of an ordinary cluster, not of a Byzantine one"),
        }));
    }
    let is_new = is_free(data)?;
    if is_byzantine {
        let prepared = byzantine::prepare(program, file, &whole, host);
        return prepared.inspect_err(|_| drop(remove(data, is_new)));
    }
    let restoration = Restoration::prepare(program, &whole, host.me, tokens)?;
    if restoration.catalogue.tokens.named(&host.name).is_some() {
        let name = &host.name;
        return Err(Failed::new(format_args!(
            "the backup has a token named {name}; choose another --name for the host"
        )));
    }
    let mut remarks = restoration.remarks();
    remarks.extend(tokens.remark(&restoration.old_tokens));
    let count = counted(restoration.catalogue.entries().count());
    let written = node_identity(program, host)
        .map_err(Failed::from)
        .and_then(|node_identity| Ok(Folder::open(data, node_identity).map_err(Failed::new)?.0))
        .and_then(|folder| write(&whole, restoration, &folder));
    if let Err(why) = written {
        // Best effort: remove the incomplete data folder.
        let _ = remove(data, is_new);
        return Err(why);
    }
    print_remarks(&remarks);
    let (data, name) = (data.display(), &host.name);
    Ok(format!(
        "restored {count} to {data}, as a new cluster with the host {name}"
    ))
}

/// Opens a backup file, and checks that it is one of this program.
pub(super) fn open_for(program: &Program, file: &Path) -> Result<VerifiedBackup, Failed> {
    let whole = VerifiedBackup::open(file).map_err(|why| match file.parent() {
        Some(folder) if !file.exists() => Failed::new(format_args!("{why}{}", listing(folder))),
        Some(_) | None => why,
    })?;
    if whole.program != program.name {
        return Err(Failed::new(format_args!(
            "{} is a backup of program {}, but this program is {}",
            file.display(),
            whole.program,
            program.name
        )));
    }
    Ok(whole)
}

/// Returns true if the folder does not exist, and false if it is empty. Fails otherwise.
fn is_free(data: &Path) -> Result<bool, Failed> {
    let shown = data.display();
    match fs::read_dir(data).map(|files| files.filter(is_not_lost_and_found).count()) {
        Ok(0) => Ok(false),
        Ok(_) => Err(Failed::new(format_args!(
            "{shown} is not empty; restore into a new or empty folder"
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(Failed::new(format_args!("cannot read {shown}: {error}"))),
    }
}

/// An empty ext4 file system has this folder.
fn is_not_lost_and_found(file: &io::Result<fs::DirEntry>) -> bool {
    !file.as_ref().is_ok_and(|it| it.file_name() == "lost+found")
}

fn remove(data: &Path, is_new: bool) -> io::Result<()> {
    if is_new {
        return fs::remove_dir_all(data);
    }
    for file in fs::read_dir(data)?.filter(is_not_lost_and_found) {
        let path = file?.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

pub(super) fn unreadable(server: ServerId) -> impl Fn(WireError) -> Failed {
    move |error| {
        Failed::new(format_args!(
            "cannot read {server} from the backup: {error}"
        ))
    }
}

/// Reads the part of a server, in the form that its protocol restores.
pub(super) fn part_of(
    program: &Program,
    whole: &dyn Source,
    entry: &Entry,
) -> Result<Part, Failed> {
    let (server, name) = (entry.id, &entry.class);
    let class = program
        .class(name)
        .ok_or_else(|| Failed::new(unknown_class(server, name)))?;
    let build = code_of(program.fingerprint, [class]);
    let part = entry.policy().complete(whole.read(server)?, class, build);
    part.map_err(|why| Failed::new(format_args!("{server} ({name}): {why}")))
}

/// Checks that this program can load a server's state. Returns the loaded state.
pub(super) fn check(
    program: &Program,
    entry: &Entry,
    state: &Part,
) -> Result<Box<dyn cmsl_object::Service>, Failed> {
    let (server, class) = (entry.id, &entry.class);
    let missing = || Failed::new(unknown_class(server, class));
    let known = program.class(class).ok_or_else(missing)?;
    let mut service = known.blank_for(state);
    let read = service.restore(state).and_then(|()| service.review());
    read.map_err(|why| Failed::new(format_args!("{server} ({class}): {why}")))?;
    Ok(service)
}

/// Finds the atomic blocks that hold locks, although their homes have no records of them. A backup of one
/// instant has none.
#[derive(Default)]
struct Orphans {
    locks: Vec<BlockId>,
    records: BTreeSet<BlockId>,
}

impl Orphans {
    fn add(&mut self, server: ServerId, agenda: &Agenda) {
        self.locks.extend(agenda.locks().map(|it| it.block));
        self.records
            .extend(agenda.records_after(0).map(|it| (server, it.number)));
    }

    fn warnings(&self) -> impl Iterator<Item = String> {
        let orphans = self.locks.iter().filter(|it| !self.records.contains(it));
        BTreeSet::from_iter(orphans.map(|it| it.0)).into_iter().map(|home| {
            format!(
                "warning: atomic blocks of {home} hold locks, and the backup lacks their outcome. Calls \
                 to their keys wait until you run `kernel decide {}` in the restored cluster",
                home.0
            )
        })
    }
}

/// The directory of a cluster that is restored on one host.
pub(super) struct Restoration<'a> {
    program: &'a Program,
    manifest: Manifest,
    orphans: Orphans,
    old_tokens: Arc<Tokens>,
    host: HostId,
    catalogue: Catalogue,
    directory: DirectoryBackup,
}

impl<'a> Restoration<'a> {
    /// Checks that this program can load every server of a backup.
    pub(super) fn prepare(
        program: &'a Program,
        whole: &impl Source,
        host: HostId,
        tokens: OldTokens,
    ) -> Result<Self, Failed> {
        let directory = DirectoryBackup::read(&whole.read(ServerId::DIRECTORY)?)
            .map_err(unreadable(ServerId::DIRECTORY))?;
        let catalogue = Catalogue::from_bytes(directory.state()).map_err(Failed::new)?;
        let mut servers = whole.servers();
        servers.retain(|server| *server != ServerId::DIRECTORY);
        let mut orphans = Orphans::default();
        for server in &servers {
            let entry = catalogue.entry(*server);
            let entry = entry.ok_or_else(|| {
                Failed::new(format_args!(
                    "{server} is missing from the directory in the backup"
                ))
            })?;
            let state = entry.policy().state_in(&part_of(program, whole, entry)?);
            if let Some(agenda) =
                check(program, entry, &state.map_err(unreadable(*server))?)?.agenda()
            {
                orphans.add(*server, &agenda);
            }
            if entry.layout().is_some() {
                blobs::check(whole, *server)?;
            }
        }
        let old_tokens = Arc::clone(&catalogue.tokens);
        let mut catalogue = catalogue.alone(host, &servers);
        if tokens == OldTokens::Keep {
            catalogue.tokens = Arc::clone(&old_tokens);
        }
        // Under version 3, a waiting call could get the number of one that the restore has lost.
        (catalogue.version.finalized, catalogue.version.active) = (VERSION_MAX, VERSION_MAX);
        Ok(Self {
            program,
            manifest: Manifest::stored_in(whole)?,
            orphans,
            old_tokens,
            host,
            directory: directory.with_state(Part::from(catalogue.to_bytes())),
            catalogue,
        })
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = self.manifest.remarks_for(self.program, &self.catalogue);
        let missing = missing_partitions(self.catalogue.entries().map(|it| &**it));
        remarks.extend(missing.iter().map(|it| format!("warning: {it}")));
        remarks.extend(self.orphans.warnings());
        let fenced = self.catalogue.entries().filter(|it| it.is_fenced());
        remarks.extend(fenced.map(|it| {
            format!(
                "warning: {} is fenced, and takes no calls until you run `kernel readmit`",
                title(it)
            )
        }));
        remarks
    }

    /// Passes the first snapshot of each replica to `save`, and writes the content of blob stores to `fragments`.
    pub(super) fn write(
        self,
        whole: &impl Source,
        mut fragments: FragmentFiles,
        mut save: impl FnMut(ServerId, Vec<Part>) -> Result<(), StorageError>,
    ) -> Result<(), Failed> {
        let (host, generation) = (self.host, self.directory.next_generation());
        let ended = |server| match self.manifest.is_captured(server) {
            true => EndedSessions::OfPrograms(generation),
            false => EndedSessions::All(generation),
        };
        let parts = self
            .directory
            .bootstraps(ReplicaId(host.0), ended(ServerId::DIRECTORY));
        save(ServerId::DIRECTORY, parts).map_err(Failed::new)?;
        for entry in self.catalogue.entries() {
            let parts = match entry.layout() {
                Some(_) => blobs::restore(whole, entry.id, host, &mut fragments)?
                    .bootstraps(ReplicaId(host.0), ended(entry.id)),
                None => {
                    let part = part_of(self.program, whole, entry)?;
                    let parts = entry.policy().restore(&part, host, ended(entry.id));
                    parts.map_err(unreadable(entry.id))?
                }
            };
            save(entry.id, parts).map_err(Failed::new)?;
        }
        Ok(())
    }
}

/// Writes the snapshots, and then the identity file that makes the data folder valid.
fn write(
    whole: &VerifiedBackup,
    restoration: Restoration<'_>,
    folder: &Folder,
) -> Result<(), Failed> {
    let (cluster, version) = (new_cluster(), restoration.catalogue.version.active);
    let path = folder.path().join(FRAGMENTS);
    if restoration
        .catalogue
        .entries()
        .any(|it| it.layout().is_some())
    {
        let created = private::create_folder(&path);
        created
            .map_err(|why| Failed::new(format_args!("cannot create {}: {why}", path.display())))?;
    }
    let fragments = FragmentFiles(Box::new(RealDisk::new(path)));
    restoration.write(whole, fragments, |server, parts| {
        save_first_snapshot(folder, cluster, server, &parts)
    })?;
    folder.store_version(cluster, version).map_err(Failed::new)
}

pub(super) fn save_first_snapshot(
    folder: &Folder,
    cluster: u128,
    server: ServerId,
    parts: &[Part],
) -> Result<(), StorageError> {
    let replica = u128::from(server.0);
    let (mut log, ..) = folder.open_log(cluster, &log_name(replica), replica)?;
    let mut snapshot = log.begin_snapshot()?;
    snapshot.write(parts, &mut || ())?;
    snapshot.end().map(drop)
}
