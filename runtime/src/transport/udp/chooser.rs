//! Which carrier serves which receiver.
//!
//! In each round the sender probes multicast and UDP. A carrier works once three probes in a row
//! have arrived, and until half of eight have not. A receiver is served by the best that works, and
//! by TCP if none does. Rounds are counted, not timed: a sender that stood still blames no carrier.

use super::Probe;
use crate::identity::HostId;
use crate::transport::Carrier;
use std::collections::BTreeMap;

/// The answers to the probes of so many rounds may still be on their way.
const PENDING_ROUNDS: u32 = 2;
/// A carrier fails when so many of the eight probes before those are lost.
const LOST_MAX: u32 = 4;
/// Probes of a carrier that failed do not count for so long, lest it come and go all the time.
const REST_ROUNDS: u64 = 10;

/// What a sender knows of its receivers.
#[derive(Default)]
pub struct Chooser {
    round: u64,
    receivers: BTreeMap<HostId, Receiver>,
}

#[derive(Default)]
struct Receiver {
    multicast: Path,
    udp: Path,
}

/// One carrier to one receiver.
#[derive(Default)]
struct Path {
    works: bool,
    /// A bit for each probe that arrived; the lowest is that of this round.
    arrived: u16,
    /// Probes before this round do not count.
    first_round: u64,
}

impl Chooser {
    /// The carrier for each receiver of one message. They are probed from now on.
    pub fn route(&mut self, to: &[HostId]) -> Vec<(HostId, Carrier)> {
        let best = |host: &HostId| (*host, self.receivers.entry(*host).or_default().best());
        let mut routes: Vec<_> = to.iter().map(best).collect();
        // For one receiver multicast saves nothing, and disturbs all other hosts.
        let mut shared = routes
            .iter_mut()
            .filter(|(_, by)| *by == Carrier::Multicast);
        if let (Some((host, by)), None) = (shared.next(), shared.next())
            && self.receivers.get(host).is_some_and(|one| one.udp.works)
        {
            *by = Carrier::Udp;
        }
        routes
    }

    /// All receivers, each with the best carrier that reaches it.
    pub fn chosen(&self) -> impl Iterator<Item = (HostId, Carrier)> + '_ {
        self.receivers.iter().map(|(host, one)| (*host, one.best()))
    }

    /// Begins a round, and gives the number for its probes.
    pub fn next_round(&mut self) -> u64 {
        self.round += 1;
        for receiver in self.receivers.values_mut() {
            receiver.multicast.begin(self.round);
            receiver.udp.begin(self.round);
        }
        self.round
    }

    /// A receiver says that a probe has arrived.
    pub fn arrived(&mut self, host: HostId, probe: Probe) {
        let Some(receiver) = self.receivers.get_mut(&host) else {
            return;
        };
        match probe.carrier {
            Carrier::Multicast => receiver.multicast.note(probe.round, self.round),
            Carrier::Udp => receiver.udp.note(probe.round, self.round),
            Carrier::Tcp => {}
        }
    }

    /// Forgets the other receivers: they begin with TCP when something is sent to them again.
    pub fn retain(&mut self, stays: impl Fn(HostId) -> bool) {
        self.receivers.retain(|host, _| stays(*host));
    }
}

impl Receiver {
    fn best(&self) -> Carrier {
        match (self.multicast.works, self.udp.works) {
            (true, _) => Carrier::Multicast,
            (false, true) => Carrier::Udp,
            (false, false) => Carrier::Tcp,
        }
    }
}

impl Path {
    fn begin(&mut self, round: u64) {
        self.arrived <<= 1;
        let [due, _] = (self.arrived >> PENDING_ROUNDS).to_le_bytes();
        if self.works && due.count_zeros() >= LOST_MAX {
            *self = Self {
                first_round: round + REST_ROUNDS,
                ..Self::default()
            };
        }
    }

    fn note(&mut self, sent: u64, now: u64) {
        if !(self.first_round..=now).contains(&sent) || now - sent >= u64::from(u16::BITS) {
            return;
        }
        self.arrived |= 1 << (now - sent);
        let three_in_a_row = self.arrived & (self.arrived >> 1) & (self.arrived >> 2);
        if !self.works && three_in_a_row != 0 {
            self.works = true;
            // What was lost before them is not held against it.
            self.arrived |= u16::MAX << three_in_a_row.trailing_zeros();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Carrier::{Multicast, Tcp, Udp};

    const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];

    /// For each round, which probes arrive (`b`oth, `u`dp, none), and the carrier after it.
    fn check(rounds: &str, expected: &str) {
        let mut chooser = Chooser::default();
        chooser.route(&HOSTS[..1]);
        let chosen = rounds.chars().map(|arrive| {
            let round = chooser.next_round();
            for (carrier, letters) in [(Multicast, "b"), (Udp, "bu")] {
                if letters.contains(arrive) {
                    chooser.arrived(HOSTS[0], Probe { carrier, round });
                }
            }
            &chooser.chosen().next().unwrap().1.name()[..1]
        });
        assert_eq!(chosen.collect::<String>(), expected);
    }

    #[test]
    fn a_carrier_needs_three_probes_in_a_row() {
        check("bbbb", "ttmm");
        check("bb.bb.ubbbb", "ttttttttumm");
    }

    #[test]
    fn some_loss_changes_nothing_and_much_loss_does() {
        check("bbb...bbbbb.bb.bbb", "ttmmmmmmmmmmmmmmmm");
        check("bbb.b.b.b.b.b", "ttmmmmmmmmmtt");
    }

    #[test]
    fn a_blocked_carrier_gives_way_and_comes_back_after_a_rest() {
        check("bbbuuuuuu......", "ttmmmmmmuuuuuut");
        check("bbbuuuuuubbbbbbbbbbbbb", "ttmmmmmmuuuuuuuuuuuumm");
    }

    #[test]
    fn late_answers_count_and_repeated_or_impossible_ones_do_not() {
        let mut chooser = Chooser::default();
        chooser.route(&HOSTS[..1]);
        while chooser.next_round() < 40 {}
        for round in [40, 40, 40, 41, 42, u64::MAX, 0, 1, 2, 38, 39] {
            assert_eq!(chooser.route(&HOSTS[..1])[0].1, Tcp);
            chooser.arrived(
                HOSTS[0],
                Probe {
                    carrier: Udp,
                    round,
                },
            );
        }
        assert_eq!(chooser.route(&HOSTS[..1])[0].1, Udp);
    }

    #[test]
    fn each_receiver_has_its_carrier_and_one_alone_needs_no_multicast() {
        let mut chooser = Chooser::default();
        chooser.route(&HOSTS);
        for _ in 0..3 {
            let round = chooser.next_round();
            for (host, carrier) in [(0, Multicast), (0, Udp), (1, Multicast)] {
                chooser.arrived(HOSTS[host], Probe { carrier, round });
            }
        }
        let mut by = |to| Vec::from_iter(chooser.route(to).into_iter().map(|(_, by)| by));
        assert_eq!(by(&HOSTS), [Multicast, Multicast, Tcp]);
        assert_eq!(by(&HOSTS[..1]), [Udp]);
        assert_eq!(by(&HOSTS[1..]), [Multicast, Tcp]);
    }
}
