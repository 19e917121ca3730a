//! The steps with which a script other than the suite's own sets up its cluster and its clients.

use super::servers::named;
use super::{OFFICE, Operator, Step, Storage};
use crate::clients::{Habit, JOURNAL, Workload};
use crate::history::Outcome;
use cmsl_runtime::identity::{HostId, ServerId};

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
    pub fn start_clients(&self, count: u64, workload: Workload) {
        self.clients.board().workload = workload;
        for _ in 0..count {
            self.clients
                .start(&self.cluster, OFFICE, Habit::Durable, Vec::new());
        }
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
