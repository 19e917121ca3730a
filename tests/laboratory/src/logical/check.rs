//! The checkers for one server under `protocol logical`. They observe what its replicas send, write
//! and deliver, and what the directory decides.

mod deliveries;
mod epochs;
mod holds;

use std::collections::BTreeMap;

use cmsl_conformance::Storage;
use cmsl_runtime::protocol::logical::{Epoch, Group, Logical, Message};
use cmsl_runtime::protocol::{Output, PACKET_BYTES_MAX, Protocol, ReplicaId};

use crate::Violation;
use deliveries::Deliveries;
use epochs::Epochs;
use holds::Holds;

pub(super) struct Checkers {
    /// The first violation found.
    pub violation: Option<Violation>,
    pub holds: Holds,
    deliveries: Deliveries,
    epochs: Epochs,
    storage: Storage,
    /// For each replica that has lost data, the number of the latest epoch at that time.
    losses: BTreeMap<ReplicaId, u64>,
}

impl Checkers {
    pub(super) fn new(group: &Group, storage: Storage) -> Checkers {
        Checkers {
            violation: None,
            holds: Holds::new(storage),
            deliveries: Deliveries::default(),
            epochs: Epochs::new(group),
            storage,
            losses: BTreeMap::new(),
        }
    }

    /// Records a failed check, unless a violation is already recorded.
    fn judge(&mut self, property: &'static str, verdict: Result<(), String>) {
        if let Err(what) = verdict {
            self.violation.get_or_insert(Violation { property, what });
        }
    }

    /// Returns the latest version of the group that any kernel has received from the directory.
    pub(super) fn group(&self) -> &Group {
        self.epochs.group()
    }

    /// Checks a version of the group that a kernel has received from the directory.
    pub(super) fn decided(&mut self, group: &Group) {
        if group.version() == self.group().version() && group != self.group() {
            let what = format!("{group:?} has the same version as {:?}", self.group());
            self.judge("epochs", Err(what));
        }
        if group.version() <= self.group().version() {
            return;
        }
        let verdict = self.epochs.decided(group);
        self.judge("epochs", verdict);
        let keeper = self.keepers(&group.active).next();
        if let Some(member) = keeper.filter(|_| group.is_lost()) {
            let what = format!("the state was declared lost, but replica {member} still has it");
            self.judge("epochs", Err(what));
        }
    }

    /// Returns the members of an epoch that have lost no data of that epoch.
    fn keepers(&self, epoch: &Epoch) -> impl Iterator<Item = ReplicaId> {
        let keeps = |member: &ReplicaId| self.losses.get(member) < Some(&epoch.number);
        epoch.replica_ids().filter(keeps)
    }

    /// Whether the state survives if this replica loses all its data. Both the active and the latest
    /// epoch need another member that has kept its data.
    pub(super) fn may_lose_data(&self, replica_id: ReplicaId) -> bool {
        let survives = |epoch| self.keepers(epoch).any(|other| other != replica_id);
        survives(&self.group().active) && survives(self.group().latest())
    }

    /// Records that a replica has lost its data.
    pub(super) fn lost_data(&mut self, replica_id: ReplicaId) {
        self.losses.insert(replica_id, self.group().latest().number);
    }

    /// Records that a replica has closed or crashed.
    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        if self.storage == Storage::Volatile {
            self.lost_data(replica_id);
        }
        self.deliveries.closed(replica_id);
        self.holds.closed(replica_id);
        self.epochs.closed(replica_id);
    }

    /// Checks the outputs of one step of a replica, and the batches that it delivered in that step.
    pub(super) fn stepped(
        &mut self,
        (replica_id, build): (ReplicaId, u64),
        logical: &Logical,
        out: &[Output],
    ) {
        for output in out {
            match output {
                Output::Send { message, .. } => self.sent(replica_id, message),
                Output::Multicast { packets, .. } => {
                    for packet in packets {
                        if packet.len() > PACKET_BYTES_MAX {
                            self.judge(
                                "encoding",
                                Err(format!(
                                    "a packet of {} bytes exceeds the limit",
                                    packet.len()
                                )),
                            );
                        }
                        self.sent(replica_id, packet);
                    }
                }
                Output::Persist {
                    write_sequence,
                    records,
                } => self.holds.written(replica_id, *write_sequence, records),
                _ => {}
            }
        }
        for (number, batch) in self.deliveries.news(replica_id, logical) {
            let is_first = number > self.deliveries.last();
            let verdict = self.deliveries.delivered(replica_id, number, &batch);
            self.judge("one history", verdict);
            if is_first {
                match self.epochs.active(logical.status().round) {
                    Ok(epoch) => {
                        self.judge("holds", self.holds.delivered(replica_id, epoch, &batch))
                    }
                    Err(what) => self.judge("epochs", Err(what)),
                }
            }
        }
        for output in out {
            if let Output::Committed { log_index } = output {
                self.judge("one history", self.deliveries.executed(*log_index, build));
            }
        }
    }

    fn sent(&mut self, from: ReplicaId, bytes: &[u8]) {
        let messages = match Message::all(bytes) {
            Ok(messages) => messages,
            Err(error) => return self.judge("encoding", Err(error.to_string())),
        };
        for message in messages {
            let verdict = self.epochs.sent(from, &message);
            self.judge("epochs", verdict);
            if let Message::InEpoch(epoch, traffic) = message {
                let verdict = self.holds.sent(from, epoch, traffic);
                self.judge("holds", verdict);
            }
        }
    }
}
