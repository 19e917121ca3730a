//! Methods that have always been quick, and then never end: other servers go on.

use crate::harness::{APPEND, Cluster, all, append, call, ledger};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use std::sync::mpsc::{TryRecvError, channel};
use std::time::Duration;

const APPEND_SLOWLY: u64 = method("append_slowly");

/// Gives the client that waits for the method.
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

/// On as many hosts as they have replicas, these servers hang. They can be deleted.
fn others_go_on(hanging: &ServerSpec) {
    let cluster = Cluster::start(hanging.replicas as usize);
    cluster.all_hear();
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

/// Each replica runs the method, on hearing of it from another host or from its disk.
#[test]
fn at_every_replica() {
    for durable in [true, false] {
        others_go_on(&ServerSpec {
            protocol: Replication::Logical,
            durable,
            count: 6,
            ..ledger(3)
        });
    }
}

/// Beyond sixteen, the clients of a host share its threads.
#[test]
fn for_more_clients_than_have_threads() {
    others_go_on(&ServerSpec {
        count: 20,
        ..ledger(1)
    });
}

/// The thread of a busy client handles the requests of others, too.
#[test]
fn beside_a_busy_client() {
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
