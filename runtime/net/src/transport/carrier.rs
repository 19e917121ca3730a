//! Carriers: the ways to deliver a packet to several hosts.

use cmsl_base::wire_enum;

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

wire_enum!(Carrier, 1, "carrier" { 0 => Multicast, 1 => Udp, 2 => Tcp, });
