//! The backup file format. In order, a file contains:
//!
//! - the magic number, the cluster id and the program's name;
//! - in format 3, the `manifest`, in the same form as a server;
//! - for each server, starting with the directory: its id, a length, and the bytes that
//!   [`Backup`](cmsl_protocol::executive::Backup) reads;
//! - after each blob store, its content in the same form (see `blobs`);
//! - an end marker, which is an id that no server has;
//! - the BLAKE3 hash of everything before it.
//!
//! The file is written under a temporary name, and renamed once it is complete and durable.

use super::manifest::MANIFEST;
use super::{Failed, Sink, Source, is_server};
use cmsl_base::identity::ServerId;
use cmsl_base::thread::Steps;
use cmsl_base::wire::{Part, Reader, WireError, Writer};
use cmsl_storage::private;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

const MAGIC: [u8; 8] = *b"CMSLbak3";
/// The magic number of backups without a manifest, which release 0.3.0 can read.
const SECOND_MAGIC: [u8; 8] = *b"CMSLbak2";
/// The magic number of backups written by release 0.2.0. Such a file has the same layout, but the
/// server states in it have an earlier format.
const FIRST_MAGIC: [u8; 8] = *b"CMSLbak1";
/// The marker that follows the last server.
const END: ServerId = ServerId(u64::MAX);
/// Size of the read buffer, and the number of bytes written between syncs.
const BYTES: usize = 1 << 20;
const HASH_BYTES: u64 = 32;
/// Size of the magic number, the cluster id and the length of the program's name.
const HEAD_BYTES: usize = 8 + 16 + 2;

/// A server, with the offset and length of its *part*: the bytes in the file that hold its state.
type Place = (ServerId, u64, u64);

/// A backup that is being written.
pub(super) struct BackupWriter {
    path: PathBuf,
    temporary: PathBuf,
    file: File,
    hasher: blake3::Hasher,
    /// The header after the magic number, until the first part determines the format.
    head: Option<Vec<u8>>,
    /// Bytes written since the last sync.
    unsynced: usize,
    /// Throttles the writes, because the disk may be shared with a host, whose writes take
    /// priority.
    steps: Steps,
    is_whole: bool,
}

fn failed<'a>(action: &'a str, path: &'a Path) -> impl Fn(io::Error) -> Failed + 'a {
    move |error| Failed::new(format_args!("cannot {action} {}: {error}", path.display()))
}

/// Locks a temporary file. Returns false if another command has it, or has replaced it.
fn claim(file: &File, path: &Path) -> bool {
    // Some network file systems have no locks.
    let is_free = !matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    let inode = |about: io::Result<fs::Metadata>| about.ok().map(|it| it.ino());
    is_free && inode(file.metadata()) == inode(fs::metadata(path))
}

/// Removes a temporary file, unless a command is still writing it.
pub(super) fn remove_leftover(path: &Path) {
    let file = File::options().write(true).open(path);
    if file.as_ref().ok().is_none_or(|file| claim(file, path)) {
        let _ = fs::remove_file(path);
    }
}

impl BackupWriter {
    /// Creates the temporary file.
    pub(super) fn create(path: &Path, cluster: u128, program: &str) -> Result<Self, Failed> {
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(".new");
        let temporary = path.with_file_name(name);
        // Do not reuse a leftover file, because other users may have access to it.
        remove_leftover(&temporary);
        let file = match private::file().create_new(true).open(&temporary) {
            Ok(file) if claim(&file, &temporary) => file,
            Err(why) if why.kind() != io::ErrorKind::AlreadyExists => {
                return Err(failed("create", &temporary)(why));
            }
            Ok(_) | Err(_) => {
                return Err(Failed::new(format_args!(
                    "another backup is writing {}; wait for it, or choose another file",
                    temporary.display()
                )));
            }
        };
        let mut head = Writer::new();
        head.u128(cluster);
        head.u16(u16::try_from(program.len()).unwrap_or(u16::MAX));
        head.raw(program.as_bytes());
        Ok(Self {
            path: path.to_owned(),
            temporary,
            file,
            hasher: blake3::Hasher::new(),
            unsynced: 0,
            steps: Steps::begin(),
            head: Some(head.into_bytes()),
            is_whole: false,
        })
    }

    /// Writes the end marker and the hash, syncs the file, and renames it.
    pub(super) fn finish(mut self) -> Result<(), Failed> {
        self.append(&END.0.to_le_bytes())?;
        let hash = *self.hasher.finalize().as_bytes();
        self.append(&hash)?;
        self.file
            .sync_all()
            .map_err(failed("sync", &self.temporary))?;
        fs::rename(&self.temporary, &self.path).map_err(failed("rename", &self.temporary))?;
        self.is_whole = true;
        let folder = self.path.parent().filter(|path| *path != Path::new(""));
        let folder = folder.unwrap_or(Path::new("."));
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(failed("sync", folder))
    }
}

impl Sink for BackupWriter {
    fn begin(&mut self, server: ServerId, bytes: u64) -> Result<(), Failed> {
        if let Some(head) = self.head.take() {
            self.append(if server == MANIFEST {
                &MAGIC
            } else {
                &SECOND_MAGIC
            })?;
            self.append(&head)?;
        }
        self.append(&server.0.to_le_bytes())?;
        self.append(&bytes.to_le_bytes())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        self.hasher.update(bytes);
        let written = self.file.write_all(bytes);
        written.map_err(failed("write", &self.temporary))?;
        self.unsynced += bytes.len();
        if self.unsynced >= BYTES {
            self.unsynced = 0;
            let synced = self.file.sync_data();
            synced.map_err(failed("sync", &self.temporary))?;
            self.steps.pause();
        }
        Ok(())
    }
}

impl Drop for BackupWriter {
    fn drop(&mut self) {
        if !self.is_whole {
            // Best effort: remove the temporary file of a failed backup.
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

/// A complete backup whose hash has been verified.
#[derive(Debug)]
pub(super) struct VerifiedBackup {
    path: PathBuf,
    file: File,
    /// The name of the program that was backed up.
    pub(super) program: String,
    pub(super) cluster: u128,
    parts: Vec<Place>,
}

impl VerifiedBackup {
    /// Opens a backup, and reads all of it to verify its hash.
    pub(super) fn open(path: &Path) -> Result<Self, Failed> {
        let shown = path.display();
        let damaged = || Failed::new(format_args!("{shown} is damaged or incomplete"));
        let file = File::open(path).map_err(failed("open", path))?;
        let length = file.metadata().map_err(failed("read", path))?.len();
        let mut reader = BufReader::with_capacity(BYTES, &file);
        let mut head = [0; HEAD_BYTES];
        let is_backup = reader.read_exact(&mut head).is_ok();
        match head.first_chunk::<8>() {
            Some(magic) if is_backup && [MAGIC, SECOND_MAGIC, FIRST_MAGIC].contains(magic) => {}
            Some([b'C', b'M', b'S', b'L', b'b', b'a', b'k', format]) if is_backup => {
                let format = char::from(*format);
                return Err(Failed::new(format_args!(
                    "{shown} has backup format {format}, but this program supports only formats up \
                     to 3"
                )));
            }
            _ => return Err(Failed::new(format_args!("{shown} is not a backup file"))),
        }
        let end = length.checked_sub(HASH_BYTES).ok_or_else(damaged)?;
        let hash = hash(&mut reader, end).map_err(failed("read", path))?;
        let mut expected = [0; HASH_BYTES as usize];
        reader
            .read_exact(&mut expected)
            .map_err(failed("read", path))?;
        if hash != blake3::Hash::from_bytes(expected) {
            return Err(damaged());
        }
        reader.rewind().map_err(failed("read", path))?;
        let (program, parts) = list(&mut reader, end).map_err(|_| damaged())?;
        drop(reader);
        Ok(Self {
            path: path.to_owned(),
            file,
            program,
            cluster: Reader::new(&head[MAGIC.len()..])
                .u128()
                .map_err(|_| damaged())?,
            parts,
        })
    }
}

impl Source for VerifiedBackup {
    fn servers(&self) -> Vec<ServerId> {
        let parts = self.parts.iter().map(|(server, ..)| *server);
        parts.filter(|part| is_server(*part)).collect()
    }

    fn length(&self, part: ServerId) -> Option<u64> {
        let found = self.parts.iter().find(|(known, ..)| *known == part);
        found.map(|(.., length)| *length)
    }

    fn read_range(&self, server: ServerId, range: Range<u64>) -> Result<Part, Failed> {
        let mut parts = self.parts.iter();
        let (_, begin, _) = parts
            .find(|(known, ..)| *known == server)
            .ok_or_else(|| Failed::new(format_args!("{server} is not in the backup")))?;
        let mut file = &self.file;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(begin + range.start))
            .and_then(|_| file.take(range.end - range.start).read_to_end(&mut bytes))
            .map_err(failed("read", &self.path))?;
        Ok(bytes.into())
    }
}

/// Hashes the first `end` bytes of the file.
fn hash(reader: &mut BufReader<&File>, end: u64) -> io::Result<blake3::Hash> {
    reader.rewind()?;
    let mut hasher = blake3::Hasher::new();
    let mut left = end;
    let mut buffer = vec![0; BYTES];
    while left > 0 {
        let next = usize::try_from(left).unwrap_or(BYTES).min(BYTES);
        let piece = buffer.get_mut(..next).unwrap_or_default();
        reader.read_exact(piece)?;
        hasher.update(piece);
        left -= next as u64;
    }
    Ok(hasher.finalize())
}

/// Reads the program's name and the location of each server's part.
fn list(reader: &mut BufReader<&File>, end: u64) -> io::Result<(String, Vec<Place>)> {
    let wrong = |error: WireError| io::Error::other(error.to_string());
    let mut head = [0; HEAD_BYTES];
    reader.read_exact(&mut head)?;
    let length = Reader::new(head.get(HEAD_BYTES - 2..).unwrap_or_default());
    let length = { length }.u16().map_err(wrong)?;
    let mut name = vec![0; usize::from(length)];
    reader.read_exact(&mut name)?;
    let program = String::from_utf8(name).map_err(io::Error::other)?;
    let mut parts = Vec::new();
    let mut place = (HEAD_BYTES + usize::from(length)) as u64;
    loop {
        let mut number = [0; 8];
        reader.read_exact(&mut number)?;
        let server = ServerId(u64::from_le_bytes(number));
        if server == END {
            return Ok((program, parts));
        }
        reader.read_exact(&mut number)?;
        let length = u64::from_le_bytes(number);
        let next = place.checked_add(16 + length).filter(|next| *next <= end);
        let next = next
            .ok_or_else(|| io::Error::other("a server's part extends past the end of the file"))?;
        parts.push((server, place + 16, length));
        reader.seek(SeekFrom::Start(next))?;
        place = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path) {
        let mut file = BackupWriter::create(path, 7, "store").unwrap();
        for (server, bytes) in [(0, "directory"), (3, "state")] {
            file.begin(ServerId(server), bytes.len() as u64).unwrap();
            file.append(bytes.as_bytes()).unwrap();
        }
        file.finish().unwrap();
    }

    #[test]
    fn backup_round_trips() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        write(&path);
        let whole = VerifiedBackup::open(&path).unwrap();
        assert_eq!(whole.program, "store");
        assert_eq!(whole.servers(), [ServerId(0), ServerId(3)]);
        assert_eq!(*whole.read(ServerId(3)).unwrap(), *b"state");
        assert_eq!(*whole.read(ServerId(0)).unwrap(), *b"directory");
        whole.read(ServerId(1)).unwrap_err();
    }

    #[test]
    fn second_backup_to_a_file_leaves_the_first_intact() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        fs::write(folder.path().join("backup.new"), "left by a killed command").unwrap();
        let mut first = BackupWriter::create(&path, 7, "store").unwrap();
        let second = BackupWriter::create(&path, 7, "store");
        assert!(second.is_err_and(|why| why.to_string().contains("another backup")));
        first.put(ServerId(0), b"directory").unwrap();
        first.finish().unwrap();
        VerifiedBackup::open(&path).unwrap();
    }

    #[test]
    fn only_a_backup_with_a_manifest_has_format_3() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        write(&path);
        assert!(fs::read(&path).unwrap().starts_with(b"CMSLbak2"));
        let mut file = BackupWriter::create(&path, 7, "store").unwrap();
        file.put(MANIFEST, b"manifest").unwrap();
        file.finish().unwrap();
        assert!(fs::read(&path).unwrap().starts_with(b"CMSLbak3"));
        assert_eq!(VerifiedBackup::open(&path).unwrap().servers(), []);
    }

    #[test]
    fn truncated_or_damaged_backup_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        write(&path);
        let good = fs::read(&path).unwrap();
        for cut in 0..good.len() {
            fs::write(&path, &good[..cut]).unwrap();
            VerifiedBackup::open(&path).unwrap_err();
        }
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, bad).unwrap();
            VerifiedBackup::open(&path).unwrap_err();
        }
    }

    #[test]
    fn unfinished_backup_leaves_the_previous_file_intact() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        write(&path);
        let mut file = BackupWriter::create(&path, 7, "store").unwrap();
        file.append(b"half").unwrap();
        drop(file);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        VerifiedBackup::open(&path).unwrap();
    }
}
