//! The destination of a host's diagnostic log: standard error, or the `tracing` subscriber of the
//! application that embeds the host. Neither can block the host or make it panic.

use crate::monitoring::log::{Level, LogStyle};
use cmsl_base::clock::Time;
use cmsl_object::output::{self, STDERR, STDOUT};
use std::fmt::Display;

/// Writes the log of one host.
#[derive(Clone)]
pub(super) struct Logger {
    pub host: String,
    pub style: LogStyle,
    pub is_embedded: bool,
}

impl Logger {
    /// Writes a line, after a report of any output that had to be dropped.
    pub(super) fn line(&self, now: Time, level: Level, line: impl Display) {
        let dropped = [
            (STDERR.take_unreported(), "lines of this log"),
            #[cfg(feature = "tracing")]
            (subscriber::EVENTS.take_unreported(), "lines of this log"),
            (STDOUT.take_unreported(), "prints of methods"),
        ];
        for (count, what) in dropped {
            if let Some(count) = count {
                let report =
                    format_args!("dropped {count} {what} because the reader did not keep up");
                self.write(now, Level::Warning, report);
            }
        }
        self.write(now, level, line);
    }

    fn write(&self, now: Time, level: Level, line: impl Display) {
        #[cfg(feature = "tracing")]
        if self.is_embedded && subscriber::is_set() {
            let level = match level {
                Level::Info => tracing::Level::INFO,
                Level::Warning => tracing::Level::WARN,
            };
            return subscriber::push(level, &self.host, line.to_string());
        }
        if let Some(line) = self.style.line(now, &self.host, level, line) {
            output::log_line(line);
        }
    }

    /// Writes the error that stops the host. For a host process this is the last line.
    pub(super) fn failure(&self, now: Time, why: &str) {
        #[cfg(feature = "tracing")]
        if self.is_embedded && subscriber::is_set() {
            return subscriber::push(tracing::Level::ERROR, &self.host, why.to_owned());
        }
        let line = self.style.line(now, &self.host, Level::Warning, why);
        match line {
            Some(line) if self.is_embedded => output::log_line(line),
            Some(line) => output::last_log_line(line),
            None => {}
        }
    }
}

/// Number of log lines that this process has dropped.
pub(super) fn dropped_lines() -> u64 {
    let dropped = [
        STDERR.dropped(),
        #[cfg(feature = "tracing")]
        subscriber::EVENTS.dropped(),
    ];
    dropped.iter().sum()
}

/// Waits briefly for the queued output to be consumed. Called when a host stops.
pub(super) fn flush() {
    #[cfg(feature = "tracing")]
    subscriber::EVENTS.flush();
    output::flush();
}

#[cfg(feature = "tracing")]
mod subscriber {
    use cmsl_object::output::Outlet;
    use tracing::Level;
    use tracing::subscriber::NoSubscriber;

    /// Lines for the subscriber, each with its level and host.
    pub(super) static EVENTS: Outlet<(Level, String, String)> =
        Outlet::new(|(level, host, line)| match level {
            Level::ERROR => tracing::error!(target: "cmsl", host, "{line}"),
            Level::WARN => tracing::warn!(target: "cmsl", host, "{line}"),
            _ => tracing::info!(target: "cmsl", host, "{line}"),
        });

    /// Whether there is a global subscriber. A scoped one does not apply to a host's threads.
    pub(super) fn is_set() -> bool {
        tracing::dispatcher::get_default(|dispatch| !dispatch.is::<NoSubscriber>())
    }

    pub(super) fn push(level: Level, host: &str, line: String) {
        let bytes = host.len() + line.len();
        EVENTS.push((level, host.to_owned(), line), bytes);
    }
}
