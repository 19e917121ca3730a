//! Servers with `Reads::Any`, on simulated hosts.

use crate::SECOND;
use crate::bank::testing::{self, TestCluster};
use crate::bank::{AccountClient, AccountError, Reads, Replication, TellerClient};
use std::collections::BTreeSet;

const PROTOCOLS: [Replication; 2] = [Replication::Executive, Replication::Logical];

/// Starts three hosts, and an account with a replica on each.
async fn start(protocol: Replication) -> (TestCluster, AccountClient) {
    let cluster = testing::cluster(3).await;
    let creation = AccountClient::find_or_create(&cluster, "account").tolerance(1);
    let creation = creation.replicas(3).protocol(protocol).reads(Reads::Any);
    (cluster, creation.await.unwrap())
}

/// Leaves the test with one host.
fn isolate(cluster: &TestCluster, host: &str) {
    let others = cluster.hosts().into_iter().filter(|other| other != host);
    others.for_each(|other| cluster.cut(&other));
}

#[tokio::test]
async fn each_replica_answers_alone_with_the_last_change() {
    for protocol in PROTOCOLS {
        for host in ["host1", "host2", "host3"] {
            let (cluster, account) = start(protocol).await;
            for _ in 0..3 {
                account.sum().await.unwrap();
            }
            cluster.advance(SECOND).await;
            // Two sessions, so that the change and the reads can use different ones.
            let (first, second) = tokio::join!(account.add(1), account.add(1));
            assert_eq!(first.unwrap() + second.unwrap(), 3);
            // The slowest replica gets the changes, but not yet the news that they are committed.
            cluster.advance(SECOND / 200).await;
            isolate(&cluster, host);
            let cut = cluster.now();
            assert_eq!(account.sum().await, Ok(2), "{protocol:?} {host}");
            assert!(cluster.now() < cut + SECOND, "{protocol:?} {host}");

            cluster.advance(20 * SECOND).await;
            let refreshed = account.refresh().await;
            assert!(matches!(refreshed, Err(AccountError::ServerFailed(_))));
            assert!(account.add(1).timeout(SECOND).await.is_err());
            let later = cluster.now();
            for _ in 0..10 {
                assert_eq!(account.sum().await, Ok(2), "{protocol:?} {host}");
            }
            assert!(cluster.now() < later + SECOND, "{protocol:?} {host}");
            cluster.finish();
        }
    }
}

#[tokio::test]
async fn every_session_sees_the_changes_of_the_others() {
    for protocol in PROTOCOLS {
        let (cluster, account) = start(protocol).await;
        let tasks = [(); 8].map(|()| {
            let account = account.clone();
            tokio::spawn(async move {
                for _ in 0..10 {
                    let written = account.add(1).await.unwrap();
                    let (one, other) = tokio::join!(account.sum(), account.sum());
                    assert!(one.unwrap().min(other.unwrap()) >= written);
                }
            })
        });
        for task in tasks {
            task.await.unwrap();
        }
        cluster.finish();
    }
}

#[tokio::test]
async fn every_session_sees_the_changes_of_large_calls() {
    // Concurrent small calls share their connections, but each large call has its own.
    let large = vec![0; 32 << 10];
    for protocol in PROTOCOLS {
        let (cluster, account) = start(protocol).await;
        for written in 1..=12 {
            let (change, read) = (account.add_and_echo(&large), account.bytes(&large));
            // The order decides which session makes the change.
            let (first, second) = match written % 2 {
                0 => tokio::join!(biased; read, change),
                _ => tokio::join!(biased; change, read),
            };
            assert_eq!([first.unwrap(), second.unwrap()], [&large[..]; 2]);
            let sums = tokio::join!(account.sum(), account.sum(), account.sum());
            assert_eq!(
                sums,
                (Ok(written), Ok(written), Ok(written)),
                "{protocol:?}"
            );
        }
        cluster.finish();
    }
}

#[tokio::test]
async fn refresh_shows_a_change_that_another_server_has_made() {
    for protocol in PROTOCOLS {
        let (cluster, account) = start(protocol).await;
        let teller = TellerClient::create(&cluster).await.unwrap();
        for paid in 1..=6 {
            teller
                .pay(std::slice::from_ref(&account), SECOND / 1000)
                .await
                .unwrap();
            account.refresh().await.unwrap();
            assert_eq!(account.sum().await, Ok(paid));
        }
        cluster.finish();
    }
}

#[tokio::test]
async fn clock_advances_at_an_isolated_replica() {
    for protocol in PROTOCOLS {
        let (cluster, account) = start(protocol).await;
        cluster.advance(SECOND).await;
        isolate(&cluster, "host1");
        let mut times = BTreeSet::new();
        for _ in 0..3 {
            times.insert(account.clock().await.unwrap());
            cluster.advance(2 * SECOND).await;
        }
        assert_eq!(times.len(), 3);
        cluster.finish();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn byzantine_cluster_refuses_reads_any() {
    let cluster = testing::cluster(4).byzantine(1).await;
    let refused = AccountClient::create(&cluster).reads(Reads::Any).await;
    let message = refused.unwrap_err().to_string();
    assert!(message.contains("cannot have reads any"), "{message}");
}
