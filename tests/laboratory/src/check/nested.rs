//! Nested calls: the amounts that the other server executed for a request add up to the total in
//! that request's committed reply. All calls belong to the one session that the journal records.
//!
//! The simulated other server itself checks, on arrival, that a retry has the same arguments as the
//! original call.

use std::collections::BTreeMap;

use super::Property;
use crate::bank::Answer;
use crate::history::{History, Observation};
use cmsl_runtime::protocol::RequestId;
use cmsl_runtime::wire::Wire;

/// Checked at the end of a run, when no request is in progress.
pub struct Nested;

impl Property for Nested {
    fn name(&self) -> &'static str {
        "nested calls"
    }

    fn observe(&mut self, observation: &Observation<'_>, history: &History) -> Result<(), String> {
        if !matches!(observation, Observation::Ended { .. }) {
            return Ok(());
        }
        let mut sessions = history.nested_calls.keys().map(|id| id.session);
        if let (Some(first), Some(last)) = (sessions.next(), sessions.next_back())
            && first != last
        {
            return Err(format!(
                "the server called in the sessions {first:x} and {last:x}"
            ));
        }
        let mut made: BTreeMap<RequestId, i64> = BTreeMap::new();
        for (post, _) in history.nested_calls.values() {
            *made.entry(post.request).or_default() += post.amount;
        }
        let commands = history.committed.values();
        for (entry, reply, _) in commands.flat_map(|command| command.done()) {
            let made = made.remove(&entry.id);
            match (Answer::from_bytes(reply), made) {
                (Ok(Answer::Paid(total, _) | Answer::Owed(total)), Some(made)) if total == made => {
                }
                (Ok(Answer::Paid(..) | Answer::Owed(_)), made) => {
                    return Err(format!(
                        "{} returned {reply:?}, but its calls paid {made:?}",
                        entry.id
                    ));
                }
                (_, Some(made)) => {
                    return Err(format!(
                        "{} paid {made}, but its reply reports no payout",
                        entry.id
                    ));
                }
                (_, None) => {}
            }
        }
        match made.first_key_value() {
            Some((id, made)) => Err(format!("{id} paid {made} but was never committed")),
            None => Ok(()),
        }
    }
}
