//! Data folders that release 0.3.0 wrote but could not read, because a server had stored futures.

use crate::depot::restored;
use cmsl_harness::{Hosts, until};
use cmsl_tests::{build, copy_folder, repository, run};
use std::process::Command;

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_start_again_and_the_last_readable_state_can_be_exported() {
    let program = build("tests/released/futures");
    let start = |name: &str| {
        let mut hosts = Hosts::new(3);
        let fixture = repository().join("tests/released/0.3.0/futures").join(name);
        copy_folder(&fixture, hosts.folder.path());
        hosts.start_all(&program);
        hosts
    };
    let client = |hosts: &Hosts, word: &str, seconds: &str| {
        let mut command = Command::new(&program);
        command
            .arg(word)
            .env("CMSL_CLUSTER", hosts.address_list())
            .env("CMSL_UNAVAILABLE_SECONDS", seconds);
        run(command).stdout
    };
    assert_eq!(client(&start("list"), "count", "60"), "1\n");
    assert_eq!(client(&start("logical"), "count", "60"), "2\n");

    let mut hosts = start("result");
    for host in 0..3 {
        until("a damaged replica", || {
            hosts.log(host).contains("are kept in").then_some(())
        });
    }
    assert_eq!(client(&hosts, "print", "60"), "paid\n");
    assert_eq!(
        client(&hosts, "count", "2"),
        "",
        "an earlier state was served"
    );
    assert!((0..3).all(|host| hosts.is_running(host)));
    hosts.kill_all();
    let (file, mut rescue) = (hosts.folder.path().join("saved"), Command::new(&program));
    rescue
        .args(["kernel", "rescue"])
        .arg(&file)
        .args(["--servers", "k", "--data"])
        .arg(hosts.data(0));
    let _ = run(rescue).expect_status(0);
    assert_eq!(client(&restored(&program, &file), "count", "60"), "1\n");
}
