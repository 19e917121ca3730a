//! Whose datagrams a host takes.
//!
//! A datagram counts once, and only while its sender repeats the key over their connection. So
//! datagrams that somebody has held back cannot keep a failed host alive, and neither can those of
//! a host whose connection is dead.

use super::seal::{Content, claim, key_of, open};
use super::window::Window;
use crate::identity::{HostId, Secret};
use ring::aead::LessSafeKey;
use std::collections::BTreeMap;

/// For so many rounds a key counts after it was last told.
const VALID_ROUNDS: u32 = 5;

/// The hosts that have told their keys.
#[derive(Default)]
pub struct Sources(BTreeMap<HostId, Source>);

struct Source {
    secret: Secret,
    key: LessSafeKey,
    /// Outlives `rounds_left`: the same key may be told again.
    window: Window,
    rounds_left: u32,
}

impl Sources {
    /// A host has told its key, and the number of its next datagram.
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

    /// The connection to a host has ended.
    pub fn lost(&mut self, host: HostId) {
        if let Some(source) = self.0.get_mut(&host) {
            source.rounds_left = 0;
        }
    }

    /// Forgets the hosts that have left the cluster.
    pub fn retain(&mut self, stays: impl Fn(HostId) -> bool) {
        self.0.retain(|host, _| stays(*host));
    }

    /// A round has passed.
    pub fn next_round(&mut self) {
        for source in self.0.values_mut() {
            source.rounds_left = source.rounds_left.saturating_sub(1);
        }
    }

    /// Who sent these bytes, and what; none if they do not count.
    pub fn open<'a>(&mut self, datagram: &'a mut [u8]) -> Option<(HostId, Content<'a>)> {
        let (host, number) = claim(datagram)?;
        let source = self.0.get_mut(&host).filter(|one| one.rounds_left > 0)?;
        // First the seal: a forged number must not move the window.
        let content = open(&source.key, datagram)?;
        source.window.take(number).then_some((host, content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::ServerId;
    use crate::transport::udp::{Notice, Sealer};

    const SENDER: HostId = HostId(1);

    fn tell(sources: &mut Sources, notice: Notice) {
        let Notice::Key { secret, next } = notice else {
            panic!("no key")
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
    fn a_changed_or_cut_datagram_does_not_count_and_displaces_none() {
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
    fn a_datagram_counts_once_also_after_a_new_connection_or_a_restart() {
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
    fn a_key_counts_only_while_its_host_repeats_it() {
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
    fn only_the_latest_key_counts() {
        let (mut former, mut sources) = pair();
        let mut later = Sealer::generate(SENDER).unwrap();
        assert!(!counts(&mut sources, &datagram(&mut later)));
        tell(&mut sources, later.notice());
        assert!(counts(&mut sources, &datagram(&mut later)));
        assert!((0..9).all(|_| !counts(&mut sources, &datagram(&mut former))));
    }
}
