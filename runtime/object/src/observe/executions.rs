//! Reports the executions of one replica, and which of them are committed.
//!
//! The id of an execution travels at the end of its delta, so that the other replicas can report
//! the commit even if the executing replica has crashed.

use super::checks::{failure_of, take_failed};
use super::{tag, untag};
use crate::Execution;
use crate::context::Context;
use crate::describe::{DescribedObject, abridged, changes};
use crate::exception::Raised;
use crate::value::{Text, Value};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Wire, checksum};
use cmsl_client::call::is_read_only;
use cmsl_client::call::queued::TICK;
use cmsl_client::world::{self, AgendaEvents, CallId, Ending, ExecutionId, Finished, Observation};
use std::any::TypeId;
use std::cell::RefCell;
use std::collections::VecDeque;

thread_local! {
    /// The ending of the method that this thread executes. For an exception, also the state before
    /// the rollback.
    static ENDING: RefCell<Ended> =
        const { RefCell::new(None) };
    static AGENDA: RefCell<AgendaEvents> = RefCell::default();
}

type Ended = Option<(Ending, Option<Vec<DescribedObject>>)>;

/// Notes that the running call has begun to wait.
pub fn queued() {
    if world::observer().is_some() {
        AGENDA.with_borrow_mut(|events| events.is_queued = true);
    }
}

/// Sets the ending of the running call aside, while a timer or a waiting call runs after it.
pub fn suspend() -> Ended {
    world::observer().and_then(|_| ENDING.take())
}

/// Ends [`suspend`]. `name` describes the other method, and returns `None` if it has not run.
pub fn resume(suspended: Ended, name: impl FnOnce() -> Option<String>) {
    if world::observer().is_none() {
        return;
    }
    let ending = match ENDING.replace(suspended) {
        Some((Ending::Returned(Some(result)), _)) => format!(" returns {result}"),
        Some((Ending::Raised(failure), _)) => {
            format!(" raises {}: {}", failure.class, failure.message)
        }
        Some((Ending::Returned(None), _)) | None => " runs".to_owned(),
    };
    AGENDA.with_borrow_mut(|events| events.ran.extend(name().map(|name| name + &ending)));
}

/// Notes the result of the running method.
pub fn returned<T: Value>(value: &T, cx: &Context) {
    if world::observer().is_some() {
        let is_void = TypeId::of::<T>() == TypeId::of::<()>();
        let result = (!is_void).then(|| cx.heap().describe_value(value));
        ENDING.set(Some((Ending::Returned(result), None)));
    }
}

/// Notes the exception that ends the running method, whose changes are not rolled back yet.
pub fn raised(raised: &Raised, cx: &Context) {
    if world::observer().is_some() {
        let ending = Ending::Raised(failure_of(raised, cx));
        ENDING.set(Some((ending, Some(cx.heap().describe_own()))));
    }
}

/// The execution that each undo record of a replica belongs to, oldest first. It is empty if there
/// is no observer.
#[derive(Default)]
pub struct Executions(VecDeque<Option<ExecutionId>>);

/// An execution that has started.
pub(crate) struct Running {
    call: CallId,
    server: ServerId,
    key: Option<Text>,
    /// The state before a method that can change it.
    before: Option<Vec<DescribedObject>>,
}

impl Executions {
    /// Reports the start of an execution. Returns the call without its id. The id of a tick, which
    /// has none, follows from the number of earlier `ticks`.
    pub(crate) fn start<'a>(
        call: &'a [u8],
        server: ServerId,
        class: &'static str,
        ticks: u64,
        cx: &Context,
    ) -> (&'a [u8], Option<Running>) {
        let Some(observer) = world::observer() else {
            return (call, None);
        };
        let is_tick = call.starts_with(&TICK.to_le_bytes());
        let (bytes, id) = untag(call, size_of::<u64>());
        let Some(id) = id.or(is_tick.then_some(!(server.0 << 40 ^ ticks))) else {
            return (call, None);
        };
        AGENDA.set(AgendaEvents {
            tick_of: is_tick.then_some(class),
            ..AgendaEvents::default()
        });
        let call = CallId(id);
        observer.observe(Observation::Started { call, server });
        // An execution that was not observed may have left these behind.
        drop((ENDING.take(), take_failed(cx)));
        let method = bytes.first_chunk().copied().map(u64::from_le_bytes);
        let key = crate::parameters::key_of(bytes).map(Text::from);
        let before = (is_tick || !method.is_some_and(is_read_only))
            .then(|| cx.heap().describe_state(key.as_ref()));
        let running = Running {
            call,
            server,
            key,
            before,
        };
        (bytes, Some(running))
    }

    /// Reports the end of an execution, and appends its id to the delta.
    pub(crate) fn finish(
        &mut self,
        running: Option<Running>,
        execution: &mut Execution,
        cx: &Context,
    ) {
        if world::observer().is_none() {
            return;
        }
        let Some(running) = running else {
            return self.0.push_back(None);
        };
        let id = ExecutionId {
            call: running.call,
            server: running.server,
            digest: checksum(&[&execution.reply, &execution.delta]),
        };
        let has_written = !execution.delta.is_empty();
        if has_written {
            tag(&mut execution.delta, &id.to_bytes());
        }
        // The undo record of a read can be discarded before the replica knows that its state is
        // current, so only the reply confirms a read.
        self.0.push_back(running.before.is_some().then_some(id));
        let (ending, rolled_back) = ENDING.take().unwrap_or((Ending::Returned(None), None));
        let (changes, state) = running.before.map_or_else(Default::default, |before| {
            let after =
                rolled_back.unwrap_or_else(|| cx.heap().describe_state(running.key.as_ref()));
            let root = after.first().filter(|_| has_written);
            let state = root.map(|root| abridged(root.to_string()));
            (changes(&before, &after), state)
        });
        let finished = Finished {
            id,
            reply: checksum(&[&execution.reply]),
            ending,
            has_written,
            changes,
            state,
            failed_check: take_failed(cx),
            agenda: AGENDA.take(),
        };
        world::observe(|| Observation::Finished(Box::new(finished)));
    }

    /// Returns another replica's delta without the id of its execution, and that id.
    pub(crate) fn split(delta: &[u8]) -> (&[u8], Option<ExecutionId>) {
        match world::observer() {
            Some(_) => untag(delta, ExecutionId::BYTES_MIN),
            None => (delta, None),
        }
    }

    pub(crate) fn applied(&mut self, id: Option<ExecutionId>) {
        if world::observer().is_some() {
            self.0.push_back(id);
        }
    }

    pub(crate) fn undo(&mut self) {
        self.0.pop_back();
    }

    pub(crate) fn discard_undo(&mut self) {
        if let Some(Some(id)) = self.0.pop_front() {
            world::observe(|| Observation::Committed(id));
        }
    }
}
