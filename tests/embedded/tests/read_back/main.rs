//! Nothing is committed that a replica cannot read back. In these simulated clusters, each replica also
//! applies its own deltas and snapshots to a second copy, and compares the two.
#![expect(clippy::unwrap_used, reason = "it is a test")]

mod limits;

cmsl_runtime::include!("stored");

use std::fmt::{Debug, Display};
use std::time::Duration;
use stored::{
    AskerClient, BlobStoreClient, CabinetClient, CollectorClient, PrinterClient, Replication,
    testing,
};

mod externs {
    pub struct Device;

    impl Device {
        pub fn new() -> Self {
            Self
        }
    }
}

const EXPIRED: &str = "the call that stored this future has ended";

#[track_caller]
fn assert_raises(result: Result<impl Debug, impl Display>, expected: &str) {
    let why = result.unwrap_err().to_string();
    assert!(why.contains(expected), "{why}");
}

#[tokio::test]
async fn every_type_is_read_back_in_every_position() {
    let cluster = testing::cluster(3).await;
    let printer = PrinterClient::create(&cluster).await.unwrap();
    let files = BlobStoreClient::create(&cluster).await.unwrap();
    let creation = CollectorClient::create(&cluster, &printer, &files);
    let collector = creation.tolerance(1).await.unwrap();
    for kind in 0.. {
        let ty = collector.start(kind).await.unwrap();
        if ty.is_empty() {
            break;
        }
        println!("{ty}");
        cluster.advance(Duration::from_millis(20)).await;
        for step in 0..7 {
            collector.change(step).await.unwrap();
        }
        match collector.send().await {
            sent if ty.starts_with("future") => assert_raises(sent, "cannot be copied"),
            sent => sent.unwrap(),
        }
    }
    cluster.finish();
}

#[tokio::test]
async fn stored_future_expires_on_all_replicas() {
    for protocol in [
        Replication::Executive,
        Replication::Logical,
        Replication::Bft,
    ] {
        let cluster = match protocol {
            Replication::Bft => testing::cluster(4).byzantine(1).await,
            _ => testing::cluster(3).await,
        };
        // Let the new cluster finalize its version.
        cluster.advance(std::time::Duration::from_secs(3)).await;
        let printer = PrinterClient::create(&cluster).await.unwrap();
        let creation = AskerClient::create(&cluster, &printer).protocol(protocol);
        let asker = creation.tolerance(1).await.unwrap();
        assert_eq!(asker.ask().await.unwrap(), "paid");
        assert_raises(asker.keep().await, EXPIRED);
        assert_eq!(asker.count().await.unwrap(), 3);
        cluster.finish();
    }
}

#[tokio::test]
async fn expired_futures_in_a_bag_are_counted_alike_after_a_fail_over() {
    let cluster = testing::cluster(3).await;
    let printer = PrinterClient::create(&cluster).await.unwrap();
    let creation = AskerClient::create(&cluster, &printer).name("asker");
    let asker = creation.tolerance(1).await.unwrap();
    asker.ask().await.unwrap();
    asker.collect().await.unwrap();
    asker.copy().await.unwrap();
    let before = asker.matches().await.unwrap();
    cluster.kill(&cluster.leader("asker").await);
    assert_eq!(asker.matches().await.unwrap(), before);
    cluster.finish();
}

#[tokio::test]
async fn single_replica_stores_the_result_of_an_earlier_call() {
    let cluster = testing::cluster(1).await;
    let printer = PrinterClient::create(&cluster).await.unwrap();
    let asker = AskerClient::create(&cluster, &printer).await.unwrap();
    asker.ask().await.unwrap();
    assert_eq!(asker.keep().await.unwrap(), "paid");
    cluster.kill("host1");
    cluster.restart("host1");
    assert_eq!(asker.count().await.unwrap(), 3);
    assert_raises(asker.keep().await, EXPIRED);
    cluster.finish();
}

#[tokio::test]
async fn stored_future_never_gets_the_reply_of_another_call() {
    let cluster = testing::cluster(1).await;
    let printer = PrinterClient::create(&cluster).await.unwrap();
    let durable = AskerClient::create(&cluster, &printer).await.unwrap();
    durable.ask_number().await.unwrap();
    assert_raises(durable.number().await, EXPIRED);
    let creation = AskerClient::create(&cluster, &printer).durable(false);
    let in_memory = creation.await.unwrap();
    in_memory.ask_number().await.unwrap();
    assert_eq!(in_memory.number().await.unwrap(), 1);
    cluster.finish();
}

#[tokio::test]
async fn only_a_single_replica_stores_extern_objects() {
    let cluster = testing::cluster(3).await;
    let replicated = CabinetClient::create(&cluster).tolerance(1).await.unwrap();
    replicated.fill(2, false).await.unwrap();
    assert_raises(replicated.fill(3, true).await, "an extern object cannot");
    assert_eq!(replicated.count().await.unwrap(), 2);
    let single = CabinetClient::create(&cluster).await.unwrap();
    single.fill(3, true).await.unwrap();
    cluster.finish();
}
