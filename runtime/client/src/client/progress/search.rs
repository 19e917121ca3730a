//! Lets the job of an abandoned method ask its host which of the method's calls have reached other servers.

use super::MethodProgress;
use crate::client::UNAVAILABLE_AFTER;
use crate::message::{CallRange, Search, ServerRequest};
use crate::world::{self, Clock};
use cmsl_base::identity::HostId;
use std::collections::BTreeSet;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of calls that one search returns. No server queues that many.
const FOUND_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Searching {
    open: Option<Search>,
    answered: BTreeSet<HostId>,
    found: BTreeSet<CallRange>,
    /// Whether a host that is alive has been asked and has not answered yet.
    is_answer_due: bool,
}

impl MethodProgress {
    /// Blocks until the hosts have named the unacknowledged calls of a session. Returns those calls, and whether
    /// enough hosts answered. It waits up to `patience` for hosts that are alive, and [`UNAVAILABLE_AFTER`] for others.
    pub fn search(&self, session: u128, patience: Duration) -> (BTreeSet<ServerRequest>, bool) {
        let clock = Clock::here();
        let began = clock.now();
        self.0.lock().search.open = Some(Search { session, began });
        let mut deadline = began + UNAVAILABLE_AFTER;
        while self.open_search().is_some() && clock.now() < deadline.min(began + patience) {
            world::sleep(POLL_INTERVAL);
            if std::mem::take(&mut self.0.lock().search.is_answer_due) {
                deadline = clock.now() + UNAVAILABLE_AFTER;
            }
        }
        let Searching { open, found, .. } = std::mem::take(&mut self.0.lock().search);
        let calls = found.into_iter().flat_map(CallRange::calls);
        (calls.take(FOUND_MAX).collect(), open.is_none())
    }

    /// Returns the search that is waiting for answers, and the hosts that have given theirs.
    pub fn open_search(&self) -> Option<(Search, BTreeSet<HostId>)> {
        let search = &self.0.lock().search;
        search.open.map(|open| (open, search.answered.clone()))
    }

    pub fn note_found(&self, search: Search, host: HostId, found: &[CallRange]) {
        let searching = &mut self.0.lock().search;
        if searching.open == Some(search) {
            searching.answered.insert(host);
            searching.found.extend(found);
        }
    }

    /// Notes that a host which is alive has yet to answer.
    pub fn prolong_search(&self) {
        self.0.lock().search.is_answer_due = true;
    }

    /// Notes that enough hosts have answered.
    pub fn end_search(&self, search: Search) {
        self.0.lock().search.open.take_if(|open| *open == search);
    }
}
