//! Hosts that are disconnected from the network instead of killed. No connection is closed, packets
//! go unanswered, and the deposed leader still considers itself the leader.

use crate::campaigns::timed;
use crate::harness::{Cluster, all, append, ledger};
use crate::network::Network;
use std::time::Duration;

const HOSTS: usize = 3;

#[test]
#[ignore = "needs root and iproute2"]
fn a_disconnected_leader_is_replaced_and_catches_up() {
    let network = Network::new(HOSTS).expect("network namespaces need root and `ip`");
    let cluster = Cluster::start_in(network.addresses(HOSTS), network.namespaces(HOSTS));
    let server = cluster.client().create(&ledger(3)).unwrap()[0];
    let mut next = 0;
    let mut longest = Duration::ZERO;
    for _ in 0..3 {
        let leader = cluster.leader(server);
        // The client must not connect through the host that will be disconnected.
        let mut client = cluster.client_avoiding(leader);
        for _ in 0..20 {
            append(&mut client, server, next);
            next += 1;
        }
        network.pull(leader);
        let away = timed(|| {
            for _ in 0..20 {
                append(&mut client, server, next);
                next += 1;
            }
        });
        longest = longest.max(away);
        network.plug(leader);
        cluster.converged(server, HOSTS);
        assert_eq!(all(&mut client, server), (0..next).collect::<Vec<_>>());
    }
    eprintln!("longest outage: {longest:?}");
}
