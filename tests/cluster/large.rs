//! A state larger than any message is transferred to a host that was down, and to a client that
//! inspects it.

use crate::harness::{Cluster, append, call, ledger};
use cmsl_harness::until;
use cmsl_runtime::call::method;
use cmsl_runtime::wire::{Wire as _, checksum};

const FILL: u64 = method("fill");
/// Numbers per command, close to the size limit of a command.
const NUMBERS: u64 = 500_000;
/// Enough commands to compact the logs. They produce a state of 24 MB.
const COMMANDS: usize = 6;

#[test]
#[ignore = "takes long"]
fn a_state_larger_than_any_message_is_transferred_and_shown() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client_avoiding(0);
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);
    cluster.converged(server, 3);
    cluster.kill(0);
    for _ in 0..COMMANDS {
        call(&mut client, server, FILL, &NUMBERS.to_le_bytes()).unwrap();
    }
    cluster.converged(server, 2);
    // After a restart, the other hosts have only the commands that follow their snapshots.
    for host in [1, 2] {
        cluster.kill(host);
        cluster.restart(host);
        cluster.converged(server, 2);
    }
    cluster.restart(0);
    cluster.converged(server, 3);
    append(&mut client, server, 2);
    cluster.converged(server, 3);
    let states = cluster.client().replica_states(server).unwrap();
    assert_eq!(states.len(), 3);
    for state in states {
        let sum = checksum(&[&state.snapshot]).to_le_bytes();
        assert_eq!(
            state.state_hash[..4],
            sum,
            "the chunks belong to different states"
        );
        let numbers = 2 + COMMANDS as u64 * NUMBERS;
        assert!(state.snapshot.len() as u64 >= 8 * numbers);
    }
}

#[test]
fn calls_are_answered_while_a_state_is_serialized_for_inspection() {
    let folder = tempfile::tempdir().unwrap();
    let writing = folder.path().join("writing");
    let cluster = Cluster::start_with(1, &[("LEDGER_WRITING", writing.to_str().unwrap())]);
    let (mut client, mut looking) = (cluster.client(), cluster.client());
    let server = client.create(&ledger(1)).unwrap()[0];
    append(&mut client, server, 1);
    let states = std::thread::spawn(move || looking.replica_states(server).unwrap());
    until("serialization to start", || writing.exists().then_some(()));
    append(&mut client, server, 2);
    std::fs::remove_file(&writing).unwrap();
    assert_eq!(states.join().unwrap()[0].snapshot, vec![1_u64].to_bytes());
}
