//! Launches the simulator, and reads the outcome of each run from its standard output.

use super::replay::{Plan, words_of};
use crate::failure::Failure;
use serde::Deserialize;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Precedes the outcome, which the simulator prints as JSON after the program's own output.
const OUTCOME: &[u8] = b"\x01outcome ";
/// The seed of the baseline. It is fixed, so that a seed has the same faults alone and in a range.
const BASELINE_SEED: u64 = 0;
const CAPTURED_BYTES_MAX: usize = 1 << 20;

/// Launches simulations of one program.
pub(in crate::commands) struct Runs {
    pub plan: Plan,
    pub hosts: u16,
    executable: PathBuf,
    folder: PathBuf,
    /// The duration and the progress of a run without faults, over which random faults are spread.
    baseline: Option<String>,
}

/// The inputs that differ between the runs of a program.
#[derive(Clone, Copy)]
pub(in crate::commands) struct Run<'a> {
    pub seed: u64,
    /// The faults to inject, one line each, in place of those of the plan.
    pub faults: Option<&'a [String]>,
    pub patience: Patience,
    pub picture: Option<&'a Path>,
    pub output: Output,
}

/// The time for which a run waits for `main` to exit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Patience {
    /// The time limit of the plan.
    Full,
    /// A few times as long as the baseline. That saves much time, but a hang is only a suspicion.
    Short,
}

/// The handling of the program's own output, and of the lines about faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Output {
    Shown,
    Discarded,
    /// Standard output and standard error are kept in the outcome.
    Captured,
}

/// The result of one run.
#[derive(Clone, Debug, Deserialize)]
pub(in crate::commands) struct Outcome {
    pub failure: Option<Found>,
    /// How the program stopped, if the faults allowed it to.
    pub stopped: Option<String>,
    /// The injected faults, one line each.
    pub faults: Vec<String>,
    pub effective_faults: u64,
    /// The time that `main` took.
    pub microseconds: u64,
    /// A measure of the number of calls.
    pub progress: u64,
    /// The report for the user.
    pub text: String,
    /// The output of the program, if it was captured.
    #[serde(skip)]
    pub output: Vec<u8>,
}

/// The failure of a run.
#[derive(Clone, Debug, Deserialize)]
pub(in crate::commands) struct Found {
    pub kind: String,
    /// The same for all runs that fail in the same way.
    pub signature: String,
    pub message: String,
    pub position: Option<String>,
    pub values: serde_json::Value,
    pub history: Vec<String>,
}

impl Outcome {
    pub(in crate::commands) fn signature(&self) -> Option<&str> {
        self.failure.as_ref().map(|found| found.signature.as_str())
    }

    pub(in crate::commands) fn is_hang(&self) -> bool {
        self.failure
            .as_ref()
            .is_some_and(|found| found.kind == "hang")
    }
}

impl Runs {
    /// Measures the baseline, if the plan has random faults.
    pub(in crate::commands) fn new(
        plan: Plan,
        executable: PathBuf,
        hosts: u16,
        folder: PathBuf,
    ) -> Result<Self, Failure> {
        let mut runs = Self {
            plan,
            hosts,
            executable,
            folder,
            baseline: None,
        };
        if runs.plan.is_random() {
            let outcome = runs.attempt(&Run {
                faults: Some(&[]),
                ..runs.planned(BASELINE_SEED)
            })?;
            runs.baseline = outcome
                .ok()
                .map(|it| format!("{},{}", it.microseconds, it.progress));
        }
        Ok(runs)
    }

    /// Returns the run of the plan with this seed, without output.
    pub(in crate::commands) fn planned(&self, seed: u64) -> Run<'static> {
        Run {
            seed,
            faults: None,
            patience: Patience::Full,
            picture: None,
            output: Output::Discarded,
        }
    }

    /// Returns the command for a run. The caller appends more options and the program's arguments.
    pub(in crate::commands) fn command(&self, seed: u64, faults: &str) -> Command {
        let mut command = Command::new(&self.executable);
        command
            .arg("sim")
            .args(["--seed", &seed.to_string()])
            .args(["--hosts", &self.hosts.to_string()])
            .args(["--faults", faults])
            .args(["--beyond", if self.plan.beyond { "yes" } else { "no" }])
            .args(["--seconds", &self.plan.at_most.to_string()])
            .args(self.baseline.iter().flat_map(|it| ["--baseline", it]))
            .args(self.plan.shows_history.then_some("--history"))
            .args(self.plan.test.as_ref().map(|_| "--skip-idle"))
            .current_dir(&self.folder)
            .stdout(Stdio::piped());
        if let Some((tolerance, liars)) = self.plan.byzantine {
            command.args(["--byzantine", &tolerance.to_string()]);
            command.args(["--liars", &liars.to_string()]);
        }
        for recording in &self.plan.outside {
            command.arg("--outside").arg(words_of(recording));
        }
        command
    }

    /// Returns the failure for an I/O error on the simulator process.
    pub(in crate::commands) fn failed(&self, doing: &str, why: &io::Error) -> Failure {
        Failure::file(doing, &self.executable, why)
    }

    /// Runs one simulation, which must have an outcome.
    pub(in crate::commands) fn run(&self, run: &Run<'_>) -> Result<Outcome, Failure> {
        self.attempt(run)?.map_err(|status| {
            let seed = run.seed;
            Failure::world_with_help(
                format!("the simulator exited with status {status} in the run of seed {seed}"),
                format!("to see its output, use --seed {seed} without --seeds and --json"),
            )
        })
    }

    /// Runs one simulation. Returns the simulator's exit status if it ends without an outcome.
    pub(in crate::commands) fn attempt(
        &self,
        run: &Run<'_>,
    ) -> Result<Result<Outcome, u8>, Failure> {
        let faults = run
            .faults
            .map_or(self.plan.faults.as_str(), |_| "/dev/stdin");
        let mut command = self.command(run.seed, faults);
        command
            .arg("--json")
            .args((run.patience == Patience::Short).then_some("--impatient"));
        if let Some(picture) = run.picture {
            // The simulator runs in the project folder.
            let picture = std::path::absolute(picture)
                .map_err(|why| Failure::file("write", picture, &why))?;
            command.arg("--picture").arg(picture);
        }
        if run.output != Output::Shown {
            command.stdin(Stdio::piped()).stderr(Stdio::null());
        }
        command.arg("--").args(self.plan.main_arguments());
        let (stdout, mut child) =
            spawn(command, run.output).map_err(|why| self.failed("start", &why))?;
        if let Some(mut stdin) = child.stdin.take() {
            // If the simulator has already exited, its status says why.
            let _ = stdin.write_all(run.faults.unwrap_or_default().join("\n").as_bytes());
        }
        let outcome = read(BufReader::new(stdout), run.output)
            .map_err(|why| self.failed("read the output of", &why))?;
        let status = child.wait().map_err(|why| self.failed("wait for", &why))?;
        let status = status
            .code()
            .and_then(|code| u8::try_from(code).ok())
            .unwrap_or(u8::MAX);
        Ok(outcome.filter(|_| status <= super::FOUND).ok_or(status))
    }
}

/// Starts the simulator, and returns the pipe from its standard output.
fn spawn(mut command: Command, output: Output) -> io::Result<(io::PipeReader, Child)> {
    let (reader, writer) = io::pipe()?;
    if output == Output::Captured {
        command.stderr(writer.try_clone()?);
    }
    Ok((reader, command.stdout(writer).spawn()?))
}

/// Reads the simulator's output. It includes the program's own, which need not be UTF-8 or end with
/// a newline.
fn read(mut from: impl BufRead, output: Output) -> io::Result<Option<Outcome>> {
    let (mut line, mut outcome, mut captured) = (Vec::new(), None, Vec::new());
    while from.read_until(b'\n', &mut line)? > 0 {
        if let Some(at) = line
            .windows(OUTCOME.len())
            .position(|bytes| bytes == OUTCOME)
            && let Some(Ok(read)) = line.get(at + OUTCOME.len()..).map(serde_json::from_slice)
        {
            outcome = Some(read);
            line.truncate(at);
            line.extend((at > 0).then_some(b'\n'));
        }
        if output == Output::Shown {
            let mut out = io::stdout().lock();
            out.write_all(&line).and_then(|()| out.flush())?;
        }
        if output == Output::Captured && captured.len() < CAPTURED_BYTES_MAX {
            captured.extend(&line);
            if captured.len() >= CAPTURED_BYTES_MAX {
                captured.truncate(CAPTURED_BYTES_MAX);
                captured.extend(b"\n-- the rest of the output is left out\n");
            }
        }
        line.clear();
    }
    Ok(outcome.map(|outcome| Outcome {
        output: captured,
        ..outcome
    }))
}
