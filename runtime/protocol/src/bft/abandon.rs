//! Abandoning a method that does not finish, and storing the end of a slow one so that its replay is spared.
//!
//! If a single correct replica finishes a method, a client may accept its reply, because the faulty
//! replicas can supply the rest. A method is therefore abandoned only if *all* replicas have promised
//! not to finish it. If some replica does not promise in time, the others order the end of the
//! attempt, which releases them from their promises.

use std::time::Duration;

use super::storage::Record;
use super::{Bft, Content, Deferred};
use crate::{Execution, Output, RequestId, Ticket};

/// Time for which a replica waits for the promises of the others.
const ATTEMPT_LASTS: Duration = Duration::from_secs(5);

impl Bft {
    /// Stops the method of a request, and promises not to finish it once that is durable.
    pub(super) fn suspend(&mut self, id: RequestId, out: &mut Vec<Output>) {
        let (execution, has_successor) = (self.executor.execution(), self.executor.has_successor());
        if self
            .replays
            .may_abandon(self.finished, execution, has_successor, self.now)
            && let Some(attempt) = self.executor.suspend(id, out)
        {
            (self.voting.suspended, self.suspended_since) = (Some(attempt), self.now);
            self.save_voting();
            self.stable.hold(Deferred::Abandon(attempt));
        }
    }

    /// Ends an execution, at once or when it is stored as finished.
    pub(super) fn handle_executed(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        out: &mut Vec<Output>,
    ) {
        let record = self.replays.record(
            self.finished,
            self.executor.execution(),
            self.version,
            self.now,
        );
        match record.filter(|_| self.executor.is_running(ticket)) {
            Some(finished) => {
                self.finished = Some(finished);
                self.stable.write(&Record::Finished(finished));
                self.replays.hold(ticket, execution);
                self.stable.hold(Deferred::Executed(ticket));
            }
            None => self.executor.end(ticket, execution, &self.config, out),
        }
    }

    /// Notes whether recorded values from before the restart still have to be committed again.
    pub(super) fn note_recovery(&mut self) {
        let stored = self.chain.tip().index.next()..=self.replays.recovered;
        if stored.is_empty() {
            return;
        }
        let entries = self
            .chain
            .held()
            .filter(|it| stored.contains(&it.position().index));
        let mut items = entries.flat_map(|it| it.items.iter());
        if items.any(|it| matches!(it.content, Content::Value(..))) {
            self.replays.recovering = Some(self.now);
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
