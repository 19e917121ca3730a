//! Recognises an older copy of a log.
//!
//! The files of such a copy are consistent with each other. So, from cluster version 4, the file `progress`
//! repeats the position of each log outside that log's folder. Like the log's own mark, it is written after each
//! sync but is not synced itself: it may lag behind the log, and is never ahead of it.
//!
//! A log that replaces a lost one numbers its records from 1 again. It has the next *generation*, which it
//! keeps in the file of that name. A log without that file has generation 0.
//!
//! The file consists of slots. Their fields, with sizes in bytes: name of the log, padded with zeros (43),
//! whether it has a snapshot (1), generation (8), last durable record (8), CRC-32C (4). Integers are
//! little-endian, and an invalid slot is free. The CRC also covers the data folder's fingerprint, because in a
//! copy of a running host's folder, this file may be newer than the logs.

use super::{Folder, has_log};
use crate::disk::Disk;
use crate::log::{Extent, falls_short};
use crate::{Kept, Log, Owner, StorageError, private};
use cmsl_base::identity::CONTAINMENT_VERSION;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::checksum;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, OnceLock};

pub(super) const PROGRESS: &str = "progress";
const GENERATION: &str = "generation";
const NAME_BYTES: usize = 43;
const SLOT_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, Default)]
struct Position {
    generation: u64,
    extent: Extent,
}

#[derive(Debug, Default)]
struct Slot {
    offset: u64,
    position: Position,
    /// The position of a new log whose replica has not voted yet. Until it does, the lost log may be put back.
    unconfirmed: Option<Position>,
}

#[derive(Debug, Default)]
struct Slots {
    used: SortedMap<String, Slot>,
    /// The offsets of the other slots.
    free: Vec<u64>,
}

/// The positions of the logs in a data folder.
#[derive(Debug)]
pub(super) struct Progress {
    /// Unset before cluster version 4.
    file: OnceLock<File>,
    fingerprint: u64,
    slots: Mutex<Slots>,
}

impl Progress {
    pub fn new(fingerprint: u64) -> Self {
        Self {
            file: OnceLock::new(),
            fingerprint,
            slots: Mutex::default(),
        }
    }

    /// Records the position of a log that has just been opened, now and after each sync.
    pub fn follow(self: &Arc<Self>, name: &str, log: &mut Log, generation: u64, kept: Kept) {
        {
            let Slots { used, free } = &mut *self.slots.lock();
            let end = (used.len() * SLOT_BYTES) as u64;
            let slot = used.entry(name.to_owned()).or_insert_with(|| Slot {
                offset: free.pop().unwrap_or(end),
                ..Slot::default()
            });
            let is_replacement = kept == Kept::Lost && generation > slot.position.generation;
            slot.unconfirmed = is_replacement.then(Position::default);
        }
        let (progress, name) = (Arc::clone(self), name.to_owned());
        log.report_to(move |extent| {
            progress.update(&name, |slot| {
                *slot.unconfirmed.as_mut().unwrap_or(&mut slot.position) =
                    Position { generation, extent };
            });
        });
    }

    /// Records that a replica votes with its current log.
    pub fn confirm(&self, name: &str) {
        self.update(name, |slot| {
            slot.position = slot.unconfirmed.take().unwrap_or(slot.position)
        });
    }

    fn position(&self, name: &str) -> Option<Position> {
        self.file.get()?;
        Some(self.slots.lock().used.get(name)?.position)
    }

    /// Whether the log on `disk` lacks something that the log of this name has had.
    pub fn is_ahead_of(
        &self,
        name: &str,
        disk: &dyn Disk,
        owner: Owner,
    ) -> Result<bool, StorageError> {
        let Some(reached) = self.position(name) else {
            return Ok(false);
        };
        let generation = read_generation(disk)?;
        Ok(generation < reached.generation
            || (generation == reached.generation && falls_short(disk, owner, reached.extent)))
    }

    fn update(&self, name: &str, change: impl FnOnce(&mut Slot)) {
        if let Some(slot) = self.slots.lock().used.get_mut(name) {
            change(slot);
            self.write(name, slot);
        }
    }

    /// Reads the file, or fills it if logs are already open.
    pub fn attach(&self, mut file: File) -> io::Result<()> {
        let (mut slots, mut bytes) = (self.slots.lock(), Vec::new());
        file.read_to_end(&mut bytes)?;
        self.file.get_or_init(|| file);
        slots
            .used
            .iter()
            .for_each(|(name, slot)| self.write(name, slot));
        for (bytes, offset) in bytes.as_chunks().0.iter().zip((0..).step_by(SLOT_BYTES)) {
            match self
                .decode(bytes)
                .filter(|(name, _)| !slots.used.contains_key(*name))
            {
                Some((name, position)) => {
                    slots.used.insert(
                        name.to_owned(),
                        Slot {
                            offset,
                            position,
                            unconfirmed: None,
                        },
                    );
                }
                None => slots.free.push(offset),
            }
        }
        Ok(())
    }

    fn write(&self, name: &str, slot: &Slot) {
        let Some(file) = self.file.get() else { return };
        let mut bytes = Vec::with_capacity(SLOT_BYTES);
        bytes.extend(name.as_bytes());
        bytes.resize(NAME_BYTES, 0);
        bytes.push(slot.position.extent.has_snapshot.into());
        bytes.extend(slot.position.generation.to_le_bytes());
        bytes.extend(slot.position.extent.record.to_le_bytes());
        bytes.extend(self.checksum(&bytes));
        // If this fails, as it may on a full disk, the slot only lags.
        let _ = file.write_all_at(&bytes, slot.offset);
    }

    fn decode<'a>(&self, slot: &'a [u8; SLOT_BYTES]) -> Option<(&'a str, Position)> {
        let (checked, sum) = slot.split_last_chunk()?;
        let (rest, record) = checked.split_last_chunk()?;
        let (rest, generation) = rest.split_last_chunk()?;
        let (has_snapshot, name) = rest.split_last()?;
        let name = str::from_utf8(name).ok()?.trim_end_matches('\0');
        let position = Position {
            generation: u64::from_le_bytes(*generation),
            extent: Extent {
                record: u64::from_le_bytes(*record),
                has_snapshot: *has_snapshot != 0,
            },
        };
        (self.checksum(checked) == *sum).then_some((name, position))
    }

    fn checksum(&self, bytes: &[u8]) -> [u8; 4] {
        checksum(&[&self.fingerprint.to_le_bytes(), bytes]).to_le_bytes()
    }

    /// Frees a slot durably, because a later log of the same name would have generation 0.
    fn forget(&self, name: &str) -> io::Result<()> {
        {
            let mut slots = self.slots.lock();
            let Some(offset) = slots.used.get(name).map(|it| it.offset) else {
                return Ok(());
            };
            if let Some(file) = self.file.get() {
                file.write_all_at(&[0; SLOT_BYTES], offset)?;
            }
            slots.used.remove(name);
            slots.free.push(offset);
        }
        self.file.get().map_or(Ok(()), File::sync_data)
    }
}

fn read_generation(disk: &dyn Disk) -> Result<u64, StorageError> {
    match disk.read(GENERATION) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(0)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(StorageError::io("read", disk.describe(GENERATION), &error)),
    }
}

fn write_generation(disk: &mut dyn Disk, generation: u64) -> Result<(), StorageError> {
    let written = disk.create(GENERATION).and_then(|mut file| {
        file.write(generation.to_string().as_bytes())?;
        file.sync()?;
        disk.sync_folder()
    });
    written.map_err(|error| StorageError::io("write", disk.describe(GENERATION), &error))
}

impl Folder {
    /// Opens or creates the file, if the folder's stored format has it.
    pub(super) fn open_progress(&self, format: u16) -> Result<(), StorageError> {
        let path = self.path.join(PROGRESS);
        if self.progress.file.get().is_some() {
            return Ok(());
        }
        if format < CONTAINMENT_VERSION {
            // The file is left over if a folder has been overwritten with a copy from before its upgrade.
            let _ = fs::remove_file(path);
            return Ok(());
        }
        let open = || private::file().read(true).create(true).open(&path);
        let file = self.room.run(|| self.descriptors.run(open));
        file.and_then(|file| self.progress.attach(file))
            .map_err(|error| StorageError::io("open", path.display().to_string(), &error))
    }

    pub(super) fn forget_progress(&self, name: &str) -> Result<(), StorageError> {
        let failed = |error| {
            StorageError::io(
                "write",
                self.path.join(PROGRESS).display().to_string(),
                &error,
            )
        };
        self.room.run(|| self.progress.forget(name)).map_err(failed)
    }

    /// Returns the generation of the log that is about to be opened. A new log stores it, except in a
    /// [replacement](super::missing), where files that are put back would inherit it.
    pub(super) fn prepare_generation(&self, name: &str, kept: Kept) -> Result<u64, StorageError> {
        let (path, before) = (self.path.join(name), self.progress.position(name));
        let follows_another =
            kept == Kept::Lost || (before.is_some() && !has_log(&path, &self.descriptors)?);
        if !follows_another || self.progress.file.get().is_none() {
            return read_generation(&*self.disk(path));
        }
        let generation = before.unwrap_or_default().generation.saturating_add(1);
        if !self.is_replacement(name) {
            write_generation(&mut *self.disk(path), generation)?;
        }
        Ok(generation)
    }

    /// Stores the generation of a replacement whose replica is about to vote.
    pub(super) fn store_generation(&self, name: &str) -> Result<(), StorageError> {
        let position = self
            .progress
            .slots
            .lock()
            .used
            .get(name)
            .and_then(|it| it.unconfirmed);
        match position.filter(|_| self.is_replacement(name)) {
            Some(position) => {
                write_generation(&mut *self.disk(self.path.join(name)), position.generation)
            }
            None => Ok(()),
        }
    }

    pub(super) fn is_older_copy(&self, name: &str, owner: Owner) -> Result<bool, StorageError> {
        let path = self.path.join(name);
        Ok(has_log(&path, &self.descriptors)?
            && !self.is_replacement(name)
            && self.progress.is_ahead_of(name, &*self.disk(path), owner)?)
    }

    /// Fails for an older copy. The original [can be put back](super::missing) for the next process.
    pub(super) fn refuse_older_copy(&self, name: &str, owner: Owner) -> Result<(), StorageError> {
        if !self.is_older_copy(name, owner)? {
            return Ok(());
        }
        self.missing.lock().insert(name.to_owned());
        let why = "this is an older copy, or it has lost its snapshot or the file `generation`";
        Err(StorageError::damaged(
            self.path.join(name).display().to_string(),
            0,
            why,
        ))
    }
}
