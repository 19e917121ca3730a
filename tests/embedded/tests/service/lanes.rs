//! Concurrent calls, which share the connections of their process.

use crate::bank::{
    self, AccountClient, AccountError, NoticeClient, Settled, TellerClient, testing,
};
use crate::{SECOND, account};
use cmsl_runtime::embed::{Cluster, Node};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::task::JoinSet;

async fn other_account(cluster: &Cluster) -> AccountClient {
    let creation = AccountClient::find_or_create(cluster, "other");
    creation.tolerance(1).await.unwrap()
}

async fn lone_host(data: &Path) -> Node {
    let host = bank::host("a").listen(cmsl_harness::free_addresses(1)[0]);
    host.data(data)
        .init()
        .log("warnings")
        .spawn()
        .await
        .unwrap()
}

/// Adds 1 in each of `count` concurrent calls, and returns the distinct results.
async fn add_together(account: AccountClient, count: usize) -> BTreeSet<i64> {
    let calls = JoinSet::from_iter((0..count).map(|_| account.add(1)));
    let sums = calls.join_all().await;
    sums.into_iter().map(Result::unwrap).collect()
}

#[tokio::test]
async fn timeout_of_one_call_affects_no_other() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    let slow = || tokio::spawn(account.add_slowly(1, SECOND));
    let before = [slow(), slow()];
    let hasty = tokio::spawn(account.add(10).timeout(SECOND / 2));
    let after = [slow(), slow()];
    let Err(AccountError::OutcomeUnknown(call)) = hasty.await.unwrap() else {
        panic!("the call has been sent, and has no reply")
    };
    // This call takes over the lane, whose reply is still to come.
    assert_eq!(account.add(100).await, Ok(115));
    for call in before.into_iter().chain(after) {
        call.await.unwrap().unwrap();
    }
    assert_eq!(cluster.settle(&call).await, Ok(Settled::Executed));
}

#[tokio::test]
async fn slow_server_delays_no_call_to_another() {
    let cluster = testing::cluster(3).await;
    let (slow, quick) = (account(&cluster).await, other_account(&cluster).await);
    slow.add_slowly(1, Duration::ZERO).await.unwrap();
    let _waiting = JoinSet::from_iter((0..5000).map(|_| slow.add_slowly(1, 60 * SECOND)));
    cluster.advance(SECOND / 10).await;
    let start = cluster.now();
    assert_eq!(add_together(quick, 1000).await, (1..=1000).collect());
    assert!(cluster.now() < start + SECOND);
}

/// Returns tellers whose methods have made a call, so that all but one on each host share connections.
async fn busy_tellers(cluster: &Cluster, to: &AccountClient, count: usize) -> Vec<TellerClient> {
    let mut tellers = Vec::new();
    for _ in 0..count {
        tellers.push(TellerClient::create(cluster).await.unwrap());
    }
    let pay = |it: &TellerClient| it.pay(std::slice::from_ref(to), Duration::ZERO);
    for teller in &tellers {
        pay(teller).await.unwrap();
    }
    tellers
}

#[tokio::test]
async fn slow_nested_call_delays_no_other() {
    let cluster = testing::cluster(3).await;
    let (slow, quick) = (account(&cluster).await, other_account(&cluster).await);
    let tellers = busy_tellers(&cluster, &quick, 12).await;
    let (waiting, others) = tellers.split_at(6);
    let wait = |it: &TellerClient| it.pay(std::slice::from_ref(&slow), 5 * SECOND);
    let _waiting = JoinSet::from_iter(waiting.iter().map(wait));
    cluster.advance(SECOND / 10).await;
    let start = cluster.now();
    for teller in others {
        let payment = teller.pay(std::slice::from_ref(&quick), Duration::ZERO);
        payment.await.unwrap();
    }
    assert!(cluster.now() < start + SECOND);
    assert_eq!(quick.sum().await, Ok(18));
}

/// Each call adds its own amount, so a reply that reached another call would show.
#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn calls_with_timeouts_run_at_most_once_under_faults() {
    let mut outcomes = BTreeSet::new();
    for seed in 1..=4 {
        let cluster = testing::cluster(3).seed(seed).random_faults().await;
        let account = account(&cluster).await;
        let task = |task: u32| {
            let (cluster, account) = (Cluster::clone(&cluster), account.clone());
            async move {
                let (mut added, mut outcomes) = (0, Vec::new());
                for number in (0..12).map(|it| it * 20 + task) {
                    let amount = i64::from(number) + 1;
                    let timeout = Duration::from_micros(u64::from(number * number % 97) * 300);
                    let outcome = match account.add(amount).timeout(timeout).await {
                        Ok(_) => "answered",
                        Err(AccountError::ServerFailed(_)) => "not sent",
                        Err(AccountError::OutcomeUnknown(call)) => loop {
                            match cluster.settle(&call).await.unwrap() {
                                Settled::Executed => break "executed",
                                Settled::Never => break "never",
                                Settled::UnderWay => {}
                                Settled::Forgotten => panic!("{call:?} was forgotten"),
                            }
                        },
                        Err(other) => panic!("{other:?}"),
                    };
                    added += amount * i64::from(matches!(outcome, "answered" | "executed"));
                    outcomes.push(outcome);
                    let echo = number.to_le_bytes().to_vec();
                    assert_eq!(account.bytes(&echo).timeout(60 * SECOND).await, Ok(echo));
                    cluster.sleep(SECOND / 5).await;
                }
                (added, outcomes)
            }
        };
        let results = JoinSet::from_iter((0..20).map(task)).join_all().await;
        let added = results.iter().map(|it| it.0).sum();
        assert_eq!(account.sum().timeout(60 * SECOND).await, Ok(added));
        outcomes.extend(results.into_iter().flat_map(|it| it.1));
        cluster.finish();
    }
    assert_eq!(outcomes.len(), 4, "{outcomes:?}");
}

#[tokio::test]
async fn lanes_learn_of_a_new_leader_from_each_other() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    add_together(account.clone(), 50).await;
    cluster.cut(&cluster.leader("account").await);
    account.add(1).await.unwrap();
    // A lane that still went to the silent host would wait for 600 ms.
    let calls = JoinSet::from_iter((0..50).map(|_| account.add(1).timeout(SECOND / 2)));
    assert!(calls.join_all().await.iter().all(Result::is_ok));
}

#[tokio::test]
async fn resting_server_elects_a_leader_without_a_call() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    cluster.advance(5 * SECOND).await;
    account.add(1).await.unwrap();
    cluster.advance(SECOND / 10).await;
    let first = cluster.leader("account").await;
    cluster.kill(&first);
    assert_ne!(cluster.leader("account").await, first);
}

#[tokio::test(flavor = "multi_thread")]
async fn quick_method_that_hangs_blocks_no_other_server() {
    let data = tempfile::tempdir().unwrap();
    let node = lone_host(data.path()).await;
    let creation = |name| AccountClient::find_or_create(&node, name);
    let (hanging, other) = (creation("a").await.unwrap(), creation("b").await.unwrap());
    for _ in 0..20 {
        hanging.add_slowly(1, Duration::ZERO).await.unwrap();
    }
    let others = tokio::spawn(add_together(other.clone(), 2000));
    let hung = tokio::spawn(hanging.add_slowly(1, 3600 * SECOND));
    assert_eq!(others.await.unwrap().len(), 2000);
    assert_eq!(add_together(other, 100).await.len(), 100);
    assert!(!hung.is_finished());
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn replies_that_exceed_the_send_queue_all_arrive() {
    let data = tempfile::tempdir().unwrap();
    let node = lone_host(data.path()).await;
    let notice = NoticeClient::create(&node).await.unwrap();
    let value = "x".repeat(500_000);
    notice.post(&value).await.unwrap();
    let mut calls = JoinSet::from_iter((0..300).map(|_| notice.read()));
    while let Some(reply) = calls.join_next().await {
        assert!(reply.unwrap().unwrap() == value);
    }
}

/// A server keeps only 64 MiB of replies to changes, so it must not execute them all before they are read.
#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn large_replies_to_changes_reach_a_busy_caller() {
    let data = tempfile::tempdir().unwrap();
    let node = lone_host(data.path()).await;
    let notice = NoticeClient::create(&node).await.unwrap();
    assert_eq!(notice.count_and_read().await.unwrap(), "");
    let value = "x".repeat(900_000);
    notice.post(&value).await.unwrap();
    let mut calls = JoinSet::from_iter((0..200).map(|_| notice.count_and_read()));
    node.sleep(SECOND / 10).await;
    // This blocks the only thread of the runtime.
    std::thread::sleep(SECOND * 3);
    while let Some(reply) = calls.join_next().await {
        assert!(reply.unwrap().unwrap() == value);
    }
}

#[test]
fn calls_do_not_depend_on_another_runtime() {
    let data = tempfile::tempdir().unwrap();
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
    };
    let (idle, ended) = (runtime().unwrap(), runtime().unwrap());
    let node = idle.block_on(lone_host(data.path()));
    let creation = AccountClient::create(&node).into_future();
    let account = idle.block_on(creation).unwrap();
    assert_eq!(idle.block_on(add_together(account.clone(), 10)).len(), 10);
    assert_eq!(ended.block_on(add_together(account.clone(), 10)).len(), 10);
    drop(ended);
    let sums = runtime().unwrap().block_on(add_together(account, 10));
    assert_eq!(sums, (21..=30).collect());
}
