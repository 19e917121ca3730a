//! Tells the host, on another thread, which timer or waiting call a command is running.

use super::Entry;
use cmsl_base::mutex::Mutex;
use cmsl_client::message::blocked::TIMER;
use std::sync::Arc;

/// Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<Mutex<Option<Running>>>);

#[derive(Debug)]
struct Running {
    entry: Arc<Entry>,
    is_timer: bool,
}

impl Activity {
    pub(crate) fn set(&self, entry: &Arc<Entry>, is_timer: bool) {
        let entry = Arc::clone(entry);
        *self.0.lock() = Some(Running { entry, is_timer });
    }

    pub fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Returns the number of the running call, if it has waited.
    pub fn woken_call(&self) -> Option<u64> {
        let running = self.0.lock();
        running
            .as_ref()
            .filter(|it| !it.is_timer)
            .map(|it| it.entry.number)
    }

    /// Returns the name of the method. `calls` lists the public methods of the class.
    pub fn method(&self, calls: &[(&'static str, u64)]) -> Option<String> {
        let running = self.0.lock();
        let Running { entry, is_timer } = running.as_ref()?;
        Some(match entry.method_name() {
            name if *is_timer => format!("{TIMER}{name}"),
            "" => crate::method_name(calls, entry.method()).to_owned(),
            name => name.to_owned(),
        })
    }
}
