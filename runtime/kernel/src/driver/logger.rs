//! The destination of a host's diagnostic log: standard error, or the `tracing` subscriber of the
//! application that embeds the host. Neither can block the host or make it panic.

use crate::directory::Entry;
use crate::monitoring::log::{Level, LogStyle, MethodLine};
use cmsl_base::clock::Time;
use cmsl_base::identity::RequestId;
use cmsl_base::wall::system_time;
use cmsl_object::log::{self, Line};
use cmsl_object::output::{self, STDERR, STDOUT};
use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt::Display;
use std::sync::{Arc, LazyLock};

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
        self.report_dropped(now);
        self.write(now, level, line);
    }

    /// Runs a job, and writes the lines that its method logs.
    pub(super) fn during<T>(
        self: &Arc<Self>,
        call: (Arc<Entry>, RequestId),
        run: impl FnOnce() -> T,
    ) -> T {
        let before = RUNNING.replace(Some((Arc::clone(self), call.0, call.1)));
        let result = log::with_destination(write_for_running_job, run);
        RUNNING.set(before);
        result
    }

    fn method_line(&self, now: Time, logged: &MethodLine<'_>) {
        self.report_dropped(now);
        #[cfg(feature = "tracing")]
        if self.is_embedded && subscriber::is_set() {
            return subscriber::push_of_method(&self.host, logged);
        }
        if let Some(line) = self.style.method_line(now, &self.host, logged) {
            output::log_line(with_priority(logged.line.level, &line));
        }
    }

    fn report_dropped(&self, now: Time) {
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
    }

    fn write(&self, now: Time, level: Level, line: impl Display) {
        #[cfg(feature = "tracing")]
        if self.is_embedded && subscriber::is_set() {
            return subscriber::push(level, &self.host, line.to_string());
        }
        if let Some(line) = self.style.line(now, &self.host, level, line) {
            output::log_line(with_priority(level, &line));
        }
    }

    /// Writes the error that stops the host. For a host process this is the last line.
    pub(super) fn failure(&self, now: Time, why: &str) {
        #[cfg(feature = "tracing")]
        if self.is_embedded && subscriber::is_set() {
            return subscriber::push(Level::Error, &self.host, why.to_owned());
        }
        let line = self.style.line(now, &self.host, Level::Warning, why);
        match line.as_deref().map(|it| with_priority(Level::Error, it)) {
            Some(line) if self.is_embedded => output::log_line(line),
            Some(line) => output::last_log_line(line),
            None => {}
        }
    }
}

/// Puts the syslog priority before each line if standard error goes to journald, which removes it again.
#[must_use]
pub fn with_priority(level: Level, text: &str) -> Cow<'_, str> {
    // The variable names the journal's stream, and a process that redirects its child's output leaves it set.
    static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| {
        let stream =
            rustix::fs::fstat(std::io::stderr()).map(|it| format!("{}:{}", it.st_dev, it.st_ino));
        stream.is_ok_and(|own| std::env::var("JOURNAL_STREAM") == Ok(own))
    });
    let priority = match level {
        _ if !*IS_JOURNAL => return text.into(),
        Level::Error => "<3>",
        Level::Warning => "<4>",
        Level::Info => "<6>",
    };
    format!("{priority}{}", text.replace('\n', &format!("\n{priority}"))).into()
}

/// The host's logger, the server and the call of a job.
type Running = (Arc<Logger>, Arc<Entry>, RequestId);

thread_local! {
    /// The job that this thread is running.
    static RUNNING: RefCell<Option<Running>> = const { RefCell::new(None) };
}

fn write_for_running_job(line: &Line<'_>) {
    RUNNING.with_borrow(|running| {
        if let Some((logger, server, request)) = running {
            let request = *request;
            logger.method_line(
                system_time(),
                &MethodLine {
                    server,
                    request,
                    line,
                },
            );
        }
    });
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
    use crate::monitoring::log::{Level, MethodLine};
    use cmsl_object::output::Outlet;
    use tracing::subscriber::NoSubscriber;

    pub(super) struct Event {
        level: Level,
        host: String,
        line: String,
        method: Option<MethodFields>,
    }

    struct MethodFields {
        server: u64,
        class: String,
        name: Option<String>,
        key: Option<String>,
        call: String,
    }

    /// The macros of `tracing` need a constant level.
    macro_rules! emit {
        ($level:expr, $($rest:tt)*) => {
            match $level {
                Level::Error => tracing::error!($($rest)*),
                Level::Warning => tracing::warn!($($rest)*),
                Level::Info => tracing::info!($($rest)*),
            }
        };
    }

    /// Lines for the subscriber.
    pub(super) static EVENTS: Outlet<Event> = Outlet::new(|event| {
        let Event { host, line, .. } = &event;
        match &event.method {
            None => emit!(event.level, target: "cmsl", host, "{line}"),
            Some(MethodFields {
                server,
                class,
                name,
                key,
                call,
            }) => {
                emit!(event.level, target: "cmsl::method", host, server, class, name, key, call, "{line}");
            }
        }
    });

    /// Whether there is a global subscriber. A scoped one does not apply to a host's threads.
    pub(super) fn is_set() -> bool {
        tracing::dispatcher::get_default(|dispatch| !dispatch.is::<NoSubscriber>())
    }

    pub(super) fn push(level: Level, host: &str, line: String) {
        queue(level, host, line, None);
    }

    pub(super) fn push_of_method(host: &str, logged: &MethodLine<'_>) {
        let MethodLine { server, line, .. } = logged;
        let fields = MethodFields {
            server: server.id.0,
            class: server.class.clone(),
            name: server.name.clone(),
            key: line.key.map(str::to_owned),
            call: logged.request.to_string(),
        };
        queue(line.level, host, line.message.to_owned(), Some(fields));
    }

    fn queue(level: Level, host: &str, line: String, method: Option<MethodFields>) {
        let key = method.as_ref().and_then(|it| it.key.as_ref());
        let bytes = size_of::<Event>() + host.len() + line.len() + key.map_or(0, String::len);
        let host = host.to_owned();
        EVENTS.push(
            Event {
                level,
                host,
                line,
                method,
            },
            bytes,
        );
    }
}
