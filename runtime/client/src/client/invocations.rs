//! Tracks whether finished methods have unanswered calls, which exist only in memory.

use super::session::Session;
use super::{Client, Ticket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Time for which the calls of finished methods are still retried after a later one is abandoned.
const PATIENCE: Duration = Duration::from_secs(2);

/// Shared by a connector and its client. It is changed only under the lock of that client.
#[derive(Clone, Default)]
pub(super) struct Invocations(Arc<State>);

#[derive(Default)]
struct State {
    /// Advances whenever such calls begin or cease to exist. Odd while there are any.
    period: AtomicU64,
    /// The last ticket of the finished methods.
    last: AtomicU64,
}

impl Invocations {
    pub fn answered_period(&self) -> Option<u64> {
        Some(self.0.period.load(Ordering::SeqCst)).filter(|it| it.is_multiple_of(2))
    }

    pub fn set(&self, has_unanswered: bool) {
        if has_unanswered == self.answered_period().is_some() {
            self.0.period.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Notes that all calls so far belong to finished methods.
    pub fn end_method(&self, session: &Session) {
        self.0.last.store(session.last_ticket().0, Ordering::SeqCst);
    }

    fn are_answered(&self, session: &Session) -> bool {
        let last = Ticket(self.0.last.load(Ordering::SeqCst));
        session.pending_calls(&|it| it <= last).is_empty()
    }

    /// Ends the period if only the running method has unanswered calls.
    pub fn note_answers(&self, session: &Session) {
        if self.answered_period().is_none() && self.are_answered(session) {
            self.set(false);
        }
    }

    /// Gives the calls of finished methods time to reach their servers, and then drops the client.
    pub fn deliver(&self, mut client: Client) {
        client.progress = None;
        let deadline = client.clock.now() + PATIENCE;
        let _ = client.drive_until(Some(deadline), |it| {
            Ok(self.are_answered(&it.session).then_some(()))
        });
    }
}
