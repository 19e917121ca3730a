//! The datagram format and its encryption.
//!
//! | part | fields, with sizes in bytes |
//! | --- | --- |
//! | plaintext header, also the nonce | sender (2), datagram number (4) |
//! | encrypted with AES-256-GCM | server (8), payload length (2), whole packets, padding |
//! | trailer | authentication tag (16) |
//!
//! Each [`Sealer`] generates its own key, which is never stored, so a restart cannot reuse a nonce.

use super::{Notice, Probe};
use cmsl_base::identity::{HostId, NoRandomness, Secret, ServerId};
use cmsl_base::wire::{Reader, Wire};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// Maximum payload of a datagram. With our 32 bytes of overhead and the UDP and IPv4 headers, it
/// fills an MTU of 1,460.
pub const PACKET_BYTES_MAX: usize = 1400;
const CLEAR_BYTES: usize = 6;
const HEAD_BYTES: usize = CLEAR_BYTES + 10;
const TAG_BYTES: usize = 16;
/// The server id that marks a datagram as a *probe*, which tests whether a carrier works.
const PROBE: ServerId = ServerId(u64::MAX);
/// Number of datagrams after which a key should be replaced. The security margin of AES-GCM shrinks
/// with the amount of data under one key.
const DATAGRAMS_PER_KEY_MAX: u32 = 1 << 26;

/// Concatenated datagrams, in the layout that one send call takes.
#[derive(Debug, Default)]
pub struct Datagrams {
    pub bytes: Vec<u8>,
    /// Size of each datagram. The last may be shorter.
    pub each_bytes: usize,
}

/// The decrypted content of a datagram.
#[derive(Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// Whole packets of one server, concatenated.
    Packets(ServerId, &'a [u8]),
    /// A probe, which the receiver should acknowledge.
    Probe(Probe),
}

/// Encrypts the datagrams of one host.
pub struct Sealer {
    me: HostId,
    secret: Secret,
    key: LessSafeKey,
    next: u32,
}

impl Sealer {
    /// Creates a sealer with a new key.
    ///
    /// # Errors
    /// Fails if the operating system provides no random bytes.
    pub fn generate(me: HostId) -> Result<Self, NoRandomness> {
        let secret = Secret::generate()?;
        Ok(Self {
            me,
            key: key_of(&secret),
            secret,
            next: 0,
        })
    }

    /// Returns the notice that lets a receiver decrypt all future datagrams.
    #[must_use]
    pub fn notice(&self) -> Notice {
        Notice::Key {
            secret: self.secret.clone(),
            next: self.next,
        }
    }

    /// Whether the key should be replaced.
    #[must_use]
    pub fn needs_new_key(&self) -> bool {
        self.next >= DATAGRAMS_PER_KEY_MAX
    }

    /// Encrypts packets, with as many in each datagram as fit. Returns `None` if a packet is too
    /// large or the key's datagram numbers are exhausted.
    pub fn packets(&mut self, server: ServerId, packets: &[Vec<u8>]) -> Option<Datagrams> {
        let (mut loads, mut rest, mut room) = (Vec::new(), packets, 0);
        while !rest.is_empty() {
            let sums = rest.iter().scan(0, |sum, packet| {
                *sum += packet.len();
                Some(*sum)
            });
            let (count, bytes) = (1..)
                .zip(sums.take_while(|sum| *sum <= PACKET_BYTES_MAX))
                .last()?;
            loads.push(rest.split_off(..count)?);
            room = room.max(bytes);
        }
        let each_bytes = HEAD_BYTES + room + TAG_BYTES;
        let mut bytes = Vec::with_capacity(loads.len() * each_bytes);
        for (count, load) in (1..).zip(&loads) {
            let room = if count == loads.len() { 0 } else { room };
            self.append(&mut bytes, server, load, room)?;
        }
        Some(Datagrams { bytes, each_bytes })
    }

    /// Encrypts a probe. Returns `None` if the key's datagram numbers are exhausted.
    pub fn probe(&mut self, probe: Probe) -> Option<Datagrams> {
        let mut bytes = Vec::new();
        self.append(&mut bytes, PROBE, &[probe.to_bytes()], PACKET_BYTES_MAX)?;
        Some(Datagrams {
            each_bytes: bytes.len(),
            bytes,
        })
    }

    /// Appends a datagram whose payload is padded to `room` bytes.
    fn append(
        &mut self,
        to: &mut Vec<u8>,
        server: ServerId,
        load: &[Vec<u8>],
        room: usize,
    ) -> Option<()> {
        let (start, number) = (to.len(), self.next);
        self.next = number.checked_add(1)?;
        let length: usize = load.iter().map(Vec::len).sum();
        to.extend_from_slice(&self.me.0.to_le_bytes());
        to.extend_from_slice(&number.to_le_bytes());
        to.extend_from_slice(&server.0.to_le_bytes());
        to.extend_from_slice(&u16::try_from(length).ok()?.to_le_bytes());
        load.iter().for_each(|packet| to.extend_from_slice(packet));
        to.resize(start + HEAD_BYTES + room.max(length), 0);
        let (clear, hidden) = to.get_mut(start..)?.split_first_chunk_mut()?;
        let tag = self
            .key
            .seal_in_place_separate_tag(nonce(*clear), Aad::empty(), hidden);
        to.extend_from_slice(tag.ok()?.as_ref());
        Some(())
    }
}

pub(super) fn key_of(secret: &Secret) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, secret.bytes());
    LessSafeKey::new(key.expect("a secret has 32 bytes"))
}

/// Returns the sender and number in a datagram's header, without authenticating them.
pub(super) fn unverified_header(datagram: &[u8]) -> Option<(HostId, u32)> {
    let mut from = Reader::new(datagram);
    Some((HostId(from.u16().ok()?), from.u32().ok()?))
}

/// Decrypts a datagram in place. Returns `None` unless it was encrypted with this key and its
/// header is authentic.
pub(super) fn open<'a>(key: &LessSafeKey, datagram: &'a mut [u8]) -> Option<Content<'a>> {
    let (clear, hidden) = datagram.split_first_chunk_mut()?;
    let opened = key.open_in_place(nonce(*clear), Aad::empty(), hidden);
    let mut from = Reader::new(opened.ok()?);
    let (server, length) = (ServerId(from.u64().ok()?), from.u16().ok()?);
    let load = from.raw(usize::from(length)).ok()?;
    match server {
        PROBE => Probe::from_bytes(load).ok().map(Content::Probe),
        _ => Some(Content::Packets(server, load)),
    }
}

fn nonce(clear: [u8; CLEAR_BYTES]) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..CLEAR_BYTES].copy_from_slice(&clear);
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::Carrier;

    const SERVER: ServerId = ServerId(3);

    #[test]
    fn packets_share_datagrams_and_are_never_split() {
        let mut sealer = Sealer::generate(HostId(1)).unwrap();
        let packets = [700, 700, 1, 1400, 900, 600, 20].map(|bytes| vec![7; bytes]);
        let mut sealed = sealer.packets(SERVER, &packets).unwrap();
        assert_eq!(sealed.bytes.len(), 4 * 1432 + 652);
        assert!(!sealed.bytes.windows(8).any(|bytes| bytes == [7; 8]));
        let datagrams = sealed.bytes.chunks_mut(sealed.each_bytes);
        for ((number, datagram), bytes) in (0..).zip(datagrams).zip([1400, 1, 1400, 900, 620]) {
            assert_eq!(unverified_header(datagram), Some((HostId(1), number)));
            let load = vec![7; bytes];
            assert_eq!(
                open(&sealer.key, datagram),
                Some(Content::Packets(SERVER, &load))
            );
        }
        assert!(sealer.packets(SERVER, &[vec![7; 1401]]).is_none());
    }

    #[test]
    fn a_probe_is_as_large_as_any_datagram() {
        let mut sealer = Sealer::generate(HostId(1)).unwrap();
        let probe = Probe {
            carrier: Carrier::Udp,
            round: 9,
        };
        let mut bytes = sealer.probe(probe).unwrap().bytes;
        assert_eq!(bytes.len(), 1432);
        assert_eq!(open(&sealer.key, &mut bytes), Some(Content::Probe(probe)));
    }

    #[test]
    fn exhausted_key_encrypts_nothing() {
        let mut sealer = Sealer::generate(HostId(1)).unwrap();
        sealer.next = u32::MAX - 1;
        assert!(sealer.needs_new_key());
        let sealed = [(); 3].map(|()| sealer.packets(SERVER, &[vec![7]]).is_some());
        assert_eq!(sealed, [true, false, false]);
    }
}
