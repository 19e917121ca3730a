//! UDP sockets that send and receive many datagrams in one system call.
//!
//! Where supported, the operating system splits sent data into datagrams and coalesces received
//! ones (GSO and GRO). IP fragmentation is disabled. If a full-size test datagram arrives, the path
//! can therefore carry every datagram.

use super::Datagrams;
use cmsl_base::identity::HostId;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use socket2::{Domain, Socket, Type};
use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, BorrowedFd};

/// The port of every cluster's multicast group.
const GROUP_PORT: u16 = 9622;
/// Requested size of the send buffer and of the receive buffer.
const BUFFER_BYTES: usize = 4 << 20;
/// Linux's default limit for a socket buffer.
const USUAL_BUFFER_BYTES: usize = 208 << 10;
/// Space that one full-size datagram occupies in a Linux socket buffer, including overhead.
const CHARGED_BYTES: usize = 2304;
/// Maximum size of one send call: the largest UDP payload.
const SEND_BYTES_MAX: usize = 65_507;
/// Size of a receive slot, which is enough for any coalesced datagrams.
const SLOT_BYTES: usize = 1 << 16;
/// Number of slots that one receive call can fill.
const SLOTS: usize = 16;

/// Returns a cluster's multicast group, in the organization-local address range.
#[must_use]
pub fn group_of(cluster: u128) -> SocketAddrV4 {
    let [high, low, ..] = cluster.to_le_bytes();
    SocketAddrV4::new(Ipv4Addr::new(239, 192, high, low), GROUP_PORT)
}

/// Returns the number of full-size packets that fit in the receive buffer of a [`Port`]. Does not
/// open a socket.
#[must_use]
pub fn receive_packets() -> usize {
    let limit = std::fs::read_to_string("/proc/sys/net/core/rmem_max").ok();
    let limit = limit.and_then(|text| text.trim().parse().ok());
    // Linux doubles the granted size to allow for its bookkeeping overhead.
    2 * BUFFER_BYTES.min(limit.unwrap_or(USUAL_BUFFER_BYTES)) / CHARGED_BYTES
}

/// A non-blocking UDP socket.
pub struct Port {
    socket: Socket,
    state: UdpSocketState,
}

/// The buffer for one receive call.
pub struct Inbox(Vec<u8>);

impl Default for Inbox {
    fn default() -> Self {
        Self(vec![0; SLOTS * SLOT_BYTES])
    }
}

impl Port {
    /// Opens a unicast socket at this address.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
        socket.bind(&address.into())?;
        Self::new(socket)
    }

    /// Opens a socket for a multicast group, using only the interface that has the address `own`.
    ///
    /// # Errors
    /// Fails if no interface has that address, or the system does not support multicast.
    pub fn join(group: SocketAddrV4, own: Ipv4Addr, me: HostId) -> io::Result<Self> {
        if own.is_unspecified() {
            // The operating system would pick an arbitrary interface.
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
        socket.set_multicast_if_v4(&own)?;
        socket.set_multicast_ttl_v4(1)?;
        // Other hosts may run on this machine.
        socket.set_multicast_loop_v4(true)?;
        socket.set_reuse_address(true)?;
        drop_own_datagrams(&socket, me);
        socket.bind(&group.into())?;
        socket.join_multicast_v4(group.ip(), &own)?;
        Self::new(socket)
    }

    fn new(socket: Socket) -> io::Result<Self> {
        socket.set_recv_buffer_size(BUFFER_BYTES)?;
        socket.set_send_buffer_size(BUFFER_BYTES)?;
        let state = UdpSocketState::new((&socket).into())?;
        Ok(Self { socket, state })
    }

    /// Sends datagrams without blocking.
    ///
    /// # Errors
    /// Fails if the operating system did not accept all of them.
    pub fn send(&self, destination: SocketAddr, datagrams: &Datagrams) -> io::Result<()> {
        let each_bytes = datagrams.each_bytes.clamp(1, SEND_BYTES_MAX);
        let at_once = self
            .state
            .max_gso_segments()
            .clamp(1, SEND_BYTES_MAX / each_bytes);
        for contents in datagrams.bytes.chunks(at_once * each_bytes) {
            let segment_size = (contents.len() > each_bytes).then_some(each_bytes);
            let transmit = Transmit {
                destination,
                ecn: None,
                contents,
                segment_size,
                src_ip: None,
            };
            self.state.try_send((&self.socket).into(), &transmit)?;
        }
        Ok(())
    }

    /// Makes one receive call and passes each datagram to `take`. Returns whether more may be
    /// waiting.
    pub fn receive(&self, inbox: &mut Inbox, mut take: impl FnMut(&mut [u8])) -> bool {
        let mut room = inbox.0.chunks_mut(SLOT_BYTES);
        let mut slots = [(); SLOTS].map(|()| IoSliceMut::new(room.next().unwrap_or_default()));
        let mut came = [RecvMeta::default(); SLOTS];
        // An error is treated as packet loss.
        let count = self
            .state
            .recv((&self.socket).into(), &mut slots, &mut came)
            .unwrap_or(0);
        for (slot, came) in slots.iter_mut().zip(&came).take(count) {
            let joined = slot.get_mut(..came.len).unwrap_or_default();
            joined.chunks_mut(came.stride.max(1)).for_each(&mut take);
        }
        count == SLOTS
    }
}

impl AsFd for Port {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Asks the operating system to drop this host's own datagrams, and those that arrive on other
/// interfaces. If that fails, such datagrams only cause needless wake-ups.
#[cfg(target_os = "linux")]
fn drop_own_datagrams(socket: &Socket, me: HostId) {
    use socket2::SockFilter;
    // Classic BPF opcodes. The filter compares the sender's host id, which is the first two bytes
    // of the payload. The id is little-endian and BPF loads big-endian, hence the byte swap.
    const LOAD_TWO_BYTES: u16 = 0x28;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const KEEP_BYTES: u16 = 0x06;
    const UDP_HEADER_BYTES: u32 = 8;
    let _ = socket.set_multicast_all_v4(false);
    let _ = socket.attach_filter(&[
        SockFilter::new(LOAD_TWO_BYTES, 0, 0, UDP_HEADER_BYTES),
        SockFilter::new(JUMP_IF_EQUAL, 0, 1, u32::from(me.0.swap_bytes())),
        SockFilter::new(KEEP_BYTES, 0, 0, 0),
        SockFilter::new(KEEP_BYTES, 0, 0, u32::MAX),
    ]);
}

#[cfg(not(target_os = "linux"))]
fn drop_own_datagrams(_: &Socket, _: HostId) {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::udp::Sealer;
    use cmsl_base::identity::ServerId;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    /// Returns more datagrams than fit in one send call.
    fn many(from: HostId) -> Datagrams {
        let mut packets = vec![vec![7; 1400]; 60];
        packets.push(vec![7; 5]);
        Sealer::generate(from)
            .unwrap()
            .packets(ServerId(3), &packets)
            .unwrap()
    }

    fn receives(port: &Port, sent: &Datagrams) {
        let mut sent: Vec<&[u8]> = sent.bytes.chunks(sent.each_bytes).collect();
        let (mut inbox, mut came) = (Inbox::default(), Vec::new());
        while came.len() < sent.len() {
            let patience = Timespec {
                tv_sec: 30,
                tv_nsec: 0,
            };
            assert_eq!(
                poll(&mut [PollFd::new(port, PollFlags::IN)], Some(&patience)),
                Ok(1)
            );
            port.receive(&mut inbox, |datagram| came.push(datagram.to_vec()));
        }
        sent.sort();
        came.sort();
        assert!(came == sent);
    }

    #[test]
    fn batched_datagrams_arrive_separately() {
        let port = Port::bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = port.socket.local_addr().unwrap().as_socket().unwrap();
        let sent = many(HostId(1));
        port.send(address, &sent).unwrap();
        receives(&port, &sent);
        let granted = port.socket.recv_buffer_size().unwrap();
        assert!(receive_packets() <= granted / CHARGED_BYTES);
    }

    #[test]
    fn multicast_reaches_all_but_its_sender() {
        let group = group_of(u128::from(std::process::id()));
        let join = |host| Port::join(group, Ipv4Addr::LOCALHOST, HostId(host)).unwrap();
        let [sender, others @ ..] = [1, 2, 256].map(join);
        let sent = many(HostId(1));
        sender.send(group.into(), &sent).unwrap();
        others.iter().for_each(|port| receives(port, &sent));
        sender.receive(&mut Inbox::default(), |_| {
            panic!("the sender received its own datagram")
        });
    }
}
