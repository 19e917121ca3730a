//! Simulates the cluster clocks of hosts whose clocks drift, step and lie.

use super::*;
use cmsl_base::random::Random;

const SECOND: i64 = 1_000 * MILLISECOND;
const HOUR: i64 = 3_600 * SECOND;
/// Interval between heartbeats.
const BEAT: i64 = 50 * MILLISECOND;

struct Machine {
    clocks: Clocks,
    /// The lead of the monotonic clock over the true time at time 0.
    lead: i64,
    /// The rate at which both clocks gain time, in parts per million.
    drift: i64,
    /// The error of the system clock, apart from the drift.
    error: i64,
    started: i64,
    is_cut_off: bool,
    /// Whether its own heartbeats are lost.
    is_mute: bool,
    /// The amount by which it shifts its reports: forwards for odd hosts, and backwards for even ones.
    lie: i64,
    /// The amounts that it adds to its system clock and its cluster clock in all reports.
    boast: (i64, i64),
}

impl Machine {
    fn monotonic(&self, time: i64) -> Time {
        Time::from_nanos(time + self.lead + time / 1_000_000 * self.drift)
    }

    /// Reads the system clock, as the driver does before each event, and returns the monotonic time.
    fn wake(&mut self, time: i64) -> Time {
        let now = self.monotonic(time);
        self.clocks
            .set_own(shifted(now, self.error - self.lead), now);
        now
    }

    /// Returns the lead of the cluster clock over the true time.
    fn ahead(&self, time: i64) -> i64 {
        self.clocks.time(self.monotonic(time)).nanos() - time
    }
}

struct Cluster {
    machines: Vec<Machine>,
    time: i64,
    random: Random,
    /// The heartbeats in flight, by time of arrival and receiver.
    sent: SortedMap<(i64, usize), ((HostId, u64), ClockReport)>,
    /// A heartbeat takes `latency`, plus a random time below `jitter`.
    latency: i64,
    jitter: i64,
}

impl Cluster {
    /// Starts a host for each error of a system clock and drift.
    fn new(seed: u64, clocks: &[(i64, i64)]) -> Self {
        let mut random = Random::new(seed);
        let machine = |&(error, drift): &(i64, i64)| Machine {
            clocks: Clocks::new(random.bits(), 0),
            lead: random.below(HOUR as u64) as i64,
            drift,
            error,
            started: 0,
            is_cut_off: false,
            is_mute: false,
            lie: 0,
            boast: (0, 0),
        };
        Self {
            machines: clocks.iter().map(machine).collect(),
            time: 0,
            random,
            sent: SortedMap::new(),
            latency: 0,
            jitter: MILLISECOND,
        }
    }

    /// Lets the hosts send one heartbeat each, one after another.
    fn beat(&mut self) {
        let count = self.machines.len();
        for from in 0..count {
            self.time += BEAT / count as i64;
            while let Some(next) = self.sent.first_entry().filter(|it| it.key().0 <= self.time) {
                let ((at, to), (sender, report)) = (*next.key(), next.remove());
                let now = self.machines[to].wake(at);
                self.machines[to]
                    .clocks
                    .heard(sender.0, sender.1, HostId(to as u16), &report, now);
            }
            let machine = &mut self.machines[from];
            let (now, uptime) = (machine.wake(self.time), self.time - machine.started);
            machine
                .clocks
                .tick(count, Duration::from_nanos(uptime as u64), now);
            let machine = &self.machines[from];
            let is_open =
                |to: &usize| *to != from && !machine.is_cut_off && !self.machines[*to].is_cut_off;
            for to in (0..count).filter(|to| is_open(to) && !machine.is_mute) {
                let mut report = machine.clocks.report(now);
                let lie = if to % 2 == 1 {
                    machine.lie
                } else {
                    -machine.lie
                };
                (report.system, report.cluster) = (report.system + lie, report.cluster + lie);
                report.system += machine.boast.0;
                report.cluster += machine.boast.1;
                let at = self.time + self.latency + self.random.below(self.jitter as u64) as i64;
                let sender = (HostId(from as u16), machine.clocks.incarnation);
                self.sent.insert((at, to), (sender, report));
            }
        }
    }

    fn run(&mut self, seconds: i64) {
        (0..seconds * SECOND / BEAT).for_each(|_| self.beat());
    }

    /// Returns the least and the greatest lead of the honest hosts' clocks over the true time.
    fn range(&self) -> (i64, i64) {
        let honest = || {
            self.machines
                .iter()
                .filter(|it| it.lie == 0)
                .map(|it| it.ahead(self.time))
        };
        (honest().min().unwrap(), honest().max().unwrap())
    }

    /// Returns the greatest distance between two clocks in this time. Checks each host's bound on it.
    fn skew_during(&mut self, seconds: i64) -> i64 {
        let skews = (0..seconds * SECOND / BEAT).map(|_| {
            self.beat();
            let (least, most) = self.range();
            for machine in self.machines.iter().filter(|it| it.lie == 0) {
                let own = machine.ahead(self.time);
                assert!(
                    (own - least).max(most - own) <= machine.clocks.skew,
                    "{}",
                    self.time
                );
            }
            most - least
        });
        skews.max().unwrap()
    }

    #[track_caller]
    fn assert_near(&self, ahead: i64) {
        let (least, most) = self.range();
        assert!(
            ahead - STEP_MIN <= least && most <= ahead + STEP_MIN,
            "{least} to {most}"
        );
    }

    fn restart(&mut self, host: usize) {
        let machine = &mut self.machines[host];
        (machine.clocks, machine.started) = (Clocks::new(self.random.bits(), 0), self.time);
        machine.lead = machine.error;
    }
}

#[test]
fn drifting_clocks_stay_within_two_milliseconds() {
    let skews = (0..6).map(|seed| {
        let drifts = [100, -100, 0, 60, -30, 100, -100, 10, 90, -70, 0, 40];
        let clocks = Vec::from_iter(
            (0..)
                .zip(drifts)
                .map(|(at, drift)| (at * 3 * MILLISECOND, drift)),
        );
        let mut cluster = Cluster::new(seed, &clocks[..[2, 3, 3, 4, 5, 12][seed as usize]]);
        cluster.run(8);
        let skew = cluster.skew_during(if seed < 5 { 400 } else { 20 });
        assert!(cluster.machines.iter().all(|it| it.clocks.is_synchronised));
        skew
    });
    let skew = skews.max().unwrap();
    println!("greatest skew: {skew} ns");
    assert!(skew <= 2 * MILLISECOND, "{skew}");
}

#[test]
fn hosts_on_one_machine_use_exactly_its_system_clock() {
    for count in 1..=4 {
        let mut cluster = Cluster::new(count, &[(7 * SECOND, 0); 4][..count as usize]);
        cluster.jitter = 40 * MILLISECOND;
        for _ in 0..200 {
            cluster.beat();
            assert_eq!(cluster.range(), (7 * SECOND, 7 * SECOND));
        }
    }
}

#[test]
fn step_of_all_system_clocks_is_followed_even_if_they_disagree() {
    let mut cluster = Cluster::new(1, &[(-SECOND, 0), (0, 0), (SECOND, 0)]);
    cluster.run(5);
    for step in [HOUR, -HOUR] {
        cluster.machines.iter_mut().for_each(|it| it.error += step);
        let (start, target) = (cluster.time, cluster.machines[1].error);
        while cluster
            .machines
            .iter()
            .any(|it| (it.ahead(cluster.time) - target).abs() > STEP_MIN)
        {
            cluster.beat();
            assert!(cluster.time - start <= 3 * SECOND);
        }
        println!("followed in {} ms", (cluster.time - start) / MILLISECOND);
    }
}

#[test]
fn one_wrong_system_clock_has_no_effect() {
    for wrong in [HOUR, -HOUR, 80 * MILLISECOND] {
        let mut cluster = Cluster::new(2, &[(0, 0); 3]);
        cluster.run(5);
        cluster.machines[0].error = wrong;
        assert_eq!(cluster.skew_during(5), 0);
        assert_eq!(cluster.machines[0].clocks.status().difference, wrong);
        // Even if it restarts while only one other host is up.
        cluster.machines[2].is_cut_off = true;
        cluster.run(5);
        cluster.restart(0);
        cluster.run(5);
        cluster.assert_near(0);
    }
}

#[test]
fn host_that_tells_others_different_times_cannot_pull_them_apart() {
    for (lie, skew_max) in [
        (HOUR, 2 * MILLISECOND),
        (90 * MILLISECOND, 2 * MILLISECOND),
        (40 * MILLISECOND, CUTOFF),
    ] {
        let mut cluster = Cluster::new(3, &[(0, 50), (0, -50), (0, 0), (0, 0)]);
        cluster.machines[3].lie = lie;
        cluster.run(3);
        for _ in 0..600 {
            cluster.beat();
            let (least, most) = cluster.range();
            assert!(most - least <= skew_max, "{lie}: {least} to {most}");
        }
    }
}

#[test]
fn suspended_and_cut_off_hosts_rejoin() {
    let mut cluster = Cluster::new(4, &[(0, 0); 3]);
    cluster.run(5);
    cluster.machines[0].lead -= HOUR;
    cluster.run(1);
    cluster.assert_near(0);
    (cluster.machines[1].is_cut_off, cluster.machines[1].error) = (true, HOUR);
    cluster.run(30);
    cluster.assert_near(0);
    assert!(!cluster.machines[1].clocks.is_synchronised);
    cluster.machines[1].is_cut_off = false;
    cluster.run(8);
    assert!(cluster.skew_during(5) <= 2 * MILLISECOND);
}

#[test]
fn delayed_heartbeats_do_not_move_the_clock() {
    let mut cluster = Cluster::new(5, &[(0, 0); 3]);
    cluster.run(3);
    cluster.jitter = 10 * SECOND;
    for _ in 0..600 {
        cluster.beat();
        assert_eq!(cluster.range(), (0, 0));
    }
}

#[test]
fn delayed_first_heartbeats_do_not_move_the_clock() {
    for seed in 0..40 {
        let mut cluster = Cluster::new(seed, &[(0, 0); 3]);
        cluster.run(3);
        (0..=seed as usize % 3).for_each(|host| cluster.restart(host));
        cluster.latency = [1_008, 1_040, 1_500][seed as usize / 3 % 3] * MILLISECOND;
        cluster.sent.clear();
        for beat in 0..200 {
            if beat == 60 {
                cluster.latency = 0;
            }
            cluster.beat();
            for machine in cluster.machines.iter().filter(|it| it.clocks.are_known()) {
                assert_eq!(machine.ahead(cluster.time), 0, "seed {seed}, beat {beat}");
            }
        }
        assert!(cluster.machines.iter().all(|it| it.clocks.are_known()));
    }
}

#[test]
fn starting_host_that_nobody_hears_ignores_its_fast_clock() {
    let mut cluster = Cluster::new(10, &[(HOUR, 0), (0, 0), (0, 0)]);
    cluster.machines[0].is_mute = true;
    cluster.beat();
    for _ in 0..200 {
        cluster.beat();
        cluster.assert_near(0);
    }
    assert!(cluster.machines[0].clocks.are_known());
}

#[test]
fn extreme_reports_are_harmless() {
    let values = [i64::MIN, -1, 0, i64::MAX];
    let mut random = Random::new(6);
    let mut clocks = Clocks::new(1, 0);
    for second in 0..2_000 {
        let mut any = || values[random.below(4) as usize];
        let report = ClockReport {
            sent: Time::from_nanos(any()),
            system: any(),
            cluster: any(),
            is_settled: true,
            echoes: vec![((HostId(2), 1), any())],
        };
        let now = Time::from_nanos(second * SECOND / 2);
        clocks.heard(HostId(second as u16 % 2), 2, HostId(2), &report, now);
        clocks.tick(3, Duration::MAX, now);
        assert!(clocks.skew <= SKEW_MAX);
    }
}

#[test]
fn paused_machine_does_not_set_the_other_back() {
    let mut cluster = Cluster::new(7, &[(0, 0); 2]);
    cluster.run(5);
    let paused = &mut cluster.machines[0];
    (paused.lead, paused.error) = (paused.lead - 4 * SECOND, -4 * SECOND);
    for _ in 0..60 {
        cluster.beat();
        assert!(cluster.machines[1].ahead(cluster.time) >= -STEP_MIN);
    }
    cluster.assert_near(0);
}

#[test]
fn majority_that_resumes_from_suspend_sets_no_clock_ahead() {
    let mut cluster = Cluster::new(8, &[(0, 0); 3]);
    cluster.run(5);
    cluster.machines[..2]
        .iter_mut()
        .for_each(|it| it.is_cut_off = true);
    cluster.run(3);
    for machine in &mut cluster.machines[..2] {
        (machine.lead, machine.is_cut_off) = (machine.lead - 300 * SECOND, false);
    }
    for _ in 0..60 {
        cluster.beat();
        assert!(cluster.range().1 <= STEP_MIN, "{:?}", cluster.range());
    }
    cluster.assert_near(0);
}

#[test]
fn liar_cannot_drag_the_time_while_another_host_is_down() {
    let mut cluster = Cluster::new(9, &[(0, 0); 4]);
    cluster
        .machines
        .iter_mut()
        .for_each(|it| it.clocks.liars = 1);
    cluster.run(3);
    cluster.machines[0].is_cut_off = true;
    cluster.machines[3].boast = (HOUR, 40 * MILLISECOND);
    cluster.run(60);
    assert!(cluster.machines[1].ahead(cluster.time) <= CUTOFF);
}

#[test]
fn two_fast_clocks_of_five_have_no_effect_on_a_cold_start_with_one_host_down() {
    for placement in 0..250 {
        let [one, other, down, latency] = [1, 5, 25, 125].map(|it| placement / it % 5);
        if one >= other || down == one || down == other {
            continue;
        }
        let mut clocks = [(0, 0); 5];
        (clocks[one].0, clocks[other].0) = (HOUR, HOUR);
        let mut cluster = Cluster::new(11, &clocks);
        cluster.latency = latency as i64 * 20 * MILLISECOND;
        cluster.machines[down].is_cut_off = true;
        for machine in &mut cluster.machines {
            let now = machine.wake(0);
            machine.clocks.tick(5, Duration::ZERO, now);
        }
        for _ in 0..60 {
            cluster.beat();
            for machine in cluster.machines.iter().filter(|it| it.clocks.are_known()) {
                assert!(machine.ahead(cluster.time) <= STEP_MIN, "{placement}");
            }
        }
        assert!(cluster.machines.iter().all(|it| it.clocks.are_known()));
    }
}
