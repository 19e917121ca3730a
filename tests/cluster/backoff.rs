//! `protocol backoff` and `turns` in a Byzantine cluster of real processes.

use crate::byzantine::{RIGHT, falsify_memory, status};
use crate::compiled::{built, output_of};
use crate::seeing::get;
use cmsl_harness::{Hosts, Process, Signal, free_addresses, until};
use std::path::Path;
use std::process::{Command, Stdio};

const SOURCE: &str = include_str!("backoff.cmsl");
const HOSTS: usize = 7;

fn begin(hosts: &Hosts, program: &Path, word: &str) -> Process {
    let mut client = Command::new(program);
    client.arg(word).env("CMSL_CLUSTER", hosts.client_key());
    Process::spawn(client.stdout(Stdio::piped()))
}

fn says(hosts: &Hosts, program: &Path, word: &str) -> String {
    output_of(begin(hosts, program, word))
}

#[test]
#[ignore = "takes long"]
fn calls_count_once_through_a_restart_a_replacement_an_upgrade_and_a_restore() {
    let first = built("backoff/first/tally.cmsl", SOURCE);
    let edited = SOURCE.replace("total += 1;", "total += 10;");
    let second = built("backoff/second/tally.cmsl", &edited);
    let mut hosts = Hosts::byzantine_of(HOSTS, &first, &[]);
    assert_eq!(says(&hosts, &first, "create"), "");
    let together = [(); 3].map(|()| begin(&hosts, &first, "add"));
    let mut totals = together.map(output_of);
    totals.sort();
    assert_eq!(totals, ["1", "2", "3"]);

    hosts.kill_all();
    let metrics = free_addresses(1)[0];
    let mut command = hosts.run_command(0, &first);
    hosts.spawn(0, command.args(["--metrics", &metrics.to_string()]));
    (2..HOSTS).for_each(|host| hosts.run(host, &first));
    assert_eq!(says(&hosts, &first, "add"), "4");
    // A replica starts locked, and a client can win a turn without the grant of host 0.
    let is_granted = |it: &&str| it.starts_with("cmsl_turns_free_total{") && !it.ends_with(" 0");
    until("a grant of each server in the metrics of host 0", || {
        assert_eq!(says(&hosts, &first, "contend"), "won");
        assert_eq!(says(&hosts, &first, "a note"), "");
        let metrics = get(metrics, "/metrics").unwrap();
        (metrics.lines().filter(is_granted).count() == 2).then_some(())
    });

    std::fs::remove_dir_all(hosts.data(1)).unwrap();
    let new = hosts.init_byzantine(1, &first);
    hosts.operate(&first, &format!("configure --replace {new} --key"));
    hosts.kill(2);
    assert_eq!(says(&hosts, &first, "add"), "5");
    assert_eq!(says(&hosts, &first, "contend"), "won");
    hosts.kill(3);
    assert_eq!(says(&hosts, &first, "add"), "6");
    until("a status in which only the gate is unavailable", || {
        let status = hosts.try_operate(&first, "status --key");
        let status = status.unwrap_or_else(|why| why);
        let unavailable = Vec::from_iter(status.lines().filter(|it| it.contains("unavailable")));
        matches!(unavailable[..], [line] if line.contains("grants turns")).then_some(())
    });
    (2..4).for_each(|host| hosts.run(host, &first));
    until("the protocol in the status", || {
        let status = hosts.try_operate(&first, "status --key").ok()?;
        status.contains("durable, protocol backoff").then_some(())
    });

    let upgrade = format!("configure --program {} --key", second.display());
    hosts.operate(&first, &upgrade);
    hosts.stop(&Vec::from_iter(0..HOSTS), Signal::TERM);
    (0..HOSTS).for_each(|host| hosts.run(host, &second));
    assert_eq!(says(&hosts, &second, "add"), "16");

    let backup = hosts.client_key().with_file_name("backup");
    hosts.operate(&first, &format!("backup {} --key", backup.display()));
    let refusal = says(&hosts, &first, "add");
    assert!(
        refusal.contains("is not the build that the hosts run"),
        "{refusal}"
    );
    hosts.kill_all();
    let restored = Hosts::restored_byzantine(HOSTS, &second, &backup);
    assert_eq!(says(&restored, &second, "add"), "26");
    assert_eq!(says(&restored, &second, "contend"), "won");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replica_with_a_wrong_state_is_named_until_the_next_round() {
    let program = built("backoff/first/tally.cmsl", SOURCE);
    let hosts = Hosts::byzantine_of(HOSTS, &program, &[]);
    assert_eq!(says(&hosts, &program, "create"), "");
    let named = format!("the state on host {} ", Hosts::name(3));
    // A replica hashes each state once, so each attempt needs a new round.
    until(&named, || {
        assert_eq!(says(&hosts, &program, RIGHT), "");
        hosts.signal(3, Signal::STOP);
        falsify_memory(hosts.pid(3));
        hosts.signal(3, Signal::CONT);
        status(&hosts).to_text().contains(&named).then_some(())
    });
    until("seven equal replicas", || {
        assert_eq!(says(&hosts, &program, RIGHT), "");
        let mut servers = status(&hosts).servers.into_iter();
        let tally = servers.find(|it| it.about.class == "tally")?;
        let hashes = tally.replicas.iter().filter_map(|(_, it)| it.state_hash);
        let hashes = Vec::from_iter(hashes);
        let is_equal = hashes.len() == HOSTS && hashes.iter().all(|it| *it == hashes[0]);
        (is_equal && tally.effective_tolerance == 1).then_some(())
    });
}
