//! A Rust service that starts on the data of its previous version.

mod old_purse {
    cmsl_runtime::include!("old_purse");
}

mod new_purse {
    cmsl_runtime::include!("new_purse");
}

#[tokio::test(flavor = "multi_thread")]
async fn embedded_host_migrates_the_data_of_the_previous_version() {
    let (at, data) = (
        cmsl_harness::free_addresses(1)[0],
        tempfile::tempdir().unwrap(),
    );
    let host = old_purse::purse::host("only")
        .listen(at)
        .peers(format!("only={at}"))
        .data(data.path());
    let node = host.log("warnings").spawn().await.unwrap();
    let purse = old_purse::purse::PurseClient::find_or_create(&node, "purse");
    purse.await.unwrap().add(2.5).await.unwrap();
    node.stop().await.unwrap();
    for _ in 0..2 {
        let host = new_purse::purse::host("only").listen(at).data(data.path());
        let node = host.log("warnings").spawn().await.unwrap();
        let purse = new_purse::purse::PurseClient::find(&node, "purse")
            .await
            .unwrap();
        assert_eq!(purse.unwrap().total().await.unwrap().to_string(), "2.5");
        node.stop().await.unwrap();
    }
}
