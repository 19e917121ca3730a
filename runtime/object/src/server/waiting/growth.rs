//! Refuses transactions that enlarge the state during a [`Shortage`] of memory.
//!
//! The method has already run, and is rolled back as if it had raised `resource_exhausted`. Other
//! replicas see an ordinary command.

use super::{Caller, Command, RETRY_DELAY, Replica};
use crate::agenda::{Change, Entry};
use crate::call::{Call, exhausted};
use crate::limits::Shortage;
use crate::{Environment, Execution, Verdict};
use cmsl_client::call::NO_SPACE;
use std::sync::Arc;

/// Growth that is granted to work under way, so that it is rarely left half done.
const GRACE_BYTES: i64 = 4 << 10;
/// The size with which a timer counts in addition to its call.
const TIMER_BYTES: i64 = 128;
/// Replaces [`NO_SPACE`], which promises that the request id is still unused.
const ROLLED_BACK: &str = "was rolled back, because host";

fn grace(shortage: &Shortage) -> i64 {
    if shortage.is_critical { 0 } else { GRACE_BYTES }
}

fn timer_bytes(timer: &Entry) -> i64 {
    TIMER_BYTES + timer.bytes.len() as i64
}

/// Whether a refusal would lose a timer: it runs only once, and a second run could repeat its calls to
/// other servers.
fn is_irrevocable(timer: &Entry, command: &Command<'_>) -> bool {
    timer.period == 0 && command.environment.connector.is_some()
}

impl Replica {
    /// Returns the result of `attempt` for a call that has just arrived, or a refusal in its place.
    pub(in crate::server) fn admit(
        &mut self,
        attempted: Option<Execution>,
        call: &[u8],
        environment: &Environment,
    ) -> Option<Execution> {
        let Some(shortage) = Shortage::current() else {
            return attempted;
        };
        // If other servers are involved, a retry could repeat their part.
        let is_alone = !shortage.is_nested && environment.connector.is_none();
        let allowance = match is_alone {
            // The stored reply takes memory too.
            true if shortage.is_critical && environment.request_id.is_some() => -1,
            true => 0,
            false => grace(&shortage),
        };
        match &attempted {
            Some(execution) if self.has_grown(execution, allowance) => {
                self.heap_mut().undo_newest()
            }
            // Small calls may always wait, because they are the ones that empty a queue.
            None if call.len() as i64 > GRACE_BYTES => {}
            Some(_) | None => return attempted,
        }
        self.has_refused = is_alone;
        let verb = if is_alone { NO_SPACE } else { ROLLED_BACK };
        Some(self.refusal(call, verb, &shortage, environment))
    }

    /// Whether a due timer must wait for memory, because it could not be refused after it has run.
    pub(super) fn postpones(&mut self, timer: &Entry, command: &Command<'_>) -> bool {
        let shortage = Shortage::current().filter(|it| it.is_critical);
        let Some(shortage) = shortage.filter(|_| is_irrevocable(timer, command)) else {
            return false;
        };
        let (name, reason) = (&timer.name, shortage.reason);
        let warning = format!("the timer for `{name}` is postponed, because host {reason}");
        self.heap_mut().warnings.add(&warning);
        true
    }

    /// Like `admit`, for a timer or a call that has waited.
    pub(super) fn admit_later(
        &mut self,
        execution: Execution,
        entry: &Entry,
        caller: Caller,
        command: &mut Command<'_>,
    ) -> Execution {
        let Some(shortage) = Shortage::current() else {
            return execution;
        };
        let is_spent_timer = caller == Caller::Timer && entry.period == 0;
        let freed = if is_spent_timer {
            timer_bytes(entry)
        } else {
            0
        };
        if (is_spent_timer && is_irrevocable(entry, command))
            || !self.has_grown(&execution, grace(&shortage) + freed)
        {
            return execution;
        }
        self.heap_mut().undo_newest();
        let environment = command.environment;
        if environment.connector.is_some() {
            // A new leader would replay the journal without this refusal, so no method may follow it.
            command.is_closed = true;
        } else if is_spent_timer {
            let due = self.dispatch.context().now().0.saturating_add(RETRY_DELAY);
            let timer = Entry {
                due,
                ..entry.clone()
            };
            self.agendas.change(Change::Set(Arc::new(timer)));
        }
        self.refusal(&entry.bytes, ROLLED_BACK, &shortage, environment)
    }

    /// Whether the latest transaction has added more than `allowance` bytes of objects and timers.
    fn has_grown(&self, execution: &Execution, allowance: i64) -> bool {
        let changes = self.dispatch.context().timers.changes.iter();
        let timers = changes.filter_map(|change| match change {
            Change::Set(timer) => Some(timer_bytes(timer)),
            Change::Cancel(number) => Some(-timer_bytes(self.agendas.live()?.timer(*number)?)),
            _ => None,
        });
        execution.verdict == Verdict::Completed
            && self
                .heap()
                .has_grown_beyond(allowance - timers.sum::<i64>())
    }

    fn refusal(
        &mut self,
        call: &[u8],
        verb: &str,
        shortage: &Shortage,
        environment: &Environment,
    ) -> Execution {
        self.heap_mut().push_empty_record();
        let method = Call::parse(call).map(|call| self.name_of(&call, environment));
        let (method, reason) = (method.unwrap_or_default(), &shortage.reason);
        Execution::raised(exhausted(&format!("{method} {verb} {reason}")))
    }
}
