//! Tells a host that `kernel prestop` is running for it. The command locks a file in the data folder, so the
//! announcement ends with its process.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

const FILE: &str = "stopping";

/// The announcement lasts until the returned file is closed.
pub(crate) fn announce(data: &Path) -> io::Result<File> {
    // Another user may have created the file, and a lock needs no permission to write.
    let path = data.join(FILE);
    let file = File::open(&path).or_else(|_| File::create(&path))?;
    file.lock()?;
    Ok(file)
}

pub(crate) fn is_announced(data: &Path) -> bool {
    File::open(data.join(FILE))
        .is_ok_and(|it| matches!(it.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Ends the announcement. The process that has made it notices that, and stops waiting.
pub(crate) fn cancel(data: &Path) -> io::Result<()> {
    if !is_announced(data) {
        return Err(io::Error::other("no `prestop` is running"));
    }
    std::fs::remove_file(data.join(FILE))
}
