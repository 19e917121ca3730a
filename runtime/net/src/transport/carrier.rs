//! Carriers: the ways to deliver a packet to several hosts.

use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The way in which the packets of servers on `protocol logical` travel between hosts.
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
    /// All carriers, in order of preference.
    pub const ALL: [Self; 3] = [Self::Multicast, Self::Udp, Self::Tcp];

    /// Returns the name used in settings and in the status.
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
