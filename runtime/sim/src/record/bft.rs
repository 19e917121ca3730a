//! Short descriptions of the messages of `protocol bft`, shown as tooltips in the diagram of a
//! simulated run.

use super::content::Sort;
use cmsl_protocol::bft::{Payload, Proposal};

/// Describes a message. Returns `None` for heartbeats.
pub(super) fn describe(payload: &Payload) -> Option<(Sort, String)> {
    Some(match payload {
        Payload::Progress(progress) if progress.is_periodic => return None,
        Payload::Progress(progress) if progress.wish > progress.view => {
            (Sort::Election, format!("wants view {}", progress.wish.0))
        }
        Payload::Progress(progress) => {
            let index = progress.locked?.position.index;
            (Sort::Vote, format!("has a certificate for entry {index}"))
        }
        Payload::Propose(view, Proposal::Next(_, entry)) => (
            Sort::Vote,
            format!(
                "vote in view {} for entry {}",
                view.0,
                entry.position().index
            ),
        ),
        Payload::Propose(view, _) => (Sort::Election, format!("opens view {}", view.0)),
        Payload::Vote(rank, _) => (
            Sort::Vote,
            format!(
                "voted in view {} for entry {}",
                rank.view.0, rank.position.index
            ),
        ),
        Payload::Certificate(certificate) => (
            Sort::CatchUp,
            format!("certificate for entry {}", certificate.rank.position.index),
        ),
        Payload::ViewChange(view, ..) => (Sort::Election, format!("entered view {}", view.0)),
        Payload::Own(..) => (Sort::Call, "signs a request of its own server".to_owned()),
        Payload::Forward(items) => (Sort::Call, format!("{} overdue requests", items.len())),
        Payload::Statements(all) => (Sort::Vote, format!("signed {} statements", all.len())),
        Payload::Holdings(term, ..) => (Sort::Vote, format!("sealed term {term}")),
        Payload::WantEntries(_, after) => {
            (Sort::CatchUp, format!("request for entries after {after}"))
        }
        Payload::Entries(entries) => (Sort::CatchUp, format!("{} entries", entries.len())),
        Payload::Checkpoint(it) => (
            Sort::Vote,
            format!("signed checkpoint {}", it.summary.index),
        ),
        Payload::WantManifest | Payload::WantPiece(..) => {
            (Sort::CatchUp, "request for a checkpoint".to_owned())
        }
        Payload::Manifest(..) | Payload::Piece(_) => {
            (Sort::CatchUp, "a piece of a checkpoint".to_owned())
        }
    })
}
