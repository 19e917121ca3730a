//! Runs cargo on a generated crate, shows its progress, and returns the executable or the errors.

mod activity;
mod environment;
mod lack;
mod linking;
mod outcome;
mod platform;
mod progress;

use crate::failure::Failure;
use crate::front::Origin;
use activity::Status;
pub use environment::{isolate, toolchain, warn_about_settings};
pub use linking::{Linking, c_library, prepare_static};
use outcome::Outcome;
pub use platform::Platform;
pub use progress::Progress;
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};

/// Maximum amount of cargo's error output that is kept for a report.
const STDERR_BYTES_MAX: usize = 64 * 1024;

/// The build profile of a generated crate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// `opt-level = 1`: fast to build, and fast enough to run.
    Quick,
    /// Full optimisation.
    Release,
    /// Like `Quick`, with the simulator included.
    Simulation,
}

impl Profile {
    /// Returns the profile that the `--release` flag selects.
    pub fn of_flag(release: bool) -> Self {
        if release { Self::Release } else { Self::Quick }
    }

    /// Returns the profile's folder name in the cache.
    pub fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Release => "release",
            Self::Simulation => "simulation",
        }
    }

    /// Returns the profile's subfolder in cargo's target folder.
    fn folder(self) -> &'static str {
        match self {
            Self::Quick | Self::Simulation => "debug",
            Self::Release => "release",
        }
    }
}

/// A crate for cargo to build.
#[derive(Debug)]
pub struct Job<'a> {
    /// The folder of the crate.
    pub folder: &'a Path,
    /// The program's name, for the progress line.
    pub name: &'a str,
    /// The target folder that all generated crates share.
    pub target: &'a Path,
    pub profile: Profile,
    /// The cross-compilation target, or `None` for a native build.
    pub platform: Option<Platform>,
    /// For a static executable, the C file from [`prepare_static`].
    pub resolver: Option<&'a Path>,
    /// The user's files, as pairs of the relative path in the crate and the original path.
    pub user_files: &'a [(String, PathBuf)],
    /// The program that the crate was generated from.
    pub origin: Option<&'a Origin>,
}

/// Builds the crate and returns the path of its executable.
pub fn build(job: &Job<'_>, mut progress: Progress) -> Result<PathBuf, Failure> {
    progress.begin(job);
    let mut outcome = attempt(job, Network::Unused, &mut progress)?;
    // Cargo may use the network only if the crates that it has already downloaded do not suffice.
    if outcome.wants_network() {
        progress.fetching();
        outcome = attempt(job, Network::Allowed, &mut progress)?;
    }
    progress.end(outcome.is_success());
    outcome.into_result(job)
}

/// Returns the source files of an executable, from cargo's dep-info file. Crates from a registry
/// are not included.
pub fn sources(executable: &Path) -> Option<Vec<PathBuf>> {
    // The file holds a makefile rule, in which spaces in names are escaped with a backslash.
    let rule = std::fs::read_to_string(executable.with_extension("d")).ok()?;
    let (_, files) = rule.lines().next()?.split_once(": ")?;
    let files = files.replace("\\ ", "\0");
    let files = files.split_whitespace();
    Some(
        files
            .map(|file| PathBuf::from(file.replace('\0', " ")))
            .collect(),
    )
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Network {
    Unused,
    Allowed,
}

/// A line of cargo's output, including its line break.
enum Line {
    Stdout(String),
    Stderr(String),
}

/// Runs cargo once.
fn attempt(job: &Job<'_>, network: Network, progress: &mut Progress) -> Result<Outcome, Failure> {
    progress.activity.start_cargo();
    let mut child = spawn(job, network)?;
    let (sender, lines) = channel();
    forward(child.stdout.take(), Line::Stdout, sender.clone());
    forward(child.stderr.take(), Line::Stderr, sender);
    let mut outcome = Outcome::default();
    let mut stderr_text = String::new();
    loop {
        match lines.recv_timeout(progress::TICK) {
            Ok(Line::Stdout(line)) => outcome.process_line(job, &line, &mut progress.activity),
            Ok(Line::Stderr(line)) => match Status::parse(&line) {
                // Keep status lines out of the error text. That text is searched for words such as
                // "download" to recognise network failures, and status lines contain them too.
                Some(status) => progress.activity.status(status),
                None => {
                    stderr_text.push_str(&line);
                    stderr_text.truncate(stderr_text.floor_char_boundary(STDERR_BYTES_MAX));
                }
            },
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        progress.tick();
    }
    let status = child
        .wait()
        .map_err(|why| Failure::world(format!("cannot wait for cargo: {why}")))?;
    outcome.end(status, stderr_text);
    Ok(outcome)
}

/// Reads `pipe` on its own thread, so that cargo never blocks on a full pipe, and sends each line.
fn forward(pipe: Option<impl Read + Send + 'static>, wrap: fn(String) -> Line, to: Sender<Line>) {
    let Some(pipe) = pipe else { return };
    std::thread::spawn(move || {
        for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
            let line = format!("{}\n", String::from_utf8_lossy(&line));
            if to.send(wrap(line)).is_err() {
                return;
            }
        }
    });
}

fn spawn(job: &Job<'_>, network: Network) -> Result<Child, Failure> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
    let mut command = Command::new(&cargo);
    command
        .args([
            if job.resolver.is_some() {
                "rustc"
            } else {
                "build"
            },
            "--color=never",
            "--message-format=json",
            "--manifest-path",
        ])
        .arg(job.folder.join("Cargo.toml"))
        .arg("--target-dir")
        .arg(job.target)
        // The progress line needs cargo's plain status lines, whatever the user has configured.
        .env("CARGO_TERM_QUIET", "false")
        .env("CARGO_TERM_VERBOSE", "false")
        .env("CARGO_TERM_PROGRESS_WHEN", "never")
        .current_dir(job.folder)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    isolate(&mut command);
    match job.profile {
        Profile::Quick => {}
        Profile::Release => {
            command.arg("--release");
        }
        Profile::Simulation => {
            command.args(["--features", "cmsl-runtime/sim"]);
        }
    }
    if let Some(platform) = job.platform {
        command.args(["--target", platform.target()]);
        command.env(platform.linker_variable(), platform.linker());
    }
    if network == Network::Unused {
        command.arg("--offline");
    }
    if let Some(resolver) = job.resolver {
        // These flags apply only to the last crate, so the dependencies are shared with dynamic builds.
        let mut link = OsString::from("-Clink-arg=");
        link.push(resolver);
        command
            .args(["--bins", "--", "-Ctarget-feature=+crt-static"])
            .arg(link);
    }
    command.spawn().map_err(|why| {
        Failure::world_with_help(
            format!(
                "cannot start cargo ({}): {why}",
                PathBuf::from(&cargo).display()
            ),
            "cmsl needs Rust to build programs; install it from https://rustup.rs",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dep_info_paths_may_contain_spaces() {
        let folder = tempfile::tempdir().unwrap();
        let rule = "/t/debug/atc: /c/src/main.rs /my\\ own/table.csv\n";
        std::fs::write(folder.path().join("atc.d"), rule).unwrap();
        let files = sources(&folder.path().join("atc")).unwrap();
        assert_eq!(
            files,
            ["/c/src/main.rs", "/my own/table.csv"].map(PathBuf::from)
        );
        assert_eq!(sources(&folder.path().join("other")), None);
    }
}
