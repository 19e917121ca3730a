//! Fuzz targets for all code that parses external input: messages, files on disk, server state,
//! source code and command lines.
//!
//! A target accepts arbitrary bytes and panics only if it finds a bug. Invalid input must produce
//! an error, and any value that parses must survive a round trip through encoding and decoding.
//! [`samples`] provides valid inputs for each target, and [`changed`] mutates them. libFuzzer runs
//! the same targets from `tests/fuzz/cargo-fuzz`.

mod mutate;
mod samples;
mod service;
mod targets;

pub use mutate::changed;
pub use samples::samples;
pub use service::print as printed_service;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Name of the target, of its folder of seeds, and of its libFuzzer executable.
    pub name: &'static str,
    /// Runs the target on arbitrary bytes.
    pub run: fn(&[u8]),
    /// Number of mutations of each seed in an ordinary test run.
    pub variants: u64,
}

/// All fuzz targets.
pub const TARGETS: [Target; 14] = [
    Target::new("frames", targets::frames, 3_000),
    Target::new("peers", targets::peers, 3_000),
    Target::new("carriers", targets::carriers, 3_000),
    Target::new("logical", targets::logical, 3_000),
    Target::new("backoff", targets::backoff, 3_000),
    Target::new("register", targets::register, 3_000),
    Target::new("clients", targets::clients, 3_000),
    Target::new("directory", targets::directory, 3_000),
    Target::new("blobs", targets::blobs, 1_000),
    Target::new("log", targets::log, 300),
    Target::new("recovery", targets::recovery, 3_000),
    Target::new("service", service::run, 1_000),
    Target::new("options", targets::options, 3_000),
    Target::new("source", targets::source, 40),
];

impl Target {
    const fn new(name: &'static str, run: fn(&[u8]), variants: u64) -> Target {
        Target {
            name,
            run,
            variants,
        }
    }

    /// Looks up a target by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Target> {
        TARGETS.into_iter().find(|target| target.name == name)
    }
}
