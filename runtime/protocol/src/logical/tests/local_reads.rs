//! Checks how much a member delivers on the word of a client.

use super::at;
use super::damage::config;
use crate::logical::Logical;
use crate::logical::local_reads::fingerprint;
use crate::{
    CommitPoint, Input, LogIndex, Output, Protocol, Recovered, ReplicaId, Request, RequestId,
};
use std::collections::VecDeque;

fn request(sequence: u64) -> Request {
    Request {
        id: RequestId {
            session: 1,
            sequence,
        },
        acknowledged: 0,
        call: [1].into(),
    }
}

/// Returns a member that holds two batches, and has delivered neither because its peer is silent.
fn holding_two_batches() -> Logical {
    let start = |id| Logical::recover(config(id), 1, at(0), &Recovered::default(), &mut Vec::new());
    let mut members = [0, 1].map(|id| start(id).unwrap());
    let mut outputs = VecDeque::new();
    for round in 0..6 {
        let mut step = |id: usize, input: Input<'_>, outputs: &mut VecDeque<_>| {
            let mut out = Vec::new();
            members[id].step(input, at(round * 20), &mut out);
            outputs.extend(out.into_iter().map(|output| (id, output)));
        };
        let is_cut = round >= 4;
        (0..2).for_each(|id| step(id, Input::Tick, &mut outputs));
        if is_cut {
            step(0, Input::Request(request(round - 3)), &mut outputs);
        }
        while let Some((id, output)) = outputs.pop_front() {
            let message = match output {
                Output::Send { message, .. } if !is_cut => message.to_vec(),
                Output::Multicast { packets, .. } if !is_cut => packets.concat(),
                Output::Persist { write_sequence, .. } => {
                    step(id, Input::Durable { write_sequence }, &mut outputs);
                    continue;
                }
                _ => continue,
            };
            let (from, message) = (ReplicaId(id as u16), &message[..]);
            step(1 - id, Input::Message { from, message }, &mut outputs);
        }
    }
    let [member, _] = members;
    assert_eq!(member.store.held.len(), 2);
    member
}

#[test]
fn member_delivers_exactly_the_batches_up_to_the_bookmark() {
    for (error, expected) in [(0, 1), (1, 0)] {
        let mut member = holding_two_batches();
        let first = member.store.held.values().next().unwrap();
        let after = CommitPoint {
            log_index: LogIndex(1),
            fingerprint: Some(fingerprint(member.status().round, first) ^ error),
        };
        let request = request(RequestId::READS + 1);
        member.step(
            Input::LocalRead { request, after },
            at(100),
            &mut Vec::new(),
        );
        assert_eq!(member.store.delivered(), LogIndex(expected));
    }
}
