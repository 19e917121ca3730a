//! The core's part in blob stores: it starts the caretaker, keeps it informed, and reports the redundancy of the data.

use super::Host;
use crate::blobs::repair::{Board, Caretaker, Cluster};
use crate::directory::Catalogue;
use crate::effect::Effect;
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_client::blob::{Coder, HostStates};
use cmsl_net::status::{StoreReport, StoreStatus};
use cmsl_object::ServerClass;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The link to the caretaker of a host whose program uses blobs.
pub(super) struct Stores {
    coder: &'static Coder,
    board: Arc<Mutex<Board>>,
    is_started: bool,
    /// Whether the caretaker's connector lacks a change to the hosts or the keys.
    pub is_outdated: bool,
}

impl Stores {
    pub(super) fn of(classes: &[ServerClass]) -> Option<Self> {
        Some(Self {
            coder: classes.iter().find_map(ServerClass::coder)?,
            board: Arc::default(),
            is_started: false,
            is_outdated: true,
        })
    }
}

impl Drop for Stores {
    fn drop(&mut self) {
        self.board.lock().is_stopped = true;
    }
}

fn stores(catalogue: &Catalogue) -> impl Iterator<Item = ServerId> {
    catalogue.index.blob_stores.iter().copied()
}

impl Host {
    /// Exchanges news with the caretaker. Called at each heartbeat.
    pub(super) fn tend_stores(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let is_member =
            self.replicas.contains_key(&ServerId::DIRECTORY) && self.byzantine.is_none();
        let Some(is_outdated) = self
            .stores
            .as_ref()
            .filter(|_| is_member)
            .map(|it| it.is_outdated)
        else {
            return;
        };
        let connector = is_outdated.then(|| self.connector());
        let cluster = {
            let catalogue = &self.shared().committed;
            Cluster {
                stores: stores(catalogue).collect(),
                next_server: catalogue.next(),
                hosts: self.host_states(catalogue, now),
            }
        };
        let Some(stores) = &mut self.stores else {
            return;
        };
        let mut board = stores.board.lock();
        (board.cluster, stores.is_outdated) = (cluster, false);
        board.connector = connector.or(board.connector.take());
        effects.extend(
            board
                .lines
                .drain(..)
                .map(|(level, line)| Effect::Log(level, line)),
        );
        if !std::mem::replace(&mut stores.is_started, true) {
            effects.push(Effect::StartCaretaker(Caretaker {
                me: self.options.me,
                coder: stores.coder,
                board: Arc::clone(&stores.board),
            }));
        }
    }

    fn host_states(&self, catalogue: &Catalogue, now: Time) -> HostStates {
        let (members, peers) = (catalogue.members(), self.peers.keys().copied());
        let is_silent =
            |host: &HostId| self.detector.silent_for(*host, now) > self.options.replace_after;
        let given = (0..)
            .map(HostId)
            .take_while(|host| members.was_given(*host));
        let gone = given.filter(|host| members.get(*host).is_none());
        let leaving = members.joined().filter(|(_, member)| member.leaves);
        HostStates {
            reachable: peers
                .clone()
                .filter(|it| self.detector.is_alive(*it))
                .collect(),
            leaving: leaving.map(|(host, _)| host).collect(),
            lost: peers.filter(is_silent).chain(gone).collect(),
        }
    }

    /// Whether the program uses blobs.
    #[must_use]
    pub fn uses_blobs(&self) -> bool {
        self.stores.is_some()
    }

    /// Whether a blob store may still have fragments on a host that is leaving.
    pub(super) fn may_have_fragments(&self, catalogue: &Catalogue, host: HostId) -> bool {
        let board = self.stores.as_ref().map(|it| it.board.lock());
        stores(catalogue).any(|store| {
            let report = board.as_ref().and_then(|board| board.reports.get(&store));
            report.is_none_or(|report| !report.drained.contains(&host))
        })
    }

    /// Returns the state of the data, if the replica belongs to a blob store.
    pub(super) fn store_status(&self, replica: &Replica) -> Option<StoreStatus> {
        let census = replica.census()?;
        let health = census.health(&self.host_states(&self.shared().committed, self.seen.now));
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        Some(StoreStatus {
            data_fragments: number(census.layout.data),
            check_fragments: number(census.layout.check),
            blobs: census.blobs,
            bytes: census.bytes,
            survives: number(health.survives),
            unreadable_stripes: health.unreadable,
            pending_fragments: health.pending,
            rebuilt_fragments: if health.pending > 0 {
                census.rebuilt
            } else {
                0
            },
            holders: health.holders.into_iter().collect(),
        })
    }

    pub(super) fn store_reports(&self) -> Vec<StoreReport> {
        let Some(own) = &self.stores else {
            return Vec::new();
        };
        let servers = BTreeSet::from_iter(stores(&self.shared().committed));
        let report = |server| StoreReport {
            server,
            status: self
                .replicas
                .get(&server)
                .and_then(|it| self.store_status(it)),
            care: own
                .board
                .lock()
                .reports
                .get(&server)
                .map(|it| it.care)
                .unwrap_or_default(),
        };
        servers.into_iter().map(report).collect()
    }
}
