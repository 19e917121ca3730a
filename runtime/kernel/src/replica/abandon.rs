//! Interrupting a method, because the protocol has cancelled it or an operator has abandoned it.
//!
//! One execution runs a call and the waiting calls that it wakes. Those that have finished may have changed
//! other servers, so a new leader replays them before it carries out an operator's order.

use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::identity::RequestId;
use cmsl_object::Service;
use cmsl_object::limits::Interrupt;
use cmsl_protocol::{Execute, Input, Ticket};
use std::collections::BTreeSet;

/// The method that an operator abandons, among those of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AbandonTarget {
    Any,
    /// A waiting call, or else the request's own method or its timers.
    Method {
        woken_call: Option<u64>,
    },
}

/// The interruption state of one replica's executions.
#[derive(Debug, Default)]
pub(super) struct Interrupts {
    interrupt: Interrupt,
    running: Option<(Ticket, RequestId)>,
    /// Whether the running execution was cancelled.
    is_cancelled: bool,
    /// Executions that were cancelled while queued behind an earlier one.
    cancelled: BTreeSet<Ticket>,
    /// An operator's last order. Not set for a modifying call that all replicas execute, because they
    /// must agree on abandoning it.
    order: Option<(RequestId, AbandonTarget)>,
    /// Where all replicas execute, the request of the last order that was logged.
    logged: Option<RequestId>,
    /// The request whose execution has been interrupted for an order, or must not start.
    abandoned: Option<RequestId>,
    /// The last request that was abandoned while it waited for another version of the program.
    unreplayable: Option<RequestId>,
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

    /// Lets the next execution run until it reaches the method that the order names.
    pub(super) fn defer_order(&mut self) {
        self.abandoned = None;
    }

    pub(super) fn is_abandoned(&self, id: RequestId) -> bool {
        self.abandoned == Some(id)
    }

    /// Whether the protocol discards the result of the running execution. Its request may run again.
    pub(super) fn is_discarded(&self) -> bool {
        self.is_cancelled && self.running_request() != self.abandoned
    }

    pub(super) fn running_ticket(&self) -> Option<Ticket> {
        self.running.map(|(ticket, _)| ticket)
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
    pub(crate) fn abandon(
        &mut self,
        id: RequestId,
        target: AbandonTarget,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let is_running = self.executions.interrupts.running_request() == Some(id);
        let is_interrupted = self.versions.interrupted().is_some();
        if self.entry.all_execute() && !id.is_read() {
            let is_in_doubt = self.machine.may_have_finished() || self.machine.awaits_evidence();
            if is_in_doubt && target != AbandonTarget::Any {
                return Ok(());
            }
            let is_new = self.executions.interrupts.logged != Some(id);
            if (is_running || is_interrupted) && is_new {
                self.executions.interrupts.logged = Some(id);
                self.note_order(id, cx);
            }
            return self.step(Input::Abandon(id), cx);
        }
        self.executions.interrupts.order = Some((id, target));
        // The record of an interrupted method remains after another program has finished it.
        let is_unreplayable = self.versions.interrupted().map(|it| it.request) == Some(id);
        let is_woken = matches!(
            target,
            AbandonTarget::Method {
                woken_call: Some(_)
            }
        );
        if is_running {
            self.abandon_if_reached(cx);
        } else if is_unreplayable || !is_woken {
            self.executions.interrupts.abandoned = Some(id);
        }
        if is_unreplayable && self.executions.interrupts.unreplayable.replace(id) != Some(id) {
            self.note_order(id, cx);
        }
        self.retry_interrupted(cx)
    }

    /// Interrupts the running method if an operator's order names it. Called at each heartbeat.
    pub(crate) fn abandon_if_reached(&mut self, cx: &mut HostContext<'_>) {
        let interrupts = &self.executions.interrupts;
        let Some(((ticket, running), (id, target))) = interrupts.running.zip(interrupts.order)
        else {
            return;
        };
        if running != id || interrupts.is_abandoned(id) {
            return;
        }
        self.watched.activity.clone().within_method(|woken_call| {
            let is_named =
                [AbandonTarget::Any, AbandonTarget::Method { woken_call }].contains(&target);
            if is_named && !self.executions.progress.has_marks_ahead() {
                self.note_order(id, cx);
                self.executions.interrupts.abandoned = Some(id);
                self.executions.progress.abandon();
                self.cancel(ticket);
            }
        });
    }

    fn note_order(&self, id: RequestId, cx: &mut HostContext<'_>) {
        let (server, class) = (self.entry.id, &self.entry.class);
        cx.effects.push(Effect::Note(format!(
            "{server} ({class}): abandoning call {id} at an operator's request"
        )));
    }

    /// Whether an earlier leader may have finished some methods of this execution, and begun a woken call.
    pub(super) fn may_replay_several_methods(
        &self,
        execute: &Execute,
        service: &dyn Service,
    ) -> bool {
        let agenda = || {
            service
                .uncommitted_agendas()
                .pop()
                .unwrap_or_else(|| service.agenda())
        };
        execute.is_open()
            && !self.entry.all_execute()
            && self.executions.interrupts.unreplayable != Some(execute.id)
            && agenda().is_some_and(|it| it.waiting_count() > 0)
    }
}
