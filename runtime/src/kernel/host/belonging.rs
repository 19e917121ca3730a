//! How a host comes to belong to its cluster, and what it says when it does not.

use super::{Effect, Host};
use crate::clock::Time;
use crate::identity::{HostId, JoinState, ServerId};
use crate::message::{Sender, ToPeer};
use crate::wire::{Wire as _, Writer};
use std::time::Duration;

/// A cluster that has not begun after so long says for whom it waits.
const PATIENCE: Duration = Duration::from_secs(2);

/// What was said already.
#[derive(Debug, Default)]
pub(super) struct Told {
    excluded: bool,
    waits: bool,
    name_taken: bool,
    pub(super) removed: bool,
}

impl Host {
    /// The cluster that this host belongs to; 0 if it belongs to none yet.
    #[must_use]
    pub fn cluster(&self) -> u128 {
        self.bootstrap.cluster().unwrap_or(0)
    }

    /// What stands before each message to another host.
    #[must_use]
    pub fn sender(&self) -> Sender {
        Sender {
            cluster: self.cluster(),
            host: self.options.me,
        }
    }

    /// Whether that host is heard, on the connection that there is.
    #[must_use]
    pub fn hears(&self, host: HostId) -> bool {
        self.membership.is_alive(host)
    }

    /// Another host says what it has stored.
    pub(super) fn peer_stands(&mut self, from: HostId, join_state: JoinState) {
        self.told.name_taken = false;
        self.bootstrap.heard(from, join_state);
    }

    /// Another host hears a process that has this host's name.
    pub(super) fn name_is_taken(&mut self, at: HostId, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.told.name_taken, true) {
            effects.push(Effect::Note(format!(
                "{} hears another process with the name of this host, and turns this one away until \
                 that is gone; is it started twice?",
                self.name_of(at)
            )));
        }
    }

    /// Stores what is to be stored next, and says why this host takes no part, if it does not.
    pub(super) fn belong(&mut self, effects: &mut Vec<Effect>) {
        let new = self.options.new_cluster;
        if let Some(join_state) = self.bootstrap.store(|| new) {
            effects.push(Effect::Found(join_state));
        }
        if self.bootstrap.excluded().is_some() && !std::mem::replace(&mut self.told.excluded, true)
        {
            let why = self.absence().unwrap_or_default();
            effects.push(Effect::Note(why));
        }
    }

    /// What was to be stored is durable; a new member starts its replica of the directory.
    pub(super) fn bootstrapped(&mut self, effects: &mut Vec<Effect>) {
        self.bootstrap.stored();
        if self.bootstrap.cluster().is_some() {
            self.opening.insert(ServerId::DIRECTORY);
            effects.push(Effect::Open(ServerId::DIRECTORY));
        }
    }

    /// Says for whom a new cluster waits, if that takes long.
    pub(super) fn note_waiting(&mut self, now: Time, effects: &mut Vec<Effect>) {
        let waits = !self.told.waits && now.since(self.started) > PATIENCE;
        if waits && !self.bootstrap.missing().is_empty() {
            self.told.waits = true;
            effects.push(Effect::Note(self.absence().unwrap_or_default()));
        }
    }

    /// Why this host takes no part in its cluster; none if it does.
    pub(super) fn absence(&self) -> Option<String> {
        if self.told.removed {
            return Some(
                "takes no part: it is no host of its cluster any more. Its data folder can go; \
                 `invite` and `join` make it one again"
                    .to_owned(),
            );
        }
        if let Some(excluded) = self.bootstrap.excluded() {
            let name = self.name_of(self.options.me);
            return Some(format!(
                "takes no part: {excluded}. Put the folder back and start this host again. If it is \
                 lost, `kernel invite {name} --replaces {name}` on another host makes a place for a new \
                 one; the others go on without it"
            ));
        }
        if let Some(why) = self.isolation() {
            return Some(why);
        }
        if self.bootstrap.cluster().is_some() {
            return None;
        }
        let missing = self.bootstrap.missing();
        let names: Vec<&str> = missing.iter().map(|host| self.name_of(*host)).collect();
        Some(if names.is_empty() {
            "begins a new cluster".to_owned()
        } else {
            format!(
                "waits for {}: a new cluster begins when all of its hosts are there",
                names.join(", ")
            )
        })
    }

    pub(super) fn name_of(&self, host: HostId) -> &str {
        self.peers.get(&host).map_or("?", |peer| &peer.name)
    }

    /// What this host says to another to be heard.
    #[must_use]
    pub fn heartbeat(&self) -> Vec<u8> {
        let mut bytes = Writer::new();
        let incarnation = self.options.incarnation;
        let owners = self.owners_here();
        self.sender().write(&mut bytes);
        ToPeer::Heartbeat {
            incarnation,
            owners,
            join_state: self.bootstrap.join_state(),
            program: self.options.fingerprint.to_owned(),
            code: self.program,
            clock: self.clocks.system_time(self.seen.now),
            stop: self.stopping.own,
            short_disk: self.disks.own(),
            at: self.says_where(),
        }
        .write(&mut bytes);
        bytes.into_bytes()
    }
}
