//! The caretaker: the thread of a host that keeps its fragments in step with the maps of the blob stores.
//!
//! It is an ordinary client of each store. It shares a [`Board`] with the core, which posts the stores and the states of
//! the hosts there, and reads the caretaker's reports. It leaves all calls to its `workers`.

mod store;
mod workers;

use crate::blobs::fragment_server::Keeper;
use crate::monitoring::log::Level;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_client::Connector;
use cmsl_client::blob::{Coder, HostStates};
use cmsl_client::world::{self, Clock};
use cmsl_net::status::Care;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use workers::Workers;

/// Pause between two looks at the board.
const TICK: Duration = Duration::from_millis(100);
/// The files of deleted stores are looked for a second time after this delay, in case a writer was still at work.
const SWEEP_AGAIN: Duration = Duration::from_secs(60);

/// The state that the core and the caretaker share.
#[derive(Default)]
pub struct Board {
    pub cluster: Cluster,
    /// A connector with the current addresses and keys, until the caretaker takes it.
    pub connector: Option<Connector>,
    pub reports: SortedMap<ServerId, Report>,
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
    pub(crate) me: HostId,
    pub(crate) coder: &'static Coder,
    pub(crate) board: Arc<Mutex<Board>>,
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

impl Caretaker {
    /// Runs until the host stops.
    pub fn run(self, keeper: &Arc<Keeper>) {
        let (clock, board) = (Clock::here(), Arc::clone(&self.board));
        let workers = Workers::new(self, Arc::clone(keeper));
        let mut stores = BTreeSet::new();
        let mut sweeps = vec![clock.now() + SWEEP_AGAIN, Time::ZERO];
        loop {
            let mut lines = keeper.take_lines();
            let (cluster, connector) = {
                let board = &mut *board.lock();
                if board.is_stopped {
                    return;
                }
                board.lines.append(&mut lines);
                board
                    .reports
                    .retain(|id, _| board.cluster.stores.contains(id));
                (board.cluster.clone(), board.connector.take())
            };
            let now = clock.now();
            keeper.release(now);
            if !stores.is_subset(&cluster.stores) {
                sweeps = vec![now + SWEEP_AGAIN, now];
            }
            if sweeps.pop_if(|due| *due <= now).is_some() {
                let is_deleted =
                    |id: ServerId| id.0 < cluster.next_server && !cluster.stores.contains(&id);
                keeper.delete(&keeper.list(is_deleted).unwrap_or_default());
                keeper.forget_damaged(|name| is_deleted(name.store));
            }
            if let Some(connector) = connector {
                workers.reconnect(connector);
            }
            let added = cluster.stores.difference(&stores);
            added.for_each(|id| workers.add(*id, now));
            workers.tick(&cluster, now);
            stores = cluster.stores;
            world::sleep(TICK);
        }
    }
}
