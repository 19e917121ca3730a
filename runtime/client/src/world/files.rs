//! The file system that a world provides to Rust code behind `extern`.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::Path;

/// The file system behind `Outside`: the operating system's or a simulated one.
pub trait Files: Send + Sync {
    /// Opens a file for reading.
    ///
    /// # Errors
    /// Any I/O error.
    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>>;
    /// Opens a file for writing, creating it if necessary. Truncates it unless `appends` is set.
    ///
    /// # Errors
    /// Any I/O error.
    fn write(&self, path: &Path, appends: bool) -> io::Result<Box<dyn WriteFile>>;
    /// Whether a file or folder exists at `path`.
    fn exists(&self, path: &Path) -> bool;
    /// Removes a file.
    ///
    /// # Errors
    /// Any I/O error.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Renames a file, replacing any existing file at `to`.
    ///
    /// # Errors
    /// Any I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Creates a folder and any missing parents. Succeeds if the folder already exists.
    ///
    /// # Errors
    /// Any I/O error.
    fn create_folder(&self, path: &Path) -> io::Result<()>;
    /// Removes a folder and its contents.
    ///
    /// # Errors
    /// Any I/O error.
    fn remove_folder(&self, path: &Path) -> io::Result<()>;
    /// Returns the names of the entries in a folder.
    ///
    /// # Errors
    /// Any I/O error.
    fn list(&self, folder: &Path) -> io::Result<BTreeSet<String>>;
    /// Makes the entries of a folder durable.
    ///
    /// # Errors
    /// Any I/O error.
    fn sync_folder(&self, folder: &Path) -> io::Result<()>;
}

/// The open file behind a `FileWriter`.
pub trait WriteFile: Write + Send {
    /// See `FileWriter::sync`.
    ///
    /// # Errors
    /// Any I/O error.
    fn sync(&mut self) -> io::Result<()>;
}
