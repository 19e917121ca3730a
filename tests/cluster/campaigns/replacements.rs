//! F18: each host in turn is lost with its data and replaced, under load.

use cmsl_harness::until;
use std::time::{Duration, Instant};

use super::super::history::History;
use super::super::load::LIGHT;
use super::{CampaignResults, Scene, work_for};

const HOSTS: usize = 3;
/// The time for which clients work before each loss.
const WORK: Duration = Duration::from_secs(1);

/// Replaces one host per round, all in the same cluster. Returns `None` if this machine cannot
/// create network namespaces.
#[must_use]
pub fn replaced(rounds: u32) -> Option<CampaignResults> {
    let mut reached = CampaignResults::new("F18 host replaced", rounds, "leaders replaced");
    let mut scene = Scene::on_network(HOSTS, 0)?;
    for round in 0..rounds {
        let host = round as usize % HOSTS;
        scene.load(LIGHT);
        work_for(WORK);
        reached.effective.0 += u64::from(scene.cluster.leader(scene.server) == host);
        let lost = Instant::now();
        scene.cluster.replace(host);
        reached.away.push(scene.time_to_answer());
        until("the replacement to become a voter", || {
            let view = scene.cluster.view(scene.server)?;
            let votes = view.replicas.iter().filter(|(_, replica)| replica.votes);
            (votes.count() == HOSTS && view.replicas.len() == HOSTS).then_some(())
        });
        let whole = Instant::now();
        work_for(WORK);
        let history = scene.stop_load();
        let [usual, meanwhile] =
            [(lost - WORK, lost), (lost, whole)].map(|within| slowest(&history, within));
        eprintln!("p99 latency: {usual:?} normally, {meanwhile:?} while a host is replaced");
        scene.ends(history);
    }
    reached.answered = scene.end();
    Some(reached)
}

/// Returns the 99th percentile of the latency of the requests that started in this interval.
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
