//! The caretaker: the thread of a host that keeps its fragments in step with the maps of the blob stores.
//!
//! It is an ordinary client of each store. It shares a [`Board`] with the core, which posts the stores and the states of
//! the hosts there, and reads the caretaker's reports.

mod store;

use super::keeper::Keeper;
use super::log::Level;
use crate::blob::{Coder, HostStates};
use crate::client::Connector;
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::status::Care;
use crate::world::{self, Clock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::Store;

/// Pause while there is nothing to do.
const IDLE: Duration = Duration::from_millis(100);
/// The files of deleted stores are looked for a second time after this delay, in case a writer was still at work.
const SWEEP_AGAIN: Duration = Duration::from_secs(60);

/// The state that the core and the caretaker share.
#[derive(Default)]
pub struct Board {
    pub cluster: Cluster,
    /// A connector with the current addresses and keys, until the caretaker takes it.
    pub connector: Option<Connector>,
    pub reports: BTreeMap<ServerId, Report>,
    /// Lines for the host's log.
    pub lines: Vec<(Level, String)>,
    pub is_stopped: bool,
}

/// The cluster according to the core.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    pub stores: BTreeSet<ServerId>,
    /// Any store with a lower number that is not in `stores` has been deleted.
    pub next_server: u64,
    pub hosts: HostStates,
}

/// The caretaker's findings about one store.
#[derive(Clone, Debug, Default)]
pub struct Report {
    pub care: Care,
    /// The leaving hosts on which the store has no fragments, and never will.
    pub drained: BTreeSet<HostId>,
}

/// A caretaker that has not been started.
pub struct Caretaker {
    pub(super) me: HostId,
    pub(super) coder: &'static Coder,
    pub(super) board: Arc<Mutex<Board>>,
}

/// The things that the care of a store needs.
struct Context<'a> {
    me: HostId,
    coder: &'static Coder,
    keeper: &'a Keeper,
    hosts: &'a HostStates,
    clock: &'a Clock,
    lines: Vec<(Level, String)>,
}

pub(super) fn lock(board: &Mutex<Board>) -> MutexGuard<'_, Board> {
    board.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Caretaker {
    /// Runs until the host stops.
    pub fn run(self, keeper: &Keeper) {
        let clock = Clock::here();
        let (mut connector, mut stores) = (None, BTreeMap::<ServerId, Store>::new());
        let mut sweeps = vec![clock.now() + SWEEP_AGAIN, Time::ZERO];
        loop {
            let cluster = {
                let mut board = lock(&self.board);
                if board.is_stopped {
                    return;
                }
                let fresh = board.connector.take();
                let cluster = board.cluster.clone();
                drop(board);
                connector = fresh.or(connector);
                cluster
            };
            let now = clock.now();
            keeper.release(now);
            if stores.keys().any(|id| !cluster.stores.contains(id)) {
                stores.retain(|id, _| cluster.stores.contains(id));
                sweeps = vec![now + SWEEP_AGAIN, now];
            }
            if sweeps.pop_if(|due| *due <= now).is_some() {
                let is_deleted =
                    |id: ServerId| id.0 < cluster.next_server && !cluster.stores.contains(&id);
                keeper.delete(&keeper.list(is_deleted).unwrap_or_default());
                keeper.forget_damaged(|name| is_deleted(name.store));
            }
            let mut cx = Context {
                me: self.me,
                coder: self.coder,
                keeper,
                hosts: &cluster.hosts,
                clock: &clock,
                lines: keeper.take_lines(),
            };
            for (id, connector) in cluster.stores.iter().zip(connector.iter().cycle()) {
                let store = stores.entry(*id).or_insert_with(|| Store::new(*id, now));
                store.step(connector, &mut cx);
            }
            let mut board = lock(&self.board);
            board.reports = stores.iter().map(|(id, it)| (*id, it.report())).collect();
            board.lines.append(&mut cx.lines);
            drop(board);
            if !stores.values().any(Store::is_busy) {
                world::sleep(IDLE);
            }
        }
    }
}
