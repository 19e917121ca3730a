//! The pool of sessions ([lanes](Lanes)) and the concurrency limit for a process's calls to one server.

use super::shares::KeyShares;
use cmsl_base::identity::ServerId;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_client::Lanes;
use cmsl_client::call::is_read_only;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of concurrent calls to one server, so that a slow server leaves room for others.
const LANES_MAX: usize = 256;
/// Maximum number of those that are changes with replies of unknown size. A server stores only 64 MiB of
/// replies of up to 4 MiB each, and only `protocol executive` can stop executing for a caller that lags.
const TRIALS_MAX: usize = 16;
/// Number of servers above which those without calls are forgotten. They may have been deleted.
const SERVERS_MAX: usize = 1 << 16;

pub(super) struct Callee {
    pub places: Places,
    pub trial_places: Places,
    pub state: Mutex<State>,
}

/// A limit on concurrent calls.
pub(super) struct Places {
    pub all: Arc<Semaphore>,
    pub shares: KeyShares,
}

impl Places {
    fn new(count: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(count)),
            shares: KeyShares::new(count),
        }
    }
}

impl Callee {
    /// Whether a method may change the server, and has not replied yet.
    pub(super) fn is_untried(&self, method: u64) -> bool {
        !is_read_only(method) && !self.state.lock().is_large.contains_key(&method)
    }

    pub(super) fn has_large_reply(&self, method: u64) -> bool {
        self.state.lock().is_large.get(&method) == Some(&true)
    }
}

#[derive(Default)]
pub(super) struct State {
    pub lanes: Lanes,
    /// For each method that has replied, whether its latest reply was large.
    pub is_large: SortedMap<u64, bool>,
}

#[derive(Default)]
pub(super) struct Callees(Mutex<HashMap<ServerId, Arc<Callee>>>);

impl Callees {
    pub(super) fn of(&self, server: ServerId) -> Arc<Callee> {
        let mut all = self.0.lock();
        if let Some(callee) = all.get(&server) {
            return Arc::clone(callee);
        }
        if !all.is_empty() && all.len().is_multiple_of(SERVERS_MAX) {
            all.retain(|_, callee| Arc::strong_count(callee) > 1);
        }
        let callee = Arc::new(Callee {
            places: Places::new(LANES_MAX),
            trial_places: Places::new(TRIALS_MAX),
            state: Mutex::default(),
        });
        all.insert(server, Arc::clone(&callee));
        callee
    }
}
