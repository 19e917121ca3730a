//! The thread that receives datagrams and passes them to the core (the `Host` state machine).
//!
//! Packets that arrive together from one host for one server form one message, which the core
//! acknowledges once. Senders also send *probes*: datagrams that test whether UDP or multicast
//! reaches this host. Probes queue in the same socket buffers as packets, so if this host cannot
//! keep up, probes go unanswered and the senders fall back to TCP.

use super::ports::Ports;
use crate::driver::Driver;
use crate::host::Event;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Wire, Writer};
use cmsl_client::message::{Sender, ToPeer};
use cmsl_net::transport::udp::{Content, Inbox, Notice, Port, Probe, Sources};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::sync::Arc;

/// Poll timeout, after which the thread checks whether the kernel has stopped.
const POLL_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
/// Maximum number of receive calls per socket in one batch.
const CALLS_MAX: usize = 8;
/// Upper bound on the size of the header that precedes the packets in a message.
const HEAD_BYTES_MAX: usize = 40;

/// The datagrams received in one iteration.
#[derive(Default)]
struct Batch {
    packets: SortedMap<(HostId, ServerId), Vec<u8>>,
    probes: Vec<(HostId, Probe)>,
}

impl Batch {
    fn fill(&mut self, port: &Port, inbox: &mut Inbox, sources: &mut Sources) {
        let mut take = |datagram: &mut [u8]| match sources.open(datagram) {
            Some((host, Content::Packets(server, packets))) => {
                self.packets
                    .entry((host, server))
                    .or_default()
                    .extend_from_slice(packets);
            }
            Some((host, Content::Probe(probe))) => self.probes.push((host, probe)),
            None => {}
        };
        for _ in 0..CALLS_MAX {
            if !port.receive(inbox, &mut take) {
                return;
            }
        }
    }
}

impl Driver {
    /// Receives datagrams until the kernel stops. The ports are dropped before the driver, so they
    /// are free once the last reference to the driver is gone.
    pub(super) fn receive(self: &Arc<Self>, ports: Arc<Ports>, cluster: u128) {
        let mut inbox = Inbox::default();
        let mut waits: Vec<_> = ports
            .all()
            .map(|port| PollFd::new(port, PollFlags::IN))
            .collect();
        while !self.ending.is_over() {
            // An interrupted poll is harmless, because the ready flags are checked either way.
            let _ = poll(&mut waits, Some(&POLL_INTERVAL));
            let mut batch = Batch::default();
            for (port, wait) in ports.all().zip(&waits) {
                if !wait.revents().is_empty() {
                    batch.fill(port, &mut inbox, &mut ports.sources.lock());
                }
            }
            self.bring_batch(batch, cluster);
        }
    }

    fn bring_batch(self: &Arc<Self>, batch: Batch, cluster: u128) {
        for (host, probe) in batch.probes {
            self.core.lock().tell(host, &Notice::Arrived(probe));
        }
        if batch.packets.is_empty() {
            return;
        }
        let messages = batch.packets.iter().map(|(&(host, server), message)| {
            let mut to = Writer::with_capacity(HEAD_BYTES_MAX + message.len());
            Sender { cluster, host }.write(&mut to);
            ToPeer::Group {
                server,
                message,
                offer: None,
            }
            .write(&mut to);
            (host, to.into_bytes())
        });
        let messages: Vec<_> = messages.collect();
        // If a method hangs on this thread, probes go unanswered and the other hosts switch to TCP.
        self.dispatch_and_run(move |host, now, effects| {
            for (from, ref message) in messages {
                host.handle(Event::FromPeer { from, message }, now, effects);
            }
        });
    }
}
