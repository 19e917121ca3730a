//! The questions that a client asks each replica directly: for a turn, and in a round of
//! `protocol backoff`.

use super::{ClientId, HostContext, Replica};
use crate::directory::Entry;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::Class;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Reader, Wire};
use cmsl_client::call::{Call, TURNS_WITH_DELAY};
use cmsl_client::message::{Question, ToClient};
use cmsl_object::raised;
pub use cmsl_protocol::turns::Counts as TurnCounts;
use cmsl_protocol::turns::{Attempt, Gate, Timing};
use cmsl_protocol::{Bytes, Input, ReplicaId, Request, RequestId, backoff};
use std::time::Duration;

/// The assumed delay of a message, unless the constructor of `turns` names another.
const DELAY: Duration = Duration::from_millis(20);

/// The state of a replica that answers questions.
pub(super) struct Questions {
    gate: Gate,
    /// The senders of the questions that the state machine has not answered yet.
    askers: SortedMap<RequestId, ClientId>,
}

impl Questions {
    /// Returns `None` for a server that takes no questions. `is_new` is whether the replica has never
    /// run before.
    pub fn of(entry: &Entry, class: &Class, is_new: bool) -> Option<Self> {
        let timing = match entry.protocol.kind().callers_execute() {
            true => backoff::TIMING,
            false => timing_in(&entry.args).filter(|_| class.is_turns)?,
        };
        Some(Self {
            gate: Gate::new(timing, is_new),
            askers: SortedMap::new(),
        })
    }
}

/// Returns the message for a call that exceeds the limit of `protocol backoff`.
pub(super) fn too_large(class: &str) -> String {
    let limit = backoff::BYTES_MAX >> 10;
    format!("{class}: the arguments of a call exceed {limit} KiB, the limit of protocol backoff")
}

/// Decodes a constructor call of `turns`.
fn timing_in(call: &[u8]) -> Option<Timing> {
    let mut from = Reader::new(call);
    let has_delay = from.u64().ok()? == TURNS_WITH_DELAY;
    let mut seconds = || Duration::try_from_secs_f64(from.f64().ok()?).ok();
    let length = seconds()?;
    let delay = if has_delay { seconds()? } else { DELAY };
    Some(Timing { length, delay })
}

impl Replica {
    /// Tells the gate the current membership.
    pub(super) fn follow_membership(&mut self, cx: &HostContext<'_>) {
        if let Some(questions) = &mut self.questions {
            let status = self.machine.status();
            let epoch = status.audit.map_or(0, |audit| audit.epoch);
            questions.gate.follow(epoch, status.replica_ids, cx.now);
        }
    }

    /// Whether the replica may grant turns. A change of the membership needs the votes of so many
    /// replicas that the others are no quorum, so no turn is granted by a group that has been replaced.
    fn may_grant(&self, cx: &HostContext<'_>) -> bool {
        let status = self.machine.status();
        let is_changing =
            status.voted > status.committed || status.audit.is_some_and(|it| it.is_closing);
        // A replica without stored data counts as new after a restart.
        let has_stored = status.committed.0 > 0 && self.watched.syncs > 0;
        let is_member = status.replica_ids.contains(&ReplicaId(cx.me.0));
        is_member && status.votes && !is_changing && (has_stored || !self.is_new || self.volatile)
    }

    /// Handles a question. A replica that cannot answer stays silent.
    pub(crate) fn ask(
        &mut self,
        client: ClientId,
        id: RequestId,
        question: Question,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let may_grant = self.may_grant(cx);
        let has_rounds = self.entry.protocol.kind().callers_execute() && id.is_read();
        let Some(questions) = &mut self.questions else {
            return Ok(());
        };
        let attempt = match question {
            Question::Round(call) if has_rounds => {
                questions.askers.insert(id, client);
                let request = Request {
                    id,
                    acknowledged: 0,
                    call: call.into(),
                };
                return self.step(Input::Request(request), cx);
            }
            Question::Locate if may_grant => Attempt::Locate,
            Question::Contend if may_grant => Attempt::Contend,
            Question::Round(_) | Question::Locate | Question::Contend => return Ok(()),
        };
        if let Some(verdict) = questions.gate.answer(attempt, cx.now) {
            self.send_answer(client, id, verdict.to_bytes(), cx);
        }
        Ok(())
    }

    /// Sends a reply of the state machine if it answers a question, and returns whether it does.
    pub(super) fn answer_question(
        &mut self,
        id: RequestId,
        reply: &Bytes,
        cx: &mut HostContext<'_>,
    ) -> bool {
        let asker = self.questions.as_mut().and_then(|it| it.askers.remove(&id));
        asker
            .map(|client| self.send_answer(client, id, reply.to_vec(), cx))
            .is_some()
    }

    fn send_answer(&self, to: ClientId, id: RequestId, answer: Vec<u8>, cx: &mut HostContext<'_>) {
        let request = self.named(id);
        let message = ToClient::Answer { request, answer };
        cx.effects.push(Effect::ToClient { to, message });
    }

    /// Tells the sender of a call if it must execute the call itself, or refuses a server, which cannot
    /// do that. Returns whether the call is refused.
    pub(super) fn involve_caller(
        &self,
        to: ClientId,
        request: &Request,
        cx: &mut HostContext<'_>,
    ) -> bool {
        let (id, class) = (request.id, &self.entry.class);
        if !self.entry.protocol.kind().callers_execute()
            || id == RequestId::construction(self.entry.id)
        {
            return false;
        }
        if Call::decode(&request.call).is_ok_and(|call| call.chain.is_empty()) {
            self.send_answer(to, id, class.clone().into_bytes(), cx);
            return false;
        }
        let why =
            format!("`{class}` has protocol backoff, so only programs can call it, not servers");
        let message = ToClient::Reply {
            request: self.named(id),
            reply: [&[1], raised(&why).as_slice()].concat(),
            receipt: None,
        };
        cx.effects.push(Effect::ToClient { to, message });
        true
    }

    /// Returns the numbers of answers, if clients contend at this replica.
    pub(crate) fn turn_counts(&self) -> Option<TurnCounts> {
        self.questions.as_ref().map(|it| it.gate.counts)
    }
}
