//! Real hosts within this process.

use crate::account;
use crate::bank::{self, AccountClient};
use crate::edited::{self, WalletClient, WalletError};
use cmsl_runtime::embed::Node;
use cmsl_runtime::kernel::commands;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

fn addresses() -> [SocketAddr; 3] {
    cmsl_harness::free_addresses(3).try_into().unwrap()
}

async fn start(number: usize, at: [SocketAddr; 3], data: &Path) -> Node {
    let peers = format!("h0={}, h1={},\nh2={},", at[0], at[1], at[2]);
    let host = bank::host(format!("h{number}"))
        .listen(at[number])
        .peers(peers);
    host.data(data.join(number.to_string()))
        .log("warnings")
        .spawn()
        .await
        .unwrap()
}

pub async fn ready(node: &Node) {
    let start = Instant::now();
    while let Err(why) = node.ready().await {
        assert!(start.elapsed() < Duration::from_secs(30), "{why}");
        node.sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn hosts_stop_and_start_in_turn_and_no_call_fails() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(start(number, at, data.path()).await);
    }
    let (account, is_over) = (account(&nodes[0]).await, Arc::new(AtomicBool::new(false)));
    let callers = [(); 8].map(|()| {
        let (account, is_over) = (account.clone(), Arc::clone(&is_over));
        tokio::spawn(async move {
            let mut sums = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                sums.push(account.add(1).await.unwrap());
            }
            sums
        })
    });
    for number in [0, 1, 2, 0, 1, 2] {
        nodes[number].stop().await.unwrap();
        assert!(nodes[number].ready().await.is_err());
        nodes[number] = start(number, at, data.path()).await;
        ready(&nodes[number]).await;
    }
    is_over.store(true, Ordering::Relaxed);
    let mut sums = Vec::new();
    for caller in callers {
        sums.extend(caller.await.unwrap());
    }
    sums.sort_unstable();
    assert!(sums.into_iter().eq(1..=account.sum().await.unwrap()));
    for node in nodes {
        node.stop().await.unwrap();
    }
}

#[tokio::test]
async fn hosts_with_keys_are_bootstrapped_joined_and_started_again() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let host = |name: &str| {
        bank::host(name)
            .data(data.path().join(name))
            .log("warnings")
    };
    let mut nodes = vec![host("a").listen(at[0]).init().spawn().await.unwrap()];
    let first = bank::Cluster::clone(&nodes[0]);
    let waiting = tokio::spawn(async move { account(&first).await });
    for (name, at) in [("b", at[1]), ("c", at[2])] {
        let file = data.path().join("invitation");
        std::fs::write(
            &file,
            commands::invite(&data.path().join("a"), name, None).unwrap(),
        )
        .unwrap();
        nodes.push(host(name).listen(at).join(file).spawn().await.unwrap());
    }
    let early = waiting.await.unwrap();
    assert_eq!(account(&nodes[2]).await.add(1).await, Ok(1));
    for node in &nodes {
        ready(node).await;
    }
    nodes[0].stop().await.unwrap();
    // This client was created while its host, now stopped, was the only one in the cluster.
    assert_eq!(early.add(1).await, Ok(2));
    nodes[0] = host("a").spawn().await.unwrap();
    assert_eq!(account(&nodes[0]).await.add(1).await, Ok(3));
    for node in nodes {
        node.stop().await.unwrap();
    }
}

#[tokio::test]
async fn startup_errors_name_their_cause() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let (used, empty) = (data.path().join("0"), data.path().join("empty"));
    let host = || bank::host("h0").listen(at[0]).log("warnings");
    let running = host().data(&used).init().spawn().await.unwrap();
    ready(&running).await;
    for (host, expected) in [
        (host(), "host h0: .data() is missing"),
        (
            host().data(&empty),
            "A new host needs .peers(), .init() or .join()",
        ),
        (
            host().data(&empty).peers("b=127.0.0.1:1"),
            ".peers() does not contain h0",
        ),
        (
            host().data(&empty).peers("h0=127.0.0.1:1").init(),
            "exclude each other",
        ),
        (host().data(&empty).init(), "the port is in use"),
        (host().data(&used), "in use"),
        (bank::host("b").data(&used), "is that of host h0"),
    ] {
        let why = host.spawn().await.unwrap_err().to_string();
        assert!(why.contains(expected), "{why}");
    }
    running.stop().await.unwrap();
}

#[tokio::test]
async fn disk_failure_stops_the_host_but_not_the_process() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(start(number, at, data.path()).await);
    }
    ready(&nodes[0]).await;
    std::fs::rename(data.path().join("0"), data.path().join("gone")).unwrap();
    std::fs::write(data.path().join("0"), "no folder").unwrap();
    assert_eq!(account(&nodes[0]).await.add(1).await, Ok(1));
    let why = tokio::time::timeout(Duration::from_secs(30), nodes[0].failed())
        .await
        .unwrap();
    assert_eq!(nodes[0].ready().await, Err(why.clone()));
    assert_eq!(nodes[0].stop().await, Err(why));
}

#[test]
fn client_passes_large_values_on_successive_runtimes() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let runtime = || tokio::runtime::Runtime::new().unwrap();
    let host = bank::host("a")
        .listen(at[0])
        .data(data.path())
        .init()
        .log("warnings");
    let node = runtime().block_on(host.spawn()).unwrap();
    let account = runtime()
        .block_on(AccountClient::create(&node).into_future())
        .unwrap();
    let bytes = vec![7; 900_000];
    for _ in 0..2 {
        assert!(runtime().block_on(account.bytes(&bytes)).unwrap() == bytes);
    }
    let why = runtime()
        .block_on(account.bytes(&bytes.repeat(2)))
        .unwrap_err();
    assert!(why.to_string().starts_with("resource_exhausted"), "{why}");
}

#[tokio::test]
async fn stopping_host_finishes_the_running_call() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let host = bank::host("a")
        .listen(at[0])
        .data(data.path())
        .log("warnings");
    let node = host.init().spawn().await.unwrap();
    let account = AccountClient::create(&node).name("slow").await.unwrap();
    let call = tokio::spawn(account.add_slowly(1, Duration::from_secs(2)));
    while !commands::status(data.path(), commands::Shown::Json)
        .unwrap()
        .contains("add_slowly")
    {
        assert!(!call.is_finished());
        node.sleep(Duration::from_millis(10)).await;
    }
    node.stop().await.unwrap();
    assert_eq!(call.await.unwrap(), Ok(1));
}

#[tokio::test]
#[ignore = "takes long"]
async fn a_server_without_a_name_stays_with_its_idle_creator_when_hosts_restart() {
    // An unnamed server is kept for one minute after its creator is gone. That timeout can be
    // shortened only for a whole process, so the test runs itself again in a child process.
    const ORPHAN_SECONDS: &str = "CMSL_ORPHAN_SECONDS";
    if std::env::var_os(ORPHAN_SECONDS).is_none() {
        let mut again = std::process::Command::new(std::env::current_exe().unwrap());
        again.args(["--ignored", "stays_with_its_idle_creator"]);
        let output = again.env(ORPHAN_SECONDS, "5").output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        return assert!(said.contains("ok. 1 passed"), "{said}");
    }
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let host = || {
        bank::host("a")
            .listen(at[0])
            .data(data.path())
            .log("warnings")
    };
    let node = host().init().spawn().await.unwrap();
    let account = AccountClient::create(&node).await.unwrap();
    node.stop().await.unwrap();
    let node = host().spawn().await.unwrap();
    node.sleep(Duration::from_secs(8)).await;
    assert_eq!(account.add(1).await, Ok(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_of_an_edited_program_is_refused_only_where_parameters_moved() {
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(start(number, at, data.path()).await);
    }
    let account = account(&nodes[0]).await;
    let addresses = at.map(|address| address.to_string()).join(",");
    let cluster = edited::cluster().at(addresses).await.unwrap();
    let wallet = WalletClient::find(&cluster, "account").await;
    let wallet = wallet.unwrap().unwrap();
    assert_eq!(wallet.add(5).await, Ok(5));
    let moved = wallet.add_slowly(1, Duration::ZERO).await;
    let Err(WalletError::ServerFailed(why)) = moved else {
        panic!("{moved:?}")
    };
    assert!(why.to_string().contains("parameter `amount`"), "{why}");
    assert_eq!(account.sum().await, Ok(5));
    for node in nodes {
        node.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn a_host_with_the_secret_rejoins_after_it_has_lost_its_data() {
    const SECRET: &str = "0123456789abcdef0123456789abcdef";
    let (at, data) = (addresses(), tempfile::tempdir().unwrap());
    let folder = |number: usize| data.path().join(number.to_string());
    let host = |number: usize, secret: &str| {
        let peers = format!("h0={},h1={},h2={}", at[0], at[1], at[2]);
        let host = bank::host(format!("h{number}")).listen(at[number]);
        let host = host.peers(peers).secret(secret).data(folder(number));
        host.log("warnings").spawn()
    };
    let short = host(0, "password").await.unwrap_err().to_string();
    assert!(short.contains(".secret(): the secret has 8"), "{short}");
    // A host can be stopped while it waits for its peers.
    host(0, SECRET).await.unwrap().stop().await.unwrap();
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(host(number, SECRET).await.unwrap());
    }
    assert_eq!(account(&nodes[0]).await.add(5).await.unwrap(), 5);

    nodes[0].stop().await.unwrap();
    std::fs::remove_dir_all(folder(0)).unwrap();
    nodes[0] = host(0, SECRET).await.unwrap();
    ready(&nodes[0]).await;
    nodes[1].stop().await.unwrap();
    assert_eq!(account(&nodes[0]).await.add(1).await.unwrap(), 6);

    // Through this address the host is not recognised as local, so it checks the key.
    let remote = format!("[::ffff:127.0.0.1]:{}", at[2].port());
    let client = bank::cluster().at(remote).secret(SECRET).await.unwrap();
    assert_eq!(account(&client).await.sum().await.unwrap(), 6);
}
