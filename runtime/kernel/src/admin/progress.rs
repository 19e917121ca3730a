//! A progress bar on standard error, which is shown only on a terminal.

use cmsl_net::status::size_text;
use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

/// Number of characters in the bar.
const WIDTH: usize = 24;
/// Minimum time between two updates, and before the first.
const INTERVAL: Duration = Duration::from_millis(100);

/// The progress of a transfer. Dropping it erases the bar.
pub(crate) struct Progress {
    /// Precedes the bar. It is empty, or ends with a space.
    label: String,
    total: Option<u64>,
    done: u64,
    is_shown: bool,
    started: Instant,
    drawn: Option<Instant>,
}

impl Progress {
    pub(crate) fn new(total: Option<u64>) -> Self {
        Self {
            label: String::new(),
            total,
            done: 0,
            is_shown: stderr().is_terminal(),
            started: Instant::now(),
            drawn: None,
        }
    }

    /// Like `new`, for one of several phases.
    pub(crate) fn labelled(phase: &str, total: Option<u64>) -> Self {
        let mut progress = Self::new(total);
        progress.label = format!("{phase} ");
        progress
    }

    /// Like `add`, with the new total.
    pub(crate) fn advance_to(&mut self, bytes: u64) {
        self.add(bytes.saturating_sub(self.done) as usize);
    }

    pub(crate) fn add(&mut self, bytes: usize) {
        self.done += bytes as u64;
        if self.is_shown && self.drawn.unwrap_or(self.started).elapsed() >= INTERVAL {
            let _ = write!(
                stderr(),
                "\r{}{}\x1b[K",
                self.label,
                line(self.done, self.total, self.started.elapsed())
            );
            self.drawn = Some(Instant::now());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.drawn.is_some() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

fn line(done: u64, total: Option<u64>, took: Duration) -> String {
    let rate = size_text((done as f64 / took.as_secs_f64()) as u64);
    let Some(total) = total.filter(|total| *total >= done.max(1)) else {
        return format!("{}, {rate}/s", size_text(done));
    };
    let part = done as f64 / total as f64;
    let bar = "#".repeat((part * WIDTH as f64) as usize);
    let (done, total, percent) = (size_text(done), size_text(total), (part * 100.0).floor());
    format!("[{bar:-<WIDTH$}] {percent:3}%  {done} of {total}, {rate}/s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bar_needs_a_total() {
        let line = |total| line(1 << 30, total, Duration::from_secs(4));
        assert_eq!(
            line(Some(4 << 30)),
            "[######------------------]  25%  1.0 GiB of 4.0 GiB, 256.0 MiB/s"
        );
        assert_eq!(line(None), "1.0 GiB, 256.0 MiB/s");
        assert_eq!(line(Some(0)), "1.0 GiB, 256.0 MiB/s");
    }
}
