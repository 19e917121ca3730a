//! `log_info`, `log_warning` and `log_error`.
//!
//! A method writes to the log of the host that runs it, which adds the server and the call. Other code
//! writes to standard error.

use crate::context::Context;
use crate::describe::abridged;
use cmsl_client::world::{self, Observation};
use std::cell::Cell;
use std::fmt::{self, Display, Write as _};
use std::io::Write as _;

/// Maximum length of a message. The rest is cut off.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// An event of normal operation.
    Info,
    /// An event that an operator should look into.
    Warning,
    /// A failure that a program reports.
    Error,
}

impl Level {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

/// A line that a program logs.
pub struct Line<'a> {
    pub level: Level,
    /// The key whose method is running.
    pub key: Option<&'a str>,
    pub message: &'a str,
}

thread_local! {
    static DESTINATION: Cell<Option<fn(&Line<'_>)>> = const { Cell::new(None) };
}

/// Sends the lines of the methods that `run` executes to `destination`.
pub fn with_destination<T>(destination: fn(&Line<'_>), run: impl FnOnce() -> T) -> T {
    let before = DESTINATION.replace(Some(destination));
    let result = run();
    DESTINATION.set(before);
    result
}

/// Writes a line.
pub fn write(level: Level, message: impl Display, cx: &mut Context) {
    let mut message = message.to_string();
    if message.len() > MESSAGE_BYTES_MAX {
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        message.push('…');
    }
    let plain = fmt::from_fn(|f| write!(f, "{}: {}", level.name(), on_one_line(&message)));
    world::observe(|| Observation::Printed(abridged(plain.to_string())));
    match DESTINATION.get() {
        Some(destination) => destination(&Line {
            level,
            key: cx.heap().key().map(|key| &**key),
            message: &message,
        }),
        // The program ignores a reader that has closed the pipe.
        None => _ = std::io::stderr().write_all(format!("{plain}\n").as_bytes()),
    }
}

/// Escapes control characters, so that a text can neither imitate other lines nor affect a terminal.
#[must_use]
pub fn on_one_line(text: &str) -> impl Display {
    fmt::from_fn(move |f| {
        text.chars().try_for_each(|c| match c {
            '\u{2028}' | '\u{2029}' => write!(f, "{}", c.escape_unicode()),
            _ if c.is_control() => write!(f, "{}", c.escape_debug()),
            _ => f.write_char(c),
        })
    })
}
