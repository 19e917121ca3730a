//! Prints help, usage errors and results of the built-in commands `kernel`, `inspect` and `sim`.

use crate::object::Program;
use std::fs::{File, Permissions};
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// Prints a secret. If standard output is a file, first makes it readable by its owner only.
pub(super) fn print_secret(text: &str) -> i32 {
    let output = std::io::stdout().as_fd().try_clone_to_owned();
    let file = output.map(File::from).ok();
    let file = file.filter(|file| file.metadata().is_ok_and(|kind| kind.is_file()));
    if let Some(file) = file {
        // Some file systems have no permissions.
        let _ = file.set_permissions(Permissions::from_mode(0o600));
    }
    print(text)
}

/// Prints to standard output, and returns exit status 0.
pub(super) fn print(text: &str) -> i32 {
    // A closed pipe is not an error: the reader may be `head`.
    let _ = std::io::stdout().write_all(text.as_bytes());
    0
}

/// Replaces the placeholder `BIN` in a help or usage text by the name of the executable.
pub(super) fn with_executable(program: &Program, text: &str) -> String {
    text.replace("BIN", &executable_name(program))
}

/// Returns the name under which this process was started.
fn executable_name(program: &Program) -> String {
    let path = std::env::args_os().next().map(PathBuf::from);
    let name = path.as_deref().and_then(Path::file_name);
    name.map_or_else(
        || program.name.to_owned(),
        |name| name.to_string_lossy().into_owned(),
    )
}
