//! Short descriptions of the messages of `protocol logical`, shown as tooltips in the diagram of a
//! simulated run.

use super::content::Sort;
use cmsl_base::wire::Wire;
use cmsl_protocol::logical::{Batch, Message, Traffic};

/// Describes the first of these concatenated messages. Returns `None` for heartbeats.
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
                format!("install epoch {epoch}, with {count} more commands after command {after}"),
            )
        }
        Message::MoreCut(epoch, _) => (
            Sort::Election,
            format!("request for the cut of epoch {epoch}"),
        ),
        Message::Installed(epoch) => (
            Sort::Election,
            format!("installed the cut of epoch {epoch}"),
        ),
        Message::CatchUp(after) => (Sort::CatchUp, format!("request for commands after {after}")),
        Message::Commands(_, batches) => (
            Sort::CatchUp,
            format!("{} committed commands", batches.len()),
        ),
        Message::MoreSnapshot { .. } => (Sort::CatchUp, "request for a snapshot piece".to_owned()),
        Message::Snapshot(piece) => (
            Sort::CatchUp,
            format!("a piece of the snapshot at command {}", piece.log_index),
        ),
    })
}

fn in_epoch(traffic: &Traffic) -> String {
    match traffic {
        Traffic::Data(fragment) => match Batch::from_bytes(&fragment.bytes) {
            Ok(batch) if batch.requests.is_empty() => {
                format!("a recorded value, stamped {}", batch.stamp)
            }
            Ok(batch) => format!("{} requests, stamped {}", batch.requests.len(), batch.stamp),
            Err(_) => format!("fragments starting at {}", fragment.number),
        },
        Traffic::Ack { ack, .. } => format!("has sent {}, holds {:?}", ack.sent, ack.holds),
        Traffic::Nak(nak) => format!("missing {} fragments", nak.numbers.len()),
    }
}
