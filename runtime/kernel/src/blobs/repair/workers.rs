//! The threads that perform the steps of the stores.
//!
//! Normally one worker serves the stores in turn, and ends when none is due. A step blocks for seconds if its
//! store does not answer. The other stores then get another worker, which has its own client.

use super::store::Store;
use super::{Caretaker, Cluster, Context};
use crate::blobs::fragment_server::Keeper;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::mutex::Mutex;
use cmsl_client::Connector;
use cmsl_client::world::{self, Clock};
use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;

const WORKERS_MAX: usize = 16;
/// Maximum number of workers for stores whose last step has failed.
const RETRIES_MAX: usize = 4;

pub(super) struct Workers {
    caretaker: Caretaker,
    keeper: Arc<Keeper>,
    queue: Mutex<Queue>,
}

/// Never locked during a step.
#[derive(Default)]
struct Queue {
    /// The stores that are not in a step, in the order of their last ones.
    stores: VecDeque<Store>,
    /// The current addresses and keys. It never connects itself.
    template: Option<Connector>,
    /// Number of templates so far.
    generation: u64,
    /// The connectors that are not in a step.
    spare: Vec<Connector>,
    workers: usize,
    retries: usize,
    /// Whether a step has started since the last tick.
    has_progress: bool,
}

/// A step that a worker has taken from the queue.
struct Step {
    store: Store,
    connector: Connector,
    generation: u64,
    is_retry: bool,
}

impl Queue {
    fn first_due(&self, now: Time) -> Option<usize> {
        let may_retry = self.retries < RETRIES_MAX;
        let mut stores = self.stores.iter();
        stores.position(|store| store.is_due(now) && (may_retry || !store.has_failed()))
    }

    fn start(&mut self, now: Time) -> Option<Step> {
        let template = self.template.as_ref()?;
        let store = self.stores.remove(self.first_due(now)?)?;
        self.retries += usize::from(store.has_failed());
        self.has_progress = true;
        Some(Step {
            connector: self.spare.pop().unwrap_or_else(|| template.separate()),
            generation: self.generation,
            is_retry: store.has_failed(),
            store,
        })
    }
}

impl Workers {
    pub(super) fn new(caretaker: Caretaker, keeper: Arc<Keeper>) -> Arc<Self> {
        Arc::new(Self {
            caretaker,
            keeper,
            queue: Mutex::default(),
        })
    }

    /// Makes later steps use these addresses and keys.
    pub(super) fn reconnect(&self, template: Connector) {
        let mut queue = self.queue.lock();
        queue.template = Some(template);
        queue.generation += 1;
        // Closing a client can block.
        let _outdated = take(&mut queue.spare);
        drop(queue);
    }

    pub(super) fn add(&self, store: ServerId, now: Time) {
        self.queue.lock().stores.push_back(Store::new(store, now));
    }

    /// Starts a worker if a store is due, and the running workers are held up.
    pub(super) fn tick(self: &Arc<Self>, cluster: &Cluster, now: Time) {
        let mut queue = self.queue.lock();
        queue.stores.retain(|it| cluster.stores.contains(&it.id()));
        let used = self.keeper.take_used();
        for store in &mut queue.stores {
            if used.contains(&store.id()) || !store.knows(&cluster.hosts) {
                store.alert(now);
            }
        }
        let is_served = take(&mut queue.has_progress) && queue.workers > queue.retries;
        if is_served || queue.workers == WORKERS_MAX || queue.first_due(now).is_none() {
            return;
        }
        queue.workers += 1;
        drop(queue);
        let this = Arc::clone(self);
        if world::spawn("caretaker", move || this.work()).is_err() {
            // The next tick tries again.
            self.queue.lock().workers -= 1;
        }
    }

    fn work(&self) {
        let clock = Clock::here();
        while !self.caretaker.board.lock().is_stopped {
            let now = clock.now();
            let Some(mut step) = self.queue.lock().start(now) else {
                break;
            };
            self.perform(&mut step, &clock);
            let mut queue = self.queue.lock();
            queue.stores.push_back(step.store);
            queue.retries -= usize::from(step.is_retry);
            if step.generation == queue.generation && queue.spare.len() <= RETRIES_MAX {
                queue.spare.push(step.connector);
            }
        }
        self.queue.lock().workers -= 1;
    }

    fn perform(&self, step: &mut Step, clock: &Clock) {
        let hosts = self.caretaker.board.lock().cluster.hosts.clone();
        let mut cx = Context {
            me: self.caretaker.me,
            coder: self.caretaker.coder,
            keeper: &self.keeper,
            hosts: &hosts,
            clock,
            lines: Vec::new(),
        };
        step.store.step(&step.connector, &mut cx);
        let mut board = self.caretaker.board.lock();
        board.reports.insert(step.store.id(), step.store.report());
        board.lines.append(&mut cx.lines);
    }
}
