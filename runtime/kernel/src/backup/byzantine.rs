//! Backup and restore of a Byzantine cluster.
//!
//! No single host is trusted for a snapshot. The command first orders a request that does nothing,
//! and then accepts only a certified checkpoint that includes this request. Such a checkpoint holds
//! every call that was acknowledged before.
//!
//! For a restore, every new host keeps a copy of the file until it receives the first configuration,
//! which names the file's hash.

use cmsl_base::sorted::Sort;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::file::VerifiedBackup;
use super::obstacles::{RESCUE_ADVICE, check_health, stalled};
use super::restore::{check, open_for, save_first_snapshot};
use super::{Failed, Selection, Sink, Source, counted};
use crate::admin::link::Link;
use crate::admin::wait::ServerWait;
use crate::directory::{Catalogue, Entry};
use crate::driver::{introduction, open_unconfigured};
use crate::options::KernelOptions;
use crate::replication::CertifiedBackup;
use cmsl_base::identity::{Configuration, HostId, ServerId, SignedConfiguration};
use cmsl_base::wire::{Part, Wire};
use cmsl_client::Connector;
use cmsl_client::call::SETTLE;
use cmsl_client::contact::Contact;
use cmsl_client::message::{BackupPiece, ToClient, ToKernel};
use cmsl_client::world::{self, Clock};
use cmsl_net::transport::Access;
use cmsl_object::Program;
use cmsl_storage::{BACKUP_FILE, Folder};

/// The backup fails if no host delivers a snapshot for this long, although no method is in the way.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between checks that the server still exists.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Time that a host gets for each piece.
const ANSWER: Duration = Duration::from_secs(2);
/// The next host is asked if one sends its snapshot more slowly than this.
const BYTES_PER_SECOND_MIN: u64 = 64 << 10;

/// Like `fetch::download`, for a Byzantine cluster.
pub(super) fn download<S: Sink>(
    cluster: &Contact,
    selection: &Selection,
    wait: Option<Duration>,
    create: impl FnOnce(u128) -> Result<S, Failed>,
) -> Result<(S, usize), Failed> {
    let hosts = Hosts::of(cluster, wait);
    let (bytes, directory) = hosts.directory()?;
    let servers = selection.among(&catalogue(&directory)?)?;
    check_health(cluster, &servers)?;
    let mut sink = create(hosts.configuration()?.cluster)?;
    sink.put(ServerId::DIRECTORY, &bytes)?;
    let mut copied = 0;
    for server in &servers {
        if let Some((bytes, _)) = hosts.copy(server.id, &servers)? {
            sink.put(server.id, &bytes)?;
            copied += 1;
        }
    }
    Ok((sink, copied))
}

/// Like `fetch::directory_of`, for a Byzantine cluster.
pub(super) fn directory_of(cluster: &Contact) -> Result<(u128, Catalogue), Failed> {
    let hosts = Hosts::of(cluster, None);
    let (_, directory) = hosts.directory()?;
    Ok((hosts.configuration()?.cluster, catalogue(&directory)?))
}

pub(super) fn catalogue(directory: &CertifiedBackup) -> Result<Catalogue, Failed> {
    let damaged = |error| Failed::new(format_args!("cannot read the directory: {error}"));
    Catalogue::from_bytes(&directory.state).map_err(damaged)
}

struct Hosts<'a> {
    contact: &'a Contact,
    access: Arc<Access>,
    connector: Connector,
    wait: Option<Duration>,
}

impl<'a> Hosts<'a> {
    fn of(contact: &'a Contact, wait: Option<Duration>) -> Self {
        let access = Arc::new(contact.access());
        Self {
            contact,
            connector: Connector::with_access(Vec::new(), Arc::clone(&access)),
            access,
            wait,
        }
    }

    fn directory(&self) -> Result<(Part, CertifiedBackup), Failed> {
        self.copy(ServerId::DIRECTORY, &[])
            .map_err(|why| Failed::new(format_args!("{why}. {RESCUE_ADVICE}")))?
            .ok_or_else(|| Failed::new("the directory does not answer"))
    }

    fn configuration(&self) -> Result<Arc<Configuration>, Failed> {
        let known = self.access.configuration().map(|it| it.configuration);
        known.ok_or_else(|| Failed::new("the cluster has no configuration"))
    }

    /// Returns a certified and current snapshot of a server, or `None` if it has been deleted.
    fn copy(
        &self,
        server: ServerId,
        selected: &[Arc<Entry>],
    ) -> Result<Option<(Part, CertifiedBackup)>, Failed> {
        let mut wait = ServerWait::begin(self.contact, server, self.wait);
        let mut mark = || {
            let outcome = self.connector.with(|client| {
                let ticket = client.invoke(server, SETTLE, &[])?;
                match wait.until_complete(client, ticket) {
                    Ok(()) => client.ordered(server, ticket).map(Ok),
                    Err(why) => Ok(Err(why)),
                }
            });
            outcome
                .map_err(Failed::new)?
                .map_err(|why| stalled(&why, selected))
        };
        let Some(marker) = mark()? else {
            return Ok(None);
        };
        let (configuration, clock) = (self.configuration()?, Clock::here());
        let mut checked = clock.now();
        let mut deadline = checked + PATIENCE.max(self.wait.unwrap_or_default());
        // A checkpoint takes the requests of t + 1 hosts, so all are asked in turn.
        let open = |host| Link::open_pinned(host, &self.access, "backup").ok();
        let mut links: Vec<(Option<Link>, Offer)> = configuration
            .hosts
            .iter()
            .map(|host| (open(host), Offer::default()))
            .collect();
        while clock.now() < deadline && links.iter().any(|(link, _)| link.is_some()) {
            // A liar could otherwise send a snapshot without end.
            let mut sizes: Vec<u64> = links.iter().map(|(_, offer)| offer.bytes).collect();
            sizes.order();
            let limit = sizes
                .iter()
                .nth_back(configuration.tolerance.into())
                .copied()
                .unwrap_or(0);
            for (link, offer) in &mut links {
                let bytes = link.as_mut().map(|link| fetch(link, server, offer, limit));
                match bytes {
                    Some(Some(bytes)) if !bytes.is_empty() => {
                        let verified = CertifiedBackup::verify(&bytes, server, &configuration).ok();
                        match verified.filter(|it| it.includes(marker)) {
                            Some(snapshot) => return Ok(Some((bytes, snapshot))),
                            // The host lags, or lies. Ask it for its latest state again.
                            None => offer.log_index = 0,
                        }
                    }
                    Some(Some(_)) => {}
                    Some(None) | None => *link = None,
                }
            }
            world::sleep(POLL_INTERVAL);
            if clock.now().since(checked) > CHECK_EVERY {
                let asked = clock.now();
                if mark()?.is_none() {
                    return Ok(None);
                }
                deadline = deadline + clock.now().since(asked);
                // A host that was restarting may be needed for the checkpoint.
                for (host, (link, offer)) in configuration.hosts.iter().zip(&mut links) {
                    if link.is_none() {
                        (*link, *offer) = (open(host), Offer::default());
                    }
                }
                checked = clock.now();
            }
        }
        Err(Failed::new(format_args!(
            "no host has a certified checkpoint of {server}; check `kernel status`"
        )))
    }
}

/// The snapshot that a host has announced.
#[derive(Default)]
struct Offer {
    /// The lowest log index that the snapshot may have. The host sets it if it is 0.
    log_index: u64,
    bytes: u64,
}

/// Downloads a snapshot. The result is empty while the host has none of at most `limit` bytes, and
/// `None` if the host misbehaves.
fn fetch(link: &mut Link, server: ServerId, offer: &mut Offer, limit: u64) -> Option<Part> {
    let (clock, start) = (Clock::here(), Clock::here().now());
    let mut bytes = Vec::new();
    loop {
        let (number, offset) = (offer.log_index, bytes.len() as u64);
        let piece = link.ask(
            &ToKernel::Backup {
                server,
                number,
                offset,
            },
            ANSWER,
            |message| match message {
                ToClient::Backup { piece, .. } => Some(piece),
                _ => None,
            },
        );
        let BackupPiece {
            number,
            total,
            offset: at,
            piece,
        } = piece.ok()?.unwrap_or_default();
        (offer.log_index, offer.bytes) = (number, total);
        if total == 0 || total > limit {
            return Some(Part::default());
        }
        let allowed = ANSWER * 2 + Duration::from_secs(offset / BYTES_PER_SECOND_MIN);
        if at != offset || piece.is_empty() || clock.now().since(start) > allowed {
            return None;
        }
        bytes.extend(piece);
        if bytes.len() as u64 >= total {
            return Some(bytes.into());
        }
    }
}

/// Whether a backup is that of a Byzantine cluster.
pub(super) fn is_byzantine(whole: &impl Source) -> Result<bool, Failed> {
    Ok(CertifiedBackup::read(&whole.read(ServerId::DIRECTORY)?).is_ok())
}

/// Passes the first snapshot of each replica of a restored cluster to `save`.
pub(super) fn write_restored(
    program: &Program,
    whole: &impl Source,
    first: Option<&SignedConfiguration>,
    mut save: impl FnMut(ServerId, Vec<Part>) -> Result<(), Failed>,
) -> Result<usize, Failed> {
    let read = |server| {
        let damaged = |error| {
            Failed::new(format_args!(
                "cannot read {server} from the backup: {error}"
            ))
        };
        CertifiedBackup::read(&whole.read(server)?).map_err(damaged)
    };
    let mut directory = read(ServerId::DIRECTORY)?;
    let mut servers = whole.servers();
    servers.retain(|server| *server != ServerId::DIRECTORY);
    // The new cluster has other keys, so the roster is not restored.
    let mut catalogue = catalogue(&directory)?.alone(HostId(0), &servers);
    catalogue.roster = Arc::default();
    directory.state = catalogue.to_bytes().into();
    let generation = directory.next_generation();
    let mut save = |server, snapshot: CertifiedBackup| match first {
        Some(first) => save(
            server,
            snapshot.bootstraps(server, Arc::clone(&first.configuration), generation),
        ),
        None => Ok(()),
    };
    for entry in catalogue.entries() {
        let snapshot = read(entry.id)?;
        if first.is_none() {
            check(program, entry, &snapshot.state)?;
        }
        save(entry.id, snapshot)?;
    }
    save(ServerId::DIRECTORY, directory)?;
    Ok(catalogue.entries().count())
}

/// Prepares the data folder of a new host for a restore. Returns the host's introduction.
pub(super) fn prepare(
    program: &Program,
    file: &Path,
    whole: &VerifiedBackup,
    host: &KernelOptions,
) -> Result<String, Failed> {
    let count = counted(write_restored(program, whole, None, |_, _| Ok(()))?);
    let folder = open_unconfigured(program, host)?;
    let copy = || {
        fs::copy(file, stored(&folder))?;
        File::open(stored(&folder))?.sync_all()
    };
    copy().map_err(|why| Failed::new(format_args!("cannot copy {}: {why}", file.display())))?;
    cmsl_object::output::log_line(format_args!(
        "prepared the restore of {count}; start this host with `kernel run`, and then run `kernel \
         configure` with --backup"
    ));
    Ok(introduction(host))
}

fn stored(folder: &Folder) -> PathBuf {
    folder.path().join(BACKUP_FILE)
}

/// Returns the hash by which a configuration names a backup file.
pub(crate) fn hash_of_backup(path: &Path) -> Result<[u8; 32], Failed> {
    let mut hasher = blake3::Hasher::new();
    let hashed = File::open(path).and_then(|mut file| io::copy(&mut file, &mut hasher));
    hashed.map_err(|why| Failed::new(format_args!("cannot read {}: {why}", path.display())))?;
    Ok(hasher.finalize().into())
}

/// Returns the hash of the backup that a new host has been prepared with, if any.
pub(crate) fn stored_backup(folder: &Folder) -> Result<Option<[u8; 32]>, Failed> {
    let path = Some(stored(folder)).filter(|path| path.exists());
    path.as_deref().map(hash_of_backup).transpose()
}

/// Writes the first snapshots of a host whose first configuration names a backup.
pub(crate) fn restore_configured(
    program: &Program,
    folder: &Folder,
    first: &SignedConfiguration,
) -> Result<(), Failed> {
    if first.configuration.backup.is_none() {
        return Ok(());
    }
    let (whole, cluster) = (
        open_for(program, &stored(folder))?,
        first.configuration.cluster,
    );
    let save = |server, parts: Vec<Part>| {
        save_first_snapshot(folder, cluster, server, &parts).map_err(Failed::new)
    };
    write_restored(program, &whole, Some(first), save).map(drop)
}
