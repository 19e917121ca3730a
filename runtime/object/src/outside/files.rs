//! File access, with explicit control over which writes survive a power failure.

use super::Outside;
use cmsl_client::world::system::System;
use cmsl_client::world::{Files, WriteFile};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// A file that is open for sequential reading.
pub struct FileReader(Box<dyn Read + Send>);

impl Read for FileReader {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes)
    }
}

cmsl_base::opaque_debug!(FileReader);

/// A file that is open for appending. Writes are unbuffered, so they survive a crash of the
/// process. They survive a crash of the machine only after [`FileWriter::sync`].
pub struct FileWriter(Box<dyn WriteFile>);

impl FileWriter {
    /// Makes the written data and the file's entry in its folder durable, so that both survive a
    /// power failure.
    ///
    /// # Errors
    /// Any I/O error. Data written since the last successful sync may then be lost, even if a retry
    /// succeeds.
    pub fn sync(&mut self) -> io::Result<()> {
        self.0.sync()
    }
}

impl Write for FileWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

cmsl_base::opaque_debug!(FileWriter);

/// Files. In a simulation, each host reads the real files of the simulating machine, which should
/// not change between runs. Its writes, renames and removals are visible only to that simulated
/// host.
impl Outside {
    fn files(&self) -> Arc<dyn Files> {
        self.world()
            .map_or_else(|| Arc::new(System) as Arc<dyn Files>, |world| world.files())
    }

    /// Opens a file for reading.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn open(&self, path: impl AsRef<Path>) -> io::Result<FileReader> {
        self.files().open(path.as_ref()).map(FileReader)
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(path)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads a whole file into a string.
    ///
    /// # Errors
    /// Any I/O error, including `InvalidData` if the file is not UTF-8.
    pub fn read_text(&self, path: impl AsRef<Path>) -> io::Result<String> {
        let mut text = String::new();
        self.open(path)?.read_to_string(&mut text)?;
        Ok(text)
    }

    /// Creates a file for writing, or truncates an existing one.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn create(&self, path: impl AsRef<Path>) -> io::Result<FileWriter> {
        self.files().write(path.as_ref(), false).map(FileWriter)
    }

    /// Opens a file for appending, creating it if necessary.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn append(&self, path: impl AsRef<Path>) -> io::Result<FileWriter> {
        self.files().write(path.as_ref(), true).map(FileWriter)
    }

    /// Writes `content` to a file, creating it or replacing its contents. Does not sync.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn write(&self, path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
        self.create(path)?.write_all(content.as_ref())
    }

    /// Whether a file or folder exists at `path`.
    #[must_use]
    pub fn exists(&self, path: impl AsRef<Path>) -> bool {
        self.files().exists(path.as_ref())
    }

    /// Removes a file. The removal is durable only after [`Outside::sync_folder`].
    ///
    /// # Errors
    /// Any I/O error.
    pub fn remove(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.files().remove(path.as_ref())
    }

    /// Renames a file, replacing any existing file at `to`. The rename is durable only after
    /// [`Outside::sync_folder`].
    ///
    /// # Errors
    /// Any I/O error.
    pub fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        self.files().rename(from.as_ref(), to.as_ref())
    }

    /// Creates a folder and any missing parents. Succeeds if the folder already exists.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn create_folder(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.files().create_folder(path.as_ref())
    }

    /// Removes a folder and its contents.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn remove_folder(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.files().remove_folder(path.as_ref())
    }

    /// Returns the sorted names of the entries in a folder, omitting names that are not UTF-8.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn list(&self, folder: impl AsRef<Path>) -> io::Result<Vec<String>> {
        let names = self.files().list(folder.as_ref())?;
        Ok(names.into_iter().collect())
    }

    /// Makes the creation, renaming and removal of the files in a folder durable.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn sync_folder(&self, folder: impl AsRef<Path>) -> io::Result<()> {
        self.files().sync_folder(folder.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_files_can_be_read_renamed_and_removed() {
        let folder = tempfile::tempdir().unwrap();
        let (outside, path) = (Outside::here(), folder.path().join("a/b"));
        let file = path.join("one");
        assert!(
            outside.create(&file).is_err(),
            "the folder does not exist yet"
        );
        outside.create_folder(&path).unwrap();
        outside.write(&file, "one").unwrap();
        let mut end = outside.append(&file).unwrap();
        end.write_all(b" two").unwrap();
        end.sync().unwrap();
        assert_eq!(outside.read_text(&file).unwrap(), "one two");
        outside.rename(&file, path.join("other")).unwrap();
        outside.write(path.join("more"), "").unwrap();
        assert_eq!(outside.list(&path).unwrap(), ["more", "other"]);
        outside.sync_folder(&path).unwrap();
        outside.remove(path.join("more")).unwrap();
        assert!(!outside.exists(path.join("more")) && outside.exists(&path));
        let mut start = [0; 3];
        let mut reader = outside.open(path.join("other")).unwrap();
        reader.read_exact(&mut start).unwrap();
        assert_eq!(&start, b"one");
        outside.remove_folder(&path).unwrap();
        assert!(outside.list(&path).is_err());
    }
}
