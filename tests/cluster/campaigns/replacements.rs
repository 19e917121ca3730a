//! F18: each host in turn is lost with its data, and another takes its place, under load.

use cmsl_harness::until;
use std::time::{Duration, Instant};

use super::super::history::History;
use super::super::load::LIGHT;
use super::{Reached, Scene, work_for};

const HOSTS: usize = 3;
/// Clients work for so long before each loss.
const WORK: Duration = Duration::from_secs(1);

/// Each host has its turn, round after round, in one cluster; none where the machine has no network
/// namespaces.
#[must_use]
pub fn replaced(rounds: u32) -> Option<Reached> {
    let mut reached = Reached::new("F18 host replaced", rounds, "of them led");
    let mut scene = Scene::on_network(HOSTS, 0)?;
    for round in 0..rounds {
        let host = round as usize % HOSTS;
        scene.load(LIGHT);
        work_for(WORK);
        reached.effective.0 += u64::from(scene.cluster.leader(scene.server) == host);
        let lost = Instant::now();
        scene.cluster.replace(host);
        reached.away.push(scene.time_to_answer());
        until("a replica with a vote in its place", || {
            let view = scene.cluster.view(scene.server)?;
            let votes = view.replicas.iter().filter(|(_, replica)| replica.votes);
            (votes.count() == HOSTS && view.replicas.len() == HOSTS).then_some(())
        });
        let whole = Instant::now();
        work_for(WORK);
        let history = scene.stop_load();
        let [usual, meanwhile] =
            [(lost - WORK, lost), (lost, whole)].map(|within| slowest(&history, within));
        eprintln!(
            "99 of 100 answered within {usual:?}, and {meanwhile:?} while a host is replaced"
        );
        scene.ends(history);
    }
    reached.answered = scene.end();
    Some(reached)
}

/// In which time 99 of 100 requests were answered that were made then.
fn slowest(history: &History, (from, to): (Instant, Instant)) -> Duration {
    let then = history
        .0
        .iter()
        .filter(|one| (from..to).contains(&one.begun));
    let mut took: Vec<Duration> = then
        .filter_map(|one| Some(one.told?.0 - one.begun))
        .collect();
    took.sort_unstable();
    let at = took.len() * 99 / 100;
    took.get(at).copied().unwrap_or_default()
}
