//! A host's membership in its cluster: driving the bootstrap, building heartbeats, and reporting
//! why the host is excluded.

use super::{Host, Stranger};
use crate::effect::Effect;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, JoinState, ServerId};
use cmsl_client::message::{Heartbeat, Sender, ToPeer};
use std::time::Duration;

/// Delay before an unfinished bootstrap logs the hosts that it is waiting for.
const PATIENCE: Duration = Duration::from_secs(2);

/// The conditions that have already been logged.
#[derive(Debug, Default)]
pub(super) struct Logged {
    excluded: bool,
    waits: bool,
    name_taken: bool,
    pub(super) removed: bool,
}

impl Host {
    /// Returns the id of this host's cluster, or 0 if it is not a member yet.
    #[must_use]
    pub fn cluster(&self) -> u128 {
        self.bootstrap.cluster().unwrap_or(0)
    }

    /// Returns the header that precedes every message to another host.
    #[must_use]
    pub fn sender(&self) -> Sender {
        Sender {
            cluster: self.cluster(),
            host: self.options.me,
        }
    }

    /// Whether `host` is reachable over its current connection.
    #[must_use]
    pub fn hears(&self, host: HostId) -> bool {
        self.detector.is_alive(host)
    }

    /// Records another host's *join state*: whether that host is new, bootstrapping or a member of
    /// a cluster, according to its data folder.
    pub(super) fn on_peer_join_state(&mut self, from: HostId, join_state: JoinState) {
        self.told.name_taken = false;
        self.bootstrap.heard(from, join_state);
    }

    /// Logs, once, that host `at` is already connected to another process with this host's name.
    pub(super) fn name_is_taken(&mut self, at: HostId, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.told.name_taken, true) {
            effects.push(Effect::Note(format!(
                "host {} is connected to another process with the name of this host, and rejects \
                 this one until that process is gone; check whether this host was started twice",
                self.name_of(at)
            )));
        }
    }

    /// Requests the next bootstrap write, if any, and logs once if this host is excluded.
    pub(super) fn advance_bootstrap(&mut self, effects: &mut Vec<Effect>) {
        let new = self.options.new_cluster;
        if let Some(join_state) = self.bootstrap.store(|| new) {
            effects.push(Effect::StoreJoinState(join_state));
        }
        if self.bootstrap.excluded().is_some() && !std::mem::replace(&mut self.told.excluded, true)
        {
            let why = self.absence().unwrap_or_default();
            effects.push(Effect::Note(why));
        }
    }

    /// Handles a durable bootstrap write. A new member opens its replica of the directory.
    pub(super) fn bootstrapped(&mut self, effects: &mut Vec<Effect>) {
        self.bootstrap.stored();
        if self.bootstrap.cluster().is_some() {
            self.replicas.begin_opening(ServerId::DIRECTORY);
            effects.push(Effect::Open(ServerId::DIRECTORY));
        }
    }

    /// Logs, once, the hosts that a slow bootstrap is waiting for.
    pub(super) fn note_waiting(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let waits = !self.told.waits && now.since(self.started) > PATIENCE;
        if waits && !self.bootstrap.missing().is_empty() {
            self.told.waits = true;
            effects.push(Effect::Note(self.absence().unwrap_or_default()));
        }
    }

    /// Returns why this host is not participating in its cluster, or `None` if it is. The text has
    /// no subject, because the log and `status` print it after the host's name.
    pub(super) fn absence(&self) -> Option<String> {
        if self.told.removed {
            return Some(
                "takes no part: it was removed from its cluster. Its data folder can be deleted; \
                 to add the host again, use `invite` and `join`"
                    .to_owned(),
            );
        }
        if let Some(excluded) = self.bootstrap.excluded() {
            let name = self.name_of(self.options.me);
            return Some(format!(
                "takes no part: {excluded}. Restore the original folder and restart this host. If \
                 the folder is lost, run `kernel invite {name} --replaces {name}` on another host \
                 to invite a replacement; the other hosts continue without this one"
            ));
        }
        if let Some(why) = self.isolation() {
            return Some(why);
        }
        if self.bootstrap.cluster().is_some() {
            let is_new =
                self.byzantine.is_none() && self.stranger(self.options.me) == Stranger::New;
            let why = "is waiting for the directory to confirm that it is a member";
            return is_new.then(|| why.to_owned());
        }
        let missing = self.bootstrap.missing();
        let names: Vec<&str> = missing.iter().map(|host| self.name_of(*host)).collect();
        Some(if names.is_empty() {
            "is bootstrapping a new cluster".to_owned()
        } else {
            format!(
                "is waiting for {}: a new cluster starts only when all of its hosts are up",
                names.join(", ")
            )
        })
    }

    /// Whether this host was told that it is removed, or cannot reach any other.
    #[must_use]
    pub fn is_detached(&self) -> bool {
        let mut others = self
            .peers
            .keys()
            .filter(|host| **host != self.options.me)
            .peekable();
        self.told.removed || (others.peek().is_some() && !others.any(|host| self.hears(*host)))
    }

    pub(super) fn name_of(&self, host: HostId) -> &str {
        self.peers.get(&host).map_or("?", |peer| &peer.name)
    }

    /// Encodes this host's heartbeat message.
    #[must_use]
    pub fn heartbeat(&self) -> Vec<u8> {
        let heartbeat = Heartbeat {
            incarnation: self.options.incarnation,
            owners: self.owners_here(),
            join_state: self.bootstrap.join_state(),
            program: self.options.fingerprint.to_owned(),
            code: self.program,
            clock: self.time.clocks.report(self.seen.now),
            stop: self.stopping.own,
            short_disk: self.disks.own(),
            at: self.announced_address(),
            versions: self.versions(),
            leads: self
                .takes_part_in_balancing()
                .then(|| self.balancing.leads()),
        };
        ToPeer::Heartbeat(heartbeat).sent_by(self.sender())
    }
}
