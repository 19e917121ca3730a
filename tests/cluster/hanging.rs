//! A method that has always been fast and then hangs must not block other servers.

use crate::harness::{APPEND, Cluster, all, append, call, ledger};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use std::sync::mpsc::{TryRecvError, channel};
use std::time::Duration;

const APPEND_SLOWLY: u64 = method("append_slowly");

/// Makes a method hang after ten fast calls, and returns the client that waits for it.
fn hang(cluster: &Cluster, server: ServerId) -> Client {
    let mut caller = cluster.client();
    for _ in 0..10 {
        call(&mut caller, server, APPEND_SLOWLY, &0_u64.to_le_bytes()).unwrap();
    }
    let hour = 3_600_000_u64.to_le_bytes();
    let ticket = caller.invoke(server, APPEND_SLOWLY, &hour).unwrap();
    let moment = Some(Duration::from_millis(100));
    assert_eq!(caller.wait_any(&[ticket], moment), Ok(None));
    caller
}

/// Hangs these servers on a cluster with one host per replica. Checks that another server still
/// works, and that the hanging servers can be deleted.
fn others_go_on(hanging: &ServerSpec) {
    let cluster = Cluster::start(hanging.replicas as usize);
    cluster.wait_until_connected();
    let mut creator = cluster.client();
    let servers = creator.create(hanging).unwrap();
    let _callers: Vec<Client> = servers.iter().map(|one| hang(&cluster, *one)).collect();
    let mut client = cluster.client();
    let other = ServerSpec {
        protocol: hanging.protocol,
        ..ledger(hanging.replicas)
    };
    let other = client.create(&other).unwrap()[0];
    (0..3).for_each(|number| append(&mut client, other, number));
    assert_eq!(all(&mut client, other), [0, 1, 2]);
    client.delete(&servers).unwrap();
}

/// Each replica runs the method, triggered by a message from another host or by its own disk.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_method_hangs_at_every_replica() {
    for durable in [true, false] {
        others_go_on(&ServerSpec {
            protocol: Replication::Logical,
            durable,
            count: 6,
            ..ledger(3)
        });
    }
}

/// A host with more than sixteen clients shares threads among them.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn methods_hang_for_more_clients_than_there_are_threads() {
    others_go_on(&ServerSpec {
        count: 20,
        ..ledger(1)
    });
}

/// The thread of a busy client also handles the requests of other clients.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn methods_hang_while_another_client_is_busy() {
    let cluster = Cluster::start(1);
    let mut busy = cluster.client();
    let spec = ServerSpec {
        durable: false,
        count: 15,
        ..ledger(1)
    };
    let mut servers = busy.create(&spec).unwrap();
    let other = servers.pop().unwrap();
    let (running, done) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while done.try_recv() == Err(TryRecvError::Empty) {
                let tickets = [(); 64].map(|()| busy.invoke(other, APPEND, &[0; 8]).unwrap());
                for ticket in tickets {
                    assert!(!busy.reply(ticket).unwrap().raised);
                    busy.forget(ticket);
                }
            }
        });
        let _callers: Vec<Client> = servers.iter().map(|one| hang(&cluster, *one)).collect();
        drop(running);
    });
}
