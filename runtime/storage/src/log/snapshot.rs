//! Snapshot files.
//!
//! Layout, with sizes in bytes: magic (8), cluster (16), replica (16), number of the first record
//! after the snapshot (8), payload length (8), payload, BLAKE3 hash of all preceding bytes (32).

use super::record::snapshot_name;
use crate::disk::{Disk, DiskFile};
use crate::{Owner, Snapshot, StorageError};
use cmsl_base::thread;
use cmsl_base::wire::{Part, Reader, WireError, Writer};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const MAGIC: [u8; 8] = *b"CMSLsnp1";
/// Temporary name of a snapshot file, until it is complete.
pub(crate) const UNFINISHED: &str = "snapshot.new";

/// Combined size of the header and the checksum, in bytes.
const FRAME_BYTES: u64 = 56 + 32;

/// Number of bytes written between syncs. A sync of a log on the same disk then waits for at most
/// this much snapshot data.
const SYNCED_BYTES: usize = 1 << 20;
/// Number of bytes per write. Hashing and writing this much takes about 0.1 ms.
const WRITTEN_BYTES: usize = 128 << 10;

/// A snapshot that is being written to a temporary file, while the files that it will replace still
/// exist.
pub(super) struct Unfinished {
    disk: Box<dyn Disk>,
    file: Box<dyn DiskFile>,
    path: String,
    owner: Owner,
    first: u64,
    is_installed: Arc<AtomicBool>,
}

/// Begins a snapshot of all records below `first`, which sets `is_installed` once it is durable.
pub(super) fn begin(
    mut disk: Box<dyn Disk>,
    owner: Owner,
    first: u64,
    is_installed: Arc<AtomicBool>,
) -> Result<Unfinished, StorageError> {
    let path = disk.describe(UNFINISHED);
    let file = disk.create(UNFINISHED);
    let file = file.map_err(|error| StorageError::io("create", path.clone(), &error))?;
    Ok(Unfinished {
        disk,
        file,
        path,
        owner,
        first,
        is_installed,
    })
}

/// Durably renames the fully written snapshot of all records below `first` to its final name.
fn install(disk: &mut dyn Disk, first: u64) -> Result<(), StorageError> {
    let name = snapshot_name(first);
    let path = disk.describe(&name);
    let renamed = disk.rename(UNFINISHED, &name);
    renamed.map_err(|error| StorageError::io("rename", path.clone(), &error))?;
    let synced = disk.sync_folder();
    synced.map_err(|error| StorageError::io("sync the folder of", path, &error))
}

impl Snapshot for Unfinished {
    fn allocate(&mut self, parts: &[Part]) -> bool {
        let bytes: u64 = parts.iter().map(|part| part.len() as u64).sum();
        self.file.allocate(bytes + FRAME_BYTES)
    }

    fn write(&mut self, parts: &[Part], pause: &mut dyn FnMut()) -> Result<(), StorageError> {
        let mut header = Writer::with_capacity(56);
        header.raw(&MAGIC);
        header.u128(self.owner.cluster);
        header.u128(self.owner.replica);
        header.u64(self.first);
        header.u64(parts.iter().map(|part| part.len() as u64).sum());
        let mut hasher = blake3::Hasher::new();
        let header = header.into_bytes();
        let all = [header.as_slice()];
        for piece in all
            .into_iter()
            .chain(parts.iter().flat_map(|part| part.chunks(SYNCED_BYTES)))
        {
            for piece in piece.chunks(WRITTEN_BYTES) {
                hasher.update(piece);
                self.append(piece)?;
                thread::yield_if_low_priority();
            }
            if piece.len() == SYNCED_BYTES {
                self.sync()?;
                pause();
            }
        }
        self.append(hasher.finalize().as_bytes())?;
        self.sync()
    }

    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError> {
        install(self.disk.as_mut(), self.first)?;
        self.is_installed.store(true, Ordering::Relaxed);
        super::recovery::remove_older(self.disk.as_mut(), self.first)
    }
}

impl Unfinished {
    fn append(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        let written = self.file.write(bytes);
        written.map_err(|error| StorageError::io("write", self.path.clone(), &error))
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        let synced = self.file.sync();
        synced.map_err(|error| StorageError::io("sync", self.path.clone(), &error))
    }
}

/// Reads a snapshot. It was durable before it got its final name, so a missing or incomplete file
/// is an error.
pub(super) fn load(disk: &dyn Disk, owner: Owner, first: u64) -> Result<Part, StorageError> {
    let name = snapshot_name(first);
    let path = disk.describe(&name);
    let bytes = disk
        .read(&name)
        .map_err(|error| StorageError::io("read", path.clone(), &error))?;
    let bytes = Part::from(bytes);
    let damaged = |why: &str| StorageError::damaged(path.clone(), 0, why);
    let (content, sum) = bytes
        .split_last_chunk::<32>()
        .ok_or_else(|| damaged("the snapshot is truncated"))?;
    if blake3::hash(content) != blake3::Hash::from_bytes(*sum) {
        return Err(damaged("the snapshot's checksum does not match"));
    }
    if let Some(magic) = content.first_chunk() {
        super::record::check_format(&path, MAGIC, *magic)?;
    }
    let (found, number, snapshot) =
        parse(content).map_err(|error| damaged(&format!("invalid snapshot: {error}")))?;
    super::recovery::check_owner(path.clone(), found, owner)?;
    if number != first {
        return Err(damaged(
            "the record number in the snapshot does not match its file name",
        ));
    }
    let end = content.len();
    bytes
        .part(end - snapshot.len()..end)
        .ok_or_else(|| damaged("the snapshot is truncated"))
}

fn parse(content: &[u8]) -> Result<(Owner, u64, &[u8]), WireError> {
    let mut reader = Reader::new(content);
    if reader.array()? != MAGIC {
        return Err(WireError::BadMagic);
    }
    let owner = Owner {
        cluster: reader.u128()?,
        replica: reader.u128()?,
    };
    let first = reader.u64()?;
    let length = usize::try_from(reader.u64()?).map_err(|_| WireError::TooLong)?;
    let snapshot = reader.raw(length)?;
    reader.finish()?;
    Ok((owner, first, snapshot))
}
