//! Chooses the carrier for each receiver.
//!
//! The kernel starts a new *round* at a fixed interval. In each round the sender sends a test
//! datagram (a *probe*) by multicast and by UDP, and the receivers acknowledge those that arrive. A
//! carrier counts as working once three consecutive probes have arrived, and as failed once four of
//! eight are lost. Each receiver gets the best working carrier, or TCP if there is none. Rounds are
//! counted, not timed, so a pause of the sender does not make a carrier look failed.

use super::Probe;
use crate::transport::Carrier;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;

/// Number of recent rounds whose acknowledgements may still be in flight.
const PENDING_ROUNDS: u32 = 2;
/// A carrier fails when this many of its last eight probes are lost. The probes of the last
/// `PENDING_ROUNDS` rounds are not among the eight.
const LOST_MAX: u32 = 4;
/// Number of rounds for which the probes of a failed carrier are ignored, to prevent flapping.
const RETRY_AFTER_ROUNDS: u64 = 10;

/// A sender's probe results for all its receivers.
#[derive(Default)]
pub struct Chooser {
    round: u64,
    receivers: SortedMap<HostId, Receiver>,
}

#[derive(Default)]
struct Receiver {
    multicast: Path,
    udp: Path,
}

/// The state of one carrier to one receiver.
#[derive(Default)]
struct Path {
    works: bool,
    /// One bit for each probe, set if it arrived. The lowest bit is the current round.
    arrived: u16,
    /// Probes sent before this round are ignored.
    first_round: u64,
}

impl Chooser {
    /// Returns the carrier for each receiver of a message. New receivers are probed from now on.
    pub fn route(&mut self, to: &[HostId]) -> Vec<(HostId, Carrier)> {
        let best = |host: &HostId| (*host, self.receivers.entry(*host).or_default().best());
        let mut routes: Vec<_> = to.iter().map(best).collect();
        // Multicast to a single receiver saves nothing, and wakes all other hosts.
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

    /// Returns all receivers, each with the best carrier that reaches it.
    pub fn chosen(&self) -> impl Iterator<Item = (HostId, Carrier)> + '_ {
        self.receivers.iter().map(|(host, one)| (*host, one.best()))
    }

    /// Starts a new round, and returns its number for use in probes.
    pub fn next_round(&mut self) -> u64 {
        self.round += 1;
        for receiver in self.receivers.values_mut() {
            receiver.multicast.begin(self.round);
            receiver.udp.begin(self.round);
        }
        self.round
    }

    /// Records a receiver's acknowledgement of a probe.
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

    /// Forgets the receivers for which `stays` is false. They start again with TCP on the next
    /// send.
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
                first_round: round + RETRY_AFTER_ROUNDS,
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
            // Mark the probes before the three successful ones as arrived, so that those old losses
            // do not make the carrier fail again.
            self.arrived |= u16::MAX << three_in_a_row.trailing_zeros();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Carrier::{Multicast, Tcp, Udp};

    const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];

    /// `rounds` has a letter for the probes that arrive in each round: `b` for both, `u` for UDP
    /// only, `.` for none. `expected` has the initial of the carrier chosen after each round.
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
    fn carrier_survives_light_loss_and_fails_under_heavy_loss() {
        check("bbb...bbbbb.bb.bbb", "ttmmmmmmmmmmmmmmmm");
        check("bbb.b.b.b.b.b", "ttmmmmmmmmmtt");
    }

    #[test]
    fn blocked_carrier_is_replaced_and_retried_after_a_pause() {
        check("bbbuuuuuu......", "ttmmmmmmuuuuuut");
        check("bbbuuuuuubbbbbbbbbbbbb", "ttmmmmmmuuuuuuuuuuuumm");
    }

    #[test]
    fn late_acknowledgements_count_but_duplicate_or_invalid_ones_do_not() {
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
    fn carrier_is_chosen_per_receiver_and_single_receiver_avoids_multicast() {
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
