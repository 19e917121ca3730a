//! A folder in the real file system. Its *idle* files, which have no unsynced changes, may be
//! closed to free their [descriptors](Descriptors), and are reopened on demand.
//!
//! A file stays open from a write until the following sync, because the operating system may report
//! a failed write only to descriptors that were open at the time.

use super::{Disk, DiskFile};
use crate::descriptors::{Descriptors, IdleId};
use crate::private;
use crate::room::{self, Room};
use cmsl_base::sorted::Sort;
use rustix::buffer::spare_capacity;
use rustix::fs::{StatVfs, fstatvfs};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A folder in the real file system.
#[derive(Clone, Debug)]
pub struct RealDisk {
    folder: PathBuf,
    descriptors: Arc<Descriptors>,
    room: Arc<Room>,
}

/// A file that may be closed while it is idle, and is reopened on demand.
struct RealFile {
    path: PathBuf,
    inode: u64,
    length: u64,
    descriptors: Arc<Descriptors>,
    room: Arc<Room>,
    /// The open file, while it has unsynced changes.
    unsynced: Option<File>,
    /// The key of the file in the pool of idle files, while it has no unsynced changes.
    idle: Option<IdleId>,
}

impl RealDisk {
    /// Wraps a folder, which must exist.
    #[must_use]
    pub fn new(folder: PathBuf) -> Self {
        Self::sharing(
            folder,
            Arc::new(Descriptors::new(usize::MAX)),
            Arc::default(),
        )
    }

    /// Wraps a folder that shares its file descriptors and disk space with other folders.
    pub(crate) fn sharing(folder: PathBuf, descriptors: Arc<Descriptors>, room: Arc<Room>) -> Self {
        Self {
            folder,
            descriptors,
            room,
        }
    }

    fn file(&self, name: &str, options: &OpenOptions) -> io::Result<Box<dyn DiskFile>> {
        let path = self.folder.join(name);
        let open = || self.descriptors.run(|| options.open(&path));
        let file = self.room.run(open)?;
        let about = file.metadata()?;
        Ok(Box::new(RealFile {
            path,
            inode: about.ino(),
            length: about.len(),
            descriptors: Arc::clone(&self.descriptors),
            room: Arc::clone(&self.room),
            unsynced: None,
            idle: Some(self.descriptors.keep(file)),
        }))
    }
}

impl Disk for RealDisk {
    fn duplicate(&self) -> Box<dyn Disk> {
        Box::new(self.clone())
    }

    fn describe(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.descriptors.run(|| {
            let mut names = Vec::new();
            for entry in fs::read_dir(&self.folder)? {
                // A host never creates a name that is not UTF-8.
                if let Ok(name) = entry?.file_name().into_string() {
                    names.push(name);
                }
            }
            names.order();
            Ok(names)
        })
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.descriptors.run(|| fs::read(self.folder.join(name)))
    }

    fn read_range(&self, name: &str, range: Range<usize>) -> io::Result<Vec<u8>> {
        let mut file = self
            .descriptors
            .run(|| File::open(self.folder.join(name)))?;
        let mut bytes = Vec::with_capacity(range.len());
        file.seek(SeekFrom::Start(range.start as u64))?;
        while bytes.len() < range.len() {
            // Unlike `read_to_end`, this needs one system call and does not clear the buffer.
            match rustix::io::read(&file, spare_capacity(&mut bytes)) {
                Ok(0) => break,
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        bytes.truncate(range.len());
        Ok(bytes)
    }

    fn create(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.file(name, private::file().create(true).truncate(true))
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.file(name, &private::file())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.folder.join(from), self.folder.join(to));
        self.room.run(|| fs::rename(&from, &to))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.room.run(|| fs::remove_file(self.folder.join(name)))
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        let sync = || File::open(&self.folder)?.sync_all();
        self.descriptors.run(sync)
    }
}

impl RealFile {
    fn take_if_open(&mut self) -> Option<File> {
        let unsynced = self.unsynced.take();
        unsynced.or_else(|| self.descriptors.take(self.idle.take()?))
    }

    fn take(&mut self) -> io::Result<File> {
        if let Some(file) = self.take_if_open() {
            return Ok(file);
        }
        let file = self.descriptors.run(|| private::file().open(&self.path))?;
        self.check_inode(file.metadata()?.ino())?;
        Ok(file)
    }

    fn check_inode(&self, found: u64) -> io::Result<()> {
        if found != self.inode {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                "the file was replaced by another one",
            ));
        }
        Ok(())
    }

    /// Applies a change, retrying while the disk is full. The file stays open until the next sync.
    fn change(&mut self, change: impl Fn(&File) -> io::Result<()>) -> io::Result<()> {
        let file = self.take()?;
        let file = self.unsynced.insert(file);
        self.room.run(|| change(file))
    }
}

impl DiskFile for RealFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let end = self.length;
        self.change(|file| file.write_all_at(bytes, end))?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Unlike other writes, this leaves an idle file idle, so its descriptor may be closed before
    /// the next sync. The method updates a log's mark (the file that holds its last durable record
    /// number), and those updates are never synced.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        let is_idle = self.unsynced.is_none();
        self.change(|file| file.write_all_at(bytes, 0))?;
        self.length = self.length.max(bytes.len() as u64);
        if let Some(file) = self.unsynced.take_if(|_| is_idle) {
            self.idle = Some(self.descriptors.keep(file));
        }
        Ok(())
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        self.change(|file| file.set_len(bytes))?;
        self.length = bytes;
        Ok(())
    }

    fn allocate(&mut self, bytes: u64) -> bool {
        // Other errors are left for the writes to report. Not every file system supports
        // preallocation.
        let Ok(file) = self.take() else { return true };
        let file = self.unsynced.insert(file);
        // A failed attempt briefly fills the disk, so check the free space first.
        let fits = |system: StatVfs| {
            system.f_blocks == 0 || system.f_bavail.saturating_mul(system.f_frsize) >= bytes
        };
        if !fstatvfs(&*file).map_or(true, fits) {
            return false;
        }
        let allocated = preallocate(file, bytes);
        let is_out_of_space = allocated.is_err_and(|error| room::is_out_of_space(&error.into()));
        if is_out_of_space {
            // Release any space that was allocated before the failure.
            let _ = file.set_len(0);
        }
        !is_out_of_space
    }

    fn prewrite(&mut self, bytes: usize) {
        if let Some(file) = &self.unsynced {
            // If the disk is full, the next writes extend the file as usual.
            let _ = file.write_all_at(&vec![0; bytes], self.length);
        }
    }

    fn close(&mut self) {
        if let Some(file) = self.idle.take().and_then(|id| self.descriptors.take(id)) {
            self.descriptors.close(file);
        }
    }

    fn free(&mut self, pause: &mut dyn FnMut()) {
        // If the file has already been closed, the operating system has freed its space.
        if let Some(mut file) = self.take_if_open() {
            file.free(pause);
            self.descriptors.close(file);
        }
    }

    fn check_name(&self) -> io::Result<()> {
        self.check_inode(inode_at(&self.path)?)
    }

    fn sync(&mut self) -> io::Result<()> {
        let file = self.take()?;
        file.sync_data()?;
        self.idle = Some(self.descriptors.keep(file));
        Ok(())
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        if let Some(file) = self.take_if_open() {
            self.descriptors.close(file);
        }
    }
}

/// Avoids reading the file's times. Once they have been read, Linux gives the next write a new time, and
/// the next sync may then have to write the inode too.
fn inode_at(path: &Path) -> io::Result<u64> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
        if let Ok(found) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            return Ok(found.stx_ino);
        }
    }
    Ok(fs::metadata(path)?.ino())
}

#[cfg(target_os = "linux")]
fn preallocate(file: &File, bytes: u64) -> rustix::io::Result<()> {
    rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes)
}

/// Elsewhere, `fallocate` would also change the length of the file.
#[cfg(not(target_os = "linux"))]
fn preallocate(_: &File, _: u64) -> rustix::io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Log, Owner, Store};

    const OWNER: Owner = Owner {
        cluster: 1,
        replica: 2,
    };

    /// Returns a folder that closes every file as soon as it is idle.
    fn closing(folder: &tempfile::TempDir) -> RealDisk {
        RealDisk::sharing(
            folder.path().to_owned(),
            Arc::new(Descriptors::new(0)),
            Arc::default(),
        )
    }

    #[test]
    fn log_reopens_closed_files() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Log::open(Box::new(closing(&folder)), OWNER).unwrap();
        let add = |log: &mut Log, record: &str| {
            log.append(record.as_bytes()).unwrap();
            log.sync().unwrap();
        };
        let (mut log, _) = open();
        add(&mut log, "covered");
        log.save_snapshot(b"state").unwrap();
        add(&mut log, "one");
        add(&mut log, "two");
        drop(log);
        // Without the `durable` file, opening the log rewrites the last records into a file that is
        // then renamed.
        fs::remove_file(folder.path().join("durable")).unwrap();
        add(&mut open().0, "three");
        let (_, found) = open();
        assert_eq!(**found.snapshot.as_ref().unwrap(), *b"state");
        assert_eq!(found.records.concat(), b"onetwothree");
    }

    #[test]
    fn busy_log_writes_zeros_ahead_and_recovers_without_them() {
        let folder = tempfile::tempdir().unwrap();
        let disk = || Box::new(RealDisk::new(folder.path().to_owned()));
        let segment = folder.path().join("log-0000000000000001");
        for count in [0, 100, 200] {
            let (mut log, found) = Log::open(disk(), OWNER).unwrap();
            assert_eq!(found.records.concat(), b"record".repeat(count));
            let mut lengths = std::collections::BTreeSet::new();
            for number in 0..100 {
                log.append(b"record").unwrap();
                log.sync().unwrap();
                if number % 10 == 0 {
                    log.close_files();
                }
                lengths.extend((number >= 50).then(|| fs::metadata(&segment).unwrap().len()));
            }
            assert_eq!(lengths.len(), 1, "the file grows with each sync");
        }
    }

    #[test]
    fn file_replaced_while_closed_is_not_written() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = closing(&folder);
        let mut file = disk.create("log").unwrap();
        disk.create("other").unwrap();
        disk.rename("other", "log").unwrap();
        let error = file.write(b"record").unwrap_err();
        assert_eq!(error.to_string(), "the file was replaced by another one");
    }
}
