//! The `cmsl` command under test.
//!
//! All tests share one cache in the build folder, so that the runtime is built only once. The
//! developer's own cache and settings are never used.

use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Once;
use std::time::{Duration, Instant};

/// Timeout for a command. It allows for a first build of the runtime on a slow machine.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// Cargo settings for the test programs. Each program is built once and runs briefly, so it is not optimised, unless
/// `CMSL_TEST_OPTIMISED` is set. The runtime is built once for all of them. Without optimisation, its hosts would miss
/// their timeouts on a slow machine.
const CARGO_SETTINGS: &str = "\
[profile.dev]
opt-level = 0
debug-assertions = true
incremental = false

[profile.dev.package]
blake3 = { opt-level = 2, debug-assertions = false }
crc32c = { opt-level = 2, debug-assertions = false }
reed-solomon-simd = { opt-level = 2, debug-assertions = false }
ring = { opt-level = 2, debug-assertions = false }
cmsl-base.opt-level = 1
cmsl-client.opt-level = 1
cmsl-kernel.opt-level = 1
cmsl-net.opt-level = 1
cmsl-object.opt-level = 1
cmsl-protocol.opt-level = 1
cmsl-sim.opt-level = 1
cmsl-storage.opt-level = 1
";

/// Returns the root folder of the workspace.
#[must_use]
pub fn repository() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests
        .parent()
        .expect("the package has a parent folder")
        .to_path_buf()
}

/// A builder for a `cmsl` command.
#[derive(Debug)]
pub struct Cmsl {
    command: Command,
}

/// The exit status and output of a command.
#[derive(Debug)]
pub struct Outcome {
    /// The exit status, or `None` if a signal killed the process.
    pub status: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Cmsl {
    /// Creates a command with these arguments, the shared test cache, and empty standard input.
    pub fn new<S: AsRef<OsStr>>(words: impl IntoIterator<Item = S>) -> Self {
        static SETTINGS: Once = Once::new();
        SETTINGS.call_once(|| {
            // Cargo searches all parent folders for its configuration.
            write_if_changed(&beside_tests(".cargo/config.toml"), CARGO_SETTINGS);
        });
        let mut command = Command::new(beside_tests("cmsl-under-test"));
        command
            .args(words)
            .env("CMSL_HOME", beside_tests("cmsl-home"))
            .env("NO_COLOR", "1")
            .stdin(Stdio::null());
        if std::env::var_os("CMSL_TEST_OPTIMISED").is_some() {
            command.env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
        }
        Self { command }
    }

    /// Adds an argument.
    #[must_use]
    pub fn arg(mut self, word: impl AsRef<OsStr>) -> Self {
        self.command.arg(word);
        self
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<S: AsRef<OsStr>>(mut self, words: impl IntoIterator<Item = S>) -> Self {
        self.command.args(words);
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    /// Sets the working directory.
    #[must_use]
    pub fn current_dir(mut self, folder: impl AsRef<Path>) -> Self {
        self.command.current_dir(folder);
        self
    }

    /// Returns the underlying `Command`, for tests that interact with the process.
    #[must_use]
    pub fn into_command(self) -> Command {
        self.command
    }

    /// Runs the command and waits for it to exit.
    #[must_use]
    pub fn run(self) -> Outcome {
        run(self.command)
    }
}

impl Outcome {
    /// Asserts the exit status, showing both outputs on failure, and returns the outcome.
    #[must_use]
    pub fn expect_status(self, status: i32) -> Self {
        assert_eq!(
            self.status,
            Some(status),
            "stdout:\n{}\nstderr:\n{}",
            self.stdout,
            self.stderr
        );
        self
    }
}

/// Runs a command and waits for it to exit. Panics if it exceeds the timeout.
#[must_use]
pub fn run(mut command: Command) -> Outcome {
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|why| panic!("cannot start {command:?}: {why}"));
    let stdout = reader(child.stdout.take());
    let stderr = reader(child.stderr.take());
    let deadline = Instant::now() + TIMEOUT;
    let status: ExitStatus = loop {
        if let Some(status) = child.try_wait().unwrap() {
            break status;
        }
        if Instant::now() > deadline {
            let _ = child.kill();
            panic!("{command:?} did not exit within {} s", TIMEOUT.as_secs());
        }
        std::thread::sleep(Duration::from_millis(5));
    };
    Outcome {
        status: status.code(),
        stdout: stdout.join().unwrap(),
        stderr: stderr.join().unwrap(),
    }
}

/// Builds a program, given by its path relative to the repository root, and returns its executable.
#[must_use]
pub fn build(program: &str) -> PathBuf {
    build_by(Cmsl::new(["build"]), program)
}

/// Like `build`, but with a `cmsl build` command that the caller has configured.
#[must_use]
pub fn build_by(command: Cmsl, program: &str) -> PathBuf {
    let name: String = program
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .collect();
    let folder = beside_tests("built-programs");
    std::fs::create_dir_all(&folder).unwrap();
    let executable = folder.join(name);
    let outcome = command
        .arg(repository().join(program))
        .arg("-o")
        .arg(&executable)
        .run();
    let _ = outcome.expect_status(0);
    executable
}

/// Copies a folder recursively.
pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let to = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_folder(&path, &to);
        } else {
            std::fs::copy(&path, &to).unwrap();
        }
    }
}

/// Writes a file unless it already contains `text`. This preserves its modification time, so cargo
/// does not rebuild.
pub fn write_if_changed(path: &Path, text: &str) {
    if std::fs::read_to_string(path).is_ok_and(|there| there == text) {
        return;
    }
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

fn reader(pipe: Option<impl Read + Send + 'static>) -> std::thread::JoinHandle<String> {
    let mut pipe = pipe.expect("both outputs are pipes");
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = pipe.read_to_end(&mut bytes);
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// Builds `cmsl-under-test` from the current source. Cargo does this automatically for tests, but
/// not for the other executables of this package.
///
/// # Panics
/// Panics if the build fails.
pub fn same_command() {
    same_executable("cmsl-under-test");
}

/// Builds an executable of this package, with the same profile as the running executable.
///
/// # Panics
/// Panics if the build fails.
pub fn same_executable(name: &str) {
    let mut command = Command::new(env!("CARGO"));
    command.args(["build", "-q", "-p", "cmsl-tests", "--bin", name]);
    if beside_tests("").ends_with("release") {
        command.arg("--release");
    }
    let built = command.status();
    assert!(
        built.is_ok_and(|status| status.success()),
        "cannot build `{name}`"
    );
}

/// Returns a path in the build folder, such as `target/debug`. That is the folder of the running
/// executable, or its parent if the executable is a test in `deps`.
#[must_use]
pub fn beside_tests(name: &str) -> PathBuf {
    let test = std::env::current_exe().expect("the path of the executable is available");
    let folder = test.parent().expect("the executable has a parent folder");
    match folder.parent() {
        Some(above) if folder.ends_with("deps") => above.join(name),
        _ => folder.join(name),
    }
}
