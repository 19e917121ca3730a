//! The record of a wrong replica. Clients need it too, to merge the status of a Byzantine cluster.

use crate::wire_struct;

/// The latest occasion on which the state of a replica was wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Finding {
    /// The log index at which the state differed from that of t + 1 replicas.
    pub log_index: u64,
    /// Whether the replica has had the certified state since then.
    pub is_repaired: bool,
}

impl Finding {
    pub fn at(log_index: u64) -> Self {
        Self {
            log_index,
            is_repaired: false,
        }
    }

    pub fn repaired(self) -> Self {
        Self {
            is_repaired: true,
            ..self
        }
    }
}

wire_struct!(Finding, 9, { log_index, is_repaired });
