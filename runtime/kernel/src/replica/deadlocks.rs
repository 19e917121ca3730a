//! A replica's part in breaking deadlocks: it describes its waiting method, and refuses calls that are
//! queued behind that method.

use super::{HostContext, Replica};
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::RequestId;
use cmsl_client::message::{Awaited, Blocked, ToClient};
use cmsl_protocol::{Bytes, Input, Ticket};

/// Returns the reply that raises `reentrant_call`.
fn refusal(why: &str) -> Vec<u8> {
    [vec![1], cmsl_object::reentrant(why)].concat()
}

impl Replica {
    /// Whether the protocol can refuse a request without running a method.
    pub(super) fn can_decline(&self) -> bool {
        if self.entry.all_execute() {
            return self.awaited_value().is_some();
        }
        // A command before the constructor's would make the server seem constructed.
        self.entry.properties().has_log && self.state.committed > 0
    }

    /// Returns the running execution and the recorded value for which it waits, where all replicas execute.
    fn awaited_value(&self) -> Option<(Ticket, u64)> {
        let ticket = self.executions.interrupts.running_ticket()?;
        Some((ticket, self.executions.progress.awaited_value()?))
    }

    /// Returns the input that answers requests without running them.
    pub(super) fn decline(&self, ids: Vec<RequestId>, reply: Bytes) -> Input<'static> {
        let awaited = self.awaited_value();
        Input::Decline {
            ids,
            reply,
            awaited,
        }
    }

    /// Describes the running method if it may be part of a deadlock.
    pub(crate) fn blocked(&self, now: Time) -> Option<Blocked> {
        if !self.class.may_block {
            return None;
        }
        let (running, wait) = (self.running(now)?, self.executions.progress.wait());
        let status = self.machine.status();
        // An uncommitted command may hold the answer to a call that seems to be held.
        let is_settled = self.entry.all_execute() || status.committed >= status.voted;
        let serves = status.serves || self.entry.is_voted();
        if !(wait.is_unlimited && is_settled && serves && status.quorum_connected) {
            return None;
        }
        let can_decline = self.can_decline();
        let can_refuse = |id: RequestId| id != running.request && (can_decline || id.is_read());
        let requests = self
            .requests
            .unexecuted(self.executions.interrupts.running_ticket())
            .into_iter()
            .map(|id| (Awaited::Request(id), can_refuse(id)));
        let queued = self
            .attendant
            .agenda
            .iter()
            .flat_map(|it| it.nested_numbers());
        let holds = Vec::from_iter(requests.chain(queued.map(|it| (Awaited::Queued(it), false))));
        (!holds.is_empty()).then_some(Blocked {
            server: self.entry.id,
            method: running.method,
            awaits: wait.calls,
            holds,
            can_decline,
            changed: wait.changed,
        })
    }

    /// Makes a queued call raise `reentrant_call`. A read changes nothing, so its refusal needs no command.
    pub(crate) fn break_deadlock(
        &mut self,
        id: RequestId,
        why: &str,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        // The method may have stopped waiting since it was reported.
        if !id.is_read() && !self.can_decline() {
            return Ok(());
        }
        let reply = refusal(why);
        self.alarms.victim = Some((id, why.to_owned()));
        self.requests.add_session_clients(id, cx.now);
        if !id.is_read() {
            return self.step(self.decline(vec![id], reply.into()), cx);
        }
        self.report_refusal(id, &reply, cx);
        let (request, receipt) = (self.named(id), None);
        self.answer(
            id,
            ToClient::Reply {
                request,
                reply,
                receipt,
            },
            cx,
        );
        Ok(())
    }

    /// Logs and counts a deadlock if this is the first reply that refuses its victim.
    pub(super) fn report_refusal(&mut self, id: RequestId, reply: &[u8], cx: &mut HostContext<'_>) {
        if let Some((_, why)) = self.alarms.victim.take_if(|(victim, _)| *victim == id)
            && reply == refusal(&why)
            && self.alarms.refused.replace(id) != Some(id)
        {
            self.alarms.deadlocks += 1;
            self.warn(why, cx);
        }
    }
}
