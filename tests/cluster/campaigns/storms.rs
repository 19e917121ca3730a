//! F1 and F20: one host or all hosts are killed under load.

use std::time::Duration;

use super::super::load::{LIGHT, LoadOptions};
use super::{CampaignResults, Scene, pick, timed, work_for};

const HOSTS: usize = 3;

/// F1: kills a host under load, and restarts it before the next round. The host is the leader in
/// most rounds, and an arbitrary one in the others.
#[must_use]
pub fn kills(rounds: u32) -> CampaignResults {
    let mut scene = Scene::on_loopback(HOSTS);
    let mut reached = CampaignResults::new("F1 SIGKILL of one host", rounds, "leaders killed");
    for round in 0..rounds {
        scene.load(LoadOptions { depth: 4, ..LIGHT });
        let leader = scene.cluster.leader(scene.server);
        let host = if round % 5 == 4 {
            pick(round, HOSTS)
        } else {
            leader
        };
        // Vary the point in a request at which the host is killed.
        work_for(Duration::from_micros(pick(round, 40_000) as u64));
        scene.cluster.kill(host);
        reached.away.push(scene.time_to_answer());
        reached.effective.0 += u64::from(host == leader);
        scene.cluster.restart(host);
        scene.assert_recovered();
        scene.wait_until_caught_up();
    }
    assert!(reached.effective.0 > 0, "no leader was killed");
    reached.answered = scene.end();
    reached
}

/// F20: kills all hosts at once and restarts them in any order.
#[must_use]
pub fn restarts(rounds: u32) -> CampaignResults {
    let mut scene = Scene::on_loopback(HOSTS);
    let mut reached =
        CampaignResults::new("F20 all hosts killed together", rounds, "kills under load");
    scene.load(LoadOptions { depth: 4, ..LIGHT });
    for round in 0..rounds {
        let before = scene.answered();
        work_for(Duration::from_millis(20 + pick(round, 50) as u64));
        (0..HOSTS).for_each(|host| scene.cluster.kill(host));
        reached.effective.0 += u64::from(scene.answered() > before) * HOSTS as u64;
        let first = pick(round, HOSTS);
        let step = 1 + pick(round + 7, HOSTS - 1);
        let up = timed(|| {
            (0..HOSTS).for_each(|host| scene.cluster.restart((first + host * step) % HOSTS));
            scene.probe.append_and_count();
        });
        reached.away.push(up);
    }
    assert!(
        reached.effective.0 > 0,
        "no request was answered before any of the kills"
    );
    reached.answered = scene.end();
    reached
}
