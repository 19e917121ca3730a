//! Model checking of Executive Paxos: three replicas, a bounded number of ballots each, two
//! commands, and a network that loses, duplicates and reorders messages.
//!
//! The replicas run the real protocol code, without time or randomness. Every timeout is zero and
//! the clock is frozen, so a replica starts a ballot only when the checker decides. A sent message
//! stays in flight forever and can be delivered at any time, any number of times, or never.
//! Retransmission is therefore unnecessary. The commit index that heartbeats would carry is sent as
//! an ordinary message. Disk writes are instantaneous; `every_effect` covers crashes between a
//! write and a message.
//!
//! A replica's step is a pure function of its state and an event. Replica states and messages are
//! interned, and each step is computed once. A global state is thus a few integers, and most steps
//! are table lookups.

mod replica;
mod universe;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stateright::{Checker, HasDiscoveries, Model, Property};

use self::replica::Event;
pub use self::replica::REPLICA_PROPERTIES;
use self::universe::Universe;

/// The limits of a search.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Number of ballots that each replica may start.
    pub ballots: u8,
    /// Number of requests, each from a different client.
    pub requests: u8,
    /// Total number of crashes, each followed by a restart from disk.
    pub restarts: u8,
    /// The search stops after approximately this many distinct states.
    pub states: usize,
}

/// The result of a search.
#[derive(Debug, Clone)]
pub struct SearchResult {
    /// Number of distinct global states.
    pub states: usize,
    /// Number of states visited, including repeated visits.
    pub steps: usize,
    /// Length of the longest path explored.
    pub depth: usize,
    /// Number of distinct replica states, and of distinct messages.
    pub replicas_and_messages: (usize, usize),
    /// Whether the search visited every reachable state.
    pub exhausted: bool,
    /// The violated property, if any, and the steps that lead to the violation.
    pub violation: Option<(&'static str, Vec<String>)>,
    /// The coverage conditions that the search reached. A search that reaches none proves little.
    pub reached: Vec<&'static str>,
}

/// A transition of the model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Delivers the message with this id.
    Deliver(u32),
    /// Applies another kind of event to the replica with this index.
    Happen(usize, Event),
}

/// The global state, as ids interned in the `Universe`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct State {
    states: [u32; REPLICAS],
    /// The ids of all messages sent so far, sorted.
    messages: Vec<u32>,
    restarts: u8,
}

/// Number of replicas in the model.
pub const REPLICAS: usize = 3;

/// The property that no two replicas commit different commands at the same log index.
const AGREEMENT: &str = "agreement";

/// Number of search threads.
const THREADS: usize = 2;

/// Coverage conditions: a command is committed by two replicas, the command at index 2 is proposed
/// again in a later ballot, and the leader changes. The search is meaningful only if it reaches
/// them.
const REACHABLE: [&str; 3] = [
    "a command is issued by two devices",
    "the second command is proposed again",
    "a device leads after another",
];

/// A pseudo-property that stops the search. It becomes true once the state limit is reached.
const ENOUGH: &str = "enough states";

/// Interval at which the number of states is compared with the limit.
const COUNTING: Duration = Duration::from_millis(20);

struct Group {
    bounds: Bounds,
    universe: Arc<Universe>,
    enough: Arc<AtomicBool>,
}

impl Group {
    fn step(&self, state: &State, replica_id: usize, event: Event) -> Option<State> {
        let before = state.states[replica_id];
        let done = self.universe.step(before, event);
        let new = done
            .sent
            .iter()
            .any(|message| state.messages.binary_search(message).is_err());
        if done.state == before && !new {
            return None;
        }
        let mut next = state.clone();
        next.states[replica_id] = done.state;
        if new {
            next.messages.extend(done.sent.iter());
            next.messages.sort_unstable();
            next.messages.dedup();
        }
        Some(next)
    }
}

impl Model for Group {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            states: std::array::from_fn(|replica_id| self.universe.first(replica_id)),
            messages: Vec::new(),
            restarts: 0,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (replica_id, id) in state.states.iter().enumerate() {
            let look = self.universe.look(*id);
            if look.ballots < self.bounds.ballots {
                actions.push(Action::Happen(replica_id, Event::Campaign));
            }
            if look.takes_requests {
                let requests = 1..=self.bounds.requests;
                actions.extend(
                    requests.map(|client| Action::Happen(replica_id, Event::Request(client))),
                );
            }
            if state.restarts < self.bounds.restarts {
                actions.push(Action::Happen(replica_id, Event::Restart));
            }
        }
        actions.extend(state.messages.iter().copied().map(Action::Deliver));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        match action {
            Action::Deliver(message) => {
                let to = self.universe.receiver(message);
                self.step(state, to, Event::Message(message))
            }
            Action::Happen(replica_id, event) => {
                let mut next = self.step(state, replica_id, event)?;
                next.restarts += u8::from(event == Event::Restart);
                Some(next)
            }
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(AGREEMENT, |group: &Group, state: &State| {
                let looks = state.states.map(|id| group.universe.look(id));
                let agree = |one: usize, other: usize| {
                    let both = looks[one].committed.iter().zip(&looks[other].committed);
                    both.into_iter().all(|(one, other)| one == other)
                };
                agree(0, 1) && agree(0, 2) && agree(1, 2)
            }),
            Property::always(REPLICA_PROPERTIES[0], |group: &Group, state: &State| {
                holds(group, state, 0)
            }),
            Property::always(REPLICA_PROPERTIES[1], |group: &Group, state: &State| {
                holds(group, state, 1)
            }),
            Property::always(REPLICA_PROPERTIES[2], |group: &Group, state: &State| {
                holds(group, state, 2)
            }),
            Property::always(REPLICA_PROPERTIES[3], |group: &Group, state: &State| {
                holds(group, state, 3)
            }),
            Property::sometimes(REACHABLE[0], |group: &Group, state: &State| {
                let looks = state.states.iter().map(|id| group.universe.look(*id));
                looks.filter(|look| !look.committed.is_empty()).count() > 1
            }),
            Property::sometimes(REACHABLE[1], |group: &Group, state: &State| {
                let mut looks = state.states.iter().map(|id| group.universe.look(*id));
                looks.any(|look| look.proposed_again > 1)
            }),
            Property::sometimes(REACHABLE[2], |group: &Group, state: &State| {
                let looks = state.states.iter().map(|id| group.universe.look(*id));
                looks.filter(|look| look.has_led).count() > 1
            }),
            Property::sometimes(ENOUGH, |group: &Group, _: &State| {
                group.enough.load(Ordering::Relaxed)
            }),
        ]
    }
}

/// Whether the per-replica property `REPLICA_PROPERTIES[property]` holds for every replica.
fn holds(group: &Group, state: &State, property: usize) -> bool {
    let mut looks = state.states.iter().map(|id| group.universe.look(*id));
    looks.all(|look| {
        look.broken
            .as_ref()
            .is_none_or(|(which, _)| *which != REPLICA_PROPERTIES[property])
    })
}

/// Explores the states within `bounds`, and stops at the first violation.
#[must_use]
pub fn search(bounds: Bounds) -> SearchResult {
    let universe = Arc::new(Universe::new(bounds.restarts > 0));
    let enough = Arc::new(AtomicBool::new(false));
    let group = Group {
        bounds,
        universe: Arc::clone(&universe),
        enough: Arc::clone(&enough),
    };
    let ends: BTreeSet<&'static str> = REPLICA_PROPERTIES
        .into_iter()
        .chain([AGREEMENT, ENOUGH])
        .collect();
    let checker = group
        .checker()
        .threads(THREADS)
        .finish_when(HasDiscoveries::AnyOf(ends))
        .spawn_bfs();
    while !checker.is_done() {
        let counted = checker.unique_state_count() >= bounds.states;
        enough.store(counted, Ordering::Relaxed);
        std::thread::sleep(COUNTING);
    }
    let checker = checker.join();
    let discoveries = checker.discoveries();
    let violation = discoveries
        .iter()
        .find(|(name, _)| **name == AGREEMENT || REPLICA_PROPERTIES.contains(name))
        .map(|(name, path)| {
            let last = path.last_state().clone();
            let actions = path.clone().into_actions().into_iter();
            let told = actions.map(|action| universe.tell(action));
            (*name, told.chain(universe.broken(&last.states)).collect())
        });
    SearchResult {
        states: checker.unique_state_count(),
        steps: checker.state_count(),
        depth: checker.max_depth(),
        replicas_and_messages: universe.sizes(),
        exhausted: violation.is_none() && checker.unique_state_count() < bounds.states,
        violation,
        reached: REACHABLE
            .into_iter()
            .filter(|name| discoveries.contains_key(name))
            .collect(),
    }
}
