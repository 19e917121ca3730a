//! Keeps replicas from moving to hosts that lack the memory for them.

use super::REPLICA_BYTES;
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::message::Capacity;
use std::collections::BTreeSet;

/// The memory that the hosts have left once the pending moves are complete.
#[derive(Debug, Default)]
pub(crate) struct Room {
    free: SortedMap<HostId, u64>,
    /// The hosts whose first report is still expected.
    awaited: BTreeSet<HostId>,
    /// The memory that a replica of each large server needs.
    needs: SortedMap<ServerId, u64>,
}

impl Room {
    pub fn unlimited() -> &'static Self {
        static UNLIMITED: Room = Room {
            free: SortedMap::new(),
            awaited: BTreeSet::new(),
            needs: SortedMap::new(),
        };
        &UNLIMITED
    }

    /// A host without a report is taken to have `unreported` bytes.
    pub fn new(
        hosts: &[(HostId, Option<&Capacity>)],
        unreported: u64,
        catalogue: &Catalogue,
    ) -> Self {
        let (mut room, mut holders) = (Self::default(), SortedMap::<_, Vec<HostId>>::new());
        for (host, capacity) in hosts {
            room.free
                .insert(*host, capacity.map_or(unreported, |it| it.room_bytes));
            room.awaited.extend(capacity.is_none().then_some(*host));
            for (server, bytes) in capacity.iter().flat_map(|it| &it.needs) {
                let need = room.needs.entry(*server).or_default();
                *need = (*need).max(*bytes);
                holders.entry(*server).or_default().push(*host);
            }
        }
        for (server, holders) in holders {
            if let Some(entry) = catalogue.entry(server) {
                room.take(
                    server,
                    &entry.policy().moving_hosts(entry, catalogue),
                    &holders,
                );
            }
        }
        room
    }

    /// Whether a host can take a replica that has to move.
    pub fn fits(&self, server: ServerId, host: HostId) -> bool {
        self.free
            .get(&host)
            .is_none_or(|free| *free >= self.need(server))
    }

    /// Like `fits`, but gives a host that has not reported yet the benefit of the doubt.
    pub fn may_fit(&self, server: ServerId, host: HostId) -> bool {
        self.awaited.contains(&host) || self.fits(server, host)
    }

    /// Whether a host can take a replica, and keep the reserve that this replica calls for.
    pub fn fits_easily(&self, server: ServerId, host: HostId) -> bool {
        self.free
            .get(&host)
            .is_none_or(|free| free / 3 >= self.need(server))
    }

    /// Accounts for a move that is about to be requested.
    pub fn plan(&mut self, entry: &Entry, call: &DirectoryCall) {
        if let DirectoryCall::Move { hosts, .. } | DirectoryCall::Place(_, hosts) = call {
            self.take(entry.id, hosts, &entry.hosts);
        }
    }

    fn need(&self, server: ServerId) -> u64 {
        self.needs
            .get(&server)
            .copied()
            .unwrap_or(3 * REPLICA_BYTES)
    }

    fn take(&mut self, server: ServerId, hosts: &[HostId], except: &[HostId]) {
        let need = self.need(server);
        for host in hosts.iter().filter(|it| !except.contains(it)) {
            self.free
                .entry(*host)
                .and_modify(|it| *it = it.saturating_sub(need));
        }
    }
}
