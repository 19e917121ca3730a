//! Waiting calls and timers, under every protocol that has them.

use crate::SECOND;
use crate::work::testing::{self, TestCluster};
use crate::work::{
    Cluster, DeskClient, GateClient, QueueClient, QueueError, Reads, Replication, WorkerClient,
};
use std::time::Duration;
use tokio::task::JoinHandle;

const MODES: [(Replication, Reads); 5] = [
    (Replication::Executive, Reads::Latest),
    (Replication::Executive, Reads::Any),
    (Replication::Logical, Reads::Latest),
    (Replication::Timed, Reads::Latest),
    (Replication::Bft, Reads::Latest),
];

type Taker = JoinHandle<Result<i32, QueueError>>;

async fn started(mode: (Replication, Reads), seed: Option<u64>) -> (TestCluster, QueueClient) {
    println!("{mode:?}, seed {seed:?}");
    let mut builder = match mode.0 {
        Replication::Bft => testing::cluster(4).byzantine(1),
        _ => testing::cluster(3),
    };
    if let Some(seed) = seed {
        builder = builder.seed(seed).random_faults();
    }
    let cluster = builder.await;
    let creation = QueueClient::find_or_create(&cluster, "queue")
        .tolerance(1)
        .reads(mode.1);
    let queue = match mode.0 {
        Replication::Bft => creation.await,
        protocol => creation.replicas(3).protocol(protocol).await,
    };
    (cluster, queue.unwrap())
}

/// Starts calls that arrive one after the other.
async fn takers(cluster: &Cluster, queue: &QueueClient, count: usize) -> Vec<Taker> {
    let mut all = Vec::new();
    for _ in 0..count {
        all.push(tokio::spawn(queue.take()));
        cluster.sleep(SECOND / 2).await;
    }
    all
}

async fn taken(takers: Vec<Taker>) -> Vec<i32> {
    let mut all = Vec::new();
    for taker in takers {
        all.push(taker.await.unwrap().unwrap());
    }
    all
}

async fn left(queue: &QueueClient) -> Vec<i32> {
    queue.refresh().await.unwrap();
    queue.left().await.unwrap()
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn waiting_calls_keep_their_order_while_every_host_fails() {
    for mode in MODES {
        let (cluster, queue) = started(mode, None).await;
        let (takers, watch) = (
            takers(&cluster, &queue, 3).await,
            tokio::spawn(queue.watch(2)),
        );
        for host in cluster.hosts() {
            cluster.kill(&host);
            cluster.advance(4 * SECOND).await;
            cluster.restart(&host);
            cluster.advance(4 * SECOND).await;
        }
        cluster
            .hosts()
            .iter()
            .for_each(|host| cluster.restart(host));
        cluster.advance(15 * SECOND).await;
        for job in 0..4 {
            queue.put(job).await.unwrap();
        }
        assert_eq!(taken(takers).await, [0, 1, 2]);
        assert_eq!(watch.await.unwrap(), Ok(3));
        assert_eq!(left(&queue).await, [3]);
        cluster.finish();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn a_timeout_or_a_dropped_future_withdraws_a_call() {
    for mode in MODES {
        let (cluster, queue) = started(mode, None).await;
        let late = queue.take().request_id("one").timeout(SECOND).await;
        assert!(
            matches!(&late, Err(QueueError::Other(failure)) if failure.is_withdrawn()),
            "{late:?}"
        );
        takers(&cluster, &queue, 2)
            .await
            .iter()
            .for_each(Taker::abort);
        cluster.advance(SECOND).await;
        queue.put(7).await.unwrap();
        assert_eq!(left(&queue).await, [7]);
        // The withdrawn call has not used up its id. A call that has waited and run has.
        assert_eq!(queue.take().request_id("one").await, Ok(7));
        queue.put_later(8, 1.0).await.unwrap();
        for _ in 0..2 {
            assert_eq!(queue.take().request_id("two").await, Ok(8));
        }
        cluster.finish();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn timers_that_came_due_during_an_outage_run_once_and_in_order() {
    for mode in MODES {
        let (cluster, queue) = started(mode, None).await;
        queue.put_later(3, 9.0).await.unwrap();
        queue.put_often(2, 7.0).await.unwrap();
        queue.put_later(1, 5.0).await.unwrap();
        queue.put_later(4, 3600.0).await.unwrap();
        cluster.hosts().iter().for_each(|host| cluster.kill(host));
        cluster.advance(70 * SECOND).await;
        cluster
            .hosts()
            .iter()
            .for_each(|host| cluster.restart(host));
        assert_eq!(queue.watch(2).await, Ok(3));
        assert_eq!(left(&queue).await, [1, 2, 3]);
        assert_eq!(queue.watch(3).await, Ok(4));
        assert_eq!(left(&queue).await, [1, 2, 3, 2]);
        cluster.finish();
    }
}

/// More calls wait than the client has sessions. Timers produce the jobs, and another server takes some.
async fn each_job_is_taken_once(seeds: std::ops::Range<u64>) {
    const JOBS: i32 = 60;
    for (mode, seed) in MODES
        .into_iter()
        .flat_map(|mode| seeds.clone().map(move |seed| (mode, seed)))
    {
        let (cluster, queue) = started(mode, Some(seed)).await;
        let worker = WorkerClient::find_or_create(&cluster, "worker")
            .tolerance(1)
            .await
            .unwrap();
        let nested: Vec<_> = (0..4).map(|_| tokio::spawn(worker.fetch(&queue))).collect();
        let takers = (4..JOBS).map(|_| tokio::spawn(queue.take())).collect();
        for job in 0..JOBS {
            queue.put_later(job, f64::from(job) * 0.4).await.unwrap();
        }
        let mut all = taken(takers).await;
        for call in nested {
            all.push(call.await.unwrap().unwrap());
        }
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..JOBS));
        assert_eq!(left(&queue).await, [0; 0]);
        cluster.finish();
    }
}

#[tokio::test]
#[ignore = "takes long"]
async fn each_job_is_taken_once_under_random_faults() {
    each_job_is_taken_once(1..2).await;
}

#[tokio::test]
#[ignore = "takes long"]
async fn each_job_is_taken_once_with_more_seeds() {
    each_job_is_taken_once(2..20).await;
}

#[tokio::test]
#[ignore = "takes long"]
async fn a_call_beyond_the_limit_is_refused_and_the_others_run() {
    let (cluster, queue) = started(MODES[0], None).await;
    let watches: Vec<_> = (0..10_000).map(|_| tokio::spawn(queue.watch(0))).collect();
    cluster.advance(30 * SECOND).await;
    let refused = queue.take().await.unwrap_err().to_string();
    assert!(
        refused.starts_with("resource_exhausted: queue: 10000 calls"),
        "{refused}"
    );
    queue.put(1).await.unwrap();
    for watch in watches {
        assert_eq!(watch.await.unwrap(), Ok(1));
    }
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn the_call_of_a_caller_that_has_died_is_removed() {
    for (mode, host) in MODES[..3]
        .iter()
        .flat_map(|mode| ["host1", "host3"].map(|host| (*mode, host)))
    {
        let (cluster, queue) = started(mode, None).await;
        let worker = WorkerClient::create(&cluster)
            .durable(false)
            .hosts([host])
            .await
            .unwrap();
        let fetch = tokio::spawn(worker.fetch(&queue));
        cluster.advance(SECOND).await;
        cluster.kill(host);
        cluster.advance(Duration::from_secs(20)).await;
        queue.put(1).await.unwrap();
        assert_eq!(left(&queue).await, [1]);
        assert!(fetch.await.unwrap().is_err());
    }
}

#[tokio::test]
async fn a_withdrawal_that_the_server_cannot_confirm_has_an_unknown_outcome() {
    let cluster = testing::cluster(3).await;
    let queue = QueueClient::create(&cluster)
        .hosts(["host3"])
        .await
        .unwrap();
    let worker = WorkerClient::create(&cluster)
        .hosts(["host1"])
        .await
        .unwrap();
    assert_eq!(worker.fetch_briefly(&queue).await.unwrap(), "withdrawn");

    let nested = tokio::spawn(worker.fetch_briefly(&queue));
    let direct = tokio::spawn(queue.take().timeout(2 * SECOND));
    cluster.advance(SECOND).await;
    cluster.kill("host3");
    assert_eq!(nested.await.unwrap().unwrap(), "unknown");
    let direct = direct.await.unwrap();
    assert!(
        matches!(direct, Err(QueueError::OutcomeUnknown(_))),
        "{direct:?}"
    );
}

#[tokio::test]
async fn a_timer_with_oversized_arguments_is_refused() {
    let (_cluster, queue) = started(MODES[0], None).await;
    queue.note_later(255 << 10).await.unwrap();
    let refused = queue.note_later(256 << 10).await.unwrap_err().to_string();
    assert!(
        refused.starts_with("resource_exhausted: the arguments of a timer can have 256 KiB"),
        "{refused}"
    );
}

#[tokio::test]
async fn an_outcome_is_delivered_while_the_next_method_waits_for_its_caller() {
    let cluster = testing::cluster(3).await;
    let worker = WorkerClient::create(&cluster).tolerance(1).await.unwrap();
    let desk = DeskClient::create(&cluster).tolerance(1).await.unwrap();
    let fetch = tokio::spawn(worker.fetch_number(&desk));
    // Two sessions must be open, so that `ask` starts before `put` has committed.
    let _ = tokio::join!(desk.put(0), desk.put(0));
    cluster.advance(SECOND).await;
    let (put, ask) = tokio::join!(desk.put(5), desk.ask(&worker).timeout(5 * SECOND));
    assert_eq!((put, ask, fetch.await.unwrap()), (Ok(()), Ok(5), Ok(5)));
}

#[tokio::test]
async fn a_woken_call_may_call_the_server_that_woke_it() {
    let cluster = testing::cluster(3).await;
    let worker = WorkerClient::create(&cluster).tolerance(1).await.unwrap();
    let desk = DeskClient::create(&cluster).tolerance(1).await.unwrap();
    let ask = tokio::spawn(desk.ask_later(&worker));
    cluster.advance(SECOND).await;
    worker.serve(&desk).await.unwrap();
    assert_eq!(ask.await.unwrap(), Ok(5));
}

#[tokio::test]
async fn a_retry_keeps_waiting_when_the_first_attempt_is_dropped() {
    let (cluster, queue) = started(MODES[0], None).await;
    let [first, retry] = [(); 2].map(|()| tokio::spawn(queue.take().request_id("same")));
    cluster.advance(SECOND).await;
    first.abort();
    cluster.advance(SECOND).await;
    queue.put(1).await.unwrap();
    assert_eq!(retry.await.unwrap(), Ok(1));
}

#[tokio::test]
async fn replicas_agree_on_tokens_unless_they_may_lie() {
    for protocol in [Replication::Executive, Replication::Logical] {
        let cluster = testing::cluster(3).await;
        let gate = GateClient::create(&cluster)
            .replicas(3)
            .tolerance(1)
            .protocol(protocol)
            .await
            .unwrap();
        let (first, second) = (gate.token().await.unwrap(), gate.token().await.unwrap());
        assert_ne!(first, second);
        cluster.kill("host1");
        assert_eq!(gate.last_token().await, Ok(second));
        cluster.finish();
    }
    let cluster = testing::cluster(4).byzantine(1).await;
    let gate = GateClient::create(&cluster).tolerance(1).await.unwrap();
    let refused = gate.token().await.unwrap_err().to_string();
    assert!(refused.contains("new_token"), "{refused}");
}

/// A host cannot tell from a shared connection that one of its callers is gone.
#[tokio::test]
async fn waiting_call_of_a_deleted_server_is_removed_while_others_call() {
    let cluster = testing::cluster(1).await;
    let queue = QueueClient::create(&cluster).await.unwrap();
    let desk = DeskClient::create(&cluster).await.unwrap();
    let mut workers = Vec::new();
    for _ in 0..3 {
        let worker = WorkerClient::create(&cluster).await.unwrap();
        worker.serve(&desk).await.unwrap();
        workers.push(worker);
    }
    // The host learns that the reply of this method is small.
    queue.put(1).await.unwrap();
    assert_eq!(workers[0].fetch(&queue).await, Ok(1));
    let gone = workers.pop().unwrap();
    let _fetching = tokio::spawn(gone.fetch(&queue));
    cluster.advance(SECOND / 10).await;
    gone.delete().await.unwrap();
    for worker in workers.iter().cycle().take(150) {
        worker.serve(&desk).await.unwrap();
        cluster.advance(SECOND / 10).await;
    }
    queue.put(7).await.unwrap();
    cluster.advance(SECOND).await;
    assert_eq!(queue.left().await, Ok(vec![7]));
}
