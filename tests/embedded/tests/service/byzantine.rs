//! Byzantine clusters in a Rust service.

use crate::bank::{self, AccountClient, AccountError, Settled, TellerClient, testing};
use crate::hosts::ready;
use crate::{SECOND, account};
use cmsl_runtime::identity::Secret;
use cmsl_runtime::kernel::commands::{self, Configure, Operator};

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn hosts_wait_for_their_configuration_and_callers_for_their_key() {
    let (at, data) = (
        cmsl_harness::free_addresses(4),
        tempfile::tempdir().unwrap(),
    );
    let (operator, teller) = (
        data.path().join("operator.key"),
        data.path().join("teller.key"),
    );
    let public = commands::keygen(&operator).unwrap();
    let host = |number: usize| {
        let name = format!("h{number}");
        bank::host(&name)
            .listen(at[number])
            .data(data.path().join(name))
            .log("warnings")
    };
    let mut nodes = vec![
        host(0)
            .byzantine(1, &public)
            .key(&teller)
            .spawn()
            .await
            .unwrap(),
    ];
    for number in 1..4 {
        nodes.push(host(number).byzantine(1, &public).spawn().await.unwrap());
    }
    let before = nodes[3].introduction();
    nodes[3].stop().await.unwrap();
    nodes[3] = host(3).byzantine(1, &public).spawn().await.unwrap();
    assert_eq!(nodes[3].introduction(), before);
    assert!(nodes[1].ready().await.is_err());

    let hosts = nodes
        .iter()
        .map(|node| node.introduction().unwrap().parse().unwrap())
        .collect();
    let options = Configure {
        key: operator.clone(),
        hosts,
        tolerance: None,
        backup: None,
        replace: None,
        program: None,
    };
    commands::configure(bank::program::client::PROGRAM, &options).unwrap();
    ready(&nodes[1]).await;
    let why = nodes[0].ready().await.unwrap_err().to_string();
    assert!(why.contains("teller.key"), "{why}");
    let why = AccountClient::create(&nodes[1])
        .await
        .unwrap_err()
        .to_string();
    assert!(why.contains(".key()"), "{why}");

    let key = Operator::read(&operator)
        .unwrap()
        .admit("teller", &Secret::generate().unwrap());
    std::fs::write(&teller, key.unwrap()).unwrap();
    ready(&nodes[0]).await;
    let account = account(&nodes[0]).await;
    assert_eq!(account.add(1).await, Ok(1));
    nodes[1].stop().await.unwrap();
    assert_eq!(account.add(1).await, Ok(2));
    let why = host(1)
        .byzantine(2, &public)
        .spawn()
        .await
        .unwrap_err()
        .to_string();
    assert!(why.contains(".byzantine(1, "), "{why}");
    for node in nodes {
        node.stop().await.unwrap();
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
async fn request_ids_and_settle_work_while_a_host_lies() {
    for seed in 1..=3 {
        let cluster = testing::cluster(4).byzantine(1).seed(seed).await;
        let all = [account(&cluster).await];
        let teller = TellerClient::find_or_create(&cluster, "teller")
            .await
            .unwrap();
        let pay = || teller.pay(&all, SECOND / 10).request_id("a");
        assert_eq!(tokio::join!(pay(), pay()), (Ok(1), Ok(1)));
        assert_eq!(pay().await, Ok(1));

        let late = all[0].add_slowly(1, SECOND).timeout(SECOND / 2).await;
        let Err(AccountError::OutcomeUnknown(call)) = late else {
            panic!("{late:?}")
        };
        cluster.sleep(SECOND).await;
        assert_eq!(cluster.settle(&call).await, Ok(Settled::Executed));
        assert_eq!(all[0].sum().await, Ok(2));
        cluster.finish();
    }
}
