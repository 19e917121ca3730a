//! Collects the messages of one round for each other host, so that they share a single write.

use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Writer, append_frame};
use cmsl_client::message::BETWEEN_KERNELS;
use cmsl_net::transport::Connection;

/// Size at which the frames for a host are sent without waiting for the end of the round.
const BYTES_MAX: usize = 64 << 10;

/// The connections to the other hosts.
pub(super) type Peers = SortedMap<HostId, Connection>;

#[derive(Default)]
pub(super) struct Outbox(SortedMap<HostId, Vec<u8>>);

impl Outbox {
    /// Queues the message that `write` produces, if the host is connected.
    pub(super) fn push(&mut self, peers: &Peers, to: HostId, write: impl FnOnce(&mut Writer)) {
        let Some(connection) = peers.get(&to) else {
            return;
        };
        let frames = self.0.entry(to).or_default();
        // An oversized message is lost, and the protocols retransmit lost messages.
        let _ = append_frame(frames, BETWEEN_KERNELS, write);
        if frames.len() >= BYTES_MAX {
            // A full queue drops the frames, just as the network might.
            let _ = connection.send(&std::mem::take(frames));
        }
    }

    pub(super) fn flush(&mut self, peers: &Peers) {
        for (to, frames) in self.0.iter_mut().filter(|(_, frames)| !frames.is_empty()) {
            // A full queue drops the frames, just as the network might.
            let _ = peers.get(to).map(|connection| connection.send(frames));
            frames.clear();
        }
    }

    /// Frees the buffers of hosts that have left the cluster.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
