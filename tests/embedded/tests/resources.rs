//! Stopped hosts leak no threads or file descriptors. This is a separate test target because it
//! counts all threads of the process.
#![expect(clippy::unwrap_used, reason = "it is a test")]

use bank::{AccountClient, Cluster, TellerClient};
use std::time::{Duration, Instant};

cmsl_runtime::include!("bank");

fn threads_and_files() -> [usize; 2] {
    ["/proc/self/task", "/proc/self/fd"].map(|folder| std::fs::read_dir(folder).unwrap().count())
}

/// Starts a method that is still running when this function returns.
async fn work(cluster: &Cluster) {
    let account = AccountClient::find_or_create(cluster, "account")
        .await
        .unwrap();
    let teller = TellerClient::find_or_create(cluster, "teller")
        .await
        .unwrap();
    let call = teller.pay(&[account], Duration::from_secs(3));
    call.timeout(Duration::from_millis(300)).await.unwrap_err();
}

/// Checks that the methods of many servers share the connections of their host.
async fn call_from_many_servers(cluster: &Cluster) {
    let sockets = || {
        let files = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
        let targets = files.filter_map(|file| std::fs::read_link(file.path()).ok());
        targets
            .filter(|it| it.to_string_lossy().starts_with("socket:"))
            .count()
    };
    let accounts = [AccountClient::create(cluster).await.unwrap()];
    let mut tellers = Vec::new();
    for _ in 0..60 {
        tellers.push(TellerClient::create(cluster).await.unwrap());
    }
    let before = sockets();
    for teller in &tellers {
        teller.pay(&accounts, Duration::ZERO).await.unwrap();
    }
    let after = sockets();
    // Connections of its own would take four sockets for each teller.
    assert!(after < before + 60, "{before} sockets, and then {after}");
}

#[test]
fn real_and_simulated_hosts_release_their_threads_and_files() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // A cluster shuts down on a blocking thread of this runtime, which tokio would keep alive for
    // ten seconds.
    runtime.enable_all().thread_keep_alive(Duration::ZERO);
    runtime.build().unwrap().block_on(start_and_stop_hosts());
}

async fn start_and_stop_hosts() {
    let before = threads_and_files();
    {
        let data = tempfile::tempdir().unwrap();
        let host = bank::host("a")
            .listen("127.0.0.1:0")
            .metrics("127.0.0.1:0")
            .data(data.path());
        let node = host.init().spawn().await.unwrap();
        call_from_many_servers(&node).await;
        work(&node).await;
        node.stop().await.unwrap();
        let simulated = bank::testing::cluster(3).await;
        work(&simulated).await;
        simulated
            .hosts()
            .iter()
            .for_each(|host| simulated.kill(host));
    }
    let start = Instant::now();
    while threads_and_files() != before && start.elapsed() < Duration::from_secs(20) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(threads_and_files(), before);
}
