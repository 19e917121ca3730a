//! Checks that corrupted or truncated messages and records never trigger an assertion.

use super::at;
use crate::logical::{Config, Group, Logical, Member, Message, Proposal, Storage};
use crate::{
    Bytes, Input, MayServe, Output, Protocol, Recovered, ReplicaId, Request, RequestId, Settings,
};
use cmsl_base::wire::Wire;
use std::collections::{BTreeSet, VecDeque};

pub(super) fn config(replica_id: u16) -> Config {
    let member = |replica_id| Member {
        replica_id: ReplicaId(replica_id),
        incarnation: 1,
    };
    Config {
        me: member(replica_id),
        group: Group::new(vec![member(0), member(1)]),
        build: 7,
        storage: Storage::Whole,
        is_timed: false,
        receive_packets: 100,
        settings: Settings::default(),
    }
}

fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..bytes.len()).flat_map(move |place| {
        let changed = [1, 2, 0x80, 0xff].map(|bits| {
            let mut changed = bytes.to_vec();
            changed[place] ^= bits;
            changed
        });
        changed.into_iter().chain([bytes[..place].to_vec()])
    })
}

/// Two members and a spare that joins them.
struct Three {
    replica_ids: [Logical; 3],
    group: Group,
    outputs: VecDeque<(u16, Output)>,
    millis: u64,
    /// Tags of the message kinds that have been corrupted so far.
    tags: BTreeSet<u8>,
    records: [Vec<Bytes>; 3],
}

impl Three {
    fn of(replica_ids: [Logical; 3]) -> Self {
        Self {
            replica_ids,
            group: config(0).group,
            outputs: VecDeque::new(),
            millis: 0,
            tags: BTreeSet::new(),
            records: Default::default(),
        }
    }

    fn step(&mut self, replica_id: u16, input: Input<'_>) {
        let mut out = Vec::new();
        self.replica_ids[usize::from(replica_id)].step(input, at(self.millis), &mut out);
        self.outputs
            .extend(out.into_iter().map(|output| (replica_id, output)));
    }

    fn arrive(&mut self, from: u16, to: ReplicaId, message: &[u8]) {
        let again: Vec<u8> = Message::all(message)
            .unwrap()
            .iter()
            .flat_map(Wire::to_bytes)
            .collect();
        assert_eq!(again, message);
        self.tags.insert(message[0]);
        let from = ReplicaId(from);
        for message in damaged(message) {
            let mut copy = self.replica_ids[usize::from(to.0)].clone();
            copy.step(
                Input::Message {
                    from,
                    message: &message,
                },
                at(self.millis),
                &mut Vec::new(),
            );
            copy.step(Input::Tick, at(self.millis + 50), &mut Vec::new());
        }
        self.step(to.0, Input::Message { from, message });
    }

    fn perform(&mut self, replica_id: u16, output: Output) {
        match output {
            Output::Send { to, message } => self.arrive(replica_id, to, &message),
            Output::Multicast { to, packets } => to
                .into_iter()
                .for_each(|to| self.arrive(replica_id, to, &packets.concat())),
            Output::Persist {
                write_sequence,
                records,
            } => {
                self.records[usize::from(replica_id)].extend(records);
                self.step(replica_id, Input::Durable { write_sequence });
            }
            Output::Directory(proposal) => {
                let proposal = Proposal::from_bytes(&proposal).expect("a replica encoded it");
                if let Some(group) = self.group.after(&proposal) {
                    self.step(replica_id, Input::Directory(&group.to_bytes()));
                    self.group = group;
                }
            }
            _ => {}
        }
    }
}

#[test]
fn corrupted_messages_and_records_do_not_panic() {
    let start = |replica_id, stored: &Recovered| {
        Logical::recover(config(replica_id), 1, at(0), stored, &mut Vec::new())
    };
    let mut three = Three::of([0, 1, 2].map(|id| start(id, &Recovered::default()).unwrap()));
    for sequence in 1..5 {
        let id = RequestId {
            session: 1,
            sequence,
        };
        three.step(
            0,
            Input::Request(Request {
                id,
                acknowledged: 0,
                call: [1, 2].into(),
            }),
        );
        for replica_id in 0..3 {
            three.step(
                replica_id,
                Input::Members {
                    replica_ids: [0, 1, 2].map(ReplicaId).into(),
                },
            );
            three.step(replica_id, Input::Tick);
        }
        while let Some((replica_id, output)) = three.outputs.pop_front() {
            three.perform(replica_id, output);
        }
        three.millis += 50;
    }
    assert_eq!(three.group.active.members.len(), 3);
    assert!(three.tags.len() >= 6, "{:?}", three.tags);
    for (records, replica_id) in three.records.iter().zip(0..) {
        let mut stored = Recovered::default();
        for record in records {
            for bytes in damaged(record) {
                let is_cut = bytes.len() < record.len();
                stored.records.push(bytes.into());
                assert!(start(replica_id, &stored).is_err() || !is_cut);
                stored.records.pop();
            }
            stored.records.push(Bytes::clone(record));
        }
        assert_eq!(start(replica_id, &stored).unwrap().status().committed.0, 4);
    }
}

#[test]
fn new_replica_in_a_copied_folder_trusts_its_storage() {
    let (storage, mut out) = (Storage::Copied, Vec::new());
    let config = Config {
        storage,
        ..config(0)
    };
    let mut replica = Logical::recover(config, 1, at(0), &Recovered::default(), &mut out).unwrap();
    for output in std::mem::take(&mut out) {
        if let Output::Persist { write_sequence, .. } = output {
            replica.step(Input::Durable { write_sequence }, at(1), &mut out);
        }
    }
    assert!(out.contains(&Output::Votes { again: true }), "{out:?}");
}

#[test]
fn snapshot_that_stays_unreadable_is_fetched_with_growing_pauses() {
    let start = |id| Logical::recover(config(id), 1, at(0), &Recovered::default(), &mut Vec::new());
    let mut three = Three::of([0, 1, 2].map(|id| start(id).unwrap()));
    three.step(2, Input::MayServe(MayServe::No));
    let mut installs = 0;
    while three.millis < 10_000 {
        (0..3).for_each(|id| three.step(id, Input::Tick));
        while let Some((id, output)) = three.outputs.pop_front() {
            match output {
                Output::Send { to, message } => {
                    let (from, message) = (ReplicaId(id), &message);
                    three.step(to.0, Input::Message { from, message });
                }
                Output::TakeSnapshot { log_index } => {
                    let state = Vec::new().into();
                    three.step(id, Input::SnapshotTaken { log_index, state });
                }
                Output::SaveSnapshot { write_sequence, .. } => {
                    write_sequence.into_iter().for_each(|write_sequence| {
                        three.step(id, Input::Durable { write_sequence })
                    });
                }
                Output::Install { .. } => installs += 1,
                other => three.perform(id, other),
            }
            assert!(installs < 10);
        }
        three.millis += 50;
    }
    assert!(installs > 1);
}
