//! Prints help, usage errors and results of the built-in commands `kernel`, `inspect` and `sim`.

use super::run::{RUNTIME_FAILURE, fail};
use cmsl_object::Program;
use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

const CANNOT_WRITE: &str = "cannot write to standard output";

/// Prints a secret. If standard output is a file, first makes it readable by its owner only.
pub(super) fn print_secret(text: &str) -> i32 {
    let output = std::io::stdout().as_fd().try_clone_to_owned();
    let file = output.map(File::from).ok();
    let file = file.filter(|file| file.metadata().is_ok_and(|kind| kind.is_file()));
    if let Some(file) = file {
        // Some file systems have no permissions.
        let _ = file.set_permissions(Permissions::from_mode(0o600));
    }
    match write(text) {
        Ok(()) => 0,
        Err(why) => {
            let why = format!(
                "{why}; the key is registered but lost, so repeat `invite` or `token`, or run `rotate \
                 --client` for a client"
            );
            fail(CANNOT_WRITE, &why, RUNTIME_FAILURE)
        }
    }
}

/// Prints to standard output, and returns the exit status.
pub(super) fn print(text: &str) -> i32 {
    match write(text) {
        // A closed pipe is not an error: the reader may be `head`.
        Err(why) if why.kind() != io::ErrorKind::BrokenPipe => {
            fail(CANNOT_WRITE, &why.to_string(), RUNTIME_FAILURE)
        }
        Ok(()) | Err(_) => 0,
    }
}

fn write(text: &str) -> io::Result<()> {
    let mut output = io::stdout();
    output.write_all(text.as_bytes())?;
    output.flush()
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
