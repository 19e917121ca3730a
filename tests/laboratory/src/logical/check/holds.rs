//! Holds: a batch of requests is delivered (committed) only when all members hold it, that is, have
//! stored it. A member with a disk acknowledges only batches that are durable. Within an epoch, no
//! counter in a member's acknowledgements decreases.
//!
//! Batches are identified by their random seed rather than their stamp: if a batch is not carried
//! over into a new epoch, its stamp may be reused.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cmsl_conformance::Storage;
use cmsl_runtime::protocol::logical::{Ack, Batch, Epoch, Record, Traffic};
use cmsl_runtime::protocol::{Bytes, ReplicaId, WriteSequence};
use cmsl_runtime::wire::{Reader, Wire};

#[derive(Default)]
pub struct Holds {
    has_disks: bool,
    /// Keyed by epoch and by the sender's position in that epoch.
    sources: BTreeMap<(u64, usize), Source>,
    /// The latest acknowledgement of each member in each epoch.
    acks: BTreeMap<(u64, ReplicaId), Ack>,
    /// `writing` has the batches that are being written to each disk, and `stored` the durable
    /// ones.
    writing: BTreeMap<ReplicaId, VecDeque<(WriteSequence, u64)>>,
    stored: BTreeSet<(ReplicaId, u64)>,
}

/// The data that one member has sent in one epoch.
#[derive(Default)]
struct Source {
    fragments: u64,
    /// The fragments of the next batch that have been sent so far.
    bytes: Vec<u8>,
    batches: Vec<u64>,
}

impl Holds {
    pub(super) fn new(storage: Storage) -> Holds {
        Holds {
            has_disks: storage != Storage::Volatile,
            ..Holds::default()
        }
    }

    pub(super) fn written(
        &mut self,
        replica_id: ReplicaId,
        write_sequence: WriteSequence,
        records: &[Bytes],
    ) {
        for record in records {
            if let Ok(Record::Held(batch) | Record::Cut(batch)) = Reader::new(record).value() {
                self.writing
                    .entry(replica_id)
                    .or_default()
                    .push_back((write_sequence, batch.seed));
            }
        }
    }

    /// Records that a replica's writes up to `write_sequence` are durable.
    pub fn durable(&mut self, replica_id: ReplicaId, write_sequence: WriteSequence) {
        let writing = self.writing.entry(replica_id).or_default();
        while let Some((_, batch)) = writing.pop_front_if(|(written, _)| *written <= write_sequence)
        {
            self.stored.insert((replica_id, batch));
        }
    }

    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        self.writing.remove(&replica_id);
    }

    fn is_unwritten(&self, replica_id: ReplicaId, batch: u64) -> bool {
        self.has_disks && !self.stored.contains(&(replica_id, batch))
    }

    pub(super) fn sent(
        &mut self,
        from: ReplicaId,
        epoch: u64,
        traffic: Traffic,
    ) -> Result<(), String> {
        match traffic {
            Traffic::Data(fragment) => {
                let source = self.sources.entry((epoch, fragment.source)).or_default();
                if fragment.number > source.fragments {
                    source.fragments = fragment.number;
                    source.bytes.extend_from_slice(&fragment.bytes);
                    if fragment.is_last {
                        let batch = Batch::from_bytes(&std::mem::take(&mut source.bytes));
                        source
                            .batches
                            .push(batch.map_err(|error| error.to_string())?.seed);
                    }
                }
                Ok(())
            }
            Traffic::Ack { ack, .. } => self.acknowledged(from, epoch, ack),
            Traffic::Nak(_) => Ok(()),
        }
    }

    fn acknowledged(&mut self, from: ReplicaId, epoch: u64, ack: Ack) -> Result<(), String> {
        fn numbers(ack: &Ack) -> impl Iterator<Item = &u64> {
            ack.holds.iter().chain(&ack.asked).chain([&ack.sent])
        }
        match self.acks.get(&(epoch, from)) {
            Some(before) if *before == ack => return Ok(()),
            Some(before)
                if numbers(before)
                    .zip(numbers(&ack))
                    .any(|(old, new)| old > new) =>
            {
                return Err(format!(
                    "replica {from} went back from {before:?} to {ack:?}"
                ));
            }
            _ => {}
        }
        for (place, count) in ack.holds.iter().enumerate() {
            let source = self.sources.get(&(epoch, place));
            let last =
                source.and_then(|source| source.batches.get((*count as usize).checked_sub(1)?));
            if last.is_some_and(|batch| self.is_unwritten(from, *batch)) {
                return Err(format!(
                    "replica {from} sent {ack:?} before the batches were durable"
                ));
            }
        }
        self.acks.insert((epoch, from), ack);
        Ok(())
    }

    /// Checks the first delivery of a batch by any replica. The batch belongs to `epoch` or to its
    /// cut.
    pub(super) fn delivered(
        &self,
        replica_id: ReplicaId,
        epoch: &Epoch,
        batch: &Batch,
    ) -> Result<(), String> {
        let sent = epoch.place(batch.stamp.replica_id).and_then(|place| {
            let batches = &self.sources.get(&(epoch.number, place))?.batches;
            Some((
                place,
                batches.iter().rposition(|seed| *seed == batch.seed)? as u64,
            ))
        });
        let lacks = |member: &ReplicaId| {
            let ack = self.acks.get(&(epoch.number, *member));
            let has_said =
                |(place, before): (usize, u64)| ack.is_some_and(|ack| ack.holds[place] > before);
            !sent.is_none_or(has_said) || self.is_unwritten(*member, batch.seed)
        };
        match epoch.replica_ids().find(lacks) {
            Some(member) => Err(format!(
                "replica {replica_id} delivered {}, which member {member} does not hold",
                batch.stamp
            )),
            None => Ok(()),
        }
    }
}
