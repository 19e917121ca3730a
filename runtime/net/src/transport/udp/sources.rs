//! Authenticates received datagrams and rejects replays.
//!
//! Each sender encrypts its datagrams with its own key, which it resends over its TCP connection to
//! this host in every *round* (a fixed interval). A datagram is accepted once, and only while the
//! key keeps arriving. So an attacker cannot make a failed host look alive by delaying its
//! datagrams, and a host whose connection is dead does not look alive either.

use super::seal::{Content, key_of, open, unverified_header};
use super::window::Window;
use cmsl_base::identity::{HostId, Secret};
use cmsl_base::sorted::SortedMap;
use ring::aead::LessSafeKey;

/// Number of rounds for which a key stays valid after it was last received.
const VALID_ROUNDS: u32 = 5;

/// The keys and replay windows of all senders.
#[derive(Default)]
pub struct Sources(SortedMap<HostId, Source>);

struct Source {
    secret: Secret,
    key: LessSafeKey,
    /// The datagram numbers already seen. It is kept when the key expires: if the same key is
    /// received again, old datagrams must still be rejected.
    window: Window,
    rounds_left: u32,
}

impl Sources {
    /// Records a host's key and the number of its next datagram.
    pub fn told(&mut self, host: HostId, secret: Secret, next: u32) {
        match self.0.get_mut(&host) {
            Some(known) if known.secret == secret => known.rounds_left = VALID_ROUNDS,
            Some(_) | None => {
                let source = Source {
                    key: key_of(&secret),
                    secret,
                    window: Window::new(next),
                    rounds_left: VALID_ROUNDS,
                };
                self.0.insert(host, source);
            }
        }
    }

    /// Invalidates a host's key because its connection has closed.
    pub fn lost(&mut self, host: HostId) {
        if let Some(source) = self.0.get_mut(&host) {
            source.rounds_left = 0;
        }
    }

    /// Forgets the hosts that have left the cluster.
    pub fn retain(&mut self, stays: impl Fn(HostId) -> bool) {
        self.0.retain(|host, _| stays(*host));
    }

    pub fn next_round(&mut self) {
        for source in self.0.values_mut() {
            source.rounds_left = source.rounds_left.saturating_sub(1);
        }
    }

    /// Decrypts a datagram in place, and returns its sender and content. Returns `None` if the
    /// datagram is forged or replayed, or the sender has no valid key.
    pub fn open<'a>(&mut self, datagram: &'a mut [u8]) -> Option<(HostId, Content<'a>)> {
        let (host, number) = unverified_header(datagram)?;
        let source = self.0.get_mut(&host).filter(|one| one.rounds_left > 0)?;
        // Authenticate first: a forged number must not move the window.
        let content = open(&source.key, datagram)?;
        source.window.take(number).then_some((host, content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::udp::{Notice, Sealer};
    use cmsl_base::identity::ServerId;

    const SENDER: HostId = HostId(1);

    fn tell(sources: &mut Sources, notice: Notice) {
        let Notice::Key { secret, next } = notice else {
            panic!("expected a key notice")
        };
        sources.told(SENDER, secret, next);
    }

    fn pair() -> (Sealer, Sources) {
        let (sealer, mut sources) = (Sealer::generate(SENDER).unwrap(), Sources::default());
        tell(&mut sources, sealer.notice());
        (sealer, sources)
    }

    fn datagram(sealer: &mut Sealer) -> Vec<u8> {
        sealer.packets(ServerId(3), &[vec![7; 9]]).unwrap().bytes
    }

    fn counts(sources: &mut Sources, datagram: &[u8]) -> bool {
        sources.open(&mut datagram.to_vec()).is_some()
    }

    #[test]
    fn corrupt_datagram_is_rejected_and_does_not_block_the_original() {
        let (mut sealer, mut sources) = pair();
        let right = datagram(&mut sealer);
        for bit in 0..right.len() * 8 {
            let mut wrong = right.clone();
            wrong[bit / 8] ^= 1 << (bit % 8);
            assert!(!counts(&mut sources, &wrong));
            assert!(!counts(&mut sources, &right[..bit / 8]));
        }
        assert!(counts(&mut sources, &right));
    }

    #[test]
    fn replay_is_rejected_even_after_reconnect_or_restart() {
        let (mut sealer, mut sources) = pair();
        let delayed = sealer.notice();
        let first = datagram(&mut sealer);
        assert!(counts(&mut sources, &first) && !counts(&mut sources, &first));
        sources.lost(SENDER);
        tell(&mut sources, delayed);
        assert!(!counts(&mut sources, &first));
        let mut restarted = Sources::default();
        tell(&mut restarted, sealer.notice());
        assert!(!counts(&mut restarted, &first));
        assert!(counts(&mut restarted, &datagram(&mut sealer)));
    }

    #[test]
    fn key_expires_unless_it_is_resent() {
        let (mut sealer, mut sources) = pair();
        for _ in 0..VALID_ROUNDS {
            assert!(counts(&mut sources, &datagram(&mut sealer)));
            sources.next_round();
        }
        assert!(!counts(&mut sources, &datagram(&mut sealer)));
        tell(&mut sources, sealer.notice());
        assert!(counts(&mut sources, &datagram(&mut sealer)));
        sources.lost(SENDER);
        assert!(!counts(&mut sources, &datagram(&mut sealer)));
    }

    #[test]
    fn only_the_latest_key_is_valid() {
        let (mut former, mut sources) = pair();
        let mut later = Sealer::generate(SENDER).unwrap();
        assert!(!counts(&mut sources, &datagram(&mut later)));
        tell(&mut sources, later.notice());
        assert!(counts(&mut sources, &datagram(&mut later)));
        assert!((0..9).all(|_| !counts(&mut sources, &datagram(&mut former))));
    }
}
