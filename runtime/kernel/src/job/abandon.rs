//! Ends a job that was interrupted. Its result counts only if an operator has abandoned the method.
//!
//! The calls of an abandoned method are cancelled before the job ends, because the rollback frees the
//! servers that they are queued at. If the leader fails in between, its successor replays the method, for
//! which those calls raise `server_failed`.

use super::{Job, Outcome};
use cmsl_base::identity::{RequestId, ServerId, WAITING_VERSION};
use cmsl_client::call::{Call, REFUSE, queued::TICK};
use cmsl_client::message::ServerRequest;
use cmsl_client::{CHANGED_MAX, MethodProgress, Nested, Settled};
use cmsl_object::Execution;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of calls that a report names.
const REPORTED_MAX: usize = 100;

/// How the calls of an abandoned method became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cancelling {
    /// This replica has just made them.
    AtOnce,
    /// The log has them. The hosts may be restarting.
    FromLog,
}

impl Cancelling {
    /// Returns the time for which a called server may be silent.
    fn patience(self) -> Duration {
        Duration::from_secs(match self {
            Self::AtOnce => 2,
            Self::FromLog => 10,
        })
    }
}

impl Job {
    /// Returns the execution that takes the place of the method, which has not started or has been undone.
    pub(super) fn abandoned(&mut self) -> Execution {
        let (begun, unanswered) = match self.journal.take() {
            Some(journal) => {
                let nested = Nested::begin(journal.told.map(|told| *told), 0, journal.gate);
                nested.ok().map(|it| (it.marks(), it.unanswered(true)))
            }
            None => self
                .environment
                .connector
                .as_ref()
                .map(|it| (it.marks(), it.unanswered(true))),
        }
        .unwrap_or_default();
        self.cancel(unanswered);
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
        self.cancel(connector.map_or_else(Vec::new, |it| it.unanswered(false)));
        execution
    }

    fn cancel(&mut self, unanswered: Vec<ServerRequest>) {
        let Some(connector) = &self.environment.connector else {
            return;
        };
        let Some(progress) = connector.progress() else {
            return;
        };
        let mut calls = progress.to_cancel(unanswered);
        calls.retain(|call| {
            call.server != ServerId::DIRECTORY && call.id != RequestId::construction(call.server)
        });
        let mut fates = Vec::new();
        if let Some(cancelling) = self.cancelling.filter(|_| !calls.is_empty()) {
            let connector = connector.separate().for_chain(&[self.server]);
            progress.set_cancelling(true);
            fates = connector
                .with(|client| Ok(client.cancel(&calls, cancelling.patience())))
                .unwrap_or_default();
            progress.set_cancelling(false);
        }
        let line = |(index, ServerRequest { server, id }): (usize, &ServerRequest)| {
            let fate = match fates.get(index) {
                Some(Settled::Never) => "was cancelled, and will never run",
                Some(Settled::Executed(reply)) if reply.raised => "had raised an exception",
                Some(Settled::Executed(_)) => "was executed",
                _ => "has an unknown outcome, and may still run",
            };
            format!("its call {id} to {server} {fate}")
        };
        self.cancellations = calls
            .iter()
            .enumerate()
            .take(REPORTED_MAX)
            .map(line)
            .collect();
        let cancelled = fates.iter().filter(|it| **it == Settled::Never).count();
        if calls.len() > REPORTED_MAX {
            self.cancellations.push(format!(
                "in all, {cancelled} of its {} unanswered calls were cancelled",
                calls.len()
            ));
        }
        let called = progress.called_servers();
        let has_cancelled_all = cancelled > 0
            && cancelled as u64 == progress.call_count()
            && !connector.has_unused_values();
        if progress.is_abandoned() && !called.is_empty() && !has_cancelled_all {
            let names = Vec::from_iter(called.iter().map(ToString::to_string)).join(", ");
            let more = if called.len() < CHANGED_MAX {
                ""
            } else {
                ", and perhaps further servers"
            };
            self.cancellations.push(format!(
                "apart from cancelled calls, it may have changed {names}{more}"
            ));
        }
    }
}
