//! Ending a method early: because the protocol has no use for it, or an operator abandons it.

use super::{HostContext, Replica};
use crate::identity::RequestId;
use crate::kernel::host::Effect;
use crate::limits::Interrupt;
use crate::protocol::{Input, Ticket};
use std::collections::BTreeSet;

/// The executions of one replica that are to end early.
#[derive(Debug, Default)]
pub(super) struct Interrupts {
    interrupt: Interrupt,
    /// The execution that runs.
    running: Option<(Ticket, RequestId)>,
    /// Executions that were cancelled while they waited for an earlier one.
    cancelled: BTreeSet<Ticket>,
    /// The request that an operator has abandoned last, if this replica may decide that alone.
    abandoned: Option<RequestId>,
}

impl Interrupts {
    /// The interrupt of an execution that begins. It is raised if the method must not run.
    pub(super) fn begin(&mut self, ticket: Ticket, id: RequestId) -> Interrupt {
        self.running = Some((ticket, id));
        self.interrupt.clear();
        if self.cancelled.remove(&ticket) || self.abandoned == Some(id) {
            self.interrupt.raise();
        }
        self.cancelled.retain(|later| *later > ticket);
        self.interrupt.clone()
    }

    pub(super) fn end(&mut self) {
        self.running = None;
        self.interrupt.clear();
    }

    /// Ends the method that runs, if there is one.
    pub(super) fn raise(&self) {
        if self.running.is_some() {
            self.interrupt.raise();
        }
    }
}

impl Replica {
    /// Ends an execution, or keeps it from beginning.
    pub(super) fn cancel(&mut self, ticket: Ticket) {
        if self
            .interrupts
            .running
            .is_some_and(|(running, _)| running == ticket)
        {
            self.interrupts.raise();
            self.gate_of(ticket)
                .into_iter()
                .for_each(|gate| gate.close());
        } else {
            self.interrupts.cancelled.insert(ticket);
        }
    }

    /// An operator abandons the method of this request, which runs or was interrupted.
    pub(in crate::kernel) fn abandon(
        &mut self,
        id: RequestId,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        let running = self
            .interrupts
            .running
            .filter(|(_, running)| *running == id);
        if (running.is_some() || self.versions.interrupted().is_some())
            && self.interrupts.abandoned != Some(id)
        {
            let (server, class) = (self.entry.id, &self.entry.class);
            cx.effects.push(Effect::Note(format!(
                "{server} ({class}): an operator abandons call {id}"
            )));
        }
        if self.entry.group.is_some() && !id.is_read() {
            return self.step(Input::Abandon(id), cx);
        }
        self.interrupts.abandoned = Some(id);
        if let Some((ticket, _)) = running {
            self.cancel(ticket);
        }
        self.retry_interrupted(cx)
    }
}
