//! Answers a call whose request id has a stored reply.
//!
//! The gateway identifies a call by its JSON, so a repetition can come from a version of the program in
//! which the method has another result type, or does not exist. From cluster version 4, the results of such
//! calls are stored as [`Typed`] replies, and a repetition that expects another type receives them so.

use super::Replica;
use crate::agenda::targets::signature_of;
use crate::replies::Typed;
use crate::{Execution, Verdict};
use cmsl_base::schema::Signature;
use cmsl_client::call::queued::Standing;

/// The form in which a repetition expects its reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expected<'a> {
    /// As it is stored.
    Stored,
    /// Plain if it has this type, and otherwise [`Typed`]. There is no type if the program lacks the method.
    Type(Option<&'a str>),
}

impl Replica {
    /// Returns the result type of the method that a call names.
    pub(super) fn result_type<'a>(&self, call: &'a [u8]) -> Option<&'a str> {
        if let Some(of_function) = super::blocks::result_type(call) {
            return Some(of_function);
        }
        let number = u64::from_le_bytes(*call.first_chunk()?);
        Some(Signature::parse(signature_of(self.class, number))?.result)
    }

    /// Returns the reply stored under a request id. A waiting call that was withdrawn does not use up its id.
    pub(super) fn stored_reply(
        &self,
        id: u128,
        fingerprint: u64,
        expected: Expected<'_>,
    ) -> Option<Execution> {
        let mut stored = self.replies.repeated(id, fingerprint)?;
        let agenda = self.agendas.live();
        if let Some(agenda) = agenda {
            // Under cluster version 3, only a call with the same arguments can use the id again.
            let first = match agenda.program() {
                Some(_) => self.replies.first_reply(id)?,
                None => &stored.reply,
            };
            if agenda.is_revoked(Typed::of(first).map_or(first, |it| it.reply)) {
                return None;
            }
        }
        let Typed { ty, reply } = match (Typed::of(&stored.reply), expected) {
            (Some(typed), _) => typed,
            (None, Expected::Stored) => return Some(stored),
            (None, _) if stored.verdict != Verdict::Completed => return Some(stored),
            // The call completes only if its method still has the result type that the caller expects.
            (None, Expected::Type(Some(_)))
                if let Some(Standing::Queued(number)) = Standing::of(&stored.reply)
                    && agenda.is_some_and(|it| it.is_waiting(number)) =>
            {
                return Some(stored);
            }
            (None, Expected::Type(_)) => Typed {
                ty: Typed::UNKNOWN,
                reply: &stored.reply,
            },
        };
        if expected == Expected::Type(Some(ty)) {
            stored.reply = reply.to_vec();
        } else if let Some(Standing::Queued(number)) = Standing::of(reply)
            && let Some([has_raised, reply @ ..]) =
                agenda.and_then(|it| it.outcome(number)).as_deref()
        {
            stored.reply = Typed { ty, reply }.to_reply();
            if *has_raised != 0 {
                stored.verdict = Verdict::Raised;
            }
        } else {
            stored.reply = Typed { ty, reply }.to_reply();
        }
        Some(stored)
    }
}
