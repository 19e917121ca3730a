//! Sample notices that set up datagram transport, and bytes that begin like a datagram.

use cmsl_runtime::identity::Secret;
use cmsl_runtime::transport::Carrier;
use cmsl_runtime::transport::udp::{Notice, Probe};
use cmsl_runtime::wire::Wire;

pub(super) fn carriers() -> Vec<Vec<u8>> {
    let key = Notice::Key {
        secret: Secret::of([8; 32]),
        next: 5,
    };
    let arrived = Notice::Arrived(Probe {
        carrier: Carrier::Udp,
        round: 6,
    });
    let datagram = [&[1, 0, 5, 0, 0, 0][..], &[7; 40]].concat();
    vec![key.to_bytes(), arrived.to_bytes(), datagram]
}
