//! Servers with `Replication::Backoff`, on simulated hosts of which one lies.

use crate::SECOND;
use crate::bank::testing::{self, TestCluster};
use crate::bank::{AccountClient, AccountError, Replication, Settled, TellerClient, VaultClient};
use std::time::Duration;

const KIB: usize = 1 << 10;

async fn start() -> (TestCluster, AccountClient) {
    let cluster = testing::cluster(7).byzantine(1).await;
    let creation = AccountClient::create(&cluster).protocol(Replication::Backoff);
    let account = creation.await.unwrap();
    (cluster, account)
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn concurrent_calls_and_request_ids_count_once() {
    let (cluster, account) = start().await;
    let (one, other, third) = tokio::join!(account.add(1), account.add(1), account.add(1));
    let mut totals = [one, other, third].map(Result::unwrap);
    totals.sort_unstable();
    assert_eq!(totals, [1, 2, 3]);
    let pay = || account.add(10).request_id("a");
    assert_eq!(tokio::join!(pay(), pay()), (Ok(13), Ok(13)));
    assert!(matches!(
        account.take(20).await,
        Err(AccountError::Overdrawn(_))
    ));

    let before = cluster.now();
    let time = account.clock().await.unwrap();
    assert!((before - SECOND..cluster.now() + SECOND).contains(&time));
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn call_that_was_given_up_can_be_settled() {
    let (cluster, account) = start().await;
    assert_eq!(account.sum().await, Ok(0));
    let late = account.add(1).timeout(Duration::from_micros(1)).await;
    let Err(AccountError::OutcomeUnknown(call)) = late else {
        panic!("{late:?}")
    };
    let settled = cluster.settle(&call).await.unwrap();
    assert!([Settled::Executed, Settled::Never].contains(&settled));
    cluster.advance(SECOND).await;
    assert_eq!(
        account.sum().await,
        Ok((settled == Settled::Executed).into())
    );
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn call_and_state_beyond_the_limit_are_refused_and_nothing_is_lost() {
    let cluster = testing::cluster(7).byzantine(1).await;
    let creation = VaultClient::create(&cluster).protocol(Replication::Backoff);
    let vault = creation.await.unwrap();
    vault.put("a", &[1; 40 * KIB]).await.unwrap();
    for (size, what) in [
        (40, "the state would have"),
        (65, "the arguments of a call exceed"),
    ] {
        let why = vault
            .put("b", &vec![2; size * KIB])
            .await
            .unwrap_err()
            .to_string();
        let parts = ["resource_exhausted", what, "64 KiB"];
        assert!(parts.iter().all(|it| why.contains(it)), "{why}");
    }
    assert!(vault.get("b").await.is_err());
    assert!(vault.get("a").await.unwrap() == [1; 40 * KIB]);
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn replies_to_request_ids_do_not_fill_the_state() {
    let (cluster, account) = start().await;
    let large = vec![1; 20 * KIB];
    for id in ["a", "b", "c", "d", "e"] {
        let echo = account.add_and_echo(&large).request_id(id).await;
        assert!(echo.unwrap() == large);
    }
    account.add_and_echo(&large).request_id("e").await.unwrap();
    assert_eq!(account.sum().await, Ok(5));
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn servers_can_neither_call_nor_be_called_by_it() {
    let (cluster, account) = start().await;
    let creation = TellerClient::create(&cluster).protocol(Replication::Backoff);
    let why = creation.await.unwrap_err().to_string();
    assert!(why.contains("methods cannot use other servers"), "{why}");
    let teller = TellerClient::create(&cluster).await.unwrap();
    let why = teller.collect(&account, 2).await.unwrap_err().to_string();
    assert!(why.contains("only programs can call it"), "{why}");
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn cluster_of_six_hosts_and_an_ordinary_one_refuse_it() {
    let clusters = [
        (testing::cluster(6).byzantine(1).await, "6t + 1 = 7 hosts"),
        (testing::cluster(3).await, "started with --byzantine"),
    ];
    for (cluster, expected) in clusters {
        let creation = AccountClient::create(&cluster).protocol(Replication::Backoff);
        let why = creation.await.unwrap_err().to_string();
        assert!(why.contains(expected), "{why}");
    }
}
