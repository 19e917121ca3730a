//! Sends the packets of `protocol logical` to several hosts as datagrams, by IP multicast or by UDP
//! to each host.
//!
//! Each sender encrypts its datagrams with its own key ([`Sealer`]), and sends that key to its
//! receivers over the connections between kernels ([`Notice`]). Receivers decrypt the datagrams
//! ([`Sources`]) and acknowledge the sender's test datagrams, called *probes*. From the
//! acknowledgements the sender determines which carrier (multicast, UDP or TCP) reaches each
//! receiver ([`Chooser`]).
//!
//! Only [`Port`] uses the network, and nothing here reads a clock: time is counted in *rounds*,
//! which the kernel starts at a fixed interval. Datagrams may be lost or reordered, and the
//! protocol whose packets they carry must handle that.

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
