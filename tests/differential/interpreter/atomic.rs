//! Atomic blocks. The interpreter has a single thread, so a block runs once, and an exception undoes it.

use super::{Interpreter, Step, Stop, abandon};

impl Interpreter<'_> {
    pub(super) fn atomically<T>(&mut self, body: impl FnOnce(&mut Self) -> Step<T>) -> Step<T> {
        if self.agenda.has_calls() {
            return abandon("atomic blocks beside waiting calls are not supported");
        }
        let fields = Vec::from_iter(self.heap.iter().map(|it| it.fields.clone()));
        let (timers, keys) = (self.agenda.timers.clone(), self.keys.clone());
        self.is_in_block = true;
        let outcome = body(self);
        self.is_in_block = false;
        if let Err(Stop::Raised(_)) = outcome {
            // The objects that the block has created stay, because the exception is one of them.
            for (object, fields) in self.heap.iter_mut().zip(fields) {
                object.fields = fields;
            }
            self.agenda.timers = timers;
            let new = self.keys.keys().filter(|it| !keys.contains_key(it));
            for object in Vec::from_iter(new.copied()) {
                self.reset_key(object)?;
            }
            self.keys.extend(keys);
        }
        outcome
    }
}
