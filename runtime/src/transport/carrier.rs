//! The ways in which packets for several hosts can travel.

use crate::wire::{Reader, Wire, WireError, Writer};

/// How the packets of servers on `protocol logical` get from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Carrier {
    /// One datagram for all receivers.
    Multicast,
    /// A datagram for each receiver.
    Udp,
    /// The connection between the two kernels.
    Tcp,
}

impl Carrier {
    /// All of them, the best first.
    pub const ALL: [Self; 3] = [Self::Multicast, Self::Udp, Self::Tcp];

    /// What settings and the status call it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Multicast => "multicast",
            Self::Udp => "udp",
            Self::Tcp => "tcp",
        }
    }
}

impl Wire for Carrier {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.u8(*self as u8);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let known = Self::ALL.get(usize::from(from.u8()?));
        known.copied().ok_or(WireError::BadTag("carrier"))
    }
}
