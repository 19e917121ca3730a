//! A host that stops in order: others take over what it leads, and then its replicas end.

use super::{Effect, Host};
use crate::clock::Time;
use crate::identity::ServerId;

impl Host {
    pub(super) fn hand_over(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), String> {
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        servers.into_iter().try_for_each(|server| {
            self.with_replica(server, now, effects, |replica, around| {
                replica.hand_over(around)
            })
        })
    }

    /// Whether it leads any server, or the directory.
    #[must_use]
    pub fn leads_any(&self) -> bool {
        self.replicas.keys().any(|server| self.leads(*server))
    }

    /// Ends all replicas, and the methods that wait in them. Nobody is told: to all others this is
    /// a crash. No event may follow.
    pub fn end(&mut self) {
        for replica in std::mem::take(&mut self.replicas).into_values() {
            replica.end(&mut Vec::new());
        }
    }
}
