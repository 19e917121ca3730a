//! The steps with which a script other than the suite's own sets up its cluster and its clients.

use super::servers::named;
use super::{OFFICE, Operator, SECOND, Step, Storage};
use crate::clients::{Habit, JOURNAL, RELAY, Request, Workload};
use crate::history::Outcome;
use crate::versions::Version;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::sim::Kind;

impl Operator {
    /// Starts hosts on the first `hosts` machines, and creates the journal and the relay. Each host's
    /// id is the number of its machine. Returns the id of the journal.
    pub fn set_up(&mut self, hosts: u16, replicas: u32, storage: Storage) -> Step<ServerId> {
        self.members = (0..hosts).map(HostId).collect();
        for machine in &self.members {
            self.cluster.start_with_peers(*machine, hosts);
        }
        self.await_health()?;
        self.replicas = Some(replicas);
        self.create_servers(storage)?;
        let status = self.cluster.status();
        let journal = named(&status, JOURNAL).map(|view| view.about.server);
        journal.ok_or_else(|| "the journal is missing".to_owned().into())
    }

    /// Starts clients that call the journal and the relay until [`Operator::finish`].
    pub fn start_clients(&mut self, count: u64, workload: Workload) {
        self.clients.board().workload = workload;
        let start = |_| {
            self.clients
                .start(&self.cluster, OFFICE, Habit::Durable, Vec::new())
        };
        self.old_clients = (0..count).map(start).collect();
    }

    /// Checks that each of these clients can still change the journal and the relay.
    pub fn expect_answers(&self) -> Step {
        for client in &self.old_clients {
            let requests = [
                Request::Append(JOURNAL.to_owned()),
                Request::Forward(RELAY.to_owned()),
            ];
            self.clients
                .board()
                .requests
                .insert(*client, requests.into());
        }
        let mut clients = self.old_clients.iter();
        clients.try_for_each(|client| self.await_client(*client, "an old client"))
    }

    /// Sends SIGTERM to a host without waiting for its exit. It restarts with the second version.
    pub fn stop_and_upgrade(&mut self, machine: HostId) {
        self.cluster.install(machine, Version::Second.program());
        self.inject(machine, Kind::Stop, SECOND);
    }

    /// Returns the number of calls that have been answered so far.
    #[must_use]
    pub fn answered(&self) -> usize {
        let board = self.clients.board();
        let operations = board.history.operations.iter();
        operations
            .filter(|it| matches!(it.outcome, Outcome::Answered(_)))
            .count()
    }
}
