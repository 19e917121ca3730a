//! The calls that an execution has made, for the case that it is abandoned.

use super::CHANGED_MAX;
use crate::message::ServerRequest;
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::wire::Wire;
use cmsl_base::wire_struct;
use std::collections::BTreeSet;

/// Beyond this number of ranges, a range also covers the answered calls between unanswered ones.
const RANGES_MAX: usize = 1024;

struct Encoded {
    count: u64,
    changed: Vec<ServerId>,
    /// The first call and the length of each range.
    ranges: Vec<(ServerRequest, u64)>,
}

wire_struct!(Encoded, 3, { count as Varint, changed, ranges });

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Calls {
    /// The number of calls so far. It tells which of two executions of a method has got further.
    pub count: u64,
    /// At most `CHANGED_MAX` servers that the calls may change.
    pub changed: BTreeSet<ServerId>,
    /// The calls without an outcome. Only a method that all replicas execute updates them while it runs.
    pub unanswered: BTreeSet<ServerRequest>,
}

impl Calls {
    pub fn note_change(&mut self, server: ServerId) {
        if self.changed.len() < CHANGED_MAX {
            self.changed.insert(server);
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut ranges: Vec<(ServerRequest, u64)> = Vec::new();
        for call in &self.unanswered {
            let is_full = ranges.len() >= RANGES_MAX;
            match ranges.last_mut() {
                Some((first, length)) if after(*first, *length) == *call => *length += 1,
                Some((first, length))
                    if is_full
                        && (first.server, first.id.session) == (call.server, call.id.session) =>
                {
                    *length = call.id.sequence - first.id.sequence + 1;
                }
                _ => ranges.push((*call, 1)),
            }
        }
        let (count, changed) = (self.count, self.changed.iter().copied().collect());
        Encoded {
            count,
            changed,
            ranges,
        }
        .to_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let Encoded {
            count,
            changed,
            ranges,
        } = Encoded::from_bytes(bytes).ok()?;
        let calls = |(first, length)| (0..length).map(move |steps| after(first, steps));
        Some(Self {
            count,
            changed: changed.into_iter().collect(),
            unanswered: ranges.into_iter().flat_map(calls).collect(),
        })
    }
}

fn after(call: ServerRequest, steps: u64) -> ServerRequest {
    let sequence = call.id.sequence.wrapping_add(steps);
    ServerRequest {
        id: RequestId {
            sequence,
            ..call.id
        },
        ..call
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_small_and_omits_no_call() {
        let call = |server, sequence| ServerRequest {
            server: ServerId(server),
            id: RequestId {
                session: 7,
                sequence,
            },
        };
        let mut calls = Calls {
            count: 5002,
            ..Calls::default()
        };
        calls.note_change(ServerId(1));
        calls
            .unanswered
            .extend((1..=5000).map(|sequence| call(1, sequence)));
        calls.unanswered.extend([call(1, 5002), call(2, 5003)]);
        let bytes = calls.encode();
        assert!(bytes.len() < 200);
        assert_eq!(Calls::decode(&bytes).as_ref(), Some(&calls));

        calls
            .unanswered
            .extend((1..=5000).map(|number| call(3, 2 * number)));
        let bytes = calls.encode();
        assert!(bytes.len() < 50 * RANGES_MAX);
        assert!(
            Calls::decode(&bytes)
                .unwrap()
                .unanswered
                .is_superset(&calls.unanswered)
        );
    }
}
