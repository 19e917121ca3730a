//! F22: a host loses its data folder under load, and restarts with an empty one.
//!
//! The host stays excluded, so each round uses a new cluster.

use cmsl_harness::until;
use std::fs;
use std::time::Duration;

use cmsl_runtime::status;

use super::super::load::LIGHT;
use super::{CampaignResults, Scene, work_for};

const HOSTS: usize = 3;
/// The time for which clients work before and after the loss.
const WORK: Duration = Duration::from_millis(500);

/// Deletes the folder of each host in turn. Returns `None` if this machine cannot create network
/// namespaces.
#[must_use]
pub fn lost(rounds: u32) -> Option<CampaignResults> {
    let mut reached = CampaignResults::new("F22 data folder lost", rounds, "leaders affected");
    for round in 0..rounds {
        let host = round as usize % HOSTS;
        let mut scene = Scene::on_network(HOSTS, 0)?;
        scene.load(LIGHT);
        work_for(WORK);
        reached.effective.0 += u64::from(scene.cluster.leader(scene.server) == host);
        scene.cluster.kill(host);
        fs::remove_dir_all(scene.cluster.data(host)).unwrap();
        scene.cluster.restart(host);
        reached.away.push(scene.time_to_answer());
        let why = until("an excluded host", || {
            let address = &scene.cluster.addresses[host..=host];
            let mut absent = status::ask(address).ok()?.absent;
            absent
                .pop()
                .filter(|(_, why)| why.contains("takes no part"))
        });
        assert!(why.1.contains("its data folder is empty"), "{}", why.1);
        work_for(WORK);
        reached.answered += scene.end_without(1);
    }
    Some(reached)
}
