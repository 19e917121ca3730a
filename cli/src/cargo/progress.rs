//! Displays the progress of a build: one updating line on a terminal, or a periodic plain line if
//! stderr is redirected.

use super::activity::Activity;
use super::platform::Platform;
use super::{Job, Profile};
use crate::say;
use indicatif::{ProgressBar, ProgressStyle};
use std::time::{Duration, Instant};

/// Refresh interval of the progress line. Builds that take less time show no line.
pub const TICK: Duration = Duration::from_millis(200);
/// Interval between progress lines if stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(15);

/// The progress display of one build, including any wait for another `cmsl` process to finish its
/// own build and release the build lock.
pub struct Progress {
    pub(super) activity: Activity,
    bar: ProgressBar,
    started: Instant,
    /// The time at which the last plain line was printed.
    told: Instant,
    /// Whether a `building` line was printed, which calls for a summary at the end.
    has_begun: bool,
}

impl Progress {
    /// Starts the clock for a build of the program `name`. Prints nothing yet.
    pub fn new(name: &str) -> Self {
        let mut bar = ProgressBar::new_spinner().with_prefix(format!("building {name}"));
        // The template is a constant. If it were invalid, the default style would do.
        let template = "{prefix:.green.bold} {wide_msg:.dim}";
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar = bar.with_style(style);
        }
        let now = Instant::now();
        Self {
            activity: Activity::default(),
            bar,
            started: now,
            told: now,
            has_begun: false,
        }
    }

    /// Shows that another `cmsl` holds the build lock. Call this repeatedly while waiting.
    pub fn waiting_for_lock(&mut self) {
        if self.activity.wait_for_lock() && self.bar.is_hidden() {
            say::note("waiting", "another `cmsl` holds the build lock");
        }
        self.tick();
    }

    /// Explains why the build will be slow, if it is the first one.
    pub(super) fn begin(&mut self, job: &Job<'_>) {
        if is_first(job) {
            let why = match job.profile {
                Profile::Simulation
                    if !is_first(&Job {
                        profile: Profile::Quick,
                        ..*job
                    }) =>
                {
                    "the first simulation also compiles the simulator"
                }
                Profile::Quick | Profile::Release | Profile::Simulation => {
                    "the first build also compiles the runtime and its dependencies, which can \
                       take a few minutes"
                }
            };
            let text = format!("{} ({why})", job.name);
            self.bar.suspend(|| say::note("building", text));
            self.has_begun = true;
        }
    }

    /// Reports that cargo is about to be run again, with network access.
    pub(super) fn fetching(&self) {
        if self.bar.is_hidden() {
            say::note("downloading", "crates that are not cached yet");
        }
    }

    /// Refreshes the display.
    pub(super) fn tick(&mut self) {
        let elapsed = self.started.elapsed();
        if elapsed < TICK {
            return;
        }
        let text = format!("[{} s] {}", elapsed.as_secs(), self.activity);
        if !self.bar.is_hidden() {
            self.bar.set_message(text);
        } else if self.told.elapsed() >= LINE_EVERY {
            say::note("building", text);
            self.told = Instant::now();
            self.has_begun = true;
        }
    }

    /// Clears the progress line, and prints a summary if the build was announced and succeeded.
    pub(super) fn end(self, is_success: bool) {
        self.bar.finish_and_clear();
        if is_success && self.has_begun {
            let seconds = self.started.elapsed().as_secs();
            let all = self.activity.compiled();
            say::note("compiled", format!("{all} in {seconds} s"));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Whether the runtime has not been built yet for the job's platform and optimisation level.
fn is_first(job: &Job<'_>) -> bool {
    let built = job.target.join(job.platform.map_or("", Platform::target));
    let built = built.join(job.profile.folder()).join("deps");
    let prefix = match job.profile {
        Profile::Simulation => "libcmsl_sim-",
        Profile::Quick | Profile::Release => "libcmsl_runtime-",
    };
    let mut files = built.read_dir().into_iter().flatten().flatten();
    !files.any(|file| {
        let name = file.file_name();
        let name = name.to_string_lossy();
        name.starts_with(prefix) && name.ends_with(".rlib")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_simulation_is_a_first_build_even_after_a_run() {
        let target = tempfile::tempdir().unwrap();
        let deps = target.path().join("debug/deps");
        std::fs::create_dir_all(&deps).unwrap();
        let compile =
            |name: &str| std::fs::write(deps.join(format!("lib{name}-1.rlib")), "").unwrap();
        let are_first = || {
            [Profile::Quick, Profile::Simulation].map(|profile| {
                is_first(&Job {
                    resolver: None,
                    folder: target.path(),
                    name: "program",
                    target: target.path(),
                    profile,
                    platform: None,
                    user_files: &[],
                    origin: None,
                })
            })
        };
        assert_eq!(are_first(), [true, true]);
        compile("cmsl_runtime");
        assert_eq!(are_first(), [false, true]);
        compile("cmsl_sim");
        assert_eq!(are_first(), [false, false]);
    }
}
