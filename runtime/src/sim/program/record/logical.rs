//! The messages of the protocol `logical` in words.

use super::content::Sort;
use crate::protocol::multicast::{Batch, Message, Traffic};
use crate::wire::Wire;

/// What the first of these joined messages says; nothing for heartbeats.
pub(super) fn told(messages: &[Message]) -> Option<(Sort, String)> {
    Some(match messages.first()? {
        Message::Heartbeat(_) => return None,
        Message::InEpoch(epoch, traffic) => {
            (Sort::Vote, format!("epoch {epoch}, {}", in_epoch(traffic)))
        }
        Message::Install(install) => {
            let (epoch, count, after) = (install.epoch, install.count, install.after);
            (
                Sort::Election,
                format!("epoch {epoch} is to begin with {count} more after command {after}"),
            )
        }
        Message::MoreCut(epoch, _) => (Sort::Election, format!("send the cut of epoch {epoch}")),
        Message::Installed(epoch) => (Sort::Election, format!("has the cut of epoch {epoch}")),
        Message::CatchUp(after) => (Sort::CatchUp, format!("what came after command {after}?")),
        Message::Commands(_, batches) => {
            (Sort::CatchUp, format!("{} issued commands", batches.len()))
        }
        Message::MoreSnapshot { .. } => (Sort::CatchUp, "send a piece of a snapshot".to_owned()),
        Message::Snapshot(piece) => (
            Sort::CatchUp,
            format!("a piece of the snapshot of command {}", piece.log_index),
        ),
    })
}

fn in_epoch(traffic: &Traffic) -> String {
    match traffic {
        Traffic::Data(fragment) => match Batch::from_bytes(&fragment.bytes) {
            Ok(batch) if batch.requests.is_empty() => format!("a draw, stamped {}", batch.stamp),
            Ok(batch) => format!("{} requests, stamped {}", batch.requests.len(), batch.stamp),
            Err(_) => format!("fragments from {} on", fragment.number),
        },
        Traffic::Ack { ack, .. } => format!("has sent {}, holds {:?}", ack.sent, ack.holds),
        Traffic::Nak(nak) => format!("lacks {} fragments", nak.numbers.len()),
    }
}
