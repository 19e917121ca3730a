//! Atomic functions, on simulated hosts.

mod history;

use crate::SECOND;
use crate::blocks::testing::{self, TestCluster};
use crate::blocks::{
    AgentClient, AgentError, AppendBothError, AppendCountError, Cluster, JournalClient, Keyed,
    Reads, TransactError, append_both, append_count, append_each, transact,
};
use cmsl_runtime::random::Random;
use history::{Lists, Transaction};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use std::time::Duration;
use tokio::task::JoinHandle;

const KEYS: u64 = 6;

#[derive(Clone)]
struct Workload {
    cluster: Cluster,
    journals: Keyed<JournalClient>,
    agent: AgentClient,
    clock: Arc<AtomicU64>,
    /// Delays new transactions during an outage, so that enough are left for later faults.
    gate: Arc<tokio::sync::Mutex<()>>,
    waiting: Arc<Mutex<Vec<JoinHandle<Transaction>>>>,
}

impl Workload {
    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    /// Starts a read that waits until a list is longer than `length`.
    fn wait(&self, number: i64, key: &str, length: usize) {
        let (workload, key, began) = (self.clone(), key.to_owned(), self.tick());
        self.waiting.lock().unwrap().push(tokio::spawn(async move {
            let seen = workload.journals.key(&key).longer_than(length as i32).await;
            Transaction {
                number,
                period: (began, workload.tick()),
                reads: Vec::from_iter(seen.map(|it| (key, it))),
                writes: Vec::new(),
                has_committed: Some(true),
            }
        }));
    }

    async fn read(&self, number: i64, key: &str) -> Transaction {
        let began = self.tick();
        let seen = self.journals.key(key).numbers().await;
        Transaction {
            number,
            period: (began, self.tick()),
            reads: Vec::from_iter(seen.map(|it| (key.to_owned(), it))),
            writes: Vec::new(),
            has_committed: Some(true),
        }
    }

    /// Runs a random transaction: an atomic function, the same in a method, an ordinary call, or a timer.
    async fn run(&self, number: i64, random: &mut Random) -> Transaction {
        let mut keys = |most| {
            let count = random.below(most);
            let mut keys = Vec::from_iter((0..count).map(|_| random.below(KEYS).to_string()));
            keys.sort();
            keys.dedup();
            keys
        };
        let (mut reads, mut writes) = (keys(3), keys(4));
        let (kind, fails) = (random.below(8), random.below(5) == 0 && !writes.is_empty());
        let (all, id) = (&self.journals, number.to_le_bytes());
        let (began, mut ended) = (self.tick(), None);
        let (has_committed, seen) = match (kind, &writes[..], &reads[..]) {
            (0, [key, ..], _) => {
                let appended = all.key(key).append(number).await;
                (reads, writes) = (Vec::new(), vec![key.clone()]);
                (appended.ok().map(|_| true), Vec::new())
            }
            (1, _, [key, ..]) => {
                let seen = all.key(key).numbers().await;
                if let Ok(seen) = &seen {
                    self.wait(-number, key, seen.len());
                }
                (reads, writes) = (vec![key.clone()], Vec::new());
                (Some(true), Vec::from_iter(seen))
            }
            (2, ..) => match self.agent.run(all, &reads, &writes, number, fails).await {
                Ok(seen) => (Some(true), seen),
                Err(AgentError::Refused(it)) => (Some(false), it.seen),
                Err(_) => (None, Vec::new()),
            },
            (3, [key, ..], _) => {
                let delay = random.below(50) as f64 / 1000.0;
                let set = all.key(key).append_later(number, delay).await;
                (reads, writes, ended) = (Vec::new(), vec![key.clone()], Some(u64::MAX));
                (set.ok().map(|()| true), Vec::new())
            }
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
                        Err(TransactError::Refused(it)) => break (Some(false), it.seen),
                        Err(TransactError::ServerFailed(_) | TransactError::OutcomeUnknown(_)) => {}
                        Err(TransactError::Other(it)) if it.class == "timeout_expired" => {}
                        Err(other) => panic!("{other:?}"),
                    }
                }
            }
        };
        Transaction {
            number,
            period: (began, ended.unwrap_or_else(|| self.tick())),
            reads: reads.into_iter().zip(seen).collect(),
            writes,
            has_committed,
        }
    }
}

async fn joined<T>(cluster: &Cluster, task: JoinHandle<T>, otherwise: &str) -> T {
    tokio::select! {
        biased;
        result = task => result.unwrap(),
        () = cluster.sleep(200 * SECOND) => panic!("{otherwise}"),
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Faults {
    None,
    /// Of all kinds, every few seconds.
    Random,
    /// Cut links and power failures, each while blocks are under way.
    Aimed,
}

/// Causes a fault after every few transactions, until all have ended.
async fn aim_faults(
    cluster: &TestCluster,
    Workload { clock, gate, .. }: &Workload,
    seed: u64,
    is_done: impl Fn() -> bool,
) {
    let (mut random, mut hosts) = (Random::new(!seed), cluster.hosts());
    let milliseconds = |count| Duration::from_millis(count);
    loop {
        let next = clock.load(Ordering::SeqCst) + 6 + random.below(10);
        while clock.load(Ordering::SeqCst) < next {
            if is_done() {
                return;
            }
            cluster.advance(milliseconds(2)).await;
        }
        cluster
            .advance(Duration::from_micros(random.below(4000)))
            .await;
        hosts.sort_by_cached_key(|_| random.bits());
        let (victim, others) = hosts.split_first().unwrap();
        // The numbers of the hosts that lose power at once, and a little later.
        let all = hosts.len();
        let (first, second) =
            [(0, 0), (0, 1), (0, 1), (1, 1), (1, all), (all, all)][random.below(6) as usize];
        hosts[..first].iter().for_each(|it| cluster.kill(it));
        if first == 0 {
            // The victim may still reach a participant but not its own followers, or the reverse.
            for other in &others[..[1, all - 2, all - 2][random.below(3) as usize]] {
                cluster.cut_between(victim, other);
            }
        }
        cluster.advance(milliseconds(20 + random.below(80))).await;
        hosts[first..second].iter().for_each(|it| cluster.kill(it));
        let _closed = gate.lock().await;
        // A cut link takes longer to notice.
        let outage = if first == 0 { 1000 } else { 0 } + random.below(600);
        cluster.advance(milliseconds(outage)).await;
        cluster.heal();
        hosts[..second].iter().for_each(|it| cluster.restart(it));
    }
}

/// Returns the time that the transactions took, with their pauses, or zero if none could run.
async fn check_seed(seed: u64, faults: Faults) -> Duration {
    let (hosts, partitions) = match faults {
        Faults::Aimed => (5, 4),
        Faults::None | Faults::Random => (3 + (seed % 2) as u16, 2 + (seed % 3) as u16),
    };
    let cluster = testing::cluster(hosts).seed(seed);
    let cluster = match faults {
        Faults::Random => cluster.random_faults().await,
        Faults::None | Faults::Aimed => cluster.await,
    };
    let journals = JournalClient::find_or_create(&cluster, "journals").tolerance(1);
    let agent = AgentClient::find_or_create(&cluster, "agent").tolerance(1);
    let journals = match journals.partitions(partitions).await {
        // A host that is lost in the first moments keeps a new cluster from finalizing its version.
        Err(why) if faults == Faults::Random && why.message.contains("kernel finalize") => {
            return Duration::ZERO;
        }
        created => created.unwrap(),
    };
    let workload = Workload {
        journals,
        agent: agent.await.unwrap(),
        cluster: Cluster::clone(&cluster),
        clock: Arc::default(),
        gate: Arc::default(),
        waiting: Arc::default(),
    };
    let began = cluster.now();
    let tasks = [0, 1, 2, 3, 4].map(|task| {
        let workload = workload.clone();
        tokio::spawn(async move {
            let (mut random, mut history) = (Random::new(seed * 8 + task), Vec::new());
            for round in 1..=25 {
                drop(workload.gate.lock().await);
                let number = 100 * task.cast_signed() + round;
                let transaction = workload.run(number, &mut random).await;
                // A participant may not know yet that the block has committed.
                if let Some(key) = transaction.writes.last() {
                    history.push(workload.read(number + 50, key).await);
                }
                history.push(transaction);
                // The pauses spread the transactions over several faults.
                if round % 5 == 0 && faults != Faults::Aimed {
                    workload.cluster.sleep(SECOND / 2).await;
                }
            }
            history
        })
    });
    if faults == Faults::Aimed {
        let deadline = began + 200 * SECOND;
        let is_done = || tasks.iter().all(JoinHandle::is_finished) || cluster.now() > deadline;
        aim_faults(&cluster, &workload, seed, is_done).await;
    }
    let (mut history, mut lists) = (Vec::new(), Lists::new());
    for task in tasks {
        history.extend(joined(&cluster, task, "a key stays locked").await);
    }
    let took = cluster.now().duration_since(began).unwrap();
    cluster.advance(15 * SECOND).await;
    // A last block must wake every call that still waits.
    let (keys, began) = (
        Vec::from_iter((0..KEYS).map(|it| it.to_string())),
        workload.tick(),
    );
    let last = || transact(&cluster, &workload.journals, &[], &keys, 0, false).request_id("last");
    let mut attempts = 0..10;
    while let Err(why) = last().timeout(60 * SECOND).await {
        assert!(attempts.next().is_some(), "a key stays locked: {why:?}");
    }
    history.push(Transaction {
        period: (began, workload.tick()),
        writes: keys.clone(),
        has_committed: Some(true),
        ..Transaction::default()
    });
    let waiting = std::mem::take(&mut *workload.waiting.lock().unwrap());
    for call in waiting {
        history.push(joined(&cluster, call, "a call waits although its condition holds").await);
    }
    for key in keys {
        let numbers = workload.journals.key(&key).numbers().timeout(60 * SECOND);
        lists.insert(key, numbers.await.unwrap());
    }
    assert_eq!(history::check(&history, &lists), Ok(()));
    let commits = history.iter().filter(|it| it.has_committed == Some(true));
    assert!(commits.count() > history.len() / 2);
    cluster.finish();
    took
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn histories_are_strictly_serializable() {
    for seed in 1..=6 {
        assert!(!check_seed(seed, Faults::Random).await.is_zero());
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn histories_under_aimed_faults_are_strictly_serializable() {
    for seed in 1..=3 {
        check_seed(seed, Faults::Aimed).await;
    }
}

/// A deadlock or a lost vote would end only with the home's timeout of two simulated seconds.
#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn no_block_times_out_without_faults() {
    for seed in 1..=3 {
        let took = check_seed(seed, Faults::None).await;
        assert!(took < 5 * SECOND / 2 + 2 * SECOND, "{took:?}");
    }
}

#[tokio::test]
#[ignore = "takes long"]
async fn histories_of_many_seeds_are_strictly_serializable() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("CMSL_FIRST_SEED", 0) + 7;
    let (count, mut skipped) = (number("CMSL_SEEDS", 60), 0);
    for seed in first..first + count {
        let faults = [Faults::Random, Faults::Aimed][(seed / 2 % 2) as usize];
        skipped += u64::from(check_seed(seed, faults).await.is_zero());
    }
    assert!(skipped <= 1 + count / 100, "{skipped} seeds had no history");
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
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn restarted_home_still_tells_a_participant_that_was_down() {
    let mut committed = 0;
    for microseconds in (0..10).map(|it| it * 2000) {
        let (cluster, [home, other]) = apart().await;
        let absent = JournalClient::create(&cluster).hosts(["host3"]);
        let others = [other, absent.await.unwrap()];
        append_each(&cluster, &home, &others, 2).await.unwrap();
        let block = tokio::spawn(append_each(&cluster, &home, &others, 3));
        cluster.advance(SECOND / 1_000_000 * microseconds).await;
        cluster.kill("host3");
        let has_committed = block.await.unwrap().is_ok();
        cluster.advance(5 * SECOND).await;
        cluster.kill("host1");
        cluster.restart("host1");
        cluster.restart("host3");
        for journal in &others {
            let numbers = journal.numbers().timeout(60 * SECOND).await.unwrap();
            assert_eq!(numbers.contains(&3), has_committed);
        }
        committed += u32::from(has_committed);
        cluster.finish();
    }
    assert!((1..10).contains(&committed), "{committed}");
}

#[tokio::test]
async fn leader_without_a_quorum_does_not_vote_for_a_block() {
    let cluster = testing::cluster(5).await;
    let home = JournalClient::create(&cluster).hosts(["host4"]);
    let (home, hosts) = (home.await.unwrap(), ["host1", "host2", "host3"]);
    let other = JournalClient::find_or_create(&cluster, "other");
    let other = other.tolerance(1).hosts(hosts).await.unwrap();
    append_both(&cluster, &home, &other, 1).await.unwrap();
    let leader = cluster.leader("other").await;
    for follower in hosts.into_iter().filter(|it| *it != leader) {
        cluster.cut_between(&leader, follower);
    }
    let block = tokio::spawn(append_both(&cluster, &home, &other, 2));
    cluster.advance(SECOND / 20).await;
    cluster.kill(&leader);
    block.await.unwrap().unwrap();
    assert_eq!(other.numbers().await.unwrap(), [1, 2]);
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

/// Leaves a lock on `locked`, whose home is on host1 and is down.
async fn lock(cluster: &TestCluster, locked: &JournalClient) {
    let create = |host| JournalClient::create(cluster).hosts([host]);
    let (home, silent) = (
        create("host1").await.unwrap(),
        create("host3").await.unwrap(),
    );
    let others = [locked.clone(), silent];
    append_each(cluster, &home, &others, 1).await.unwrap();
    cluster.kill("host3");
    tokio::spawn(append_each(cluster, &home, &others, 2));
    cluster.advance(SECOND).await;
    cluster.kill("host1");
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn locked_key_leaves_sessions_for_the_other_keys() {
    // Changes of a method that has never replied have a lower limit.
    for has_replied in [false, true] {
        let cluster = testing::cluster(5).await;
        let all = JournalClient::create(&cluster).hosts(["host2"]);
        let all = all.partitions(1).await.unwrap();
        if has_replied {
            all.key("first").append(0).await.unwrap();
        }
        let locked = all.key("locked");
        lock(&cluster, &locked).await;
        let waiting = Vec::from_iter((0..300).map(|_| tokio::spawn(locked.append(3))));
        cluster.advance(SECOND).await;
        assert_eq!(all.key("free").append(4).timeout(SECOND).await, Ok(1));
        assert!(waiting.iter().all(|it| !it.is_finished()));
        cluster.restart("host1");
        for call in waiting {
            call.await.unwrap().unwrap();
        }
        assert_eq!(locked.numbers().await.unwrap().len(), 301);
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn caller_reads_its_block_at_any_replica_after_a_repetition() {
    // The replicas take turns, and only the first read after the block can miss it.
    for turns in 0..3 {
        let cluster = testing::cluster(3).await;
        let one = JournalClient::create(&cluster).tolerance(1).await.unwrap();
        let other = JournalClient::create(&cluster)
            .tolerance(1)
            .reads(Reads::Any);
        let other = other.await.unwrap();
        append_both(&cluster, &one, &other, 1).await.unwrap();
        for (number, host) in (2..).zip(cluster.hosts()) {
            // The replica on this host still answers reads, and misses the block.
            for peer in cluster.hosts().iter().filter(|it| **it != host) {
                cluster.cut_between(&host, peer);
            }
            cluster.advance(2 * SECOND).await;
            let call = || append_both(&cluster, &one, &other, number).request_id(&host);
            for _ in 0..3 + turns {
                other.numbers().await.unwrap();
            }
            // The first call is left alone once it is under way, so it refreshes nothing.
            let mut first = Box::pin(call());
            tokio::select! {
                biased;
                _ = &mut first => {}
                () = cluster.advance(SECOND / 1000) => {}
            }
            cluster.advance(SECOND / 10).await;
            call().await.unwrap();
            assert_eq!(other.numbers().await.unwrap().last(), Some(&number));
            cluster.heal();
            cluster.advance(2 * SECOND).await;
        }
    }
}
