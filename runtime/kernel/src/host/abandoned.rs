//! Finds the calls of an abandoned method that all replicas execute.
//!
//! Such a method logs nothing before it sends a call. Another replica, or this one before a restart, may
//! therefore have made calls that this replica does not know. The called servers know them, so the host
//! asks all hosts for the requests of the method's session.
//!
//! A Byzantine host asks nobody, because it has a replica of every server and trusts only those.

use super::Host;
use crate::effect::Effect;
use crate::replica::Replica;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::message::{CallRange, Search, ToPeer};

impl Host {
    /// Asks the hosts that have not answered a search, and ends the searches that have enough answers.
    /// Called at each heartbeat.
    pub(super) fn tend_searches(&self, effects: &mut Vec<Effect>) {
        let me = self.options.me;
        for replica in self.replicas.awake() {
            let progress = replica.progress();
            let Some((search, answered)) = progress.open_search() else {
                continue;
            };
            let peers = self.peers.keys().copied();
            let silent = Vec::from_iter(peers.filter(|it| *it != me && !answered.contains(it)));
            let asked = silent
                .iter()
                .filter(|it| self.byzantine.is_none() && self.detector.is_alive(**it));
            let message = ToPeer::FindCalls(replica.entry.id, search).sent_by(self.sender());
            let mut is_waiting = false;
            for &to in asked {
                let message = message.clone();
                effects.push(Effect::Tell { to, message });
                is_waiting = true;
            }
            let mut has_own = answered.contains(&me);
            if !has_own && let Some(found) = self.find_calls(search) {
                progress.note_found(search, me, &found);
                has_own = true;
            }
            if is_waiting || !has_own {
                progress.prolong_search();
            } else if self.byzantine.is_some() || self.has_majorities(&silent) {
                progress.end_search(search);
            }
        }
    }

    pub(super) fn answer_search(
        &self,
        to: HostId,
        server: ServerId,
        search: Search,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(found) = self.find_calls(search) {
            let message = ToPeer::FoundCalls(server, search, found).sent_by(self.sender());
            effects.push(Effect::Tell { to, message });
        }
    }

    /// Returns `None` until the host has opened all its replicas.
    fn find_calls(&self, search: Search) -> Option<Vec<CallRange>> {
        let directory = self.replicas.get(&ServerId::DIRECTORY);
        let is_open = directory.is_some_and(Replica::has_read_its_data)
            && self.shared().generation == self.generation
            && self.replicas.opening().is_empty();
        let replicas = self.replicas.values();
        is_open.then(|| {
            replicas
                .flat_map(|it| it.calls_of(search.session))
                .collect()
        })
    }

    /// Whether every server has most of its replicas on other hosts than these. One of those replicas then
    /// knows each call that the server has logged.
    fn has_majorities(&self, silent: &[HostId]) -> bool {
        let shared = self.shared();
        let mut servers = shared.committed.entries();
        servers.all(|server| {
            let missing = server.hosts.iter().filter(|it| silent.contains(it));
            2 * missing.count() < server.hosts.len().max(1)
        })
    }
}
