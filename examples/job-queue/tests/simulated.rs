//! Tests the queue on simulated hosts, without processes, ports or real delays.

use job_queue::queue::{self, QueueClient, QueueError};
use std::error::Error;
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(30);

#[tokio::test]
async fn lease_survives_leader_failure_and_expires() -> Result<(), Box<dyn Error>> {
    let cluster = queue::testing::cluster(3).await;
    let jobs = QueueClient::find_or_create(&cluster, "queue")
        .tolerance(1)
        .await?;
    let id = jobs.push("resize").await?;
    jobs.lease("first", LEASE).await?;

    cluster.kill(&cluster.leader("queue").await);
    assert_eq!(jobs.lease("second", LEASE).await?, None);
    cluster.advance(LEASE).await;
    let job = jobs.lease("second", LEASE).await?.ok_or("no job")?;
    assert_eq!((job.id, job.attempts), (id, 2));

    let late = jobs.complete(id, "first").await;
    assert!(matches!(late, Err(QueueError::NotLeased(why)) if why.holder == "second"));
    jobs.complete(id, "second").await?;
    cluster.finish();
    Ok(())
}

#[tokio::test]
async fn each_job_completes_once_under_random_faults() -> Result<(), Box<dyn Error>> {
    for seed in 1..=10 {
        let cluster = queue::testing::cluster(3).seed(seed).random_faults().await;
        let jobs = QueueClient::find_or_create(&cluster, "queue")
            .tolerance(1)
            .await?;
        for id in 1..=40 {
            assert_eq!(jobs.push("resize").await?, id);
            let job = jobs.lease("worker", LEASE).await?.ok_or("no job")?;
            cluster.advance(Duration::from_millis(300)).await;
            jobs.complete(job.id, "worker").await?;
        }
        assert_eq!(jobs.count().await?.ok_or("no counts")?.completed, 40);
        assert!(!cluster.finish().struck.is_empty());
    }
    Ok(())
}
