//! Tells the host, on another thread, which timer or waiting call a command is running.

use super::Entry;
use cmsl_base::mutex::Mutex;
use cmsl_client::message::blocked::TIMER;
use std::sync::Arc;

/// Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    latest: Option<Running>,
    is_between_methods: bool,
}

impl State {
    fn woken_call(&self) -> Option<u64> {
        let call = self.latest.as_ref().filter(|it| !it.is_timer)?;
        Some(call.entry.number)
    }
}

#[derive(Debug)]
struct Running {
    entry: Arc<Entry>,
    is_timer: bool,
}

impl Activity {
    pub(crate) fn set(&self, entry: &Arc<Entry>, is_timer: bool) {
        let entry = Arc::clone(entry);
        *self.0.lock() = State {
            latest: Some(Running { entry, is_timer }),
            is_between_methods: false,
        };
    }

    pub(crate) fn end_method(&self) {
        self.0.lock().is_between_methods = true;
    }

    pub fn clear(&self) {
        *self.0.lock() = State::default();
    }

    /// Returns the number of the running call, if it has waited.
    pub fn woken_call(&self) -> Option<u64> {
        self.0.lock().woken_call()
    }

    /// Calls `action` with the result of `woken_call`, and keeps the method from ending meanwhile. Does nothing
    /// between two methods.
    pub fn within_method(&self, action: impl FnOnce(Option<u64>)) {
        let state = self.0.lock();
        if !state.is_between_methods {
            action(state.woken_call());
        }
    }

    /// Returns the name of the method. `calls` lists the public methods of the class.
    pub fn method(&self, calls: &[(&'static str, u64)]) -> Option<String> {
        let state = self.0.lock();
        let Running { entry, is_timer } = state.latest.as_ref()?;
        Some(match entry.method_name() {
            name if *is_timer => format!("{TIMER}{name}"),
            "" => crate::method_name(calls, entry.method()).to_owned(),
            name => name.to_owned(),
        })
    }
}
