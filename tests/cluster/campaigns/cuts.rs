//! F11 and F12: network partitions. Packets between some hosts are dropped in one or both
//! directions, while clients on each side keep sending requests.

use cmsl_harness::until;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::super::load::{LIGHT, READERS};
use super::{CampaignResults, Scene, pick, work_for};

/// The kind of partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cut {
    /// The leader and a client are isolated from all other hosts.
    LeaderAlone,
    /// The leader, another host and a client are isolated from the other three hosts.
    LeaderInMinority,
    /// A follower and a client are isolated from all other hosts.
    FollowerAlone,
    /// The leader receives packets, but all that it sends are dropped.
    LeaderUnreachable,
    /// The leader can send packets, but receives none.
    LeaderDeaf,
}

/// The duration of a partition, which is longer than an election takes.
const CUT_FOR: Duration = Duration::from_millis(700);

/// F11: partitions five hosts, with clients on each side. The minority must answer nothing. In
/// every other round there are no writes when the partition starts, so the leader has no
/// uncommitted commands and could wrongly answer reads.
#[must_use]
pub fn sides(rounds: u32) -> Option<CampaignResults> {
    const HOSTS: usize = 5;
    const CUTS: [Cut; 5] = [
        Cut::LeaderAlone,
        Cut::LeaderInMinority,
        Cut::LeaderDeaf,
        Cut::LeaderUnreachable,
        Cut::FollowerAlone,
    ];
    let mut scene = Scene::on_network(HOSTS, 1)?;
    let mut reached = CampaignResults::new("F11 partition, five hosts", rounds, "packets dropped");
    for (round, cut) in (0..rounds).zip(CUTS.into_iter().cycle()) {
        let leader = scene.cluster.leader(scene.server);
        let other = (leader + 1 + pick(round, HOSTS - 1)) % HOSTS;
        let side: BTreeSet<usize> = match cut {
            Cut::LeaderAlone | Cut::LeaderUnreachable | Cut::LeaderDeaf => [leader].into(),
            Cut::LeaderInMinority => [leader, other].into(),
            Cut::FollowerAlone => [other].into(),
        };
        let ways = ways(&side, HOSTS, cut);
        // These clients are on the minority side.
        let is_quiet = round % 2 == 0;
        let inside = scene.load_at(HOSTS, if is_quiet { READERS } else { LIGHT });
        if is_quiet {
            scene.unload();
        } else {
            scene.load(LIGHT);
        }
        scene.network().cut(&ways);
        let begun = Instant::now();
        if is_quiet {
            work_for(CUT_FOR);
        }
        reached.away.push(scene.time_to_answer());
        work_for(CUT_FOR);
        let ended = Instant::now();
        let dropped = scene.network().heal();
        assert!(dropped > 0, "{cut:?} dropped no packets");
        reached.effective.0 += dropped;
        let history = inside.stop();
        let answered = history.answered_within(begun, ended);
        assert_eq!(answered, 0, "the minority answered requests during {cut:?}");
        scene.ends(history);
        scene.assert_recovered();
    }
    reached.answered = scene.end();
    Some(reached)
}

/// Returns the (sender, receiver) pairs to block between `side` and the other hosts. The clients'
/// node, whose index is `hosts`, belongs to `side`.
fn ways(side: &BTreeSet<usize>, hosts: usize, cut: Cut) -> Vec<(usize, usize)> {
    let mut ways = Vec::new();
    for other in (0..hosts).filter(|host| !side.contains(host)) {
        // The clients are always cut off from the other side in both directions.
        ways.extend([(hosts, other), (other, hosts)]);
        for one in side {
            if cut != Cut::LeaderDeaf {
                ways.push((*one, other));
            }
            if cut != Cut::LeaderUnreachable {
                ways.push((other, *one));
            }
        }
    }
    ways
}

/// The links that remain during a partial partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// Hosts can reach only one follower, the hub. The leader is alive but has lost its quorum.
    Star,
    /// Like `Star`, but the hub lags behind and the leader is isolated completely.
    StarWithLaggingHub,
    /// The hosts form a line with the leader at one end, and each reaches only its neighbours.
    Chain,
}

/// F12: partial partitions, in which each host can reach only some of the others.
#[must_use]
pub fn partial(rounds: u32, hosts: usize) -> Option<CampaignResults> {
    const SHAPES: [Shape; 3] = [Shape::Star, Shape::StarWithLaggingHub, Shape::Chain];
    let mut scene = Scene::on_network(hosts, 0)?;
    let fault = if hosts == 3 {
        "F12 partial partition, three hosts"
    } else {
        "F12 partial partition, five hosts"
    };
    let mut reached = CampaignResults::new(fault, rounds, "packets dropped");
    scene.load(LIGHT);
    for (round, shape) in (0..rounds).zip(SHAPES.into_iter().cycle()) {
        let leader = scene.cluster.leader(scene.server);
        let row: Vec<usize> = (0..hosts).map(|step| (leader + step) % hosts).collect();
        let hub = row[1 + pick(round, hosts - 1)];
        if shape == Shape::StarWithLaggingHub {
            scene.network().cut(&around(hub, hosts));
            work_for(CUT_FOR);
            scene.network().heal();
        }
        let hears = |one: usize, other: usize| match shape {
            Shape::Star => one == hub || other == hub,
            Shape::StarWithLaggingHub => {
                (one == hub || other == hub) && one != leader && other != leader
            }
            Shape::Chain => {
                let place = |host| row.iter().position(|at| *at == host).unwrap();
                place(one).abs_diff(place(other)) == 1
            }
        };
        let all: Vec<(usize, usize)> = (0..hosts)
            .flat_map(|one| (0..hosts).map(move |other| (one, other)))
            .filter(|(one, other)| one != other && !hears(*one, *other))
            .collect();
        scene.network().cut(&all);
        reached.away.push(scene.time_to_answer());
        assert_elections_stop(&mut scene);
        let dropped = scene.network().heal();
        assert!(dropped > 0, "{shape:?} dropped no packets");
        reached.effective.0 += dropped;
        scene.assert_recovered();
    }
    reached.answered = scene.end();
    Some(reached)
}

/// Returns all (sender, receiver) pairs that involve `host`.
fn around(host: usize, hosts: usize) -> Vec<(usize, usize)> {
    (0..hosts)
        .filter(|other| *other != host)
        .flat_map(|other| [(host, other), (other, host)])
        .collect()
}

/// Asserts that elections stop once there is a leader.
fn assert_elections_stop(scene: &mut Scene) {
    const CHANGES_MAX: u64 = 2;
    let changes = |scene: &Scene| {
        until("status", || {
            Some(scene.cluster.view(scene.server)?.leader_changes)
        })
    };
    let before = changes(scene);
    work_for(CUT_FOR);
    let after = changes(scene);
    assert!(
        after <= before + CHANGES_MAX,
        "the leader changed {} times",
        after - before
    );
}
