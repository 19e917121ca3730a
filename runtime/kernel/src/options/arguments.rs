//! Helpers around clap, shared by the command lines `BIN kernel`, `BIN inspect` and `BIN sim`.
//!
//! Help and usage texts contain the placeholder `BIN`, which is replaced by the name of the
//! executable when they are printed. They are wrapped by hand, because clap's `wrap_help` feature
//! would add crates to every user's build.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command};

/// Separates the lines of a usage text, and aligns them after `Usage: `.
pub(crate) const NEXT_USAGE_LINE: &str = "\n       ";

/// The reason why a command line did not result in a command to run.
#[derive(Debug, PartialEq, Eq)]
pub enum NotRun {
    /// The user asked for this help text.
    Help(String),
    /// The command line is invalid.
    Invalid {
        /// The command whose help applies, such as `kernel status`.
        command: String,
        /// One line that describes the error.
        message: String,
        /// The valid forms of the command, without the `Usage: ` prefix.
        usage: String,
    },
}

impl NotRun {
    /// Returns an error of `command`, whose full name is `name`.
    pub(crate) fn invalid(name: &str, command: &Command, message: String) -> Self {
        Self::Invalid {
            command: name.to_owned(),
            message,
            usage: usage(command),
        }
    }

    /// Converts an error that clap reported for `command`, whose full name is `name`.
    pub(crate) fn from_clap(name: &str, command: &Command, error: &clap::Error) -> Self {
        match error.kind() {
            ErrorKind::DisplayHelp => Self::Help(error.to_string()),
            _ => Self::invalid(name, command, one_line(error)),
        }
    }

    /// Returns the help text, or the error message without the usage.
    pub fn into_message(self) -> String {
        match self {
            Self::Help(message) | Self::Invalid { message, .. } => message,
        }
    }
}

/// Parses the arguments of a command without subcommands, and passes the result to `convert`.
pub fn parse<T>(
    command: &Command,
    arguments: &[String],
    convert: impl FnOnce(&ArgMatches) -> Result<T, String>,
) -> Result<T, NotRun> {
    let name = command.get_name();
    let matches = matches(command, arguments);
    let matches = matches.map_err(|error| NotRun::from_clap(name, command, &error))?;
    convert(&matches).map_err(|message| NotRun::invalid(name, command, message))
}

/// Runs clap on the arguments that follow the name of `command`.
pub(crate) fn matches(command: &Command, arguments: &[String]) -> Result<ArgMatches, clap::Error> {
    // Width 0 disables wrapping, even if another crate enables `wrap_help`.
    let command = command.clone().no_binary_name(true).term_width(0);
    command.try_get_matches_from(arguments)
}

/// Defines a command with the given lines of usage.
pub fn command(name: &'static str, about: &'static str, usage: &[&str]) -> Command {
    let command = Command::new(name).about(about);
    command.override_usage(usage.join(NEXT_USAGE_LINE))
}

/// Returns the usage of a command, without the `Usage: ` prefix.
pub(crate) fn usage(command: &Command) -> String {
    let usage = command.get_overridden_usage();
    usage.map(ToString::to_string).unwrap_or_default()
}

/// Defines `--name VALUE`. The value may start with a hyphen.
pub fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    let option = Arg::new(name).long(name).value_name(value);
    option.allow_hyphen_values(true).help(help)
}

/// Defines `--name` without a value. It may be repeated.
pub(crate) fn switch(name: &'static str, help: &'static str) -> Arg {
    let switch = Arg::new(name).long(name).action(ArgAction::SetTrue);
    switch.overrides_with(name).help(help)
}

/// Defines the arguments after `--`, which are passed to the program's `main` unparsed.
pub fn main_arguments() -> Arg {
    let arguments = Arg::new("ARGUMENTS").num_args(0..).last(true);
    arguments.help("The arguments of `main`")
}

/// Returns the value of an argument, or `None` if it is absent or the command does not define it.
pub fn value<'a>(matches: &'a ArgMatches, name: &str) -> Option<&'a str> {
    matches
        .try_get_one::<String>(name)
        .ok()?
        .map(String::as_str)
}

/// Returns all values of an argument.
pub fn values(matches: &ArgMatches, name: &str) -> Vec<String> {
    let values = matches.try_get_many::<String>(name).ok().flatten();
    values.into_iter().flatten().cloned().collect()
}

/// Returns the value of an option, or an error that names the option.
pub fn required<'a>(matches: &'a ArgMatches, name: &str) -> Result<&'a str, String> {
    value(matches, name).ok_or_else(|| format!("--{name} is missing"))
}

/// Whether a switch was given. False if the command does not define it.
pub(crate) fn is_set(matches: &ArgMatches, name: &str) -> bool {
    matches!(matches.try_get_one::<bool>(name), Ok(Some(true)))
}

/// Reduces an error of clap to one line, so that it fits into a log line or a `HostError`.
fn one_line(error: &clap::Error) -> String {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        Some(ContextValue::Strings(texts)) => texts.first().map(String::as_str),
        _ => None,
    };
    let word = context(ContextKind::InvalidSubcommand);
    match (error.kind(), context(ContextKind::InvalidArg).or(word)) {
        (ErrorKind::InvalidSubcommand, Some(word)) => format!("unknown command {word}"),
        (ErrorKind::UnknownArgument, Some(argument)) => format!("unknown argument {argument}"),
        // Clap mistakes a stray word after an option for a subcommand.
        (ErrorKind::ArgumentConflict, Some(stray)) if word.is_some() => {
            format!("unknown argument {stray}")
        }
        (ErrorKind::MissingRequiredArgument, Some(argument)) => {
            // Clap shows it as `--data <FOLDER>` or `<FILE>`.
            let name = argument.split(' ').next().unwrap_or(argument);
            format!("{} is missing", name.trim_matches(['<', '>']))
        }
        _ => {
            let text = error.to_string();
            let paragraph = text.trim_start_matches("error: ").lines();
            let paragraph = paragraph.take_while(|line| !line.is_empty());
            paragraph.map(str::trim).collect::<Vec<_>>().join(" ")
        }
    }
}
