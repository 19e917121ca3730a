//! `after`, `every` and `cancel`.

use super::{Agenda, Change, Entry, targets};
use crate::call::Arguments;
use crate::exception::{Outcome, Predefined, Raised};
use crate::remote::encode_call;
use crate::value::{Interval, Timer};
use crate::{Context, Item, Ref, limits, parameters};
use cmsl_client::call::method;
use std::sync::Arc;

/// Maximum number of timers of a server, and of bytes in their calls.
const TIMERS_MAX: usize = 1_000_000;
const TIMER_BYTES_MAX: usize = 256 << 20;
/// Maximum size of the call of one timer. A tick must have room for it beside the method's changes.
const CALL_BYTES_MAX: usize = 256 << 10;
/// Minimum period of `every`, in nanoseconds.
const PERIOD_MIN: i64 = 1_000_000;
/// The size with which a change counts against the memory limit of a call, without its arguments.
const CHANGE_BYTES: usize = 128;

/// The changes that the running method has made to the timers. They take effect if it completes.
#[derive(Default)]
pub(crate) struct Pending {
    pub changes: Vec<Change>,
    /// The totals of the agenda with these changes. A cancelled timer still counts.
    last_number: u64,
    count: usize,
    bytes: usize,
}

impl Pending {
    pub fn after(agenda: &Agenda) -> Self {
        let (count, bytes) = agenda.blocks.as_ref().map_or((0, 0), |it| it.timers);
        Self {
            changes: Vec::new(),
            last_number: agenda.timers_set,
            count: count + agenda.timers.len(),
            bytes: bytes + agenda.timer_bytes,
        }
    }
}

/// Checks a timer from a dump. With it, its server has `count` timers whose calls take `bytes`.
pub(crate) fn check_timer(timer: &Entry, count: usize, bytes: usize) -> Result<(), String> {
    if timer.delay < 0 || (timer.period != 0 && timer.period < PERIOD_MIN) {
        return Err("a delay cannot be negative, and a period must be at least 0.001s".to_owned());
    }
    check_limits(timer.bytes.len(), count, bytes)
}

fn check_limits(call_bytes: usize, count: usize, bytes: usize) -> Result<(), String> {
    if call_bytes > CALL_BYTES_MAX {
        return Err(format!(
            "the arguments of a timer can have {} KiB, not more",
            CALL_BYTES_MAX >> 10
        ));
    }
    if count > TIMERS_MAX || bytes > TIMER_BYTES_MAX {
        let mebibytes = TIMER_BYTES_MAX >> 20;
        return Err(format!(
            "a server can have {TIMERS_MAX} timers with {mebibytes} MiB of arguments, not more"
        ));
    }
    Ok(())
}

/// `after (delay) method (arguments)`
///
/// # Errors
/// `resource_exhausted` if the server has too many timers, or `precondition_failed` if `this` is a local
/// object.
#[track_caller]
pub fn after<C>(
    this: &Ref<C>,
    delay: Interval,
    signature: &str,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<Timer> {
    let call = encode(this.first(), signature, &arguments, cx)?;
    set(delay.0.max(0), 0, signature, call, cx)
}

/// `every (period) method (arguments)`
///
/// # Errors
/// As [`after`], or `precondition_failed` if the period is less than a millisecond.
#[track_caller]
pub fn every<C>(
    this: &Ref<C>,
    period: Interval,
    signature: &str,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<Timer> {
    if period.0 < PERIOD_MIN {
        let why = format!("the period of `every` is {period}, but must be at least 0.001s");
        return Err(Raised::predefined(Predefined::PreconditionFailed, why));
    }
    let call = encode(this.first(), signature, &arguments, cx)?;
    set(period.0, period.0, signature, call, cx)
}

/// `cancel (timer)`
///
/// # Errors
/// Never fails. A local object has no timers to cancel.
pub fn cancel<C>(this: &Ref<C>, timer: Timer, cx: &mut Context) -> Outcome<()> {
    if timer != Timer::default() && is_own(this.first(), cx) {
        limits::make(CHANGE_BYTES);
        cx.timers.changes.push(Change::Cancel(timer.0));
    }
    Ok(())
}

fn is_own(this: Item, cx: &Context) -> bool {
    cx.heap().own().is_some_and(|own| this == Item::Local(own))
}

#[track_caller]
fn encode(
    this: Item,
    signature: &str,
    arguments: &impl Arguments,
    cx: &Context,
) -> Outcome<Vec<u8>> {
    if !is_own(this, cx) {
        let why = "only a server has timers, and this object was created with `new`";
        return Err(Raised::predefined(Predefined::PreconditionFailed, why));
    }
    let class = cx
        .heap()
        .served()
        .and_then(|(_, server)| cx.heap().class_at(server.class));
    let (number, key) = (method(signature), cx.heap().key());
    let mut call = [
        &number.to_le_bytes()[..],
        &encode_call(class, number, key, arguments, cx)?.0,
    ]
    .concat();
    let target = class.and_then(|class| targets::with_number(class, number));
    if let Some(target) = target.filter(|_| cx.has_current_agenda) {
        parameters::replace_trailer(&mut call, target.parameters, key.map(|key| &**key));
    }
    Ok(call)
}

#[track_caller]
fn set(
    delay: i64,
    period: i64,
    signature: &str,
    call: Vec<u8>,
    cx: &mut Context,
) -> Outcome<Timer> {
    let due = cx.now().0.saturating_add(delay);
    let pending = &mut cx.timers;
    if let Err(why) = check_limits(call.len(), pending.count + 1, pending.bytes + call.len()) {
        return Err(Raised::resource_exhausted(why));
    }
    limits::make(CHANGE_BYTES + call.len());
    pending.last_number += 1;
    pending.count += 1;
    pending.bytes += call.len();
    let (number, name, bytes) = (pending.last_number, signature.into(), call.into());
    pending.changes.push(Change::Set(Arc::new(Entry {
        number,
        due,
        period,
        delay: if cx.has_current_agenda {
            delay.max(1)
        } else {
            0
        },
        name,
        bytes,
        ..Entry::default()
    })));
    Ok(Timer(number))
}
