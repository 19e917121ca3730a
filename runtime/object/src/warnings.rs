//! Warnings for the host's log about data and calls from another version of the program.

use std::collections::BTreeSet;

/// Maximum number of distinct warnings per replica. Further warnings are dropped.
const WARNINGS_MAX: usize = 64;

/// The warnings of a replica. Each is logged once.
#[derive(Default)]
pub(crate) struct Warnings {
    seen: BTreeSet<String>,
    pending: Vec<String>,
}

impl Warnings {
    pub fn add(&mut self, warning: &str) {
        if self.seen.len() < WARNINGS_MAX && !self.seen.contains(warning) {
            self.seen.insert(warning.to_owned());
            self.pending.push(warning.to_owned());
        }
    }

    /// Returns the warnings added since the last call.
    pub fn take(&mut self) -> Vec<String> {
        std::mem::take(&mut self.pending)
    }
}
