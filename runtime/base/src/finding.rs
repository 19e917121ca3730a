//! The record of a wrong replica. Clients need it too, to merge the status of a Byzantine cluster.

use crate::wire::{Reader, Wire, WireError, Writer};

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

impl Wire for Finding {
    const BYTES_MIN: usize = 9;
    fn write(&self, to: &mut Writer) {
        to.u64(self.log_index);
        to.bool(self.is_repaired);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            log_index: from.u64()?,
            is_repaired: from.bool()?,
        })
    }
}
