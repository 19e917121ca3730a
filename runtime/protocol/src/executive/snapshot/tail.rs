//! The commands that are committed while a snapshot is being taken.
//!
//! A saved snapshot includes these commands. A large state takes seconds to serialise, and encoding all
//! commands of that time in one step would pause the host. Each command is therefore encoded when it is
//! committed.

use crate::executive::command::Command;
use cmsl_base::wire::{Part, Wire, Writer};

/// The size at which a new buffer is started, so that no large one is ever reallocated.
const PART_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Default)]
pub(super) struct Tail {
    pub(super) commands: usize,
    full: Vec<Part>,
    open: Writer,
}

impl Tail {
    pub(super) fn push(&mut self, command: &Command) {
        self.commands += 1;
        command.write(&mut self.open);
        if self.open.len() >= PART_BYTES {
            self.full
                .push(std::mem::take(&mut self.open).into_bytes().into());
        }
    }

    /// Appends the commands to an encoding that consists of `parts` followed by `to`.
    pub(super) fn append(self, parts: &mut Vec<Part>, to: &mut Writer) {
        if !self.full.is_empty() {
            parts.push(std::mem::take(to).into_bytes().into());
            parts.extend(self.full);
        }
        to.raw(self.open.as_slice());
    }
}
