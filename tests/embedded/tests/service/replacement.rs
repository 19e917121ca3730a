//! Tasks that keep calling while real hosts are replaced. They share one thread with the task that
//! performs their I/O, so a client that does not yield stops them all.

use crate::bank::{self, AccountClient, Cluster, Reads};
use crate::hosts::ready;
use cmsl_runtime::embed::Node;
use cmsl_runtime::kernel::commands;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};

const TASKS: usize = 32;

/// Tasks that add to an account and read it.
struct Callers {
    tasks: JoinSet<Vec<i64>>,
    rounds: Arc<[AtomicUsize; TASKS]>,
    is_over: Arc<AtomicBool>,
}

impl Callers {
    fn start(account: &AccountClient) -> Self {
        let rounds = Arc::<[AtomicUsize; TASKS]>::default();
        let is_over = Arc::<AtomicBool>::default();
        let task = |number: usize| {
            let (account, rounds, is_over) = (account.clone(), rounds.clone(), is_over.clone());
            async move {
                let mut sums = Vec::new();
                while !is_over.load(Ordering::Relaxed) {
                    let sum = account.add(1).await.unwrap();
                    assert!(account.sum().await.unwrap() >= sum);
                    sums.push(sum);
                    rounds[number].fetch_add(1, Ordering::Relaxed);
                }
                sums
            }
        };
        Self {
            tasks: (0..TASKS).map(task).collect(),
            rounds,
            is_over,
        }
    }

    /// Waits until each task has made some more calls.
    async fn advance(&mut self) {
        self.rounds
            .iter()
            .for_each(|it| it.store(0, Ordering::Relaxed));
        while self.rounds.iter().any(|it| it.load(Ordering::Relaxed) < 5) {
            assert!(self.tasks.try_join_next().is_none(), "a call has failed");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Checks that each call was executed once, and returns the balance.
    async fn finish(mut self) -> i64 {
        self.advance().await;
        self.is_over.store(true, Ordering::Relaxed);
        let mut sums = self.tasks.join_all().await.concat();
        sums.sort_unstable();
        let balance = i64::try_from(sums.len()).unwrap();
        assert!(sums.into_iter().eq(1..=balance));
        balance
    }
}

async fn init(data: &Path, name: &str, at: SocketAddr) -> Node {
    let host = bank::host(name).listen(at).data(data.join(name));
    host.init().log("warnings").spawn().await.unwrap()
}

async fn join(data: &Path, inviter: &str, name: &'static str, at: SocketAddr) -> Node {
    let (folder, file) = (data.join(inviter), data.join("invitation"));
    let invitation = spawn_blocking(move || commands::invite(&folder, name, None).unwrap());
    std::fs::write(&file, invitation.await.unwrap()).unwrap();
    let host = bank::host(name).listen(at).data(data.join(name));
    let node = host.join(file).log("warnings").spawn().await.unwrap();
    ready(&node).await;
    node
}

async fn remove(data: &Path, through: &str, name: &'static str) {
    let folder = data.join(through);
    let removal = spawn_blocking(move || commands::remove(&folder, name).unwrap());
    removal.await.unwrap();
}

async fn connect(at: SocketAddr) -> Cluster {
    bank::cluster().at(at.to_string()).await.unwrap()
}

/// The old host stays in the list, and the clients of `reads any` want a connection to each replica.
#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn calls_continue_when_a_new_host_takes_the_address_of_a_lost_one() {
    let (at, data) = (
        cmsl_harness::free_addresses(3),
        tempfile::tempdir().unwrap(),
    );
    let data = data.path();
    let first = init(data, "a", at[0]).await;
    let second = join(data, "a", "b", at[1]).await;
    let lost = join(data, "a", "c", at[2]).await;
    let cluster = connect(at[0]).await;
    let creation = AccountClient::find_or_create(&cluster, "account").tolerance(1);
    let account = creation.replicas(3).reads(Reads::Any).await.unwrap();
    let mut callers = Callers::start(&account);
    callers.advance().await;
    lost.stop().await.unwrap();
    callers.advance().await;
    let new = join(data, "a", "d", at[2]).await;
    callers.advance().await;
    remove(data, "a", "c").await;
    let balance = callers.finish().await;
    assert_eq!(account.sum().await, Ok(balance));
    for node in [first, second, new] {
        node.stop().await.unwrap();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn calls_continue_when_a_host_rejoins_without_its_data() {
    let (at, data) = (
        cmsl_harness::free_addresses(3),
        tempfile::tempdir().unwrap(),
    );
    let folder = |number: usize| data.path().join(number.to_string());
    let host = |number: usize| {
        let peers = format!("h0={},h1={},h2={}", at[0], at[1], at[2]);
        let host = bank::host(format!("h{number}")).listen(at[number]);
        let host = host.peers(peers).secret("0123456789abcdef0123456789abcdef");
        host.data(folder(number)).log("warnings").spawn()
    };
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(host(number).await.unwrap());
    }
    ready(&nodes[0]).await;
    let cluster = connect(at[0]).await;
    let creation = AccountClient::find_or_create(&cluster, "account").tolerance(1);
    let account = creation.replicas(3).reads(Reads::Any).await.unwrap();
    let mut callers = Callers::start(&account);
    callers.advance().await;
    nodes[0].stop().await.unwrap();
    std::fs::remove_dir_all(folder(0)).unwrap();
    nodes[0] = host(0).await.unwrap();
    ready(&nodes[0]).await;
    let balance = callers.finish().await;
    assert_eq!(account.sum().await, Ok(balance));
    for node in nodes {
        node.stop().await.unwrap();
    }
}

/// The client for lone calls is idle while the calls are concurrent, and hears of no new host.
#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn lone_call_finds_the_hosts_that_concurrent_calls_have_found() {
    let (at, data) = (
        cmsl_harness::free_addresses(2),
        tempfile::tempdir().unwrap(),
    );
    let data = data.path();
    let old = init(data, "a", at[0]).await;
    let cluster = connect(at[0]).await;
    let creation = AccountClient::find_or_create(&cluster, "account");
    let account = creation.await.unwrap();
    let mut callers = Callers::start(&account);
    callers.advance().await;
    // The restart breaks the connection of the idle client.
    old.stop().await.unwrap();
    let old = bank::host("a").data(data.join("a")).log("warnings");
    let old = old.spawn().await.unwrap();
    callers.advance().await;
    let new = join(data, "a", "b", at[1]).await;
    remove(data, "b", "a").await;
    let status = || commands::status(&data.join("b"), commands::Shown::Json);
    while !status().is_ok_and(|it| !it.contains("\"a\"")) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    old.stop().await.unwrap();
    let balance = callers.finish().await;
    assert_eq!(account.sum().await, Ok(balance));
    new.stop().await.unwrap();
}
