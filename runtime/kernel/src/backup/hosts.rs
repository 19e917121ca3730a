//! The command's connection to an ordinary cluster, over which it copies a single server at its own time.

use super::blobs::Pin;
use super::{Failed, Selection, Sink, obstacles};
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
use std::sync::Arc;
use std::time::Duration;

/// The name under which the command connects to hosts.
pub(super) const NAME: &str = "backup";
/// The backup fails if no replica of a server serves it for this long, unless the operator has set a
/// limit or a method is in the way.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
/// Longest polling interval while no chunk is available.
pub(super) const AGAIN: Duration = Duration::from_millis(50);
/// Interval between checks that a server without a leader still exists.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Interval between checks that a server without a leader can get one. Hosts that are starting have this long.
const DIAGNOSE_EVERY: Duration = Duration::from_secs(5);

/// Decodes a snapshot of the directory.
pub(super) fn catalogue(directory: &[u8]) -> Result<Catalogue, Failed> {
    Ok(decode(directory)?.1)
}

/// Also returns the log index.
fn decode(directory: &[u8]) -> Result<(u64, Catalogue), Failed> {
    let damaged = |error| Failed::new(format_args!("cannot read the directory: {error}"));
    let directory = DirectoryBackup::read(&directory.to_vec().into()).map_err(damaged)?;
    let catalogue = Catalogue::from_bytes(directory.state()).map_err(damaged)?;
    Ok((directory.log_index().0, catalogue))
}

/// The hosts of a cluster, and the connection to one of them.
pub(super) struct Hosts<'a> {
    pub cluster: u128,
    contact: &'a Contact,
    pub access: Access,
    wait: Option<Duration>,
    pub hosts: Vec<HostInfo>,
    link: Option<(HostId, Link)>,
    /// The log index of the snapshot of the directory that determines the servers to copy.
    listed_at: u64,
    pub selected: Vec<Arc<Entry>>,
}

impl<'a> Hosts<'a> {
    /// Gets the list of hosts from the first address that responds.
    pub fn find(contact: &'a Contact, wait: Option<Duration>) -> Result<Self, Failed> {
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

    /// Updates the list of hosts, if any responds.
    pub fn refresh(&mut self) {
        if let Ok((link, me, hosts)) = Link::first(&self.contact.addresses, &self.access, NAME) {
            (self.link, self.hosts) = (Some((me, link)), hosts);
        }
    }

    /// Selects the servers to copy from a snapshot of the directory.
    pub fn select(&mut self, directory: &[u8], selection: &Selection) -> Result<Catalogue, Failed> {
        let (index, catalogue) = decode(directory)?;
        (self.listed_at, self.selected) = (index, selection.among(&catalogue)?);
        Ok(catalogue)
    }

    /// Downloads a current snapshot of the directory.
    pub fn directory(&mut self) -> Result<Vec<u8>, Failed> {
        Ok(self.fetch(ServerId::DIRECTORY)?.unwrap_or_default())
    }

    /// Like `copy`, but returns the snapshot.
    fn fetch(&mut self, server: ServerId) -> Result<Option<Vec<u8>>, Failed> {
        let mut snapshot = Vec::new();
        Ok(self.copy(server, &mut snapshot)?.then_some(snapshot))
    }

    /// Whether a server was deleted after `listed_at`. A new leader of the directory that runs
    /// release 0.3.0 may briefly serve an older snapshot, which proves nothing.
    pub fn is_deleted(&mut self, server: ServerId) -> Result<bool, Failed> {
        let (index, catalogue) = decode(&self.directory()?)?;
        Ok(index > self.listed_at && catalogue.entry(server).is_none())
    }

    /// Returns a function that fails once the command has waited too long for a server.
    pub fn time_limit(&self, server: ServerId) -> impl FnMut() -> Result<(), Failed> {
        let mut wait = ServerWait::begin(self.contact, server, self.wait);
        move || {
            wait.check()
                .map_err(|why| obstacles::stalled(&why, &self.selected))
        }
    }

    /// Waits until a server is available or deleted.
    pub fn await_server(&mut self, server: ServerId) -> Result<(), Failed> {
        self.transfer(server, None::<&mut Vec<u8>>).map(drop)
    }

    /// Downloads a server's snapshot from its leader. Returns false if the server has been deleted.
    pub fn copy(&mut self, server: ServerId, sink: &mut impl Sink) -> Result<bool, Failed> {
        self.transfer(server, Some(sink))
    }

    /// Without a sink, it ends at the first answer.
    fn transfer(
        &mut self,
        server: ServerId,
        mut sink: Option<&mut impl Sink>,
    ) -> Result<bool, Failed> {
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
                        return Ok(false);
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
            let Some(sink) = &mut sink else {
                return Ok(true);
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
                sink.begin(server, piece.total)?;
            }
            sink.append(&piece.piece)?;
            last = clock.now();
            offset += piece.piece.len() as u64;
            if offset >= piece.total {
                return Ok(true);
            }
        }
        Err(obstacles::unavailable(server, &self.selected))
    }

    /// Copies the map and the content of a blob store. Returns false if the store has been deleted.
    pub fn copy_store(
        &mut self,
        store: ServerId,
        connector: &Connector,
        coder: Option<&'static Coder>,
        sink: &mut impl Sink,
    ) -> Result<bool, Failed> {
        let pin = match Pin::open(connector, store) {
            Err(_) if self.is_deleted(store)? => return Ok(false),
            pin => pin?,
        };
        let Some(part) = self.fetch(store)? else {
            return Ok(false);
        };
        sink.put(store, &part)?;
        pin.copy(&part.into(), coder, sink, &mut || ())
            .map(|()| true)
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
