//! Keyed servers, on simulated hosts.

use crate::SECOND;
use crate::work::{
    Cluster, Keyed, QueueClient, Reads, Replication, TabClient, TabError, WaiterClient,
    WorkerClient, testing,
};
use std::collections::BTreeSet;

async fn tabs(cluster: &Cluster, partitions: u16) -> Keyed<TabClient> {
    let creation = TabClient::find_or_create(cluster, "tabs", 100).tolerance(1);
    creation.partitions(partitions).await.unwrap()
}

#[tokio::test]
async fn key_exists_from_its_first_change_until_it_is_deleted() {
    let cluster = testing::cluster(3).await;
    let tabs = tabs(&cluster, 4).await;
    assert_eq!(tabs.key("ann").show().await.unwrap(), "ann: 100");
    assert_eq!(tabs.contains("ann").await, Ok(false));
    for key in ["cy", "ann", "bo"] {
        assert_eq!(tabs.key(key).add(1).await, Ok(101));
    }
    let found = Keyed::<TabClient>::find(&cluster, "tabs").await;
    let found = found.unwrap().unwrap();
    assert_eq!(found.keys("", 2).await.unwrap(), ["ann", "bo"]);
    assert_eq!(found.keys("bo", usize::MAX).await.unwrap(), ["cy"]);

    found.key("ann").delete().await.unwrap();
    assert_eq!(tabs.contains("ann").await, Ok(false));
    assert_eq!(tabs.key("bo").add(1).await, Ok(102));
    for key in [String::new(), "k".repeat(1025)] {
        let refused = tabs.key(key).add(1).await;
        assert!(matches!(refused, Err(TabError::PreconditionFailed(_))));
    }
    assert!(TabClient::find(&cluster, "tabs").await.is_err());

    found.delete().await.unwrap();
    let gone = Keyed::<TabClient>::find(&cluster, "tabs").await;
    assert!(gone.unwrap().is_none());
    let late = tabs.key("bo").add(1).await;
    assert!(matches!(late, Err(TabError::ServerFailed(_))), "{late:?}");
}

#[tokio::test]
async fn second_creation_finds_the_server_with_its_own_partitions() {
    let cluster = testing::cluster(3).await;
    let first = tabs(&cluster, 5).await;
    let second = tabs(&cluster, 2).await;
    for key in (0..20).map(|it| it.to_string()) {
        first.key(&key).add(1).await.unwrap();
        assert_eq!(second.key(&key).add(1).await, Ok(102));
    }
    assert!(
        TabClient::find_or_create(&cluster, "tabs", 0)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn request_id_belongs_to_its_key_and_outlives_it() {
    let cluster = testing::cluster(3).await;
    let tabs = tabs(&cluster, 1).await;
    let add = |key, n| tabs.key(key).add(n).request_id("one");
    assert_eq!(add("ann", 1).await, Ok(101));
    assert_eq!(add("bo", 2).await, Ok(102));
    assert!(add("ann", 2).await.is_err());
    tabs.key("ann").delete().await.unwrap();
    assert_eq!(add("ann", 1).await, Ok(101));
    assert_eq!(tabs.contains("ann").await, Ok(false));
}

#[tokio::test]
async fn references_are_arguments_and_results() {
    let cluster = testing::cluster(3).await;
    let tabs = tabs(&cluster, 3).await;
    let waiter = WaiterClient::create(&cluster).tolerance(1).await.unwrap();
    assert!(waiter.known().await.unwrap().is_none());
    let keys = ["ann".to_owned(), "bo".to_owned()];
    assert_eq!(waiter.charge(&tabs, &keys, 5).await, Ok(210));
    assert_eq!(waiter.charge_one(&tabs.key("bo"), 1).await, Ok(106));
    let bo = waiter
        .known()
        .await
        .unwrap()
        .unwrap()
        .key("bo")
        .itself()
        .await;
    assert_eq!(bo.unwrap().unwrap().show().await.unwrap(), "bo: 106");
}

#[tokio::test]
async fn unfit_class_or_protocol_is_refused() {
    let cluster = testing::cluster(3).await;
    let waits = WorkerClient::create(&cluster).partitions(2).await;
    let why = waits.unwrap_err().to_string();
    assert!(why.contains("cannot have keys, because"), "{why}");
    let logical = TabClient::create(&cluster, 0).protocol(Replication::Logical);
    let why = logical.partitions(2).await.unwrap_err().to_string();
    assert!(why.contains("executive"), "{why}");
    for count in [0, 4097] {
        let creation = TabClient::create(&cluster, 0).partitions(count);
        assert!(creation.await.is_err(), "{count}");
    }
}

#[tokio::test]
async fn reads_of_any_replica_see_own_changes_and_others_after_a_refresh() {
    let cluster = testing::cluster(3).await;
    let creation = TabClient::create(&cluster, 0).tolerance(1).partitions(3);
    let tabs = creation.reads(Reads::Any).await.unwrap();
    let waiter = WaiterClient::create(&cluster).await.unwrap();
    let keys = Vec::from_iter((0..6).map(|it| it.to_string()));
    for round in 1..=5 {
        waiter.charge(&tabs, &keys, 1).await.unwrap();
        tabs.refresh().await.unwrap();
        for key in &keys {
            let tab = tabs.key(key);
            assert_eq!(tab.show().await, Ok(format!("{key}: {}", 2 * round - 1)));
            tab.add(1).await.unwrap();
            assert_eq!(tab.show().await, Ok(format!("{key}: {}", 2 * round)));
        }
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn direct_and_nested_calls_run_once_under_faults() {
    for seed in 1..=4 {
        let cluster = testing::cluster(3).seed(seed).random_faults().await;
        let tabs = tabs(&cluster, 3).await;
        let waiter = WaiterClient::create(&cluster).tolerance(1).await.unwrap();
        let keys = Vec::from_iter((0..5).map(|it| format!("key {it}")));
        let tasks = [0, 1, 2].map(|task| {
            let (tabs, waiter, keys) = (tabs.clone(), waiter.clone(), keys.clone());
            tokio::spawn(async move {
                for _ in 0..10 {
                    if task == 0 {
                        waiter.charge(&tabs, &keys, 1).await.unwrap();
                        continue;
                    }
                    for key in &keys {
                        tabs.key(key).add(1).await.unwrap();
                    }
                }
            })
        });
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(tabs.keys("", 10).await.unwrap(), keys);
        for key in &keys {
            assert_eq!(tabs.key(key).show().await, Ok(format!("{key}: 130")));
        }
        cluster.finish();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn waiting_calls_and_timers_stay_with_their_keys_under_faults() {
    for seed in 1..=4 {
        let cluster = testing::cluster(3).seed(seed).random_faults().await;
        let creation = QueueClient::find_or_create(&cluster, "queues").tolerance(1);
        let queues = creation.partitions(2).await.unwrap();
        let takers = [0, 1, 2, 3].map(|number| {
            let queue = queues.key(number.to_string());
            tokio::spawn(async move {
                let mut taken = BTreeSet::new();
                for _ in 0..5 {
                    taken.insert(queue.take().await.unwrap());
                }
                assert!(taken.into_iter().eq(10 * number..10 * number + 5));
            })
        });
        for (job, number) in (0..5).flat_map(|job| (0..4).map(move |number| (job, number))) {
            let queue = queues.key(number.to_string());
            queue.put_later(10 * number + job, 0.5).await.unwrap();
            cluster.advance(SECOND / 5).await;
        }
        for taker in takers {
            taker.await.unwrap();
        }
        cluster.finish();
    }
}
