//! Packets for several hosts as datagrams: by IP multicast, or to each of them.
//!
//! A sender seals its datagrams with a key of its own ([`Sealer`]), which it hands to its receivers
//! over the kernels' connections ([`Notice`]). They open them ([`Sources`]) and report its probes,
//! from which it learns what reaches whom ([`Chooser`]). Only [`Port`] touches the network, and
//! nothing here reads a clock: time passes in rounds. Datagrams may be lost or reordered; repairing
//! that is left to the protocol whose packets they carry.

mod chooser;
mod notice;
mod port;
mod seal;
mod sources;
mod window;

pub use chooser::Chooser;
pub use notice::{Notice, Probe};
pub use port::{Inbox, Port, group_of, receive_packets};
pub use seal::{Content, Datagrams, PACKET_BYTES_MAX, Sealer};
pub use sources::Sources;
