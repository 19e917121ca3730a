//! String interning for the names and string literals of a file.
#![expect(
    clippy::disallowed_types,
    reason = "the set is on the hot path and is never iterated, so its order cannot affect the \
              output"
)]

use std::collections::HashSet;
use std::sync::Arc;

/// The interned strings of one file.
#[derive(Debug, Default)]
pub struct Names(HashSet<Arc<str>>);

impl Names {
    /// Returns the shared copy of `text`, creating it on first use.
    pub fn intern(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.0.get(text) {
            return Arc::clone(known);
        }
        let name: Arc<str> = Arc::from(text);
        self.0.insert(Arc::clone(&name));
        name
    }
}
