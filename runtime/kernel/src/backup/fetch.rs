//! `BIN kernel backup`: downloads a snapshot of each server from a running cluster, on the caller's
//! thread, and writes the snapshots to the backup file.

use super::blobs::Pin;
use super::file::BackupWriter;
use super::{Failed, Selection, Sink, counted, obstacles};
use crate::admin::link::{ANSWER, Link};
use crate::admin::wait::ServerWait;
use crate::directory::{Catalogue, Entry};
use crate::replication::DirectoryBackup;
use cmsl_base::identity::{HostId, HostInfo, ServerId};
use cmsl_base::wire::Wire;
use cmsl_client::Connector;
use cmsl_client::blob::Coder;
use cmsl_client::contact::Contact;
use cmsl_client::message::{BackupPiece, ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use cmsl_net::transport::Access;
use cmsl_object::Program;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The name under which the command connects to hosts.
const NAME: &str = "backup";
/// The backup fails if no replica of a server serves it for this long, unless the operator has set a
/// limit or a method is in the way.
const PATIENCE: Duration = Duration::from_secs(60);
/// Longest polling interval while no chunk is available.
const AGAIN: Duration = Duration::from_millis(50);
/// Interval between checks that a server without a leader still exists.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Interval between checks that a server without a leader can get one. Hosts that are starting have this long.
const DIAGNOSE_EVERY: Duration = Duration::from_secs(5);

/// Writes the selected servers of a cluster to a file. Returns a summary line. `wait` replaces the
/// default time limits for the snapshot of each server.
///
/// # Errors
/// Returns the reason for the failure. An existing file at the path is left unchanged.
pub fn backup(
    program: &Program,
    path: &Path,
    cluster: &Contact,
    selection: &Selection,
    wait: Option<Duration>,
) -> Result<String, Failed> {
    let create = |id| BackupWriter::create(path, id, program.name);
    let (file, copied) = download(cluster, program.coder(), selection, wait, create)?;
    file.finish()?;
    Ok(format!(
        "backed up {} to {}",
        counted(copied),
        path.display()
    ))
}

/// Copies the directory and the selected servers to the sink that `create` returns for the id of the
/// cluster. Returns the sink and the number of servers. `coder` is needed for the content of blob stores.
pub(super) fn download<S: Sink>(
    cluster: &Contact,
    coder: Option<&'static Coder>,
    selection: &Selection,
    wait: Option<Duration>,
    create: impl FnOnce(u128) -> Result<S, Failed>,
) -> Result<(S, usize), Failed> {
    if cluster.configuration.is_some() {
        return super::byzantine::download(cluster, selection, wait, create);
    }
    let mut hosts = Hosts::find(cluster, wait)?;
    let (listed_at, directory) = hosts.directory()?;
    hosts.listed_at = listed_at;
    let servers = selection.among(&catalogue(&directory)?)?;
    obstacles::check_health(cluster, &servers)?;
    hosts.selected.clone_from(&servers);
    let mut sink = create(hosts.cluster)?;
    sink.put(ServerId::DIRECTORY, &directory)?;
    let mut copied = 0;
    let connector = cluster.connector();
    for server in &servers {
        if server.layout().is_some() && S::WANTS_BLOBS {
            copied += usize::from(hosts.copy_store(server.id, &connector, coder, &mut sink)?);
            continue;
        }
        let sink = std::cell::RefCell::new(&mut sink);
        let index = hosts.copy(
            server.id,
            |total| sink.borrow_mut().begin(server.id, total),
            |bytes| sink.borrow_mut().append(bytes),
        )?;
        copied += usize::from(index.is_some());
    }
    if copied == 0 && !selection.only.is_empty() {
        return Err(Failed::new(
            "the selected servers were deleted during the backup",
        ));
    }
    Ok((sink, copied))
}

/// Decodes a snapshot of the directory.
pub(super) fn catalogue(directory: &[u8]) -> Result<Catalogue, Failed> {
    let damaged = |error| Failed::new(format_args!("cannot read the directory: {error}"));
    let directory = DirectoryBackup::read(&directory.to_vec().into()).map_err(damaged)?;
    Catalogue::from_bytes(directory.state()).map_err(damaged)
}

/// The hosts of a cluster, and the connection to one of them.
struct Hosts<'a> {
    cluster: u128,
    contact: &'a Contact,
    access: Access,
    wait: Option<Duration>,
    hosts: Vec<HostInfo>,
    link: Option<(HostId, Link)>,
    /// The log index of the first snapshot of the directory, which determines the servers to copy.
    listed_at: u64,
    selected: Vec<Arc<Entry>>,
}

impl<'a> Hosts<'a> {
    /// Gets the list of hosts from the first address that responds.
    fn find(contact: &'a Contact, wait: Option<Duration>) -> Result<Self, Failed> {
        let access = contact.access();
        let (link, me, hosts) =
            Link::first(&contact.addresses, &access, NAME).map_err(Failed::new)?;
        Ok(Self {
            cluster: link.cluster(),
            contact,
            access,
            wait,
            hosts,
            link: Some((me, link)),
            listed_at: 0,
            selected: Vec::new(),
        })
    }

    /// Downloads a current snapshot of the directory. Returns its log index and its bytes.
    fn directory(&mut self) -> Result<(u64, Vec<u8>), Failed> {
        Ok(self.fetch(ServerId::DIRECTORY)?.unwrap_or_default())
    }

    /// Like `copy`, but returns the snapshot.
    fn fetch(&mut self, server: ServerId) -> Result<Option<(u64, Vec<u8>)>, Failed> {
        let mut snapshot = Vec::new();
        let keep = |bytes: &[u8]| {
            snapshot.extend_from_slice(bytes);
            Ok(())
        };
        let index = self.copy(server, |_| Ok(()), keep)?;
        Ok(index.map(|index| (index, snapshot)))
    }

    /// Whether a server was deleted after `listed_at`. A new leader of the directory that runs
    /// release 0.3.0 may briefly serve an older snapshot, which proves nothing.
    fn is_deleted(&mut self, server: ServerId) -> Result<bool, Failed> {
        let (index, directory) = self.directory()?;
        Ok(index > self.listed_at && catalogue(&directory)?.entry(server).is_none())
    }

    /// Downloads a server's snapshot from its leader. Passes the total length to `begin`, and then
    /// each chunk to `append`. Returns the snapshot's log index, or `None`, without calling either
    /// function, if the server has been deleted.
    fn copy(
        &mut self,
        server: ServerId,
        mut begin: impl FnMut(u64) -> Result<(), Failed>,
        mut append: impl FnMut(&[u8]) -> Result<(), Failed>,
    ) -> Result<Option<u64>, Failed> {
        let clock = Clock::here();
        let mut last = clock.now();
        let (mut number, mut offset, mut pause) = (0, 0, AGAIN / 32);
        let (mut turn, mut checked, mut diagnosed) = (0, last, last);
        let mut wait = ServerWait::begin(self.contact, server, self.wait);
        while clock.now().since(last) < PATIENCE || self.wait.is_some() || wait.is_blocked() {
            if offset == 0 {
                wait.check()
                    .map_err(|why| obstacles::stalled(&why, &self.selected))?;
            }
            let Some(piece) = self.ask(server, number, offset) else {
                if offset > 0 {
                    let why = format_args!(
                        "{server} lost its leader or was deleted during the backup; try again"
                    );
                    return Err(Failed::new(why));
                }
                if server != ServerId::DIRECTORY && clock.now().since(checked) > CHECK_EVERY {
                    if self.is_deleted(server)? {
                        return Ok(None);
                    }
                    checked = clock.now();
                }
                if clock.now().since(diagnosed.max(last)) > DIAGNOSE_EVERY {
                    match server {
                        ServerId::DIRECTORY => obstacles::check_majority(self.contact)?,
                        _ => obstacles::check_health(self.contact, &self.selected)?,
                    }
                    diagnosed = clock.now();
                }
                (number, turn) = (0, turn + 1);
                self.turn_to(turn);
                continue;
            };
            number = piece.number;
            if piece.total == 0 {
                // The snapshot is still being taken, or the other replicas have yet to confirm it.
                last = clock.now();
                world::sleep(pause);
                pause = AGAIN.min(pause * 2);
                continue;
            }
            if piece.offset != offset || piece.piece.is_empty() {
                return Err(Failed::new(format_args!(
                    "the leader of {server} changed during the backup; try again"
                )));
            }
            if offset == 0 {
                begin(piece.total)?;
            }
            append(&piece.piece)?;
            last = clock.now();
            offset += piece.piece.len() as u64;
            if offset >= piece.total {
                return Ok(Some(number));
            }
        }
        Err(obstacles::unavailable(server, &self.selected))
    }

    /// Copies the map and the content of a blob store. Returns false if the store has been deleted.
    fn copy_store(
        &mut self,
        store: ServerId,
        connector: &Connector,
        coder: Option<&'static Coder>,
        sink: &mut impl Sink,
    ) -> Result<bool, Failed> {
        let why = "the cluster has a blob store, but this program uses no blobs; run the executable of the hosts";
        let coder = coder.ok_or_else(|| Failed::new(why))?;
        let pin = match Pin::open(connector, store) {
            Err(_) if self.is_deleted(store)? => return Ok(false),
            pin => pin?,
        };
        let Some((_, part)) = self.fetch(store)? else {
            return Ok(false);
        };
        sink.put(store, &part)?;
        pin.copy(&part.into(), coder, sink).map(|()| true)
    }

    /// Requests a chunk from the connected host. Returns `None` if that host is not the leader or
    /// does not respond.
    fn ask(&mut self, server: ServerId, number: u64, offset: u64) -> Option<BackupPiece> {
        let (_, link) = self.link.as_mut()?;
        let question = ToKernel::Backup {
            server,
            number,
            offset,
        };
        let answer = link.ask(&question, ANSWER, |message| match message {
            ToClient::Backup { piece, .. } => Some(piece),
            _ => None,
        });
        match answer {
            Ok(piece) => piece,
            Err(_) => {
                self.link = None;
                None
            }
        }
    }

    /// Connects to the next host.
    fn turn_to(&mut self, turn: usize) {
        let count = self.hosts.len().max(1);
        if turn.is_multiple_of(count) {
            world::sleep(AGAIN);
        }
        let known = self.link.as_ref().map(|(host, _)| *host);
        if let Some(host) = self.hosts.get(turn % count)
            && known != Some(host.id)
        {
            let link = Link::open(host.into(), &self.access, NAME);
            self.link = link.ok().map(|link| (host.id, link));
        }
    }
}
