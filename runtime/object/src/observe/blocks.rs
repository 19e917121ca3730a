//! Reports the attempts of atomic blocks, as their callers see them.
//!
//! The servers report nothing, because they execute a call of a block several times, and cannot tell whether
//! its arguments came from replies that fit together.

use super::call_text;
use super::checks::failure_of;
use crate::call::Arguments;
use crate::context::Context;
use crate::exception::{Cause, Outcome, Predefined, Raised};
use crate::method_name;
use crate::reference::Callee;
use crate::value::Value;
use cmsl_client::world::{self, BlockAttempt, BlockEnd, Observation};
use std::any::TypeId;

/// Notes a call of the running attempt. `reply` is `None` if it has had no trial.
pub(crate) fn block_called<T: Value>(
    server: Callee<'_>,
    number: u64,
    arguments: &impl Arguments,
    reply: Option<&Outcome<T>>,
    cx: &mut Context,
) {
    let Some(class) = world::observer().and_then(|_| cx.heap().class_at(server.class)) else {
        return;
    };
    let (name, key) = (method_name(class.calls, number), server.key.map(|it| &**it));
    let (mut text, mut failed_check) = (call_text(name, arguments, key, cx), None);
    match reply {
        Some(Ok(value)) if TypeId::of::<T>() != TypeId::of::<()>() => {
            text += &format!(" returns {}", cx.heap().describe_value(value));
        }
        Some(Err(raised)) => {
            let failure = failure_of(raised, cx);
            text += &format!(" raises {}: {}", failure.class, failure.message);
            failed_check = is_check(raised).then_some((server.id, failure));
        }
        Some(Ok(_)) | None => {}
    }
    let attempt = cx.atomic.observed.get_or_insert_default();
    attempt.calls.push((server.id, class.name, text));
    attempt.failed_check = failed_check.or(attempt.failed_check.take());
}

fn is_check(raised: &Raised) -> bool {
    use Predefined::{AssertionFailed, InvariantFailed, PostconditionFailed};
    matches!(
        raised.cause(),
        Cause::Predefined(AssertionFailed | InvariantFailed | PostconditionFailed, _)
    )
}

/// Reports the end of the running attempt. `raised` has left the block, and `certified` is false for a conflict.
pub(crate) fn block_ended(
    raised: Option<&Raised>,
    certified: Result<bool, &Raised>,
    cx: &mut Context,
) {
    let Some(attempt) = cx.atomic.observed.take() else {
        return;
    };
    let end = match (certified, raised) {
        (Err(error), _) if matches!(error.cause(), Cause::Stopped) => return,
        (Err(error), _) => BlockEnd::Failed(failure_of(error, cx)),
        (Ok(false), _) => BlockEnd::Conflict,
        (Ok(true), Some(raised)) => BlockEnd::Undone(raised.describe(cx).0),
        (Ok(true), None) => BlockEnd::Committed,
    };
    world::observe(|| Observation::Block(Box::new(BlockAttempt { end, ..*attempt })));
}
