//! Interns the replica states and messages that the search encounters, and caches the steps between
//! states.

use std::collections::HashMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, RwLock};

use cmsl_runtime::protocol::executive::Message;
use cmsl_runtime::wire::Wire;

use super::replica::{Envelope, Event, Node, Summary};
use super::{Action, REPLICAS};

/// The interning tables and the step cache, shared by the search threads.
pub struct Universe {
    nodes: RwLock<Interner<(Arc<Node>, Arc<Summary>)>>,
    envelopes: RwLock<Interner<Arc<Envelope>>>,
    steps: RwLock<HashMap<(u32, Event), Arc<Step>>>,
}

/// The result of applying an event to a replica state.
#[derive(Debug)]
pub struct Step {
    /// The id of the resulting replica state.
    pub state: u32,
    /// The ids of the messages sent.
    pub sent: Vec<u32>,
}

/// An interning table, which maps the 128-bit hash of a value to its index.
struct Interner<T> {
    things: Vec<T>,
    numbers: HashMap<u128, u32>,
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Self {
            things: Vec::new(),
            numbers: HashMap::new(),
        }
    }
}

impl<T> Interner<T> {
    fn number(&mut self, identity: u128, thing: impl FnOnce() -> T) -> u32 {
        *self.numbers.entry(identity).or_insert_with(|| {
            self.things.push(thing());
            (self.things.len() - 1) as u32
        })
    }
}

/// A streaming 128-bit hash, made of two 64-bit hashes.
struct Identity(DefaultHasher, DefaultHasher);

impl Write for Identity {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        self.0.write(text.as_bytes());
        self.1.write(text.as_bytes());
        Ok(())
    }
}

impl Identity {
    fn new() -> Identity {
        let mut second = DefaultHasher::new();
        second.write_u8(1);
        Identity(DefaultHasher::new(), second)
    }

    fn get(&self) -> u128 {
        u128::from(self.0.finish()) << 64 | u128::from(self.1.finish())
    }
}

impl Universe {
    /// Creates a universe that contains only the initial state of each replica.
    pub fn new(restarts: bool) -> Universe {
        let universe = Universe {
            nodes: RwLock::default(),
            envelopes: RwLock::default(),
            steps: RwLock::default(),
        };
        for replica_id in 0..REPLICAS {
            universe.number_node(Node::new(replica_id, restarts));
        }
        universe
    }

    /// Returns the id of a replica's initial state.
    pub fn first(&self, replica_id: usize) -> u32 {
        replica_id as u32
    }

    fn number_node(&self, node: Node) -> u32 {
        let mut identity = Identity::new();
        let written = write!(identity, "{node:?}");
        assert!(written.is_ok(), "writing to a hasher cannot fail");
        let look = Arc::new(node.look(|command| {
            let mut hasher = DefaultHasher::new();
            command.to_bytes().hash(&mut hasher);
            hasher.finish()
        }));
        let node = (Arc::new(node), look);
        self.nodes.write().unwrap().number(identity.get(), || node)
    }

    /// Returns the summary of a replica state.
    pub fn look(&self, id: u32) -> Arc<Summary> {
        Arc::clone(&self.nodes.read().unwrap().things[id as usize].1)
    }

    /// Returns the index of the replica to which a message is addressed.
    pub fn receiver(&self, message: u32) -> usize {
        self.envelopes.read().unwrap().things[message as usize].to
    }

    /// Applies an event to a replica state. The result is deterministic and cached.
    pub fn step(&self, id: u32, event: Event) -> Arc<Step> {
        if let Some(step) = self.steps.read().unwrap().get(&(id, event)) {
            return Arc::clone(step);
        }
        let mut node = Node::clone(&self.nodes.read().unwrap().things[id as usize].0);
        let envelope = match event {
            Event::Message(message) => Some(Arc::clone(
                &self.envelopes.read().unwrap().things[message as usize],
            )),
            _ => None,
        };
        let sent = node.happen(event, envelope.as_deref());
        let step = Step {
            state: self.number_node(node),
            sent: sent
                .into_iter()
                .map(|envelope| self.number_envelope(envelope))
                .collect(),
        };
        let mut steps = self.steps.write().unwrap();
        Arc::clone(steps.entry((id, event)).or_insert_with(|| Arc::new(step)))
    }

    fn number_envelope(&self, envelope: Envelope) -> u32 {
        let mut identity = Identity::new();
        envelope.hash(&mut identity.0);
        envelope.hash(&mut identity.1);
        self.envelopes
            .write()
            .unwrap()
            .number(identity.get(), || Arc::new(envelope))
    }

    /// Returns the number of distinct replica states and of distinct messages.
    pub fn sizes(&self) -> (usize, usize) {
        let nodes = self.nodes.read().unwrap().things.len();
        (nodes, self.envelopes.read().unwrap().things.len())
    }

    /// Describes an action for a counterexample.
    pub fn tell(&self, action: Action) -> String {
        match action {
            Action::Deliver(message) => {
                let envelopes = self.envelopes.read().unwrap();
                let envelope = &envelopes.things[message as usize];
                let text = Message::from_bytes(&envelope.message)
                    .map_or_else(|error| error.to_string(), |message| format!("{message:?}"));
                format!("{} → {}: {text}", envelope.from, envelope.to)
            }
            Action::Happen(replica_id, event) => format!("{replica_id}: {event:?}"),
        }
    }

    /// Returns the description of the first violation among these replica states.
    pub fn broken(&self, states: &[u32]) -> Option<String> {
        states
            .iter()
            .find_map(|id| self.look(*id).broken.clone())
            .map(|(_, how)| how)
    }
}
