//! Checks what two members answer when they are told to decline a request.

use super::at;
use super::pair::{ID, Pair};
use crate::{Bytes, Input, Output, Protocol, RequestId};

const VICTIM: RequestId = RequestId { sequence: 9, ..ID };

fn order(pair: &Pair, member: usize, reply: u8) -> Input<'static> {
    Input::Decline {
        ids: vec![VICTIM],
        reply: [reply].into(),
        awaited: Some((pair.begun[member][0].0, 0)),
    }
}

/// Lets the first member decline the request, and returns the second one's reply to a later order.
fn reply_to_repeated_order(version: u16) -> Option<Bytes> {
    let mut pair = Pair::running();
    (0..2).for_each(|member| pair.step(member, Input::ClusterVersion(version)));
    pair.step(0, order(&pair, 0, 5));
    pair.run_for(200);
    let (again, mut out) = (order(&pair, 1, 6), Vec::new());
    pair.replicas[1].step(again, at(0), &mut out);
    out.into_iter().find_map(|output| match output {
        Output::Reply { id: VICTIM, reply } => Some(reply),
        _ => None,
    })
}

#[test]
fn repeated_order_gets_the_first_reply_at_any_member() {
    assert_eq!(reply_to_repeated_order(4), Some([5].into()));
}

#[test]
fn nothing_is_declined_under_cluster_version_3() {
    assert_eq!(reply_to_repeated_order(3), None);
}
