//! The file operations that a log needs, as traits, so that tests can substitute a simulated disk.
//!
//! A disk gives the POSIX guarantees and no more. A file's contents survive a power failure after
//! [`DiskFile::sync`], and its existence and name after [`Disk::sync_folder`].

mod real;
mod simulated;

use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};

pub use real::RealDisk;
pub use simulated::{Simulated, SimulatedReader};

/// Number of bytes of a removed file that are freed in one step.
const FREED_BYTES: u64 = 16 << 20;

/// The files of one folder.
pub trait Disk: Send {
    /// Returns another handle to the same folder.
    fn duplicate(&self) -> Box<dyn Disk>;
    /// Returns the path of a file for use in messages, or that of the folder if `name` is empty.
    fn describe(&self, name: &str) -> String;
    /// Returns the names of all files.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Reads a whole file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Reads the part of `range` that lies within a file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn read_range(&self, name: &str, range: Range<usize>) -> io::Result<Vec<u8>> {
        let mut bytes = self.read(name)?;
        bytes.truncate(range.end);
        Ok(bytes.split_off(range.start.min(bytes.len())))
    }
    /// Creates an empty file, replacing any existing file of that name.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn create(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file for appending.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Renames a file, replacing any existing file named `to`.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn remove(&mut self, name: &str) -> io::Result<()>;
    /// Makes the folder's entries durable: which files exist, and their names.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn sync_folder(&mut self) -> io::Result<()>;
}

/// A file that is open for appending. To keep writing after a rename, reopen it under its new name.
pub trait DiskFile: Send {
    /// Appends all the bytes.
    ///
    /// # Errors
    /// Fails on an I/O error, possibly after writing some of the bytes.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Overwrites the start of the file with all the bytes.
    ///
    /// # Errors
    /// Fails on an I/O error, possibly after writing some of the bytes.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Truncates the file to this length.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn truncate(&mut self, bytes: u64) -> io::Result<()>;
    /// Preallocates space for this many bytes in an empty file. Returns false if the disk lacks the
    /// space.
    fn allocate(&mut self, bytes: u64) -> bool {
        let _ = bytes;
        true
    }
    /// Tries to write this many zeros after the end of the contents, which later writes replace. A
    /// sync of such writes is faster, because the length and the blocks of the file stay the same.
    fn prewrite(&mut self, bytes: usize) {
        let _ = bytes;
    }
    /// Closes the file until it is used again, unless it has unsynced changes.
    fn close(&mut self) {}
    /// Frees the space of an unlinked file in steps, with a call to `pause` between them. Freeing
    /// many blocks at once would stall all other writes.
    fn free(&mut self, pause: &mut dyn FnMut()) {
        let _ = pause;
    }
    /// Makes the contents and length durable.
    ///
    /// # Errors
    /// Fails on an I/O error. A failed sync must never be retried.
    fn sync(&mut self) -> io::Result<()>;

    /// Checks that the file still has its name. Writes to an open file succeed even after its removal.
    ///
    /// # Errors
    /// Fails if the file has been removed, renamed or replaced.
    fn check_name(&self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, 0)
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        self.set_len(bytes)
    }

    fn free(&mut self, pause: &mut dyn FnMut()) {
        // The file may have another hard link, such as a backup, which must stay intact.
        let unnamed = self.metadata().ok().filter(|file| file.nlink() == 0);
        let mut left = unnamed.map_or(0, |file| file.len());
        while left > 0 {
            left = left.saturating_sub(FREED_BYTES);
            if self.set_len(left).is_err() {
                // Closing the file frees the rest in one step.
                return;
            }
            pause();
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, OpenOptions};
    use std::path::PathBuf;

    /// Performs the operations that a log uses, and returns the resulting files.
    fn used(disk: &mut dyn Disk) -> Vec<(String, Vec<u8>)> {
        let mut file = disk.create("new").unwrap();
        file.write(b"header record torn").unwrap();
        file.sync().unwrap();
        file.replace(b"HEADER").unwrap();
        file.truncate(13).unwrap();
        disk.rename("new", "log").unwrap();
        let mut file = disk.open("log").unwrap();
        file.write(b", more").unwrap();
        disk.create("old").unwrap().write(b"gone").unwrap();
        disk.remove("old").unwrap();
        disk.create("empty").unwrap();
        disk.sync_folder().unwrap();
        assert!(disk.read("old").is_err() && disk.open("new").is_err());
        assert!(disk.rename("old", "new").is_err() && disk.remove("old").is_err());
        let names = disk.list().unwrap();
        let content = |name: &String| (name.clone(), disk.read(name).unwrap());
        names.iter().map(content).collect()
    }

    #[test]
    fn simulated_disk_matches_real_disk() {
        let folder = tempfile::tempdir().unwrap();
        let real = used(&mut RealDisk::new(folder.path().to_owned()));
        let expected = [
            ("empty".to_owned(), Vec::new()),
            ("log".to_owned(), b"HEADER record, more".to_vec()),
        ];
        assert_eq!(real, expected);
        assert_eq!(used(&mut Simulated::new()), expected);
    }

    /// A hard link, as created by `cp -l`, keeps its contents.
    #[test]
    fn only_unlinked_files_are_freed() {
        let folder = tempfile::tempdir().unwrap();
        let (name, link) = (folder.path().join("log"), folder.path().join("copy"));
        for is_kept in [true, false] {
            fs::write(&name, b"records").unwrap();
            let mut file = OpenOptions::new().write(true).open(&name).unwrap();
            if is_kept {
                fs::hard_link(&name, &link).unwrap();
            }
            fs::remove_file(&name).unwrap();
            DiskFile::free(&mut file, &mut || ());
            assert_eq!(file.metadata().unwrap().len() > 0, is_kept);
        }
        assert_eq!(fs::read(&link).unwrap(), b"records");
    }

    /// If the operating system rejects a sync, the data is not durable.
    #[test]
    fn rejected_sync_is_an_error() {
        let mut null = OpenOptions::new().write(true).open("/dev/null").unwrap();
        DiskFile::sync(&mut null).unwrap_err();
        let mut gone = RealDisk::new(PathBuf::from("/no/folder"));
        gone.sync_folder().unwrap_err();
        assert_eq!(gone.describe("log"), "/no/folder/log");
    }
}
