//! The predefined class `turns`, on simulated hosts.

use crate::SECOND;
use crate::bank::testing::{self, TestCluster};
use crate::bank::{Replication, TurnsClient, TurnsError};
use std::time::SystemTime;

async fn start(length: f64) -> (TestCluster, TurnsClient) {
    let cluster = testing::cluster(3).await;
    let gate = TurnsClient::create(&cluster, length).tolerance(1).await;
    (cluster, gate.unwrap())
}

async fn turn(cluster: &TestCluster, gate: &TurnsClient) -> SystemTime {
    gate.contend().await.unwrap();
    cluster.now()
}

#[tokio::test]
async fn new_server_grants_a_turn_at_once_and_the_next_only_after_it() {
    let (cluster, gate) = start(2.0).await;
    let begun = cluster.now();
    let (one, other) = tokio::join!(turn(&cluster, &gate), turn(&cluster, &gate));
    cluster.kill("host1");
    let third = turn(&cluster, &gate).await;
    assert!(one.min(other) + 2 * SECOND < one.max(other));
    assert!(one.max(other) + 2 * SECOND < third);

    let gate = TurnsClient::create(&cluster, 600.0)
        .tolerance(1)
        .await
        .unwrap();
    assert!(turn(&cluster, &gate).await < begun + 300 * SECOND);
    cluster.finish();
}

#[tokio::test]
async fn turn_outlasts_a_restart_of_all_hosts() {
    let (cluster, gate) = start(5.0).await;
    let first = turn(&cluster, &gate).await;
    cluster.hosts().iter().for_each(|host| cluster.kill(host));
    cluster
        .hosts()
        .iter()
        .for_each(|host| cluster.restart(host));
    assert!(first + 5 * SECOND < turn(&cluster, &gate).await);
    cluster.finish();
}

#[tokio::test]
async fn call_fails_at_its_timeout_and_without_a_majority() {
    let (cluster, gate) = start(3.0).await;
    gate.contend().await.unwrap();
    let Err(TurnsError::ServerFailed(why)) = gate.contend().timeout(SECOND).await else {
        panic!("two turns overlap");
    };
    assert!(
        why.message.contains("has not granted a turn within 1 s"),
        "{why}"
    );
    cluster.kill("host1");
    cluster.kill("host2");
    let why = gate.contend().await.unwrap_err().to_string();
    assert!(why.contains("too few of its replicas answer"), "{why}");
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn other_protocol_and_small_byzantine_cluster_are_refused() {
    let cluster = testing::cluster(3).await;
    let creation = TurnsClient::create(&cluster, 1.0).protocol(Replication::Logical);
    let why = creation.await.unwrap_err().to_string();
    assert!(why.contains("a protocol of its own"), "{why}");
    let cluster = testing::cluster(5).byzantine(1).await;
    let why = TurnsClient::create(&cluster, 1.0)
        .await
        .unwrap_err()
        .to_string();
    assert!(why.contains("5t + 1 = 6 hosts"), "{why}");
}
