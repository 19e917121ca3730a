//! Writes documents to the folder given with `--write-json`. A web server that runs as another user
//! must be able to read them, so their permissions do not depend on the umask.

use cmsl_runtime::Outside;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const FILE_MODE: u32 = 0o644;
const FOLDER_MODE: u32 = 0o755;

/// Creates a folder and its missing parents. Existing folders keep their permissions.
pub fn create_folder(outside: &Outside, folder: &Path) -> io::Result<()> {
    let missing = folder.ancestors().take_while(|path| !outside.exists(path));
    let missing: Vec<&Path> = missing.collect();
    outside.create_folder(folder)?;
    for path in missing {
        set_mode(path, FOLDER_MODE);
    }
    Ok(())
}

/// Replaces a file atomically, so that a viewer never finds it partial or unreadable.
pub fn write(outside: &Outside, folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let beside = folder.join(format!(".{name}.new"));
    outside.write(&beside, text)?;
    set_mode(&beside, FILE_MODE);
    outside.rename(&beside, folder.join(name))
}

#[expect(
    clippy::disallowed_methods,
    reason = "simulated files have no permissions, and the result is not used"
)]
fn set_mode(path: &Path, mode: u32) {
    // This fails in a simulation, and on file systems without permissions.
    let _ = std::fs::set_permissions(path, Permissions::from_mode(mode));
}
