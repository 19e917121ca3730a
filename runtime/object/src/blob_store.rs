//! The predefined server class `blob_store`, whose state is the map of a store.
//!
//! It answers two kinds of calls: the methods that programs see, and the commands and queries with which clients read
//! and write blobs.

mod methods;

pub use methods::{NEW as DEFAULT_CONSTRUCTOR, layout_of};

use super::call::{encode_raised, exhausted};
use super::context::{Code, Context};
use super::observe::{self, Executions};
use super::replies::{Replies, Reply as StoredReply, identify};
use super::value::raise_failure;
use super::{Damaged, Environment, Execution, Frozen, ServerClass, Service, Summary, Verdict};
use crate::limits::Shortage;
use cmsl_base::clock::Time;
use cmsl_base::wire::{Wire, Writer};
use cmsl_base::wire_enum;
use cmsl_client::BlobError;
use cmsl_client::blob::{COMMAND, Census, Coder, Command, Map, QUERY, Query, REED_SOLOMON, Update};
use cmsl_client::call::{NO_SPACE, RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS};
use std::collections::VecDeque;

/// The registration of the class. Only a program that lists it contains the erasure code.
pub const BLOB_STORE: ServerClass = ServerClass {
    name: "blob_store",
    was: &[],
    calls_servers: false,
    calls_rust: false,
    code: 0,
    unreplicable: false,
    blank: || Box::new(BlobStore::new()),
    queries: &[],
    calls: methods::CALLS,
    first_calls: &[],
};

static NO_CLASSES: Code = Code {
    classes: &[],
    positions: &[],
};

/// One replica of a map.
struct BlobStore {
    tolerance: u32,
    /// The committed state, followed by the state after each uncommitted command. It is `None` before the constructor
    /// has run.
    states: VecDeque<Option<Map>>,
    replies: Replies,
    executions: Executions,
    /// Used only to encode and decode values.
    context: Box<Context>,
}

/// A delta, or a snapshot. The tags are not 0, with which stored replies begin.
#[expect(
    clippy::large_enum_variant,
    reason = "a delta is encoded or applied at once"
)]
enum Delta {
    Whole(Map),
    Updates(Vec<Update>),
}

wire_enum!(Delta, 1, "state of a blob store" {
    1 => Whole(map),
    2 => Updates(updates),
});

/// Returns the message of an error, for an operator.
#[must_use]
pub fn blob_error_text(error: BlobError) -> String {
    let cx = &mut Context::of_replica(&NO_CLASSES);
    match error {
        BlobError::Failed(failure) => raise_failure(failure, cx).describe(cx).1,
        BlobError::Call(error) => error.to_string(),
    }
}

/// Returns the map in a snapshot of a store, or `None` if its constructor has not run.
///
/// # Errors
/// Fails if the snapshot is damaged.
pub fn map_in(snapshot: &[u8]) -> Result<Option<Map>, Damaged> {
    apply(None, Replies::in_snapshot(snapshot)?.1)
}

/// Returns a snapshot with another map, and the same stored replies.
///
/// # Errors
/// Fails if the snapshot is damaged.
pub fn with_map(snapshot: &[u8], map: Map) -> Result<Vec<u8>, Damaged> {
    let mut bytes = Replies::in_snapshot(snapshot)?
        .0
        .committed()
        .append_to(Writer::new());
    bytes.value(&Delta::Whole(map));
    Ok(bytes.into_bytes())
}

fn apply(map: Option<Map>, delta: &[u8]) -> Result<Option<Map>, Damaged> {
    if delta.is_empty() {
        return Ok(map);
    }
    match (Delta::from_bytes(delta)?, map) {
        (Delta::Whole(map), _) => Ok(Some(map)),
        (Delta::Updates(updates), Some(mut map)) => {
            updates.into_iter().for_each(|update| map.apply(update));
            Ok(Some(map))
        }
        (Delta::Updates(_), None) => Err(Damaged::new("a change to a blob store without a map")),
    }
}

fn completed(updates: Vec<Update>, reply: Vec<u8>) -> Execution {
    Execution {
        delta: if updates.is_empty() {
            Vec::new()
        } else {
            Delta::Updates(updates).to_bytes()
        },
        reply,
        verdict: Verdict::Completed,
    }
}

impl BlobStore {
    fn new() -> Self {
        Self {
            tolerance: 0,
            states: VecDeque::from([None]),
            replies: Replies::default(),
            executions: Executions::default(),
            context: Context::of_replica(&NO_CLASSES),
        }
    }

    fn live(&self) -> Option<Map> {
        self.states.back().cloned().flatten()
    }

    fn committed(&self) -> Option<Map> {
        self.states.front().cloned().flatten()
    }

    /// Returns the refusal of a command that would enlarge the map during a shortage of memory.
    fn refusal_of_growth(&self, after: Option<&Map>) -> Option<Execution> {
        let shortage = Shortage::current()?;
        let verb = if shortage.is_nested {
            "was refused, because host"
        } else {
            NO_SPACE
        };
        (after?.size() > self.live()?.size()).then(|| {
            Execution::raised(exhausted(&format!(
                "a call of a blob store {verb} {}",
                shortage.reason
            )))
        })
    }

    /// Runs a call without changing the state.
    fn run(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let (number, body) = call
            .split_first_chunk()
            .map_or((0, call), |(it, body)| (u64::from_le_bytes(*it), body));
        let (map, now) = (self.live(), Time::from_nanos(environment.now));
        let internal = match (number, &map) {
            (RESET_CLOCK | ROLL_BACK, _) => return completed(Vec::new(), Vec::new()),
            (COMMAND, Some(map)) => Command::from_bytes(body)
                .ok()
                .map(|it| map.decide(&it, now, environment.seed, environment.format_version)),
            (QUERY, Some(map)) => Query::from_bytes(body)
                .ok()
                .map(|it| (Vec::new(), map.answer(&it, now))),
            _ => None,
        };
        if let Some((updates, reply)) = internal {
            return completed(updates, reply.to_body());
        }
        let cx = &mut self.context;
        let executed = match &map {
            Some(map) => methods::serve(map, call, environment, cx)
                .map(|(updates, it)| completed(updates, it.0)),
            None => methods::construct(call, self.tolerance, cx).map(|(map, answer)| Execution {
                delta: Delta::Whole(map).to_bytes(),
                ..completed(Vec::new(), answer.0)
            }),
        };
        executed.unwrap_or_else(|raised| {
            let raised = raised.without_runtime_position();
            observe::raised(&raised, cx);
            Execution::raised(encode_raised(&raised, cx))
        })
    }
}

impl Service for BlobStore {
    fn set_tolerance(&mut self, tolerance: u32) {
        self.tolerance = tolerance;
    }

    fn coder(&self) -> Option<&'static Coder> {
        Some(&REED_SOLOMON)
    }

    fn reply_usage(&self) -> super::ReplyUsage {
        self.replies.usage()
    }

    fn census(&self) -> Option<Census> {
        self.states.front()?.as_ref().map(Map::census)
    }

    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let (call, running) =
            Executions::start(call, environment.server, "blob_store", 0, &self.context);
        let id = environment.request_id.map(|id| (id, identify(call)));
        let repeated = id.and_then(|(id, call)| self.replies.repeated(id, call));
        let mut id = id.filter(|_| repeated.is_none());
        let mut execution;
        if call.starts_with(&SET_REQUEST_IDS.to_le_bytes()) {
            self.states.push_back(self.live());
            execution = self.replies.set_budget(call);
        } else {
            execution = repeated.unwrap_or_else(|| self.run(call, environment));
            let mut state = apply(self.live(), &execution.delta)
                .expect("the delta was just encoded for this state");
            if let Some(refusal) = self.refusal_of_growth(state.as_ref()) {
                (execution, state, id) = (refusal, self.live(), None);
            }
            self.states.push_back(state);
            self.replies
                .push(id.map(|id| StoredReply::add_to(&mut execution, id)));
        }
        self.executions
            .finish(running, &mut execution, &self.context);
        execution
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let (delta, execution) = Executions::split(delta);
        let (reply, delta) = StoredReply::in_delta(delta)?;
        self.states.push_back(apply(self.live(), delta)?);
        self.replies.push(reply);
        self.executions.applied(execution);
        Ok(())
    }

    fn undo(&mut self) {
        if self.states.len() > 1 {
            self.states.pop_back();
        }
        self.replies.undo();
        self.executions.undo();
    }

    fn discard_undo(&mut self) {
        if self.states.len() > 1 {
            self.states.pop_front();
        }
        self.replies.discard_undo();
        self.executions.discard_undo();
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let (map, replies) = (self.committed(), self.replies.committed());
        Box::new(move || {
            let mut bytes = replies.append_to(Writer::new());
            map.into_iter()
                .for_each(|map| bytes.value(&Delta::Whole(map)));
            bytes.into_bytes()
        })
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let (replies, map) = Replies::in_snapshot(snapshot)?;
        self.states = VecDeque::from([apply(None, map)?]);
        (self.replies, self.executions) = (replies, Executions::default());
        Ok(())
    }

    fn summary(&self) -> Option<Summary> {
        Some(super::summary_of(self.freeze()))
    }

    fn describe(&self) -> String {
        let map = self.committed();
        let blobs = map.iter().flat_map(|map| map.list(""));
        blobs
            .map(|(name, size)| format!("{name:?}: {size} bytes\n"))
            .collect()
    }
}
