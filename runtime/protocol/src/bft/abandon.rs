//! Abandoning a method that does not finish.
//!
//! If a single correct replica finishes a method, a client may accept its reply, because the faulty
//! replicas can supply the rest. A method is therefore abandoned only if *all* replicas have promised
//! not to finish it. If some replica does not promise in time, the others order the end of the
//! attempt, which releases them from their promises.

use std::time::Duration;

use super::storage::Record;
use super::{Bft, Content, Deferred};
use crate::{Output, RequestId, SentCalls};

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

    /// Stores the calls of the stopped method. The replicas stop at different points, so each keeps its own
    /// list. It is durable before this replica votes for the abandonment.
    pub(super) fn save_sent_calls(&mut self, sent: SentCalls) {
        if let Some(attempt) = self.executor.suspension() {
            self.stable.write(&Record::SentCalls(attempt, sent.clone()));
            self.sent_calls.insert(attempt, sent);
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
