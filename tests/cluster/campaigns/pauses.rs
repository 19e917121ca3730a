//! F14: the leader is paused, replaced, and then resumed.

use std::time::Duration;

use rustix::process::Signal;

use super::super::load::{LIGHT, Recorder};
use super::{CampaignResults, Scene, pick, work_for};

const HOSTS: usize = 3;
/// The number of reads that are queued at the paused leader.
const COUNTS: usize = 20;

/// Pauses the leader in each round. Clients read during the pause and right after it. In every
/// other round the leader receives no writes, so it has no uncommitted commands and could wrongly
/// answer reads.
#[must_use]
pub fn run(rounds: u32, stands_still: &[Duration]) -> CampaignResults {
    let mut scene = Scene::on_loopback(HOSTS);
    // A round ends only after other hosts have answered, so every round replaces a leader.
    let mut reached = CampaignResults::new("F14 paused leader", rounds, "leaders replaced");
    for round in 0..rounds {
        let is_quiet = round % 2 == 1;
        let leader = scene.cluster.leader(scene.server);
        // This client has only the leader's address, and sends requests to it during the pause.
        let mut devoted = Recorder::new(&scene.cluster.addresses[leader..=leader], scene.server);
        devoted.append_and_count();
        if is_quiet {
            scene.wait_until_caught_up();
        } else {
            scene.load(LIGHT);
        }
        scene.cluster.signal(leader, Signal::STOP);
        if is_quiet {
            let mut newcomer = scene.new_session_avoiding(leader);
            newcomer.append_and_count();
            scene.ends(newcomer.end());
        } else {
            reached.away.push(scene.time_to_answer());
        }
        (0..COUNTS).for_each(|_| devoted.ask(true));
        work_for(stands_still[pick(round, stands_still.len())]);
        scene.cluster.signal(leader, Signal::CONT);
        while devoted.waits() {
            devoted.hear(None);
        }
        scene.ends(devoted.end());
        scene.assert_recovered();
    }
    reached.effective.0 = u64::from(rounds);
    reached.answered = scene.end();
    reached
}
