//! The few file operations that a log needs, so that a test can put a
//! simulated disk beneath it.
//!
//! What a disk promises is what POSIX does and no more: bytes survive a power cut
//! after [`DiskFile::sync`], a file's existence or name after [`Disk::sync_folder`].

mod real;
mod simulated;

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};

pub use real::RealDisk;
pub use simulated::{Simulated, SimulatedReader};

/// So much of a file is given back at a time.
const FREED_BYTES: u64 = 16 << 20;

/// One folder's files.
pub trait Disk: Send {
    /// Another handle of the same folder.
    fn duplicate(&self) -> Box<dyn Disk>;
    /// The folder, or the file in it, as a person would find it.
    fn describe(&self, name: &str) -> String;
    /// The names of all files.
    ///
    /// # Errors
    /// The operating system's.
    fn list(&self) -> io::Result<Vec<String>>;
    /// A file's whole content.
    ///
    /// # Errors
    /// The operating system's.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Makes an empty file, in place of one that may be there.
    ///
    /// # Errors
    /// The operating system's.
    fn create(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file so that writing goes on at its end.
    ///
    /// # Errors
    /// The operating system's.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Gives a file another name, in place of the one that may have it.
    ///
    /// # Errors
    /// The operating system's.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// The operating system's.
    fn remove(&mut self, name: &str) -> io::Result<()>;
    /// Makes durable which files there are and what their names are.
    ///
    /// # Errors
    /// The operating system's.
    fn sync_folder(&mut self) -> io::Result<()>;
}

/// A file open for writing at its end. To go on writing after a rename, open it under its new name.
pub trait DiskFile: Send {
    /// Writes all the bytes.
    ///
    /// # Errors
    /// The operating system's; part of the bytes may be written then.
    fn write(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Writes all the bytes over the first ones of the file.
    ///
    /// # Errors
    /// The operating system's; part of the bytes may be written then.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Cuts the file to this length.
    ///
    /// # Errors
    /// The operating system's.
    fn truncate(&mut self, bytes: u64) -> io::Result<()>;
    /// Sets aside space for this many bytes in an empty file; returns false if the disk lacks it.
    fn allocate(&mut self, bytes: u64) -> bool {
        let _ = bytes;
        true
    }
    /// Gives back the room of a file that has no name any more, in steps between which `pause` is
    /// called: many blocks at once would hold up all other writes.
    fn free(&mut self, pause: &mut dyn FnMut()) {
        let _ = pause;
    }
    /// Makes the content and length durable.
    ///
    /// # Errors
    /// The operating system's; never to be tried again.
    fn sync(&mut self) -> io::Result<()>;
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
        // Somebody may have linked it to another name: a copy that must stay.
        let unnamed = self.metadata().ok().filter(|file| file.nlink() == 0);
        let mut left = unnamed.map_or(0, |file| file.len());
        while left > 0 {
            left = left.saturating_sub(FREED_BYTES);
            if self.set_len(left).is_err() {
                // Closing it does it at once.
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

    /// Does to a folder what a log does; gives what is there then.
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
    fn a_simulated_disk_does_what_a_real_one_does() {
        let folder = tempfile::tempdir().unwrap();
        let real = used(&mut RealDisk::new(folder.path().to_owned()));
        let expected = [
            ("empty".to_owned(), Vec::new()),
            ("log".to_owned(), b"HEADER record, more".to_vec()),
        ];
        assert_eq!(real, expected);
        assert_eq!(used(&mut Simulated::new()), expected);
    }

    /// Who keeps a file under another name, as `cp -l` does, keeps what is in it.
    #[test]
    fn only_a_file_without_a_name_is_emptied() {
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

    /// What the system refuses to make durable is not durable.
    #[test]
    fn a_sync_that_is_refused_is_an_error() {
        let mut null = OpenOptions::new().write(true).open("/dev/null").unwrap();
        DiskFile::sync(&mut null).unwrap_err();
        let mut gone = RealDisk::new(PathBuf::from("/no/folder"));
        gone.sync_folder().unwrap_err();
        assert_eq!(gone.describe("log"), "/no/folder/log");
    }
}
