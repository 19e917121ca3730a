//! The simulated directory, and the hosts' failure detection.
//!
//! The directory decides instantly, but proposals and updates travel over the network. A host may
//! therefore have a stale entry, and opens or closes its replica according to that entry.

use std::collections::BTreeSet;
use std::time::Duration;

use cmsl_runtime::protocol::multicast::{Epoch, Group, Member, Proposal, Storage};
use cmsl_runtime::protocol::{Input, ReplicaId};
use cmsl_runtime::wire::Wire;

use super::{Cluster, Event, Local, replica_id};
use crate::Unsynced;

/// Hosts probe each other every `PROBE`, and suspect a host that has been silent for `SILENCE`.
const PROBE: Duration = Duration::from_millis(50);
const SILENCE: Duration = Duration::from_millis(250);

/// The directory's entry for the server: its group and its target membership.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub group: Group,
    pub wanted: BTreeSet<ReplicaId>,
}

impl Entry {
    /// Returns the initial entry, whose members are the first `members` hosts in their first
    /// incarnation.
    pub(super) fn first(members: usize) -> Entry {
        let replica_ids = (0..members).map(replica_id);
        let member = |replica_id| Member {
            replica_id,
            incarnation: 1,
        };
        Entry {
            group: Group::new(replica_ids.clone().map(member).collect()),
            wanted: replica_ids.collect(),
        }
    }
}

impl Cluster {
    /// Returns the group according to the directory's latest entry.
    #[must_use]
    pub fn group(&self) -> &Group {
        &self.entry().group
    }

    pub(super) fn entry(&self) -> &Entry {
        self.directory
            .last()
            .expect("the directory has an initial entry")
    }

    /// Sets the target membership.
    pub fn want(&mut self, hosts: &[usize]) {
        self.note(format_args!("target membership is {hosts:?}"));
        self.publish(Entry {
            group: self.group().clone(),
            wanted: hosts.iter().copied().map(replica_id).collect(),
        });
    }

    pub(super) fn decide(&mut self, proposal: &Proposal) {
        let Some(group) = self.group().after(proposal) else {
            return;
        };
        let epoch = group.latest();
        let hosts: Vec<u16> = epoch.replica_ids().map(|replica_id| replica_id.0).collect();
        let stage = if group.next.is_some() {
            "epochs begun"
        } else {
            "epochs made active"
        };
        self.note(format_args!(
            "{stage}: {} with members {hosts:?}",
            epoch.number
        ));
        self.counters.count(stage, 1);
        self.checkers.decided(&group);
        let keeps = |member: &ReplicaId| {
            self.hosts[usize::from(member.0)].data_lost_in_epoch < group.active.number
        };
        if let Some(member) = group
            .active
            .replica_ids()
            .find(keeps)
            .filter(|_| group.is_lost())
        {
            let what = format!("the state was declared lost, but replica {member} still has it");
            self.checkers.judge("epochs", Err(what));
        }
        let wanted = self.entry().wanted.clone();
        self.publish(Entry { group, wanted });
    }

    fn publish(&mut self, entry: Entry) {
        self.directory.push(entry);
        (0..self.hosts.len()).for_each(|index| self.inform(index));
    }

    /// Sends a host a randomly chosen entry that is newer than its current one, if any exists.
    fn inform(&mut self, index: usize) {
        let latest = self.directory.len() - 1;
        let behind = latest - self.hosts[index].known;
        if behind > 0 {
            let entry = Local::Entry(latest - self.random.below(behind as u64) as usize);
            self.send(self.hosts.len(), index, &Event::At(index, entry));
        }
    }

    /// Opens, updates or closes a host's replica to match the host's directory entry.
    pub(super) fn reconcile(&mut self, index: usize) {
        let host = &self.hosts[index];
        let Entry { group, wanted } = self.directory[host.known].clone();
        let me = replica_id(index);
        let is_open = host.replica.protocol.is_some();
        if wanted.contains(&me) || group.replica_ids().any(|member| member == me) {
            if !is_open {
                self.open(index, &group);
            }
            self.drive(
                index,
                Input::Members {
                    replica_ids: wanted,
                },
            );
            self.drive(index, Input::Directory(&group.to_bytes()));
        } else if is_open && self.may_stop(index) {
            self.count("replicas closed", index);
            self.close(index, Unsynced::Kept);
        }
    }

    /// Whether the state survives if this host loses all its data. Both the active and the latest
    /// epoch need another member that has lost no data of that epoch.
    pub(super) fn may_lose_data(&self, index: usize) -> bool {
        let survives = |epoch: &Epoch| {
            let mut members = epoch
                .replica_ids()
                .map(|replica_id| usize::from(replica_id.0));
            members
                .any(|other| other != index && self.hosts[other].data_lost_in_epoch < epoch.number)
        };
        survives(&self.group().active) && survives(self.group().latest())
    }

    /// Whether the state survives if this host's replica stops.
    pub(super) fn may_stop(&self, index: usize) -> bool {
        self.setup.storage != Storage::Volatile || self.may_lose_data(index)
    }

    pub(super) fn probe(&mut self, index: usize) {
        let (now, next) = (self.now, Local::Probe(self.hosts[index].incarnation));
        self.events.push(now + PROBE, Event::At(index, next));
        for other in 0..self.hosts.len() {
            if self.network.is_intact(index, other) {
                self.hosts[other].heard[index] = now;
            }
        }
        self.inform(index);
        self.tell_reachable(index);
        self.stop_if_idle(index);
    }

    /// Makes host `index` suspect host `other` for the given time, even if `other` is reachable.
    pub fn suspect(&mut self, index: usize, other: usize, time: Duration) {
        self.hosts[index].suspects_until[other] = self.now + time;
        if self.hosts[index].paused_until <= self.now {
            self.tell_reachable(index);
        }
    }

    pub(super) fn tell_reachable(&mut self, index: usize) {
        let (host, now) = (&mut self.hosts[index], self.now);
        let is_alive = |other: &usize| {
            now.since(host.heard[*other]) <= SILENCE && host.suspects_until[*other] <= now
        };
        let replica_ids: BTreeSet<ReplicaId> = (0..self.setup.hosts)
            .filter(is_alive)
            .map(replica_id)
            .collect();
        if host.reachable.as_ref() != Some(&replica_ids) {
            host.reachable = Some(replica_ids.clone());
            self.drive(index, Input::Reachable { replica_ids });
        }
    }
}
