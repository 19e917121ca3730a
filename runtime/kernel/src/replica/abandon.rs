//! Interrupting a method, because the protocol has cancelled it or an operator has abandoned it.

use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::identity::RequestId;
use cmsl_object::limits::Interrupt;
use cmsl_protocol::{Input, Ticket};
use std::collections::BTreeSet;

/// The interruption state of one replica's executions.
#[derive(Debug, Default)]
pub(super) struct Interrupts {
    interrupt: Interrupt,
    running: Option<(Ticket, RequestId)>,
    /// Whether the running execution was cancelled.
    is_cancelled: bool,
    /// Executions that were cancelled while queued behind an earlier one.
    cancelled: BTreeSet<Ticket>,
    /// The last request that an operator abandoned. Not set for a modifying call that all replicas
    /// execute, because they must agree on abandoning it.
    abandoned: Option<RequestId>,
    /// The last abandoned request that had unanswered calls, and a line about each.
    report: Option<(RequestId, String)>,
}

impl Interrupts {
    /// Registers a starting execution and returns its interrupt, which is already raised if the
    /// method must not run.
    pub(super) fn begin(&mut self, ticket: Ticket, id: RequestId) -> Interrupt {
        self.running = Some((ticket, id));
        self.interrupt.clear();
        self.is_cancelled = self.cancelled.remove(&ticket);
        if self.is_cancelled || self.abandoned == Some(id) {
            self.interrupt.raise();
        }
        self.cancelled.retain(|later| *later > ticket);
        self.interrupt.clone()
    }

    pub(super) fn is_abandoned(&self, id: RequestId) -> bool {
        self.abandoned == Some(id)
    }

    /// Whether the protocol discards the result of the running execution. Its request may run again.
    pub(super) fn is_discarded(&self) -> bool {
        self.is_cancelled && self.running_request() != self.abandoned
    }

    pub(super) fn running_request(&self) -> Option<RequestId> {
        self.running.map(|(_, id)| id)
    }

    pub(super) fn end(&mut self) {
        self.running = None;
        self.interrupt.clear();
    }

    /// Interrupts the running method, if any.
    pub(super) fn raise(&self) {
        if self.running.is_some() {
            self.interrupt.raise();
        }
    }
}

impl Replica {
    /// Interrupts an execution, or prevents it from starting.
    pub(super) fn cancel(&mut self, ticket: Ticket) {
        if self
            .executions
            .interrupts
            .running
            .is_some_and(|(running, _)| running == ticket)
        {
            self.executions.interrupts.is_cancelled = true;
            self.executions.interrupts.raise();
            self.executions.progress.interrupt();
            self.executions
                .gates
                .of(ticket)
                .into_iter()
                .for_each(|gate| gate.close());
        } else {
            self.executions.interrupts.cancelled.insert(ticket);
        }
    }

    /// Logs what has become of the calls of an abandoned method, and keeps it for the operator's command.
    pub(super) fn note_cancellations(
        &mut self,
        id: RequestId,
        lines: Vec<String>,
        cx: &mut HostContext<'_>,
    ) {
        if lines.is_empty() {
            return;
        }
        let (server, class) = (self.entry.id, &self.entry.class);
        let note = |line| {
            Effect::Note(format!(
                "{server} ({class}): call {id} is abandoned; {line}"
            ))
        };
        cx.effects.extend(lines.iter().map(note));
        self.executions.interrupts.report = Some((id, lines.join("\n")));
    }

    pub(crate) fn cancellations(&self, id: RequestId) -> Option<&str> {
        let (abandoned, report) = self.executions.interrupts.report.as_ref()?;
        (*abandoned == id).then_some(report)
    }

    /// Abandons the running or interrupted method of request `id` for an operator.
    pub(crate) fn abandon(&mut self, id: RequestId, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        let running = self
            .executions
            .interrupts
            .running
            .filter(|(_, running)| *running == id);
        if (running.is_some() || self.versions.interrupted().is_some())
            && self.executions.interrupts.abandoned != Some(id)
        {
            let (server, class) = (self.entry.id, &self.entry.class);
            cx.effects.push(Effect::Note(format!(
                "{server} ({class}): abandoning call {id} at an operator's request"
            )));
        }
        if self.entry.all_execute() && !id.is_read() {
            return self.step(Input::Abandon(id), cx);
        }
        self.executions.interrupts.abandoned = Some(id);
        if let Some((ticket, _)) = running {
            self.executions.progress.abandon();
            self.cancel(ticket);
        }
        self.retry_interrupted(cx)
    }
}
