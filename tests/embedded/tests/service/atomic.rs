//! Atomic functions, on simulated hosts.

mod history;

use crate::SECOND;
use crate::blocks::testing::{self, TestCluster};
use crate::blocks::{
    AgentClient, AgentError, AppendBothError, AppendCountError, Cluster, JournalClient, Keyed,
    Reads, TransactError, append_both, append_count, transact,
};
use cmsl_runtime::random::Random;
use history::{Lists, Transaction};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const KEYS: u64 = 6;

#[derive(Clone)]
struct Workload {
    cluster: Cluster,
    journals: Keyed<JournalClient>,
    agent: AgentClient,
    clock: Arc<AtomicU64>,
}

impl Workload {
    /// Runs a random transaction: an atomic function, the same in a method, or an ordinary call.
    async fn run(&self, number: i64, random: &mut Random) -> Transaction {
        let mut keys = |most| {
            let count = random.below(most);
            let mut keys = Vec::from_iter((0..count).map(|_| random.below(KEYS).to_string()));
            keys.sort();
            keys.dedup();
            keys
        };
        let (mut reads, mut writes) = (keys(3), keys(4));
        let (kind, fails) = (random.below(6), random.below(6) == 0 && !writes.is_empty());
        let (all, id) = (&self.journals, number.to_le_bytes());
        let began = self.clock.fetch_add(1, Ordering::SeqCst);
        let (has_committed, seen) = match (kind, &writes[..], &reads[..]) {
            (0, [key, ..], _) => {
                let appended = all.key(key).append(number).await;
                (reads, writes) = (Vec::new(), vec![key.clone()]);
                (appended.ok().map(|_| true), Vec::new())
            }
            (1, _, [key, ..]) => {
                let seen = all.key(key).numbers().await;
                (reads, writes) = (vec![key.clone()], Vec::new());
                (Some(true), Vec::from_iter(seen))
            }
            (2, ..) => match self.agent.run(all, &reads, &writes, number, fails).await {
                Ok(seen) => (Some(true), seen),
                Err(AgentError::Refused(_)) => (Some(false), Vec::new()),
                Err(_) => (None, Vec::new()),
            },
            _ => {
                let call =
                    || transact(&self.cluster, all, &reads, &writes, number, fails).request_id(id);
                // A caller that gives up early repeats its call while the first one may be under way.
                let early = SECOND / 500 * u32::try_from(random.below(10)).unwrap();
                let first = call().timeout(early).await;
                loop {
                    match call().await {
                        Ok(seen) => {
                            assert!(
                                first.is_err() || first == Ok(seen.clone()),
                                "{first:?} {seen:?}"
                            );
                            break (Some(true), seen);
                        }
                        Err(TransactError::Refused(it)) if it.number == number => {
                            break (Some(false), Vec::new());
                        }
                        Err(TransactError::ServerFailed(_) | TransactError::OutcomeUnknown(_)) => {}
                        Err(TransactError::Other(it)) if it.class == "timeout_expired" => {}
                        Err(other) => panic!("{other:?}"),
                    }
                }
            }
        };
        Transaction {
            number,
            period: (began, self.clock.fetch_add(1, Ordering::SeqCst)),
            reads: reads.into_iter().zip(seen).collect(),
            writes,
            has_committed,
        }
    }
}

async fn check_seed(seed: u64) {
    let cluster = testing::cluster(3 + (seed % 2) as u16)
        .seed(seed)
        .random_faults()
        .await;
    let journals = JournalClient::find_or_create(&cluster, "journals").tolerance(1);
    let agent = AgentClient::find_or_create(&cluster, "agent").tolerance(1);
    let workload = Workload {
        journals: journals.partitions(2 + (seed % 3) as u16).await.unwrap(),
        agent: agent.await.unwrap(),
        cluster: Cluster::clone(&cluster),
        clock: Arc::default(),
    };
    let tasks = [0, 1, 2, 3, 4].map(|task| {
        let workload = workload.clone();
        tokio::spawn(async move {
            let (mut random, mut history) = (Random::new(seed * 8 + task), Vec::new());
            for round in 1..=25 {
                history.push(
                    workload
                        .run(100 * task.cast_signed() + round, &mut random)
                        .await,
                );
                // The pauses spread the transactions over several faults.
                if round % 5 == 0 {
                    workload.cluster.sleep(SECOND / 2).await;
                }
            }
            history
        })
    });
    let (mut history, mut lists) = (Vec::new(), Lists::new());
    for task in tasks {
        history.extend(task.await.unwrap());
    }
    cluster.advance(15 * SECOND).await;
    // These reads would wait for ever if a lock remained.
    for key in (0..KEYS).map(|it| it.to_string()) {
        let numbers = workload.journals.key(&key).numbers().timeout(60 * SECOND);
        lists.insert(key, numbers.await.unwrap());
    }
    assert_eq!(history::check(&history, &lists), Ok(()));
    let commits = history.iter().filter(|it| it.has_committed == Some(true));
    assert!(commits.count() > history.len() / 2);
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn histories_are_strictly_serializable() {
    for seed in 1..=6 {
        check_seed(seed).await;
    }
}

#[tokio::test]
#[ignore = "takes long"]
async fn histories_of_many_seeds_are_strictly_serializable() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("CMSL_FIRST_SEED", 0) + 7;
    for seed in first..first + number("CMSL_SEEDS", 60) {
        check_seed(seed).await;
    }
}

/// Creates a journal on each of two hosts, without other replicas.
async fn apart() -> (TestCluster, [JournalClient; 2]) {
    let cluster = testing::cluster(5).await;
    let one = JournalClient::create(&cluster)
        .hosts(["host1"])
        .await
        .unwrap();
    let other = JournalClient::create(&cluster)
        .hosts(["host2"])
        .await
        .unwrap();
    assert_eq!(append_both(&cluster, &one, &other, 1).await, Ok(1));
    (cluster, [one, other])
}

#[tokio::test]
async fn request_id_identifies_one_call_of_a_function() {
    let (cluster, [one, other]) = apart().await;
    let call = |number| append_both(&cluster, &one, &other, number).request_id("id");
    assert_eq!(tokio::join!(call(2), call(2)), (Ok(2), Ok(2)));
    assert_eq!(call(2).await, Ok(2));
    assert!(matches!(
        call(3).await,
        Err(AppendBothError::PreconditionFailed(_))
    ));
    assert_eq!(one.numbers().await.unwrap(), [1, 2]);
    assert_eq!(other.numbers().await.unwrap(), [1, 2]);
    assert!(append_both(&cluster, None, &other, 4).await.is_err());
}

#[tokio::test]
async fn function_fails_without_effect_while_a_participant_is_down() {
    let (cluster, [one, other]) = apart().await;
    cluster.kill("host2");
    let call = || append_both(&cluster, &one, &other, 2).request_id("id");
    assert!(matches!(
        call().await,
        Err(AppendBothError::ServerFailed(_))
    ));
    // The home holds no lock meanwhile.
    assert_eq!(one.append(3).await, Ok(2));
    cluster.restart("host2");
    assert_eq!(call().await, Ok(2));
    assert_eq!(one.numbers().await.unwrap(), [1, 3, 2]);
    cluster.finish();
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn calls_wait_at_a_lock_until_its_home_returns() {
    let mut waited = 0;
    for microseconds in (0..40).map(|it| it * 500) {
        let (cluster, [one, other]) = apart().await;
        let block = tokio::spawn(append_both(&cluster, &one, &other, 2).request_id("id"));
        cluster.advance(SECOND / 1_000_000 * microseconds).await;
        cluster.kill("host1");
        cluster.advance(SECOND).await;
        let (write, read) = (tokio::spawn(other.append(3)), tokio::spawn(other.numbers()));
        cluster.advance(30 * SECOND).await;
        assert_eq!(write.is_finished(), read.is_finished());
        waited += u32::from(!write.is_finished());
        cluster.restart("host1");
        let _ = (
            block.await,
            write.await.unwrap().unwrap(),
            read.await.unwrap().unwrap(),
        );
        append_both(&cluster, &one, &other, 2)
            .request_id("id")
            .await
            .unwrap();
        assert_eq!(one.numbers().await.unwrap(), [1, 2]);
        let mut numbers = other.numbers().await.unwrap();
        numbers.sort_unstable();
        assert_eq!(numbers, [1, 2, 3]);
        cluster.finish();
    }
    assert!(waited > 0);
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn deleted_home_still_tells_a_participant_that_was_down() {
    let mut committed = 0;
    for microseconds in (0..40).map(|it| it * 500) {
        let (cluster, [one, other]) = apart().await;
        let block = tokio::spawn(append_both(&cluster, &one, &other, 2));
        cluster.advance(SECOND / 1_000_000 * microseconds).await;
        cluster.kill("host2");
        let has_committed = block.await.unwrap().is_ok();
        one.clone().delete().await.unwrap();
        cluster.advance(5 * SECOND).await;
        assert!(one.numbers().await.is_err());
        cluster.restart("host2");
        let numbers = other.numbers().timeout(60 * SECOND).await.unwrap();
        assert_eq!(numbers.len(), 1 + usize::from(has_committed));
        committed += u32::from(has_committed);
        cluster.finish();
    }
    assert!((1..40).contains(&committed), "{committed}");
}

#[tokio::test]
async fn caller_reads_its_own_block_at_any_replica() {
    let cluster = testing::cluster(3).await;
    let create = || {
        JournalClient::create(&cluster)
            .tolerance(1)
            .reads(Reads::Any)
    };
    let (one, other) = (create().await.unwrap(), create().await.unwrap());
    for number in 1..=20 {
        append_both(&cluster, &one, &other, number).await.unwrap();
        for journal in [&other, &one] {
            assert_eq!(journal.numbers().await.unwrap().last(), Some(&number));
        }
    }
}

#[tokio::test]
async fn repetition_gets_its_result_although_a_trial_now_fails() {
    let (cluster, [one, other]) = apart().await;
    let call = |id| append_count(&cluster, &one, &other).request_id(id);
    assert_eq!(call("id").await, Ok(2));
    other.clone().delete().await.unwrap();
    assert_eq!(call("id").await, Ok(2));
    assert!(matches!(
        call("new").await,
        Err(AppendCountError::ServerFailed(_))
    ));
}

#[tokio::test]
async fn method_that_is_stopped_inside_a_block_leaves_no_attempt() {
    let (cluster, [one, _]) = apart().await;
    let agent = AgentClient::create(&cluster).await.unwrap();
    assert!(matches!(
        agent.hoard(&one).await,
        Err(AgentError::Other(it)) if it.class == "resource_exhausted"
    ));
    agent.pass(&one, 2).await.unwrap();
    assert_eq!(one.numbers().await.unwrap(), [1, 2]);
}

#[tokio::test]
async fn first_block_of_a_home_ends_while_the_directory_is_unavailable() {
    let (cluster, [one, other]) = apart().await;
    for host in ["host3", "host4", "host5"] {
        cluster.kill(host);
    }
    let block = tokio::spawn(append_both(&cluster, &other, &one, 2));
    cluster.advance(60 * SECOND).await;
    assert!(block.is_finished());
    assert!(block.await.unwrap().is_err());
    cluster.restart("host3");
    assert_eq!(append_both(&cluster, &other, &one, 3).await, Ok(2));
}
