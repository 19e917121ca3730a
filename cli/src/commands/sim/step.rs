//! `cmsl sim --step`: a debugger that steps forwards and backwards through a simulated run, one
//! command (log entry) at a time.
//!
//! The simulator is a child process that pauses at a given command and prints its state. It cannot
//! run backwards, so stepping back restarts it from the beginning. Runs are deterministic, so the
//! result is the same.

use super::runs::Runs;
use crate::failure::Failure;
use std::io::{BufRead, BufReader, IsTerminal, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};

const HELP: &str = "\
next [N]   advance by N commands (default 1; an empty line does the same)
back [N]   go back by N commands (default 1)
to N       go to command N
state      show the replicas of all servers, and the active faults
history    show the calls and faults so far
quit       exit";

/// Prefix of the simulator's control lines, which are not shown to the user.
const MARK: char = '\u{1}';

/// An instruction that the user types at the debugger's prompt.
#[derive(Debug, PartialEq)]
enum DebuggerCommand {
    Next(u64),
    Back(u64),
    To(u64),
    State,
    History,
    Help,
    Quit,
}

impl DebuggerCommand {
    fn of(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let Some(word) = words.next() else {
            return Some(Self::Next(1));
        };
        let number = words.next().map(str::parse);
        let number = match number {
            None => None,
            Some(number) => Some(number.ok()?),
        };
        if words.next().is_some() {
            return None;
        }
        let is = |whole: &str| whole.starts_with(word);
        Some(match number {
            _ if is("next") => Self::Next(number.unwrap_or(1)),
            _ if is("back") => Self::Back(number.unwrap_or(1)),
            Some(number) if is("to") => Self::To(number),
            None if is("state") => Self::State,
            None if is("help") => Self::Help,
            None if is("history") => Self::History,
            None if is("quit") => Self::Quit,
            _ => return None,
        })
    }
}

/// Runs the debugger, reading the user's instructions from stdin.
pub(super) fn walk(runs: &Runs) -> Result<(), Failure> {
    let mut walker = Stepper::start(runs, 1, true)?;
    let stdin = std::io::stdin();
    let asks = stdin.is_terminal();
    if asks {
        println!("{HELP}");
    }
    loop {
        if asks {
            print!("{}> ", walker.at);
            std::io::stdout()
                .flush()
                .map_err(|why| runs.failed("write the output of", &why))?;
        }
        let mut line = String::new();
        let read = stdin.lock().read_line(&mut line);
        if read.map_err(|why| runs.failed("read commands for", &why))? == 0 {
            return Ok(());
        }
        match DebuggerCommand::of(&line) {
            Some(DebuggerCommand::Next(count)) => walker.go(walker.at.saturating_add(count))?,
            Some(DebuggerCommand::Back(count)) => walker.go(walker.at.saturating_sub(count))?,
            Some(DebuggerCommand::To(command)) => walker.go(command)?,
            Some(DebuggerCommand::State) => walker.ask("state", true)?,
            Some(DebuggerCommand::History) => walker.ask("history", true)?,
            Some(DebuggerCommand::Help) => println!("{HELP}"),
            Some(DebuggerCommand::Quit) => return Ok(()),
            None => println!(
                "unknown command \"{}\"; the commands are:\n{HELP}",
                line.trim()
            ),
        }
    }
}

/// A paused simulator process.
struct Stepper<'a> {
    runs: &'a Runs,
    child: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    /// The number of the command after which the simulator is paused.
    at: u64,
}

impl<'a> Stepper<'a> {
    /// Starts a simulator and runs it up to `command`. The output before that point is shown only
    /// if `shows` is set.
    fn start(runs: &'a Runs, command: u64, shows: bool) -> Result<Self, Failure> {
        let mut child = runs
            .command(runs.plan.seed, &runs.plan.faults)
            .args(["--step", &command.to_string()])
            .arg("--")
            .args(runs.plan.main_arguments())
            .stdin(Stdio::piped())
            .spawn()
            .map_err(|why| runs.failed("start", &why))?;
        let ends = child.stdin.take().zip(child.stdout.take());
        let (to, from) =
            ends.ok_or_else(|| Failure::world("cannot open pipes to the simulator"))?;
        let mut walker = Stepper {
            runs,
            child,
            to,
            from: BufReader::new(from),
            at: 0,
        };
        walker.listen(shows)?;
        Ok(walker)
    }

    /// Moves to `command`, restarting the simulator unless the command lies ahead.
    fn go(&mut self, command: u64) -> Result<(), Failure> {
        let command = command.max(1);
        if command > self.at {
            return self.ask(&command.to_string(), true);
        }
        // Dropping the old `Stepper` kills its simulator.
        *self = Self::start(self.runs, command, false)?;
        Ok(())
    }

    fn ask(&mut self, what: &str, shows: bool) -> Result<(), Failure> {
        let asked = writeln!(self.to, "{what}").and_then(|()| self.to.flush());
        if asked.is_err() {
            println!("the run is over");
            return Ok(());
        }
        self.listen(shows)
    }

    /// Forwards the simulator's output until it waits for input. Unless `shows` is set, output
    /// before the pause is discarded.
    fn listen(&mut self, mut shows: bool) -> Result<(), Failure> {
        let mut out = std::io::stdout().lock();
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            let read = self.from.read_until(b'\n', &mut bytes);
            if read.map_err(|why| self.runs.failed("read the output of", &why))? == 0 {
                return Ok(());
            }
            let line = String::from_utf8_lossy(&bytes);
            match line.strip_prefix(MARK).map(str::trim_end) {
                Some("ready") => return Ok(()),
                Some(told) => {
                    let number = told
                        .strip_prefix("at ")
                        .and_then(|number| number.parse().ok());
                    self.at = number.unwrap_or(self.at);
                    shows = true;
                    write!(out, "command {}, ", self.at)
                }
                None if shows => out.write_all(&bytes),
                None => Ok(()),
            }
            .and_then(|()| out.flush())
            .map_err(|why| self.runs.failed("write the output of", &why))?;
        }
    }
}

impl Drop for Stepper<'_> {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_may_be_abbreviated() {
        let wishes = [
            ("", DebuggerCommand::Next(1)),
            ("n", DebuggerCommand::Next(1)),
            (" next  3\n", DebuggerCommand::Next(3)),
            ("b", DebuggerCommand::Back(1)),
            ("back 2", DebuggerCommand::Back(2)),
            ("to 17", DebuggerCommand::To(17)),
            ("s", DebuggerCommand::State),
            ("state", DebuggerCommand::State),
            ("h", DebuggerCommand::Help),
            ("hi", DebuggerCommand::History),
            ("quit", DebuggerCommand::Quit),
        ];
        for (line, wish) in wishes {
            assert_eq!(DebuggerCommand::of(line), Some(wish), "{line}");
        }
        for line in ["to", "to x", "next -1", "state 3", "nexts", "to 1 2", "x"] {
            assert_eq!(DebuggerCommand::of(line), None, "{line}");
        }
    }
}
