//! Replicas that fail while their hosts keep running.

use crate::operator::{Operator, SECOND, Step};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::world;

/// The durable replicas of one host break repeatedly, also while they are being repaired.
pub(super) fn broken_replicas(operator: &mut Operator) -> Step {
    let (victim, status) = (operator.victim(), operator.status());
    operator.note("the replicas of one host break");
    operator.maybe_start_noise();
    for _ in 0..3 {
        for about in status.servers.iter().map(|view| &view.about) {
            let has_peers = about.hosts.len() > 1 && about.server != ServerId::DIRECTORY;
            if about.durable && has_peers && !operator.random.one_in(3) {
                operator.cluster.break_replica(victim, about.server);
            }
        }
        operator.pause(SECOND * 2);
    }
    operator.calm()?;
    world::sleep(SECOND);
    operator.insist("the replicas to be repaired", || {
        let status = operator.status();
        let mut replicas = status.servers.iter().flat_map(|view| &view.replicas);
        let damage = replicas.find_map(|(_, it)| it.damage());
        damage.map_or(Ok(()), |why| Err(why.to_owned()))
    })
}
