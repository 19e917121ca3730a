//! A replica's part in breaking deadlocks: it describes its waiting method, and refuses calls that are
//! queued behind that method.

use super::{ClientId, HostContext, Replica};
use crate::effect::to_client;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{RequestId, WAITING_VERSION};
use cmsl_client::call::{CANCEL, Call, NEVER, SETTLE};
use cmsl_client::message::{Awaited, Blocked, Refusal, ToClient};
use cmsl_protocol::{Bytes, Input, Request, Ticket};

/// Returns the reply that raises `reentrant_call`.
fn refusal(why: &str) -> Vec<u8> {
    [vec![1], cmsl_object::reentrant(why)].concat()
}

impl Replica {
    /// Whether the protocol can refuse a request without running a method.
    fn can_decline(&self) -> bool {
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

    fn decline(
        &mut self,
        id: RequestId,
        reply: Bytes,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let awaited = self.awaited_value();
        self.step(Input::Decline { id, reply, awaited }, cx)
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
        self.requests.expect(id, cx.now);
        if !id.is_read() {
            return self.decline(id, reply.into(), cx);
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

    /// Takes a request if it is a `CANCEL`. Where all replicas execute, a call can be declined only while a
    /// method waits, so the request also continues as a `SETTLE`.
    pub(super) fn take_cancellation(
        &mut self,
        client: ClientId,
        request: &mut Request,
        cx: &mut HostContext<'_>,
    ) -> Result<bool, Fatal> {
        let is_cancellation = request.call.ends_with(&CANCEL.to_le_bytes())
            && Call::decode(&request.call).is_ok_and(|call| call.method() == CANCEL);
        if !is_cancellation {
            return Ok(false);
        }
        let (id, never) = (request.id, Bytes::from([NEVER].as_slice()));
        let can_decline =
            self.can_decline() && cx.cluster_version >= WAITING_VERSION && !id.is_read();
        if self.entry.all_execute() {
            if can_decline {
                self.decline(id, never, cx)?;
            }
            request.call = Call::encode(&[], &[&SETTLE.to_le_bytes()]).into();
            return Ok(false);
        }
        if can_decline {
            self.requests.add(id, client, cx.now);
            self.decline(id, never, cx)?;
        } else {
            let (request, why) = (self.named(id), Refusal::Forgotten);
            cx.effects
                .push(to_client(client, ToClient::Refused { request, why }));
        }
        Ok(true)
    }
}
