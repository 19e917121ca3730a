//! The steps of atomic blocks that a leader submits to its own server.
//!
//! The steps share one session, so none may wait in the server's queue: the `Finish` that ends its wait
//! would be behind it. A step that meets a lock is answered with `Wait`, and is held here. Any step may be
//! lost, because its sender repeats it.

use cmsl_base::identity::{HostId, RequestId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::Call;
use cmsl_client::call::atomic::{BlockId, STEP, Step, StepResult, arguments_of};
use cmsl_protocol::Request;

/// Maximum number of held steps.
const HELD_MAX: usize = 16_384;

/// Identifies the repetitions of a step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Prepare(BlockId),
    Finish(BlockId),
    Decide(u64),
    Abort(u64),
    Other(Option<u64>),
}

fn key_of(step: &Step) -> Key {
    match step {
        Step::Prepare(prepare) => Key::Prepare(prepare.block),
        Step::Finish { block, .. } => Key::Finish(*block),
        Step::Decide { number, .. } => Key::Decide(*number),
        Step::Abort { number, .. } => Key::Abort(*number),
        Step::Forget(numbers) => Key::Other(numbers.last().copied()),
        Step::Close
        | Step::ListOverdue(_)
        | Step::Inquire(_)
        | Step::Reserve(_)
        | Step::Release(_)
        | Step::Impose { .. } => Key::Other(None),
    }
}

/// A step, and the host that is to get its result.
pub(super) type Asked = (Step, Option<HostId>);

#[derive(Default)]
pub(super) struct Steps {
    /// The id of the latest request.
    last: Option<RequestId>,
    /// By sequence number, each with the number of releases before it was sent.
    sent: SortedMap<u64, (Key, u64)>,
    /// The steps that are sent or held.
    open: SortedMap<Key, Asked>,
    /// The steps that wait for each lock, in order.
    held: SortedMap<u64, Vec<Key>>,
    /// The steps that must be sent.
    ready: Vec<Key>,
    releases: u64,
}

impl Steps {
    pub fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    pub fn add(&mut self, step: Step, asker: Option<HostId>) {
        let (key, superseded) = match (key_of(&step), &step) {
            (key, Step::Finish { block, .. }) => (key, Some(Key::Prepare(*block))),
            (key, Step::Abort { number, .. }) => (key, Some(Key::Decide(*number))),
            (key, _) => (key, None),
        };
        if let Some(superseded) = superseded {
            self.open.remove(&superseded);
        } else if self.open.len() >= HELD_MAX && matches!(key, Key::Prepare(_)) {
            return;
        }
        if self.open.insert(key, (step, asker)).is_none() {
            self.ready.push(key);
        }
    }

    /// Removes each `Prepare` that is ready to be sent, and returns its block and the host that has asked.
    pub fn take_prepares(&mut self) -> Vec<(BlockId, Option<HostId>)> {
        let taken = self.ready.iter().filter_map(|key| match key {
            Key::Prepare(block) => Some((*block, self.open.remove(key)?.1)),
            _ => None,
        });
        taken.collect()
    }

    /// Returns the requests to submit. `new_session` is called if there is no session.
    pub fn take_requests(&mut self, mut new_session: impl FnMut() -> u128) -> Vec<Request> {
        let mut requests = Vec::new();
        for key in std::mem::take(&mut self.ready) {
            let Some((step, _)) = self.open.get(&key) else {
                continue;
            };
            let id = self.last.get_or_insert_with(|| RequestId {
                session: new_session(),
                sequence: 0,
            });
            id.sequence += 1;
            self.sent.insert(id.sequence, (key, self.releases));
            requests.push(Request {
                id: *id,
                acknowledged: self.sent.keys().next().map_or(0, |first| first - 1),
                call: Call::encode(&[], &[&STEP.to_le_bytes(), &arguments_of(step)]).into(),
            });
        }
        requests
    }

    pub fn has_sent(&self, id: RequestId) -> bool {
        self.last.is_some_and(|it| it.session == id.session)
    }

    /// Handles the committed result of a request. Returns its step, unless that is held or superseded.
    pub fn answered(&mut self, sequence: u64, result: Option<&StepResult>) -> Option<Asked> {
        let (key, releases) = self.sent.remove(&sequence)?;
        match result {
            // The lock may have been released since the step met it.
            Some(StepResult::Wait(_)) if releases != self.releases => self.ready.push(key),
            Some(StepResult::Wait(lock)) => {
                let held = self.held.entry(*lock).or_default();
                held.retain(|it| self.open.contains_key(it));
                held.push(key);
            }
            _ => return self.open.remove(&key),
        }
        None
    }

    pub fn released(&mut self, lock: u64) {
        self.releases += 1;
        self.ready
            .extend(self.held.remove(&lock).into_iter().flatten());
    }

    /// Drops all steps and the session. Returns the requests that may still be queued.
    pub fn reset(&mut self) -> Vec<RequestId> {
        let Self { last, sent, .. } = std::mem::take(self);
        let id = |&sequence| Some(RequestId { sequence, ..last? });
        sent.keys().filter_map(id).collect()
    }
}
