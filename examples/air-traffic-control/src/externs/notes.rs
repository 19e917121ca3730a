//! What a user should know about a feed, said once for each subject.

use crate::data::Note;
use std::collections::BTreeSet;

/// The notes of one reader.
#[derive(Default)]
pub struct Notes {
    subjects: BTreeSet<&'static str>,
    new: Vec<Note>,
}

impl Notes {
    /// Adds one, unless its subject had one.
    pub fn add(&mut self, subject: &'static str, text: impl ToString) {
        if self.subjects.insert(subject) {
            self.new.push(Note {
                subject: subject.to_owned(),
                text: text.to_string(),
            });
        }
    }

    /// Those that were added since the last time.
    pub fn take(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.new)
    }
}
