//! `BIN sim …`: this program in the simulator.

use super::Program;
use crate::sim::program::{
    Faults, Moment, Options, Recordings, Report, ScheduledFault, Steps, run,
};
use std::io::Write;
use std::time::Duration;

/// The exit status of a run that found something.
const FOUND: i32 = 1;

/// Simulates the program as the arguments say; what follows `--` is the program's own. Gives the
/// exit status.
///
/// # Errors
/// If the arguments are wrong.
pub(super) fn simulate(program: &'static Program, arguments: &[String]) -> Result<i32, String> {
    let SimOptions {
        options,
        picture,
        step,
    } = sim_options(arguments)?;
    let steps = step.map(|next| Steps {
        next,
        show: Box::new(stop),
    });
    let report = run(program, &options, |line| println!("{line}"), steps);
    let status = tell(&report);
    if let Some((file, drawn)) = picture.zip(report.picture) {
        let written = std::fs::write(&file, drawn);
        written.map_err(|error| format!("--picture: cannot write {file}: {error}"))?;
    }
    // What was printed must be out before the process ends.
    let _ = std::io::stdout().flush();
    Ok(status)
}

/// What the arguments ask for.
struct SimOptions {
    options: Options,
    /// Where the picture goes.
    picture: Option<String>,
    /// The command after which it stops.
    step: Option<u64>,
}

fn sim_options(arguments: &[String]) -> Result<SimOptions, String> {
    let (mut picture, mut step) = (None, None);
    let mut options = Options {
        seed: 1,
        hosts: 4,
        faults: Faults::Random,
        beyond: false,
        at_most: Duration::from_secs(3600),
        arguments: Vec::new(),
        recorded_values: false,
        outside: Recordings::new(),
        next: None,
    };
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        if word == "--" {
            options.arguments = words.cloned().collect();
            break;
        }
        let value = words
            .next()
            .ok_or_else(|| format!("{word} needs a value"))?;
        let wrong = |_| format!("{word}: \"{value}\" is no number");
        match word.as_str() {
            "--seed" => options.seed = value.parse().map_err(wrong)?,
            "--hosts" => {
                options.hosts = value.parse().map_err(wrong)?;
                if options.hosts == 0 || options.hosts > 64 {
                    return Err("--hosts: from 1 to 64".to_owned());
                }
            }
            "--seconds" => options.at_most = Duration::from_secs(value.parse().map_err(wrong)?),
            "--faults" => {
                options.faults = match value.as_str() {
                    "all" => Faults::Random,
                    "none" => Faults::None,
                    file => these(file)?,
                }
            }
            "--beyond" if value == "yes" || value == "no" => options.beyond = value == "yes",
            "--beyond" => return Err(format!("--beyond: yes or no, not {value}")),
            "--outside" => {
                let (address, bytes) = recording(value)?;
                options.outside.insert(address, bytes.into());
            }
            "--picture" => picture = Some(value.clone()),
            "--step" => step = Some(value.parse().map_err(wrong)?),
            _ => return Err(format!("{word} is no option of a simulation")),
        }
    }
    if let Faults::These(injections) = &options.faults
        && let Some(host) = injections
            .iter()
            .flat_map(ScheduledFault::hosts)
            .find(|host| host.0 >= options.hosts)
    {
        return Err(format!("--faults: there is no host{}", host.0 + 1));
    }
    options.recorded_values = picture.is_some();
    Ok(SimOptions {
        options,
        picture,
        step,
    })
}

/// An address, and what is to be heard there.
fn recording(value: &str) -> Result<(String, Vec<u8>), String> {
    let parts = value.split_once('=');
    let (address, file) = parts.ok_or_else(|| format!("--outside: {value} is not ADDRESS=FILE"))?;
    let bytes = std::fs::read(file);
    let bytes = bytes.map_err(|error| format!("--outside: cannot read {file}: {error}"))?;
    Ok((address.to_owned(), bytes))
}

/// The faults in a file.
fn these(file: &str) -> Result<Faults, String> {
    let text = std::fs::read_to_string(file);
    let text = text.map_err(|error| format!("--faults: cannot read {file}: {error}"))?;
    Faults::of_text(&text).map_err(|why| format!("--faults: {file}, {why}"))
}

/// Begins a line that is for whoever started this process.
const MARK: char = '\u{1}';

/// Shows the run where it has stopped, and reads from stdin what comes next: `state`, or the number
/// of a command.
fn stop(moment: &Moment) -> u64 {
    let committed = moment.committed.join("; ");
    println!("{MARK}at {}", moment.command);
    println!("{:.6} s: {committed}", moment.at.as_secs_f64());
    show(&moment.changed);
    loop {
        let mut line = String::new();
        match std::io::stdin().read_line(&mut line) {
            Ok(0) | Err(_) => std::process::exit(0),
            Ok(_) => {}
        }
        match line.trim().parse() {
            Ok(next) => return next,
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

/// Says what the run showed; the exit status.
fn tell(report: &Report) -> i32 {
    print!("{report}");
    if report.found.is_some() { FOUND } else { 0 }
}
