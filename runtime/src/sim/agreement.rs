//! Checks that the replicas of each server agree.

use super::Simulation;
use crate::identity::{HostId, ServerId};
use crate::kernel::host::Host;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time that a replica gets to catch up after a fault.
const CATCHING_UP: Duration = Duration::from_secs(5);

impl Simulation {
    /// Checks that replicas at the same log index have the same state, across all checks of the
    /// run. With `in_the_end`, also checks that all replicas have reached the same index, provided
    /// that they have had time to catch up since the last fault.
    pub(super) fn check_agreement(&mut self, in_the_end: bool) -> Result<(), String> {
        let quiet = self.shared.inner().now.since(self.mended);
        let in_the_end = in_the_end && self.failing.is_empty() && quiet >= CATCHING_UP;
        let mut last: BTreeMap<ServerId, (HostId, u64)> = BTreeMap::new();
        for (host, machine) in self.hosts.iter_mut().zip((0..).map(HostId)) {
            let Some(status) = host.core.as_mut().map(Host::status) else {
                continue;
            };
            for replica in &status.replicas {
                let (server, committed) = (replica.server, replica.issued);
                let other = last.entry(server).or_insert((machine, committed));
                if in_the_end && other.1 != committed {
                    return Err(format!(
                        "agreement: {server} has committed {} commands on host{} but {committed} \
                         on host{}",
                        other.1,
                        other.0.0 + 1,
                        machine.0 + 1
                    ));
                }
                let Some(hash) = replica.state_hash else {
                    continue;
                };
                let (other, known) = self
                    .seen
                    .entry((server, committed, status.program.clone()))
                    .or_insert((machine, hash));
                if *known != hash {
                    return Err(format!(
                        "agreement: after command {committed}, the state of {server} differs \
                         between host{} and host{}",
                        other.0 + 1,
                        machine.0 + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
