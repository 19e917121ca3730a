//! Ends a job that was interrupted. Its result counts only if an operator has abandoned the method.
//!
//! The calls of an abandoned method are cancelled before the job ends, because the rollback frees the
//! servers that they are queued at. If the leader fails in between, its successor replays the method, for
//! which those calls raise `server_failed`.

mod report;

use super::{Job, Outcome};
use cmsl_base::identity::{Caller, RequestId, ServerId, WAITING_VERSION};
use cmsl_client::call::{Call, REFUSE, queued::TICK};
use cmsl_client::message::ServerRequest;
use cmsl_client::{MethodProgress, Nested};
use cmsl_object::Execution;
use report::Report;
use std::sync::Arc;
use std::time::Duration;

/// Maximum time for which a server or a host may respond without making progress, for example because its disk is
/// full. The abandoned method blocks its own server meanwhile.
const STALLED_MAX: Duration = Duration::from_secs(60);

impl Job {
    /// Returns the execution that takes the place of the method, which has not started or has been undone.
    pub(super) fn abandoned(&mut self) -> Execution {
        let nested = self.journal.take().and_then(|journal| {
            let session = Caller::Server.session(self.server.0, self.environment.seed);
            Nested::begin(journal.told.map(|told| *told), session, journal.gate).ok()
        });
        let (begun, unanswered) = match (&nested, &self.environment.connector) {
            (Some(nested), _) => (nested.marks(), nested.unanswered(true)),
            (None, Some(connector)) => (connector.marks(), connector.unanswered(true)),
            (None, None) => Default::default(),
        };
        self.cancel(unanswered, nested.filter(|_| self.is_deterministic()));
        let bytes = Arc::clone(&self.call);
        let call = Call::decode(&bytes).ok();
        // A refusal stands in for a call. Stored under the request id, it would pass for another call.
        if let Some(refusal) = call.as_ref().filter(|it| it.method() == REFUSE)
            && self.environment.format_version >= WAITING_VERSION
        {
            return cmsl_object::refused(self.service.as_mut(), refusal);
        }
        self.environment.request_id = call.as_ref().and_then(|call| call.request_id);
        let body = call.map_or(&[][..], |call| call.body);
        let progress = self
            .environment
            .connector
            .as_ref()
            .and_then(|it| it.progress());
        let count = begun.len() + usize::from(!body.starts_with(&TICK.to_le_bytes()));
        if count > 1 && progress.is_some_and(MethodProgress::is_abandoned) {
            self.cancellations.push(format!(
                "{count} methods fail, because woken calls run together with the method that woke them"
            ));
        }
        self.service.abandon(body, &begun, &self.environment)
    }

    /// Returns the result of an interrupted execution. If a timer or a waiting call was running, the methods
    /// before it keep their effects where possible.
    pub(super) fn interrupted(&mut self, execution: Execution) -> Execution {
        // Where all replicas execute, each is interrupted at another point. A replay may not have reached
        // all the methods that the command had begun.
        let connector = self.environment.connector.as_ref();
        let is_behind = connector.is_some_and(|it| match self.environment.format_version {
            WAITING_VERSION.. => it.progress().is_some_and(MethodProgress::has_marks_ahead),
            _ => it.has_unused_values(),
        });
        if self.is_deterministic()
            || !self.service.has_survived_interrupt()
            || is_behind
            || self.outcome == Outcome::LeftOpen
            || connector.is_some_and(|it| it.has_diverged())
        {
            self.service.undo();
            return self.abandoned();
        }
        self.cancel(
            connector.map_or_else(Vec::new, |it| it.unanswered(false)),
            None,
        );
        execution
    }

    /// Cancels the calls of the method, if it was abandoned. `shared` is its journal if all replicas execute it.
    fn cancel(&mut self, unanswered: Vec<ServerRequest>, shared: Option<Nested>) {
        let Some(connector) = &self.environment.connector else {
            return;
        };
        let Some(progress) = connector.progress() else {
            return;
        };
        let mut calls = progress.to_cancel(unanswered);
        if !progress.is_abandoned() {
            return;
        }
        let mut report = Report::new(progress.call_count());
        progress.set_cancelling(true);
        loop {
            calls.retain(is_cancellable);
            let canceller = connector.separate().for_chain(&[self.server]);
            let fates = (self.can_cancel && !calls.is_empty())
                .then(|| canceller.with(|client| Ok(client.cancel(&calls, STALLED_MAX))))
                .and_then(Result::ok);
            report.add(&calls, fates.unwrap_or_default());
            let Some(nested) = shared.as_ref().filter(|_| self.can_cancel) else {
                break;
            };
            // The search is repeated, because a replica that was ahead sends further calls as the queues drain.
            let (found, is_complete) = progress.search(nested.session(), STALLED_MAX);
            let is_new = |call: &ServerRequest| {
                is_cancellable(call)
                    && nested.owns(*call)
                    && !progress.has_made(*call)
                    && !report.has(call)
            };
            calls = Vec::from_iter(found.into_iter().filter(is_new));
            calls.iter().for_each(|it| progress.note_called(it.server));
            report.note_search(calls.len(), is_complete);
            if calls.is_empty() {
                break;
            }
        }
        progress.set_cancelling(false);
        self.cancellations =
            report.lines(&progress.called_servers(), connector.has_unused_values());
    }
}

fn is_cancellable(call: &ServerRequest) -> bool {
    call.server != ServerId::DIRECTORY && call.id != RequestId::construction(call.server)
}
