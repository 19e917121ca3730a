//! Atomic blocks in the status.

use super::{Availability, ClusterStatus, Health, ServerView};

impl ClusterStatus {
    /// Returns the health of a server's most advanced replica, for its counts of blocks.
    #[must_use]
    pub fn block_health(&self, view: &ServerView) -> Health {
        let latest = view.replicas.iter().max_by_key(|(_, it)| it.issued);
        let health = latest.and_then(|(host, _)| self.health(*host, view.about.server));
        health.cloned().unwrap_or_default()
    }

    /// Whether a server serves nobody, because an operator has decided its blocks without it.
    #[must_use]
    pub fn is_fenced(&self, view: &ServerView) -> bool {
        let knows = |host| (self.health(host, view.about.server)).is_some_and(|it| it.is_fenced);
        self.byzantine.is_none()
            && view.availability == Availability::Unavailable
            && self.answered.iter().any(|(host, _)| knows(*host))
    }

    /// Whether a server has a leader and a quorum, even if it is fenced.
    #[must_use]
    pub fn is_running(&self, view: &ServerView) -> bool {
        view.availability == Availability::Available
            || (self.is_fenced(view) && view.leader.is_some())
    }

    /// Describes the locks of a server that their homes do not release.
    #[must_use]
    pub fn overdue_locks(&self, view: &ServerView) -> Vec<String> {
        let homes = self.block_health(view).overdue_homes.into_iter();
        Vec::from_iter(homes.map(|home| {
            let why = match self.server(home) {
                None => "no longer exists; see `kernel decide`",
                Some(it) if self.is_fenced(it) => "is fenced; see `kernel decide`",
                Some(it) if it.availability == Availability::Unavailable => {
                    "is unavailable; if it is lost for good, see `kernel decide`"
                }
                Some(it) if self.block_health(it).open_blocks == 0 => {
                    "does not know them; see `kernel decide`"
                }
                Some(_) if view.availability == Availability::Unavailable => {
                    "finishes them when this server is available"
                }
                Some(_) => "has yet to finish them; if this lasts, see `kernel decide`",
            };
            format!("atomic blocks hold locks, and their home, {home}, {why}")
        }))
    }
}
