//! Timeouts, request ids and cancellation.

use crate::bank::{AccountClient, AccountError, Settled, TellerClient, TellerError, testing};
use crate::{SECOND, account};
use std::time::Duration;

#[tokio::test]
async fn timeout_error_shows_whether_the_call_may_have_been_executed() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    let start = cluster.now();
    let late = account.add_slowly(5, 3 * SECOND).timeout(SECOND).await;
    assert_eq!(
        cluster.now().duration_since(start).unwrap().as_millis(),
        1000
    );
    let Err(AccountError::OutcomeUnknown(call)) = late else {
        panic!("{late:?}")
    };
    let read = account.sum().timeout(SECOND).await;
    assert!(
        matches!(read, Err(AccountError::ServerFailed(_))),
        "{read:?}"
    );
    assert_eq!(account.add(1).await, Ok(6));
    assert_eq!(cluster.settle(&call).await, Ok(Settled::Executed));
}

#[tokio::test]
async fn a_call_that_waits_for_a_session_is_not_sent_after_its_timeout() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    let busy: Vec<_> = (0..32)
        .map(|_| tokio::spawn(account.add_slowly(1, SECOND)))
        .collect();
    cluster.advance(SECOND / 10).await;
    let late = account.add(100).timeout(SECOND / 10).await;
    assert!(
        matches!(late, Err(AccountError::ServerFailed(_))),
        "{late:?}"
    );
    for call in busy {
        call.await.unwrap().unwrap();
    }
    assert_eq!(account.sum().await, Ok(32));
}

#[tokio::test]
async fn a_long_timeout_outlasts_a_cluster_that_is_down() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    cluster.hosts().iter().for_each(|host| cluster.kill(host));
    // One call reuses the existing session, and the other must open a new one.
    let calls = [(); 2].map(|()| tokio::spawn(account.add(1).timeout(60 * SECOND)));
    cluster.advance(30 * SECOND).await;
    cluster
        .hosts()
        .iter()
        .for_each(|host| cluster.restart(host));
    for call in calls {
        call.await.unwrap().unwrap();
    }
    assert_eq!(account.sum().await, Ok(3));
}

#[tokio::test]
async fn dropped_call_completes_only_if_it_was_sent() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    drop(account.add(100));
    // With the leader dead, the next call is still unanswered when its future is dropped. It
    // completes only if the client keeps retrying it.
    cluster.kill(&cluster.leader("account").await);
    tokio::select! {
        _ = account.add(10) => panic!("there is no leader yet"),
        () = cluster.advance(SECOND / 1000) => {}
    }
    cluster.advance(3 * SECOND).await;
    assert_eq!(account.sum().await, Ok(11));
}

#[tokio::test]
async fn request_id_identifies_exactly_one_call() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    let twice = tokio::join!(
        account.add(5).request_id("a"),
        account.add(5).request_id("a")
    );
    assert_eq!(twice, (Ok(5), Ok(5)));
    let other = account.add(6).request_id("a").await;
    assert!(
        matches!(other, Err(AccountError::PreconditionFailed(_))),
        "{other:?}"
    );
    assert_eq!(account.sum().request_id("a").await, Ok(5));
}

#[tokio::test]
#[ignore = "takes long"]
async fn retries_with_nested_calls_run_once_under_faults() {
    let mut repeated = 0;
    for seed in 1..=20 {
        let cluster = testing::cluster(3).seed(seed).random_faults().await;
        let all = [account(&cluster).await];
        let teller = TellerClient::find_or_create(&cluster, "teller")
            .tolerance(1)
            .await
            .unwrap();
        let pay = |number: i64| {
            teller
                .pay(&all, SECOND / 10)
                .request_id(number.to_le_bytes())
        };
        for number in 1..=50 {
            let first = pay(number)
                .timeout(SECOND / 250 * u32::try_from(number).unwrap())
                .await;
            repeated += i32::from(first.is_err());
            assert_eq!(pay(number).await, Ok(number));
        }
        cluster
            .hosts()
            .iter()
            .for_each(|host| cluster.restart(host));
        assert_eq!(pay(1).timeout(60 * SECOND).await, Ok(1));
        assert_eq!(all[0].sum().await, Ok(50));
        cluster.finish();
    }
    assert!((200..800).contains(&repeated), "{repeated}");
}

#[tokio::test]
async fn calls_with_short_timeouts_fail_over_from_an_unreachable_leader() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    cluster.cut(&cluster.leader("account").await);
    let mut failed = 0;
    while account.add(1).timeout(SECOND / 10).await.is_err() {
        failed += 1;
        assert!(failed < 20);
    }
}

#[tokio::test]
async fn expired_call_is_not_sent() {
    let cluster = testing::cluster(3).await;
    let account = account(&cluster).await;
    account.add(1).await.unwrap();
    let late = account.add(1).timeout(Duration::ZERO).await;
    assert!(
        matches!(late, Err(AccountError::ServerFailed(_))),
        "{late:?}"
    );
    assert_eq!(account.sum().await, Ok(1));
}

#[tokio::test]
async fn a_method_that_fails_after_calling_others_counts_as_executed() {
    let cluster = testing::cluster(3).await;
    let all = [
        account(&cluster).await,
        AccountClient::create(&cluster).await.unwrap(),
    ];
    all[1].clone().delete().await.unwrap();
    let teller = TellerClient::create(&cluster).await.unwrap();
    for _ in 0..2 {
        let large = teller.pay_with_receipt(&all[0]).request_id("large").await;
        assert!(matches!(large, Err(TellerError::Other(_))));
    }
    assert_eq!(all[0].sum().await, Ok(1));
    let half = teller.pay(&all, Duration::ZERO).await;
    assert!(matches!(half, Err(TellerError::Other(_))), "{half:?}");
}
