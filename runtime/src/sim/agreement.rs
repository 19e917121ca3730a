//! Checks that the replicas of each server agree.

use super::Simulation;
use crate::identity::{HostId, ServerId};
use std::collections::BTreeMap;

impl Simulation {
    /// Checks that replicas at the same log index have the same state, across all checks of the
    /// run. With `in_the_end`, also checks that all replicas have reached the same index.
    pub(super) fn check_agreement(&mut self, in_the_end: bool) -> Result<(), String> {
        let mut last: BTreeMap<ServerId, (HostId, u64)> = BTreeMap::new();
        let statuses = self.statuses();
        for status in &statuses {
            for replica in &status.replicas {
                let (server, committed) = (replica.server, replica.issued);
                let other = last.entry(server).or_insert((status.me, committed));
                if in_the_end && other.1 != committed {
                    return Err(format!(
                        "agreement: {server} has committed {} commands on host{} but {committed} \
                         on host{}",
                        other.1,
                        other.0.0 + 1,
                        status.me.0 + 1
                    ));
                }
                let Some(hash) = replica.state_hash else {
                    continue;
                };
                let (other, known) = self
                    .seen
                    .entry((server, committed))
                    .or_insert((status.me, hash));
                if *known != hash {
                    return Err(format!(
                        "agreement: after command {committed}, the state of {server} differs \
                         between host{} and host{}",
                        other.0 + 1,
                        status.me.0 + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
