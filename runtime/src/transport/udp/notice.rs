//! What kernels tell each other about their datagrams, over their connections.

use crate::identity::Secret;
use crate::transport::Carrier;
use crate::wire::{Reader, Wire, WireError, Writer};

/// A datagram of full size that only shows whether it arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// How it was sent.
    pub carrier: Carrier,
    /// In which round of its sender.
    pub round: u64,
}

/// From one kernel to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// This opens my datagrams. Repeated in every round.
    Key {
        /// The key.
        secret: Secret,
        /// The number of my next datagram: if the key is new to you, take none before it.
        next: u32,
    },
    /// This probe of yours has arrived.
    Arrived(Probe),
}

impl Wire for Probe {
    const BYTES_MIN: usize = 9;
    fn write(&self, to: &mut Writer) {
        self.carrier.write(to);
        to.u64(self.round);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            carrier: from.value()?,
            round: from.u64()?,
        })
    }
}

impl Wire for Notice {
    const BYTES_MIN: usize = 10;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Key { secret, next } => {
                to.u8(0);
                to.raw(secret.bytes());
                to.u32(*next);
            }
            Self::Arrived(probe) => {
                to.u8(1);
                probe.write(to);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Key {
                secret: Secret::of(from.array()?),
                next: from.u32()?,
            }),
            1 => from.value().map(Self::Arrived),
            _ => Err(WireError::BadTag("notice")),
        }
    }
}
