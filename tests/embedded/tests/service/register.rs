//! Servers with `Replication::Register`, on simulated hosts.

use crate::SECOND;
use crate::bank::testing::{self, TestCluster};
use crate::bank::{AccountClient, Reads, Replication, VaultClient, VaultError};

async fn start() -> (TestCluster, VaultClient) {
    let cluster = testing::cluster(3).await;
    let creation = VaultClient::find_or_create(&cluster, "vault").tolerance(1);
    (
        cluster,
        creation.protocol(Replication::Register).await.unwrap(),
    )
}

#[tokio::test]
async fn silent_host_delays_no_call() {
    let (cluster, vault) = start().await;
    vault.put("a", b"first").await.unwrap();
    for host in cluster.hosts() {
        cluster.cut(&host);
        let cut = cluster.now();
        vault.put("a", host.as_bytes()).await.unwrap();
        assert_eq!(vault.get("a").await.unwrap(), host.as_bytes());
        assert!(cluster.now() < cut + SECOND / 20, "{host}");
        cluster.heal();
        cluster.advance(3 * SECOND).await;
    }
    cluster.finish();
}

#[tokio::test]
async fn calls_fail_without_a_quorum_and_cells_survive_a_restart() {
    let (cluster, vault) = start().await;
    vault.put("a", b"kept").await.unwrap();
    cluster.kill("host1");
    cluster.kill("host2");
    let Err(VaultError::ServerFailed(why)) = vault.put("a", b"never stored").await else {
        panic!("a write that has stored nothing must fail for certain");
    };
    assert!(
        why.message
            .contains("2 members must answer, and only 1 did"),
        "{why}"
    );
    cluster.kill("host3");
    cluster
        .hosts()
        .iter()
        .for_each(|host| cluster.restart(host));
    assert_eq!(vault.get("a").await.unwrap(), b"kept");
    cluster.finish();
}

#[tokio::test]
#[ignore = "takes long"]
async fn value_of_almost_the_size_of_a_call_is_stored_and_a_larger_one_is_refused() {
    let (cluster, vault) = start().await;
    let large = vec![7; (1 << 20) - 100];
    vault.put("a", &large).await.unwrap();
    let refused = vault.put("a", &vec![8; 2 << 20]).await.unwrap_err();
    assert!(refused.to_string().contains("1 MiB"), "{refused}");
    assert!(vault.get("a").await.unwrap() == large);
    cluster.finish();
}

#[tokio::test]
async fn write_with_a_request_id_is_refused() {
    let (cluster, vault) = start().await;
    let refused = vault.put("a", b"x").request_id("once").await;
    assert!(
        matches!(refused, Err(VaultError::PreconditionFailed(_))),
        "{refused:?}"
    );
    assert!(vault.get("a").await.is_err());
    cluster.finish();
}

#[tokio::test]
async fn unsuitable_class_and_reads_any_are_refused() {
    let cluster = testing::cluster(3).await;
    let account = AccountClient::create(&cluster).protocol(Replication::Register);
    let why = account.await.unwrap_err().to_string();
    assert!(
        why.contains("`add` changes `balance` instead of overwriting it"),
        "{why}"
    );
    let vault = VaultClient::create(&cluster).protocol(Replication::Register);
    let why = vault.reads(Reads::Any).await.unwrap_err().to_string();
    assert!(why.contains("cannot have reads any"), "{why}");
}

#[tokio::test]
async fn removed_key_does_not_return_from_a_member_that_missed_the_removal() {
    let (cluster, vault) = start().await;
    vault.put("a", b"old").await.unwrap();
    cluster.advance(SECOND).await;
    cluster.kill("host3");
    vault.remove("a").await.unwrap();
    cluster.kill("host2");
    cluster.cut_between("host1", "host3");
    cluster.restart("host3");
    let read = vault.get("a").timeout(2 * SECOND).await;
    assert!(
        matches!(&read, Err(why) if why.to_string().contains("no_such_element")),
        "{read:?}"
    );
}
