//! Output of the `cmsl` command: messages go to stderr in the style of rustc and cargo, and results
//! go to stdout.
//!
//! anstream strips the colours unless stderr is a terminal. Errors writing to stderr are ignored,
//! because a closed stderr should not make the command fail.

use crate::failure::Failure;
use clap::builder::styling::{AnsiColor, Style};
use std::fmt::Display;
use std::io::Write as _;

const ERROR: Style = AnsiColor::Red.on_default().bold();
const WARNING: Style = AnsiColor::Yellow.on_default().bold();
const NOTE: Style = AnsiColor::Green.on_default().bold();
const HELP: Style = AnsiColor::Cyan.on_default().bold();

fn line(style: Style, label: &str, text: impl Display) {
    let reset = style.render_reset();
    let _ = writeln!(
        anstream::stderr(),
        "{}{label}{reset}: {text}",
        style.render()
    );
}

/// Prints an error caused by the user or the environment.
pub fn error(text: impl Display) {
    line(ERROR, "error", text);
}

pub fn warning(text: impl Display) {
    line(WARNING, "warning", text);
}

/// Prints an error caused by a bug in `cmsl`.
pub fn internal_error(text: impl Display) {
    line(ERROR, "internal error", text);
}

/// Prints advice on the preceding error or warning.
pub fn help(text: impl Display) {
    line(HELP, "help", text);
}

/// Prints a status line.
pub fn note(label: &str, text: impl Display) {
    line(NOTE, label, text);
}

/// Writes a command's result to stdout. A broken pipe is not an error.
pub fn print(text: &str) -> Result<(), Failure> {
    use std::io::{ErrorKind, Write as _};
    let mut stdout = std::io::stdout().lock();
    match stdout
        .write_all(text.as_bytes())
        .and_then(|()| stdout.flush())
    {
        Ok(()) => Ok(()),
        Err(why) if why.kind() == ErrorKind::BrokenPipe => Ok(()),
        Err(why) => Err(Failure::world(format!("cannot write to stdout: {why}"))),
    }
}

/// Writes one JSON value per line to stdout.
pub fn json_lines(values: impl Iterator<Item = serde_json::Value>) -> Result<(), Failure> {
    let lines: String = values.map(|value| format!("{value}\n")).collect();
    print(&lines)
}
