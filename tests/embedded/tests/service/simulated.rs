//! The API with which tests control simulated hosts.

use crate::bank::{AccountClient, AccountError, Replication, testing};
use crate::{SECOND, account};

async fn trace(seed: u64) -> (u64, Vec<i64>) {
    let cluster = testing::cluster(3).seed(seed).random_faults().await;
    let account = account(&cluster).await;
    let calls: Vec<_> = (0..200)
        .map(|_| tokio::spawn(account.add_slowly(1, SECOND / 50)))
        .collect();
    let mut sums = Vec::new();
    for call in calls {
        sums.push(call.await.unwrap().unwrap());
    }
    (cluster.finish().trace, sums)
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn a_seed_gives_the_same_run_of_many_tasks() {
    let first = trace(7).await;
    assert_eq!(first, trace(7).await);
    assert_ne!(first.0, trace(8).await.0);
}

#[tokio::test]
async fn a_leader_that_is_cut_off_is_replaced_and_catches_up() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    let first = cluster.leader("account").await;
    cluster.cut(&first);
    assert_eq!(account.add(1).await, Ok(2));
    let second = cluster.leader("account").await;
    assert_ne!(first, second);
    cluster.kill(&second);
    assert!(matches!(
        account.sum().await,
        Err(AccountError::ServerFailed(_))
    ));
    cluster.heal();
    assert_eq!(account.add(1).await, Ok(3));
    assert_eq!(cluster.finish().struck.len(), 2);
}

#[tokio::test]
async fn logical_server_continues_with_one_of_two_replicas() {
    for lost in ["host1", "host2"] {
        let cluster = testing::cluster(3).await;
        // Under `executive`, one of two replicas would not be a majority.
        let creation = AccountClient::find_or_create(&cluster, "account")
            .replicas(2)
            .hosts(["host1", "host2"]);
        let account = creation.protocol(Replication::Logical).await.unwrap();
        assert_eq!(account.add(1).await, Ok(1));
        cluster.kill(lost);
        assert_eq!(account.add(1).await, Ok(2));
        cluster.finish();
    }
}

#[tokio::test]
async fn a_creation_that_waited_for_the_directory_still_waits_for_the_last_host() {
    let cluster = testing::cluster(3).await;
    cluster.kill("host2");
    cluster.kill("host3");
    let creation = AccountClient::create(&cluster).replicas(3);
    let created = tokio::spawn(creation.protocol(Replication::Logical).into_future());
    cluster.advance(2 * SECOND).await;
    cluster.restart("host2");
    cluster.advance(SECOND).await;
    cluster.restart("host3");
    assert_eq!(created.await.unwrap().unwrap().add(1).await, Ok(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn methods_see_simulated_time() {
    let cluster = testing::cluster(1).await;
    let account = AccountClient::create(&cluster).await.unwrap();
    let start = cluster.now();
    cluster.advance(600 * SECOND).await;
    let passed = account
        .clock()
        .await
        .unwrap()
        .duration_since(start)
        .unwrap();
    assert!((600..660).contains(&passed.as_secs()), "{passed:?}");
}

#[tokio::test]
async fn instances_that_start_together_get_one_server_which_is_durable() {
    let cluster = testing::cluster(3).await;
    let (one, other) = tokio::join!(account(&cluster), account(&cluster));
    one.add(1).await.unwrap();
    cluster
        .hosts()
        .iter()
        .for_each(|host| cluster.restart(host));
    assert_eq!(other.add(1).await, Ok(2));
}

#[tokio::test]
async fn failing_test_writes_its_picture() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.svg");
    let cluster = testing::cluster(3).picture(&file).await;
    let failing = tokio::spawn(async move {
        cluster.cut_between("host1", "host2");
        account(&cluster).await;
        cluster.kill("host4");
    });
    let why = failing.await.unwrap_err().to_string();
    assert!(why.contains("the hosts are host1, host2, host3"), "{why}");
    assert!(
        std::fs::read_to_string(file)
            .unwrap()
            .contains("bank, seed")
    );
}
