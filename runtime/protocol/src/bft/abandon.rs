//! Abandoning a method that does not finish.
//!
//! If a single correct replica finishes a method, a client may accept its reply, because the faulty
//! replicas can supply the rest. A method is therefore abandoned only if *all* replicas have promised
//! not to finish it. If some replica does not promise in time, the others order the end of the
//! attempt, which releases them from their promises.

use std::time::Duration;

use super::{Bft, Content, Deferred};
use crate::{Output, RequestId};

/// Time for which a replica waits for the promises of the others.
const ATTEMPT_LASTS: Duration = Duration::from_secs(5);

impl Bft {
    /// Stops the method of a request, and promises not to finish it once that is durable.
    pub(super) fn suspend(&mut self, id: RequestId, out: &mut Vec<Output>) {
        if let Some(attempt) = self.executor.suspend(id, out) {
            (self.voting.suspended, self.suspended_since) = (Some(attempt), self.now);
            self.save_voting();
            self.stable.hold(Deferred::Abandon(attempt));
        }
    }

    /// Asks for the end of an attempt that has taken too long.
    pub(super) fn watch_suspension(&mut self, out: &mut Vec<Output>) {
        if let Some(attempt) = self.executor.suspension()
            && self.now.since(self.suspended_since) > ATTEMPT_LASTS
        {
            self.state(Content::Resume(attempt), out);
        }
    }
}
