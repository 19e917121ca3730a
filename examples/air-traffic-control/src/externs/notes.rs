//! Warnings (*notes*) about problems in the input data. Each subject is reported to the user only
//! once.

use crate::data::Note;
use std::collections::BTreeSet;

/// The notes of one reader.
#[derive(Default)]
pub struct Notes {
    subjects: BTreeSet<&'static str>,
    new: Vec<Note>,
}

impl Notes {
    /// Adds a note, unless its subject has already been reported.
    pub fn add(&mut self, subject: &'static str, text: impl ToString) {
        if self.subjects.insert(subject) {
            self.new.push(Note {
                subject: subject.to_owned(),
                text: text.to_string(),
            });
        }
    }

    /// Returns the notes added since the last call.
    pub fn take(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.new)
    }
}
