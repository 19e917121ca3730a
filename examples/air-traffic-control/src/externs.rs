//! The Rust code that the air traffic program declares as `extern "rust"`.
//!
//! A *feed* is a stream of aircraft messages, from a radio receiver or a recording. A *sensor* is a
//! server that reads a feed and sends reports to the replicated database. It logs those reports in
//! a local file, its *journal*, which an audit compares with the database at the end of the run.
//! This module also writes to the terminal and serves the web page.
//!
//! *Mode S* is the radio format of aircraft transponders. *ADS-B* messages are the Mode S messages
//! in which an aircraft broadcasts its identity, position and velocity. *Multilateration* (MLAT)
//! computes a position from the times at which one message reaches several receivers.

mod addresses;
mod aircraft;
mod audit;
mod avr;
mod beast;
mod clients;
mod date;
mod decode;
mod entries;
mod export;
mod feed;
mod frame;
mod journal;
mod notes;
mod position;
mod pulses;
mod reader;
mod recent;
mod replay;
mod reply;
mod request;
mod sbs;
mod scratch;
mod source;
mod spool;
mod squitter;
mod survey;
mod system;
mod tap;
mod timeline;
mod unpack;
mod web;

pub use audit::{account_for, account_of, failovers, shows_replicas};
pub use feed::Feed;
pub use journal::{Journal, journal_text, keep_journal};
pub use replay::replay;
pub use scratch::{journal_folder, remove_folder};
pub use spool::shared_place;
pub use survey::place_elsewhere;
pub use system::{is_up, leader_of};
pub use tap::Tap;
pub use web::Publisher;

use cmsl_runtime::Outside;
use std::io::{IsTerminal, Write};

/// Returns the wall-clock time in microseconds since 1970. It is used to play a recording at the
/// right speed, not for the times in reports, which come from the feed.
pub fn wall_microseconds(outside: &mut Outside) -> i64 {
    source::now_microseconds(outside)
}

/// Parses a finite number. The error message names the argument `what`.
pub fn parse_number(what: &str, text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(number) if number.is_finite() => Ok(number),
        _ => Err(format!("{what} must be a number, not `{text}`")),
    }
}

/// Returns the part of `text` before (`part` 0) or after (`part` 1) the first `separator`.
pub fn part_of(text: &str, separator: &str, part: i32) -> String {
    let (before, after) = text.split_once(separator).unwrap_or((text, ""));
    if part == 0 { before } else { after }.to_owned()
}

/// Returns the feed name that selects the built-in sample recording.
pub fn sample() -> String {
    source::SAMPLE.to_owned()
}

/// Makes a path absolute, so that it is valid in every process on this machine.
pub fn absolute(path: &str) -> String {
    std::path::absolute(path).map_or_else(
        |_| path.to_owned(),
        |path| path.to_string_lossy().into_owned(),
    )
}

/// Returns the reason why the feed cannot be opened, or an empty string if it can.
pub fn feed_trouble(outside: &mut Outside, place: &str, format: &str) -> String {
    if let Err(why) = frame::Format::named(format) {
        return why;
    }
    if place.starts_with("tcp://") {
        return if place.matches(':').count() > 1 {
            String::new()
        } else {
            format!("`{place}` has no port; write tcp://HOST:PORT")
        };
    }
    if place == source::SAMPLE || place.starts_with(source::BLOB) || spool::is_pipe(place) {
        return String::new();
    }
    let why = outside.open(place).err();
    why.map_or_else(String::new, |why| {
        format!("cannot read the feed `{place}`: {why}")
    })
}

/// Formats a string as a JSON string literal.
pub fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|char| match char {
        '"' | '\\' | '\0'..' ' => format!("\\u{:04x}", u32::from(char)),
        _ => char.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// Prints a line to standard error.
pub fn warn(line: &str) {
    eprintln!("{line}");
}

/// Whether standard output is a terminal.
pub fn on_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// Clears the terminal and prints `screen`.
pub fn show(screen: &str) {
    let mut out = std::io::stdout().lock();
    // Ignore write errors: if the terminal is gone, there is nowhere to show the screen.
    let _ = write!(out, "\x1b[H\x1b[J{screen}").and_then(|()| out.flush());
}
