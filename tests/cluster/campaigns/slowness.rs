//! F16 and F21: a host behind a slow link, and overload.

use cmsl_harness::until;
use std::time::{Duration, Instant};

use super::super::load::{LIGHT, Load, LoadOptions};
use super::{CampaignResults, Scene, timed, work_for};

const HOSTS: usize = 3;
/// The bandwidth of the slow link, in kbit/s.
const KILOBITS: u32 = 64;
/// The number of requests in a measurement, and the interval at which they are due, whether or not
/// earlier ones have been answered.
const MEASURED: u32 = 200;
const PACE: Duration = Duration::from_millis(5);
/// The time limit of a measurement. Requests that are unsent by then count with the delay that they
/// have accumulated.
const MEASURED_FOR: Duration = Duration::from_secs(5);

/// F16: a follower and the leader are put behind a slow link in turn. A slow leader must be
/// replaced. Reports the 99th percentile of the latency; the goal is at most twice that of a
/// healthy cluster.
#[must_use]
pub fn slow_link(rounds: u32) -> Option<CampaignResults> {
    let mut scene = Scene::on_network(HOSTS, 0)?;
    let name = "F16 one host behind 64 kbit/s";
    let mut reached = CampaignResults::new(name, rounds, "packets delayed");
    let mut healthy = Vec::new();
    let mut beside = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        scene.load(LIGHT);
        let leader = scene.cluster.leader(scene.server);
        let is_leader = round % 2 == 1;
        let other = 1 + round as usize / 2 % (HOSTS - 1);
        let slow = (leader + if is_leader { 0 } else { other }) % HOSTS;
        healthy.push(paced_p99_latency(&mut scene));
        scene.network().slow(slow, KILOBITS);
        if is_leader {
            reached.away.push(bypassed(&mut scene, slow));
        }
        let slowest = paced_p99_latency(&mut scene);
        beside[usize::from(is_leader)].push(slowest);
        let waited = scene.network().quicken(slow);
        assert!(waited > 0, "the slow link delayed no packets");
        reached.effective.0 += waited;
        scene.assert_recovered();
        scene.wait_until_caught_up();
    }
    let [mut others, mut leaders] = beside;
    let (healthy, others, leaders) = (
        middle(&mut healthy),
        middle(&mut others),
        middle(&mut leaders),
    );
    eprintln!(
        "p99 latency: {healthy:?} healthy, {others:?} slow follower, {leaders:?} slow ex-leader"
    );
    reached.answered = scene.end();
    Some(reached)
}

/// The number of sequential requests in a measurement without other load.
const ALONE: usize = 300;

/// F16 without background load: a follower is behind a slow link, and a single client sends
/// requests. Reports the 99th percentile of the latency, with the same goal as [`slow_link`].
#[must_use]
pub fn slow_link_at_rest(rounds: u32) -> Option<CampaignResults> {
    let mut scene = Scene::on_network(HOSTS, 0)?;
    let name = "F16 one host behind 64 kbit/s, at rest";
    let mut reached = CampaignResults::new(name, rounds, "packets delayed");
    let (mut healthy, mut beside) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        let leader = scene.cluster.leader(scene.server);
        let slow = (leader + 1 + round as usize % (HOSTS - 1)) % HOSTS;
        healthy.push(sequential_p99_latency(&mut scene));
        scene.network().slow(slow, KILOBITS);
        beside.push(sequential_p99_latency(&mut scene));
        reached.away.push(scene.time_to_answer());
        let waited = scene.network().quicken(slow);
        assert!(waited > 0, "the slow link delayed no packets");
        reached.effective.0 += waited;
        scene.wait_until_caught_up();
    }
    let (healthy, beside) = (middle(&mut healthy), middle(&mut beside));
    eprintln!("p99 latency: {healthy:?} healthy, {beside:?} with a slow follower");
    reached.answered = scene.end();
    Some(reached)
}

/// Returns the 99th percentile of the latency of sequential requests.
fn sequential_p99_latency(scene: &mut Scene) -> Duration {
    let ask = |_| {
        let begun = Instant::now();
        scene.probe.ask(false);
        scene.probe.hear(None);
        begun.elapsed()
    };
    let mut took: Vec<Duration> = (0..ALONE).map(ask).collect();
    took.sort();
    took[ALONE * 99 / 100]
}

fn middle(durations: &mut [Duration]) -> Duration {
    durations.sort();
    durations
        .get(durations.len() / 2)
        .copied()
        .unwrap_or_default()
}

/// Returns the time until another host leads and answers.
fn bypassed(scene: &mut Scene, slow: usize) -> Duration {
    timed(|| {
        until("another leader", || {
            let leader = scene.cluster.view(scene.server)?.leader?;
            (usize::from(leader.0) != slow).then_some(())
        });
        scene.probe.append_and_count();
    })
}

fn paced_p99_latency(scene: &mut Scene) -> Duration {
    let begun = Instant::now();
    let took = (0..MEASURED).map(|number| {
        let due = begun + PACE * number;
        work_for(due.saturating_duration_since(Instant::now()));
        if begun.elapsed() < MEASURED_FOR {
            scene.probe.ask(false);
            scene.probe.hear(None);
        }
        due.elapsed()
    });
    let mut took: Vec<Duration> = took.collect();
    took.sort();
    took[took.len() * 99 / 100 - 1]
}

const WINDOW: Duration = Duration::from_millis(500);
/// The number of windows that are measured before the overload.
const WINDOWS: usize = 6;

/// Requests in flight per client during the overload. The total far exceeds the leader's queue
/// capacity.
const CROWDED: usize = 1_000;

/// F21: overloads the leader with ten times as many clients for the time `lasts`, during which
/// throughput must stay above 25% of normal. These clients then leave without waiting for replies,
/// and throughput must return to 90% within `again_within`.
#[must_use]
pub fn overload(rounds: u32, lasts: Duration, again_within: Duration) -> CampaignResults {
    let usual = LoadOptions {
        clients: 3,
        depth: 4,
        pause: Duration::ZERO,
        ..LIGHT
    };
    let mut reached = CampaignResults::new(
        "F21 ten times the clients",
        rounds,
        "requests during overload",
    );
    for _ in 0..rounds {
        let mut scene = Scene::on_loopback(HOSTS);
        scene.load(usual);
        let mut before: Vec<u64> = (0..WINDOWS).map(|_| goodput(&scene)).collect();
        before.sort_unstable();
        let before = before[WINDOWS / 2];
        let manner = LoadOptions {
            clients: 10 * usual.clients,
            depth: CROWDED,
            ..usual
        };
        let crowd = Load::start(&scene.cluster.addresses, scene.server, None, manner);
        let earlier = scene.answered();
        work_for(lasts);
        let meanwhile = crowd.answered() + scene.answered() - earlier;
        let windows = lasts.div_duration_f64(WINDOW);
        assert!(
            meanwhile as f64 >= before as f64 * windows / 4.0,
            "{before} requests per {WINDOW:?} before, {meanwhile} in {lasts:?} of overload"
        );
        reached.effective.0 += meanwhile;
        scene.ends(crowd.leave());
        let over = Instant::now();
        let mut best = 0;
        while best * 10 < before * 9 {
            let late = over.elapsed();
            assert!(
                late < again_within,
                "{before} requests in {WINDOW:?} before, {best} after {late:?}"
            );
            best = best.max(goodput(&scene));
        }
        reached.away.push(over.elapsed());
        reached.answered += scene.end();
    }
    reached
}

/// Returns the number of requests that are answered in one window.
fn goodput(scene: &Scene) -> u64 {
    let before = scene.answered();
    work_for(WINDOW);
    scene.answered() - before
}
