//! The display keeps its aircraft when the database loses its majority, and marks them as stale.

use crate::harness::{program, turn};
use cmsl_harness::browser::{announced, http};
use cmsl_harness::{Process, Signal, until};
use cmsl_runtime::status;
use cmsl_tests::programs::start_hosts;
use serde_json::Value;
use std::process::{Command, Stdio};

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn display_shows_stale_aircraft_until_the_majority_returns() {
    let _turn = turn();
    let hosts = start_hosts(&program(), &[]);
    let mut command = Command::new(program());
    command.env("CMSL_CLUSTER", hosts.address_list());
    command.args(["--", "--speed", "1", "--http", "0"]);
    let mut main = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()));
    let url = announced(main.stderr.take().unwrap(), "the scope: ");
    let address = url["http://".len()..].trim_end_matches('/');
    let aircraft_when = |what: &str, is_stale: bool| {
        until(what, || {
            let (_, body) = http(address, "GET /scope.json", "", "").ok()?;
            let scope: Value = serde_json::from_str(&body).ok()?;
            let count = scope["tracks"].as_array()?.len();
            (count > 0 && (scope["stale_s"].as_u64()? > 0) == is_stale).then_some(count)
        })
    };
    let before = aircraft_when("aircraft", false);

    let servers = status::ask(&hosts.addresses).unwrap().servers;
    let database = servers.iter().find(|it| it.about.class == "database");
    let stopped = &database.unwrap().about.hosts[..2];
    let signal = |signal| {
        stopped
            .iter()
            .for_each(|it| hosts.signal(it.0.into(), signal))
    };
    signal(Signal::STOP);
    assert!(aircraft_when("stale aircraft", true) >= before);
    signal(Signal::CONT);
    aircraft_when("fresh aircraft", false);
}
