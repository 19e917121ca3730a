//! The checkers for `protocol logical`, combined with those that apply to every protocol. They
//! observe what replicas send, write and deliver, and what the directory decides.

mod deliveries;
mod epochs;
mod holds;

use cmsl_runtime::protocol::PACKET_BYTES_MAX;
use cmsl_runtime::protocol::multicast::{Group, Logical, Message, Storage};
use cmsl_runtime::protocol::{Output, Protocol, ReplicaId};

use crate::check::{self, Property};
use crate::payout::NestedCall;
use crate::{History, Observation, Violation};
use deliveries::Deliveries;
use epochs::Epochs;
use holds::Holds;

pub(super) struct Checkers {
    /// The first violation found.
    pub violation: Option<Violation>,
    pub history: History,
    pub deliveries: Deliveries,
    pub holds: Holds,
    epochs: Epochs,
    properties: Vec<Box<dyn Property>>,
}

impl Checkers {
    pub(super) fn new(group: &Group, storage: Storage) -> Checkers {
        Checkers {
            violation: None,
            history: History::default(),
            deliveries: Deliveries::default(),
            holds: Holds::new(storage),
            epochs: Epochs::new(group),
            properties: check::of_any_protocol(),
        }
    }

    /// Records a failed check, unless a violation is already recorded.
    pub(super) fn judge(&mut self, property: &'static str, verdict: Result<(), String>) {
        if let Err(what) = verdict {
            self.violation.get_or_insert(Violation { property, what });
        }
    }

    pub(super) fn observe(&mut self, observation: &Observation<'_>) {
        check::observe(
            &mut self.properties,
            &self.history,
            observation,
            &mut self.violation,
        );
    }

    /// Checks a change that the directory made to the group.
    pub(super) fn decided(&mut self, group: &Group) {
        let verdict = self.epochs.decided(group);
        self.judge("epochs", verdict);
    }

    /// Records that a replica has closed or crashed.
    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        self.deliveries.closed(replica_id);
        self.holds.closed(replica_id);
        self.epochs.closed(replica_id);
    }

    /// Records a nested call, and checks that a retry has the same arguments as the original.
    pub(super) fn record_nested_call(&mut self, post: NestedCall) {
        let (known, _) = *self
            .history
            .nested_calls
            .entry(post.id)
            .or_insert((post, 0));
        if known != post {
            self.judge(
                "nested calls",
                Err(format!("{known:?} was retried as {post:?}")),
            );
        }
    }

    /// Checks the outputs of one step of a replica, and the batches that it delivered in that step.
    pub(super) fn stepped(&mut self, replica_id: ReplicaId, logical: &Logical, out: &[Output]) {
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
