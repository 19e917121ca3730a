//! `BIN kernel dump`: writes servers as JSON Lines.
//!
//! A dump of a running cluster is that of a backup in memory, so it needs the same rights and shows the same
//! instant.

use super::fetch::download;
use super::manifest::Manifest;
use super::memory::MemoryBackup;
use super::restore::{open_for, part_of, unreadable};
use super::selection::{missing_partitions, title};
use super::{BackupOptions, Failed, Selection, Sink, Source, blobs, counted, print_remarks};
use crate::admin::progress::Progress;
use crate::directory::{Catalogue, Entry};
use crate::fatal::unknown_class;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use cmsl_client::blob::{Map, Query};
use cmsl_client::call::atomic::BlockId;
use cmsl_client::contact::Contact;
use cmsl_client::{BlobId, Connector, ServerSpec};
use cmsl_object::dump::{DumpWriter, Listed, Origin, Portable, agenda_in};
use cmsl_object::{Agenda, Program, blob_error_text};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const MIGRATED: &str =
    "note: some data predates migrations of this program; the dump has it as it is after them";

/// The data that a dump is taken from.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DumpSource {
    Backup(PathBuf),
    /// With the time limit for the snapshot of each server.
    Cluster(Box<Contact>, Option<Duration>),
}

/// Writes the servers with these names, classes or numbers to standard output, and a summary to standard error.
///
/// # Errors
/// Returns the reason for the failure. Any output then lacks its end mark.
pub fn dump(program: &Program, servers: Vec<String>, source: &DumpSource) -> Result<(), Failed> {
    let servers = Selection {
        only: servers,
        is_for_dump: true,
        ..Selection::default()
    };
    match source {
        DumpSource::Backup(file) => {
            let whole = open_for(program, file)?;
            let dump = Dump::of(program, &whole, Manifest::stored_in(&whole)?)?;
            dump.write(whole.cluster, &servers, None)
        }
        DumpSource::Cluster(cluster, wait) => {
            let options = BackupOptions {
                servers,
                wait: *wait,
                must_be_consistent: false,
            };
            // A blob store is refused before its content is downloaded.
            let (_, catalogue) = super::directory_of(cluster)?;
            for entry in options.servers.among(&catalogue)? {
                check(program, &entry)?;
            }
            let create = |cluster| {
                Ok(Download {
                    cluster,
                    parts: MemoryBackup::default(),
                    progress: Progress::labelled("downloading", None),
                })
            };
            let downloaded = download(cluster, None, &options, create)?;
            let Download {
                cluster: id,
                parts,
                progress,
            } = downloaded.sink;
            drop(progress);
            let dump = Dump::of(program, &parts, downloaded.manifest)?;
            dump.write(id, &options.servers, Some(cluster.connector()))
        }
    }
}

/// Checks that a server is of a kind that has a dump.
fn check(program: &Program, entry: &Entry) -> Result<(), Failed> {
    let class = program.class(&entry.class);
    let class = class.ok_or_else(|| Failed::new(unknown_class(entry.id, &entry.class)))?;
    Portable::blank(class).map_err(|why| refusal(entry, &why))?;
    match entry.creator() {
        None => Ok(()),
        Some(_) => Err(refusal(
            entry,
            "it runs on a single host of a Byzantine cluster, so nothing vouches for its state",
        )),
    }
}

fn refusal(entry: &Entry, why: &str) -> Failed {
    Failed::new(format_args!("cannot dump {}: {why}", title(entry)))
}

struct Download {
    cluster: u128,
    parts: MemoryBackup,
    progress: Progress,
}

impl Sink for Download {
    fn begin(&mut self, server: ServerId, bytes: u64) -> Result<(), Failed> {
        self.parts.begin(server, bytes)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        self.progress.add(bytes.len());
        self.parts.append(bytes)
    }
}

struct Dump<'a> {
    program: &'a Program,
    whole: &'a dyn Source,
    catalogue: Catalogue,
    manifest: Manifest,
}

impl<'a> Dump<'a> {
    fn of(program: &'a Program, whole: &'a dyn Source, manifest: Manifest) -> Result<Self, Failed> {
        Ok(Self {
            program,
            whole,
            catalogue: super::catalogue_in(whole)?,
            manifest,
        })
    }

    /// Returns the servers and partitions to write, in the order of their ids.
    fn entries(&self, selection: &Selection) -> Result<Vec<Arc<Entry>>, Failed> {
        let mut entries = selection.among(&self.catalogue)?;
        entries.retain(|it| !it.is_deleted());
        for entry in &entries {
            check(self.program, entry)?;
            if self.whole.length(entry.id).is_none() {
                return Err(refusal(
                    entry,
                    "it is not in the backup, or was deleted meanwhile",
                ));
            }
        }
        match entries.first() {
            None => Err(Failed::new("the selected servers have been deleted")),
            Some(_) if !missing_partitions(entries.iter().map(|it| &**it)).is_empty() => {
                Err(Failed::new(
                    "a keyed server lacks some of its partitions, so its dump would lack keys",
                ))
            }
            Some(_) => Ok(entries),
        }
    }

    fn write(
        &self,
        cluster: u128,
        selection: &Selection,
        connector: Option<Connector>,
    ) -> Result<(), Failed> {
        let entries = self.entries(selection)?;
        let mut origin = Names {
            dump: self,
            connector,
            stores: SortedMap::new(),
        };
        let mut output = Output {
            file: BufWriter::new(io::stdout().lock()),
            is_closed: false,
        };
        let mut writer = DumpWriter::begin(&mut output, &mut origin, self.program, cluster);
        let servers = entries.iter().filter(|it| listed(it).id == it.id);
        for entry in servers.clone() {
            writer.declare(
                entry.id,
                &self.spec(entry),
                entry.partitions().map(|it| it.count()),
            );
        }
        let mut remarks = Vec::new();
        if entries.len() > 1 && !entries.iter().all(|it| self.manifest.is_captured(it.id)) {
            remarks.push(
                "warning: the servers or partitions were copied at different times".to_owned(),
            );
        }
        let written = (self.write_states(&entries, &mut writer, &mut remarks))
            .and_then(|()| writer.finish().map_err(Failed::new));
        // A reader such as `head` may need no more.
        if output.is_closed {
            return Ok(());
        }
        let (objects, timers) = written?;
        let servers = counted(servers.count());
        remarks.push(format!(
            "dumped {servers} with {}",
            contents_text(objects, timers)
        ));
        print_remarks(&remarks);
        Ok(())
    }

    fn write_states(
        &self,
        entries: &[Arc<Entry>],
        writer: &mut DumpWriter<'_>,
        remarks: &mut Vec<String>,
    ) -> Result<(), Failed> {
        let size = |entry: &Entry| self.whole.length(entry.id).unwrap_or(0);
        let total = entries.iter().map(|it| size(it)).sum();
        // The bar would get between the lines.
        let mut progress =
            (!io::stdout().is_terminal()).then(|| Progress::labelled("writing", Some(total)));
        let (mut homes, mut waiting, mut done) = (SortedMap::new(), 0, 0);
        for entry in entries {
            let class = self.program.class(&entry.class);
            let class = class.ok_or_else(|| Failed::new(unknown_class(entry.id, &entry.class)))?;
            let mut state = Portable::restore(class, &self.state(entry)?)
                .map_err(|why| refusal(entry, &why))?;
            if let Some(agenda) = state.agenda() {
                waiting += agenda.waiting_count();
                for lock in agenda.locks() {
                    state.finish_block(lock.block, self.commits(entry, lock.block, &mut homes)?);
                }
            }
            let title = title(entry);
            match state.migrate() {
                Ok(names) if names.is_empty() || remarks.iter().any(|it| it == MIGRATED) => {}
                Ok(_) => remarks.push(MIGRATED.to_owned()),
                Err(why) => remarks.push(format!(
                    "warning: {title} is dumped in its old state, because {why}"
                )),
            }
            remarks.extend(
                state
                    .warnings()
                    .iter()
                    .map(|it| format!("warning: {title}: {it}")),
            );
            if self.manifest.has_open_method(entry.id) {
                remarks.push(format!(
                    "warning: {title} was in a method that may have changed other servers; the dump has its \
                     state before that method"
                ));
            }
            let bytes = size(entry);
            let mut advance = |fraction: f64| {
                let position = done + (fraction * bytes as f64) as u64;
                progress.iter_mut().for_each(|it| it.advance_to(position));
            };
            let written = writer.state(listed(entry).id, state, &mut advance);
            written.map_err(|why| refusal(entry, &why))?;
            done += bytes;
        }
        if waiting > 0 {
            remarks.push(format!(
                "note: waiting calls are left out ({waiting} in all), because they belong to their callers"
            ));
        }
        Ok(())
    }

    fn state(&self, entry: &Entry) -> Result<Part, Failed> {
        let policy = entry.policy();
        if entry.all_execute() && policy.has_calls_after_state(&self.whole.read(entry.id)?) {
            let why = "it was in the middle of a method, so its state lacks calls that must run again. Wait \
                       for the method or abandon it; a backup must be restored first";
            return Err(refusal(entry, why));
        }
        let state = policy.state_in(&part_of(self.program, self.whole, entry)?);
        state.map_err(unreadable(entry.id))
    }

    /// Whether a block that holds a lock in `entry` had committed. If it was undecided, its home shows none of
    /// its changes either.
    fn commits(
        &self,
        entry: &Entry,
        (home, number): BlockId,
        homes: &mut SortedMap<ServerId, Option<Agenda>>,
    ) -> Result<bool, Failed> {
        if !homes.contains_key(&home)
            && let Some(entry) = self.catalogue.entry(home)
            && self.whole.length(home).is_some()
        {
            homes.insert(home, agenda_in(&self.state(entry)?).map_err(Failed::new)?);
        }
        let record = homes.get(&home).and_then(|it| it.as_ref()?.record(number));
        match record.map(|it| &it.progress) {
            Some(cmsl_object::Progress::Decided { commits, .. }) => Ok(*commits),
            Some(cmsl_object::Progress::Undecided { .. }) => Ok(false),
            None => Err(refusal(
                entry,
                &format!(
                    "it is locked by an atomic block whose outcome only {home} knows. Dump both from the \
                     cluster or, if that server is lost, run `kernel decide` first"
                ),
            )),
        }
    }

    fn spec(&self, entry: &Entry) -> ServerSpec {
        let class = self.program.class(&entry.class);
        ServerSpec {
            class: class.map_or(&*entry.class, |it| it.name).to_owned(),
            name: entry.name.clone(),
            protocol: entry.protocol.kind(),
            tolerance: entry.tolerance,
            // Any other Byzantine cluster replicates it on all its own hosts.
            replicas: match entry.is_voted() {
                true => 1,
                false => self.catalogue.replicas(entry).into(),
            },
            durable: entry.durable,
            reads: entry.reads,
            priority: entry.priority,
            ..ServerSpec::default()
        }
    }
}

pub(crate) fn listed(entry: &Entry) -> Listed {
    Listed::new(
        entry.id,
        &entry.class,
        entry.name.as_deref(),
        entry.partitions(),
    )
}

/// Formats counts as `2 objects and 1 timer`.
pub(crate) fn contents_text(objects: usize, timers: usize) -> String {
    let plural = |count| if count == 1 { "" } else { "s" };
    format!(
        "{objects} object{} and {timers} timer{}",
        plural(objects),
        plural(timers)
    )
}

/// Standard output, which notes whether its reader has gone.
struct Output {
    file: BufWriter<io::StdoutLock<'static>>,
    is_closed: bool,
}

impl Output {
    fn note<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        result.inspect_err(|why| self.is_closed = why.kind() == io::ErrorKind::BrokenPipe)
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let result = self.file.write(bytes);
        self.note(result)
    }

    fn flush(&mut self) -> io::Result<()> {
        let result = self.file.flush();
        self.note(result)
    }
}

/// Finds the names of the servers and blobs that the dumped servers refer to.
struct Names<'a> {
    dump: &'a Dump<'a>,
    /// `None` for a backup.
    connector: Option<Connector>,
    /// The maps that have been read from a backup.
    stores: SortedMap<ServerId, Option<Map>>,
}

impl Origin for Names<'_> {
    fn server(&self, id: ServerId) -> Option<Listed> {
        Some(listed(self.dump.catalogue.entry(id)?))
    }

    fn blob_name(&mut self, BlobId { store, number }: BlobId) -> Result<Option<String>, String> {
        let (whole, query) = (self.dump.whole, Query::Names(vec![number]));
        let reply = match &self.connector {
            _ if self.dump.catalogue.entry(store).is_none() => None,
            Some(connector) => {
                let reply = connector.with_blobs(|client| client.blob_query(store, &query));
                Some(reply.map_err(blob_error_text)?)
            }
            None if whole.length(store).is_none() => {
                return Err(format!(
                    "it refers to blobs of {store}, which is not in the backup"
                ));
            }
            None => {
                if !self.stores.contains_key(&store) {
                    let map = whole
                        .read(store)
                        .and_then(|part| blobs::decode(store, &part));
                    self.stores.insert(store, map.map_err(|why| why.0)?.1);
                }
                let map = self.stores.get(&store).and_then(Option::as_ref);
                map.map(|map| map.answer(&query, Time::ZERO))
            }
        };
        Ok(reply.and_then(|it| Some(it.listing()?.pop()?.0)))
    }
}
