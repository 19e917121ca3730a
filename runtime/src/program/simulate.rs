//! `BIN sim`, where `BIN` is the program's executable: runs the program once in the simulator.
//! `cmsl sim` starts this command as a child process.

use clap::{Arg, ArgAction, ArgMatches};
use cmsl_client::UNAVAILABLE_AFTER;
use cmsl_kernel::options::arguments::{
    self, NotRun, command, main_arguments, option, value, values,
};
use cmsl_object::Program;
use cmsl_sim::{Byzantine, Faults, Moment, Options, Recordings, Steps};
use std::io::Write;
use std::str::FromStr;
use std::time::Duration;

/// The exit status of a run that found a failure.
const FOUND: i32 = 1;

/// Runs the simulation and returns the exit status.
///
/// # Errors
/// If the faults are invalid, or the picture cannot be written.
pub(super) fn simulate(program: &'static Program, given: SimOptions) -> Result<i32, String> {
    let mut trial = given.options.trial();
    match (given.faults, given.baseline) {
        (Injected::Listed(text), _) => trial
            .add_faults(&text)
            .map_err(|why| format!("--faults: {why}"))?,
        (Injected::Tolerated, Some((lasted, progress))) => trial.spread_faults(lasted, progress),
        (Injected::Outages(longest), Some((lasted, progress))) => {
            trial.spread_faults(lasted, progress);
            trial.spread_outages(longest);
        }
        (Injected::Tolerated | Injected::Outages(_), None) => {}
    }
    if let Some((lasted, _)) = given.baseline.filter(|_| given.is_impatient) {
        trial.suspect_hangs(lasted);
    }
    if given.skips_idle_time {
        trial.skip_idle_time();
    }
    let steps = given.step.map(|next| Steps {
        next,
        show: Box::new(stop),
    });
    let mut outcome = trial.run(program, |line| println!("{line}"), steps);
    outcome.shows_everything = given.shows_history;
    if given.is_json {
        println!("{MARK}outcome {}", outcome.json());
    } else {
        print!("{}", outcome.text());
    }
    let status = if outcome.report.found.is_some() {
        FOUND
    } else {
        0
    };
    if let Some((file, drawn)) = given.picture.zip(outcome.report.picture) {
        let written = std::fs::write(&file, drawn);
        written.map_err(|error| format!("--picture: cannot write {file}: {error}"))?;
    }
    // Flush before the process exits.
    let _ = std::io::stdout().flush();
    Ok(status)
}

/// The arguments of `BIN sim`.
pub(super) struct SimOptions {
    options: Options,
    faults: Injected,
    /// The duration and the progress of a run without faults. Without them, random faults come at
    /// fixed average intervals, and include no outages.
    baseline: Option<(Duration, u64)>,
    is_impatient: bool,
    skips_idle_time: bool,
    shows_history: bool,
    is_json: bool,
    /// The file for the diagram of the run.
    picture: Option<String>,
    /// The step debugger first pauses once this many commands are committed, counted over all
    /// servers.
    step: Option<u64>,
}

/// The value of `--faults`.
enum Injected {
    /// Random faults, and outages up to this duration.
    Outages(Duration),
    /// Random faults without outages.
    Tolerated,
    /// The faults in this text.
    Listed(String),
}

impl SimOptions {
    /// Parses the arguments after `sim`.
    pub(super) fn parse(arguments: &[String]) -> Result<Self, NotRun> {
        arguments::parse(&syntax(), arguments, sim_options)
    }
}

fn syntax() -> clap::Command {
    let about = "Run this program once in the simulator. `cmsl sim` calls this command.";
    let faults = "`all` (default), `delays`, `tolerated`, `none`, or a file of faults";
    let baseline = "Spread the faults over a run of this duration and progress";
    let flag = |name, help| {
        Arg::new(name)
            .long(name)
            .help(help)
            .action(ArgAction::SetTrue)
    };
    let beyond = "Whether faults may exceed the declared tolerance (default no)";
    let outside = "Replay FILE to Rust code that connects to ADDRESS";
    command("sim", about, &["BIN sim [OPTIONS] [-- ARGUMENTS]"])
        .args_override_self(true)
        .args([
            option("seed", "N", "The random seed (default 1)"),
            option("hosts", "N", "The number of hosts (default 4)"),
            option(
                "byzantine",
                "T",
                "Simulate a Byzantine cluster that tolerates T hosts",
            ),
            option("liars", "N", "The number of its hosts that lie (default T)"),
            option("seconds", "N", "The limit of simulated time (default 3600)"),
            option("faults", "FAULTS", faults),
            option("baseline", "MICROSECONDS,PROGRESS", baseline),
            flag(
                "impatient",
                "End the run if main takes much longer than in the baseline",
            ),
            flag("skip-idle", "Skip the time in which main only waits"),
            flag("history", "Print the whole history"),
            flag("json", "Print the outcome for `cmsl sim` to read"),
            option("beyond", "yes|no", beyond),
            option("outside", "ADDRESS=FILE", outside).action(ArgAction::Append),
            option("picture", "FILE", "Write an SVG diagram of the run"),
            option("step", "N", "Pause after this command, and read stdin"),
            main_arguments(),
        ])
}

fn number<T: FromStr>(matches: &ArgMatches, name: &str) -> Result<Option<T>, String> {
    let parse = |text: &str| {
        text.parse()
            .map_err(|_| format!("--{name}: \"{text}\" is not a number"))
    };
    value(matches, name).map(parse).transpose()
}

fn sim_options(matches: &ArgMatches) -> Result<SimOptions, String> {
    let picture = value(matches, "picture").map(str::to_owned);
    let liars = number(matches, "liars")?;
    let step = number(matches, "step")?;
    let faults = match value(matches, "faults") {
        None | Some("all") => Injected::Outages(Duration::MAX),
        Some("delays") => Injected::Outages(UNAVAILABLE_AFTER),
        Some("tolerated") => Injected::Tolerated,
        Some("none") => Injected::Listed(String::new()),
        Some(file) => Injected::Listed(read_faults(file)?),
    };
    let baseline = value(matches, "baseline").map(baseline).transpose()?;
    let mut options = Options {
        seed: number(matches, "seed")?.unwrap_or(1),
        hosts: number(matches, "hosts")?.unwrap_or(4),
        faults: match (&faults, baseline) {
            (Injected::Outages(_) | Injected::Tolerated, None) => Faults::Random,
            (Injected::Outages(_) | Injected::Tolerated, Some(_)) | (Injected::Listed(_), _) => {
                Faults::None
            }
        },
        beyond: match value(matches, "beyond") {
            None | Some("no") => false,
            Some("yes") => true,
            Some(other) => return Err(format!("--beyond must be yes or no, not {other}")),
        },
        at_most: Duration::from_secs(number(matches, "seconds")?.unwrap_or(3600)),
        arguments: values(matches, "ARGUMENTS"),
        draws_picture: picture.is_some(),
        outside: Recordings::new(),
        next: None,
        byzantine: number(matches, "byzantine")?.map(|tolerance| Byzantine {
            tolerance,
            liars: liars.unwrap_or(tolerance),
        }),
    };
    if !(1..=64).contains(&options.hosts) {
        return Err("--hosts must be from 1 to 64".to_owned());
    }
    for outside in values(matches, "outside") {
        let (address, bytes) = recording(&outside)?;
        options.outside.insert(address, bytes.into());
    }
    Ok(SimOptions {
        options,
        faults,
        baseline,
        is_impatient: matches.get_flag("impatient"),
        skips_idle_time: matches.get_flag("skip-idle"),
        shows_history: matches.get_flag("history"),
        is_json: matches.get_flag("json"),
        picture,
        step,
    })
}

/// Parses `MICROSECONDS,PROGRESS`.
fn baseline(text: &str) -> Result<(Duration, u64), String> {
    let numbers = text.split_once(',').and_then(|(lasted, progress)| {
        Some((
            Duration::from_micros(lasted.parse().ok()?),
            progress.parse().ok()?,
        ))
    });
    numbers.ok_or_else(|| format!("--baseline: {text} is not MICROSECONDS,PROGRESS"))
}

/// Parses `ADDRESS=FILE`, and returns the address with the contents of the file.
fn recording(value: &str) -> Result<(String, Vec<u8>), String> {
    let parts = value.split_once('=');
    let (address, file) = parts.ok_or_else(|| format!("--outside: {value} is not ADDRESS=FILE"))?;
    let bytes = std::fs::read(file);
    let bytes = bytes.map_err(|error| format!("--outside: cannot read {file}: {error}"))?;
    Ok((address.to_owned(), bytes))
}

fn read_faults(file: &str) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| format!("--faults: cannot read {file}: {error}"))
}

/// Starts a control line for the parent process, `cmsl sim`, which does not show it to the user.
const MARK: char = '\u{1}';

/// Prints the state of a paused run, and returns the number of the command to pause at next, read
/// from stdin. The input `history` prints the history, and any other prints the full state.
fn stop(moment: &Moment) -> u64 {
    let committed = moment.committed.join("; ");
    println!("{MARK}at {}", moment.command);
    println!("{:.6} s: {committed}", moment.at.as_secs_f64());
    show(&[moment.recent.as_slice(), &moment.changed].concat());
    loop {
        let mut line = String::new();
        match std::io::stdin().read_line(&mut line) {
            Ok(0) | Err(_) => std::process::exit(0),
            Ok(_) => {}
        }
        match line.trim().parse() {
            Ok(next) => return next,
            Err(_) if line.trim() == "history" => show(&moment.history),
            Err(_) => show(&moment.all),
        }
    }
}

fn show(lines: &[String]) {
    for line in lines {
        println!("  {line}");
    }
    println!("{MARK}ready");
    let _ = std::io::stdout().flush();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_value_applies_and_arguments_after_the_separator_go_to_main() {
        let line = "--seed 3 --seed=18446744073709551615 --beyond yes -- --seed -- -h";
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let options = SimOptions::parse(&words).unwrap().options;
        assert_eq!((options.seed, options.hosts), (u64::MAX, 4));
        assert!(options.beyond);
        assert_eq!(options.arguments, ["--seed", "--", "-h"]);
    }
}
