//! File permissions: only the owner may read what a host stores, whatever the umask is.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// The permission bits of the group and of others.
const OTHERS: u32 = 0o077;
/// The sticky bit, which marks a folder that several users share, such as /tmp. The permissions of
/// such a folder are left unchanged.
const STICKY: u32 = 0o1000;

/// Returns options that open a file for writing. A file created with them is readable only by its
/// owner.
#[must_use]
pub fn file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

/// Creates a folder that only its owner can access, unless it exists. Missing parents get the
/// default permissions.
pub fn create_folder(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Removes other users' access to an existing data folder. This applies to the entries whose names
/// `is_ours` accepts, and to the folder itself unless it also has other entries.
///
/// Errors are ignored. The folder may belong to another user, as a mounted volume often does, and
/// not every file system has permissions.
pub(crate) fn restrict_folder(path: &Path, is_ours: fn(&str) -> bool) {
    let mut is_shared = false;
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        let name = entry.file_name();
        if !name.to_str().is_some_and(is_ours) {
            is_shared |= name != "lost+found";
        } else if restrict(&entry.path()) {
            for file in fs::read_dir(entry.path()).into_iter().flatten().flatten() {
                restrict(&file.path());
            }
        }
    }
    if !is_shared {
        restrict(path);
    }
}

/// Removes all permissions of the group and of others. Returns whether that changed anything.
fn restrict(path: &Path) -> bool {
    let mode = fs::metadata(path).map_or(0, |about| about.permissions().mode());
    mode & OTHERS != 0
        && mode & STICKY == 0
        && fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_with_foreign_entries_keeps_permissions_but_own_files_are_restricted() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name);
        fs::create_dir(at("ours")).unwrap();
        fs::write(at("ours/log"), "").unwrap();
        fs::write(at("notes"), "").unwrap();
        for name in ["", "ours", "ours/log", "notes"] {
            fs::set_permissions(at(name), Permissions::from_mode(0o755)).unwrap();
        }
        let mode = |name| fs::metadata(at(name)).unwrap().permissions().mode() & 0o777;
        restrict_folder(top.path(), |name| name == "ours");
        let modes = ["", "ours", "ours/log", "notes"].map(mode);
        assert_eq!(modes, [0o755, 0o700, 0o700, 0o755]);
        fs::remove_file(at("notes")).unwrap();
        restrict_folder(top.path(), |name| name == "ours");
        assert_eq!(mode(""), 0o700);
    }
}
