//! Checks: commands that must fail when a given fault is planted.

use std::fmt;
use std::process::{Command, ExitStatus, Output, Stdio};

use crate::copy::Copy;

/// Most checks find their fault before an optimised build would have finished.
const UNOPTIMISED: &str = "profile.dev.package.cmsl-laboratory.opt-level=0";

/// Maximum length of a failure summary in the table, in characters.
const SHOWN_MAX: usize = 160;

/// A command that must detect a fault, parsed from a `Noticed by:` line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    kind: Kind,
    words: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Runs the protocol simulator `laboratory`; the words are its arguments.
    Laboratory,
    /// Runs the conformance suite; the words are its arguments.
    Conformance,
    /// Runs the named programs of `tests/programs`.
    Programs,
    /// Runs `cargo test`; the words are a package, a test target (or `lib`) and a test name prefix.
    Test,
}

impl Check {
    /// Parses the value of a `Noticed by:` line.
    ///
    /// # Errors
    ///
    /// Fails if the kind of check is unknown or the number of arguments is wrong.
    pub fn of_text(text: &str) -> Result<Check, String> {
        let mut words = text.split_whitespace().map(str::to_owned);
        let kind = match words.next().as_deref() {
            Some("laboratory") => Kind::Laboratory,
            Some("conformance") => Kind::Conformance,
            Some("programs") => Kind::Programs,
            Some("test") => Kind::Test,
            _ => {
                return Err(format!(
                    "`{text}` must start with `laboratory`, `conformance`, `programs` or `test`"
                ));
            }
        };
        let words: Vec<String> = words.collect();
        if words.is_empty() || kind == Kind::Test && words.len() != 3 {
            return Err(format!("`{text}` has the wrong number of arguments"));
        }
        Ok(Check { kind, words })
    }

    /// Verifies that the check passes without the fault.
    ///
    /// A test may need tools or privileges that this machine lacks. It would then fail regardless
    /// of the fault, which proves nothing. The simulators and the programs need neither, so only
    /// tests are run here.
    ///
    /// # Errors
    ///
    /// Fails if the test cannot be run or does not pass.
    pub fn holds(&self, copy: &Copy) -> Result<(), String> {
        if self.kind != Kind::Test {
            return Ok(());
        }
        let (ran, said) = self.perform(copy)?;
        if ran.success() {
            return Ok(());
        }
        let why = summary(&said).unwrap_or("no failure message");
        Err(format!("the check also fails without the fault: {why}"))
    }

    /// Runs the check against the planted fault and returns a summary of its failure.
    ///
    /// # Errors
    ///
    /// Fails if the check does not build, passes, or fails without a recognisable message.
    pub fn notices(&self, copy: &Copy) -> Result<String, String> {
        let (ran, said) = self.perform(copy)?;
        if ran.success() {
            return Err("the check passed despite the fault".to_owned());
        }
        let found = match self.kind {
            // Any other exit status means that a program could not be built.
            Kind::Programs if ran.code() == Some(1) => said.lines().next(),
            Kind::Programs => None,
            Kind::Laboratory | Kind::Conformance | Kind::Test => summary(&said),
        };
        let found = found.ok_or_else(|| {
            format!(
                "the check failed without a recognisable \
                                                 message:\n{said}"
            )
        })?;
        Ok(found.chars().take(SHOWN_MAX).collect())
    }

    /// Builds and runs the check in the copy. Returns its exit status and combined output.
    fn perform(&self, copy: &Copy) -> Result<(ExitStatus, String), String> {
        let words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        let (build, run): (Vec<&str>, Command) = match (self.kind, words.as_slice()) {
            (Kind::Laboratory, words) => {
                let mut command = Command::new(copy.executable("laboratory"));
                command.args(words);
                let build = vec!["build", "-p", "cmsl-laboratory", "--bin", "laboratory"];
                (build, command)
            }
            (Kind::Conformance, words) => {
                let mut command = Command::new(copy.executable("conformance"));
                command.args(words);
                (vec!["build", "-p", "cmsl-conformance"], command)
            }
            (Kind::Programs, words) => {
                let mut command = Command::new(copy.executable("programs"));
                command.args(words);
                let bins = ["--bin", "programs", "--bin", "cmsl-under-test"];
                (
                    [&["build", "-p", "cmsl-tests"], &bins[..]].concat(),
                    command,
                )
            }
            (Kind::Test, [package, target, name]) => {
                let target = match *target {
                    "lib" => vec!["--lib"],
                    target => vec!["--test", target],
                };
                let test = [&["test", "-p", package], &target[..]].concat();
                let mut command = cargo(copy, &test);
                command.args(["--", "--include-ignored", name]);
                ([&test[..], &["--no-run"]].concat(), command)
            }
            (Kind::Test, _) => {
                return Err("a `test` check needs a package, a target and a name".to_owned());
            }
        };
        let built = output(cargo(copy, &build))?;
        if !built.status.success() {
            return Err(format!(
                "the build failed\n{}",
                String::from_utf8_lossy(&built.stderr)
            ));
        }
        let ran = output(run)?;
        let said = [ran.stdout, ran.stderr].concat();
        let said = String::from_utf8_lossy(&said).into_owned();
        if self.kind == Kind::Test && said.contains("running 0 tests") {
            return Err("no test matches this name".to_owned());
        }
        Ok((ran.status, said))
    }
}

fn cargo(copy: &Copy, words: &[&str]) -> Command {
    let mut cargo = copy.cargo();
    cargo.args(words).args(["--config", UNOPTIMISED]);
    cargo
}

/// Extracts the failure message: a simulator's `found:` line, or else the first line of a panic
/// message.
fn summary(said: &str) -> Option<&str> {
    let found = said.lines().find_map(|line| line.strip_prefix("found: "));
    let mut after_panic = said
        .lines()
        .skip_while(|line| !line.contains("panicked at "));
    found.or_else(|| after_panic.nth(1))
}

fn output(mut command: Command) -> Result<Output, String> {
    command.stdin(Stdio::null());
    command
        .output()
        .map_err(|error| format!("{command:?}: {error}"))
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Laboratory => "laboratory",
            Kind::Conformance => "conformance",
            Kind::Programs => "programs",
            Kind::Test => "test",
        };
        write!(f, "{kind} {}", self.words.join(" "))
    }
}
