//! Keeps new servers away from hosts that lack the memory for them.

use super::{Directory, HostLoad};
use cmsl_base::identity::HostId;
use cmsl_client::call::directory::{DirectoryReply, ServerSpec};

impl Directory {
    /// Makes placement choose the hosts without room last.
    pub(super) fn avoiding_full_hosts(&self, mut loads: Vec<HostLoad>) -> Vec<HostLoad> {
        let shared = self.shared();
        for load in &mut loads {
            if shared.room.get(&load.id) == Some(&0) {
                load.replicas = usize::MAX;
            }
        }
        loads
    }

    /// Checks that each host has room for its share of the new servers, whose hosts are `sets`.
    pub(super) fn check_room(
        &self,
        spec: &ServerSpec,
        sets: &[Vec<HostId>],
    ) -> Result<(), DirectoryReply> {
        let shared = self.shared();
        let full = shared.hosts.iter().find(|host| {
            let added = sets.iter().filter(|set| set.contains(&host.id)).count() as u64;
            shared.room.get(&host.id).is_some_and(|room| added > *room)
        });
        full.map_or(Ok(()), |host| {
            let (class, name) = (&spec.class, &host.name);
            let why = format!("server {class}: host {name} is short of memory");
            Err(DirectoryReply::Exhausted(why))
        })
    }
}
