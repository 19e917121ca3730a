//! Control messages about datagrams, which kernels exchange over their TCP connections. A sender
//! works in *rounds*: at a fixed interval it resends its key and tests each carrier with a probe.

use crate::transport::Carrier;
use cmsl_base::identity::Secret;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;

/// A full-size datagram that tests whether a carrier works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The carrier that the probe was sent on.
    pub carrier: Carrier,
    /// The sender's round at the time of sending.
    pub round: u64,
}

/// A control message from one kernel to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The key that decrypts the sender's datagrams. It is resent in every round.
    Key {
        secret: Secret,
        /// The number of the sender's next datagram. A receiver to which the key is new must reject
        /// lower numbers.
        next: u32,
    },
    /// Acknowledges a probe.
    Arrived(Probe),
}

wire_struct!(Probe, 9, { carrier, round });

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
