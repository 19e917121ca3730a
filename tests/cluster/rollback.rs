//! Rolling back to the previous program, after an edit that only added things or that also changed
//! them.

use crate::compiled::{CompiledCluster, PROTOCOLS, built, output_of};
use cmsl_harness::{Process, until};
use cmsl_tests::{Cmsl, Outcome, build};
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

const ALL: [usize; 3] = [0, 1, 2];
const TEXT: &str = include_str!("shop.cmsl");

static PREVIOUS: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/shop.cmsl"));

/// The same program with new attributes, classes, a server class and an enum value.
static LATER: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = TEXT.replace("/*+", "").replace("+*/", "");
    built("later-shop/shop.cmsl", &text)
});

/// The previous program with a renamed attribute.
static RENAMED: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = TEXT.replace("sold", "total");
    let text = text.replace("total; // total", "total was sold;");
    built("renamed-shop/shop.cmsl", &text)
});

/// The previous program without an attribute of an object that `sell` then leaves alone.
static REMOVED: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = TEXT.replace("attribute long amount;", "drop amount;");
    let text = text.replace("first->amount++;", "");
    built(
        "reduced-shop/shop.cmsl",
        &text.replace("first->amount", "0"),
    )
});

fn says(hosts: &CompiledCluster, program: &Path, words: &str) -> String {
    let mut client = hosts.client_of(program, words);
    output_of(Process::spawn(client.stdout(Stdio::piped())))
}

fn restart(hosts: &mut CompiledCluster, program: &Path) {
    hosts.stop(&ALL, Signal::TERM);
    hosts.start_all(program);
    until("all hosts", || {
        (hosts.status().answered.len() == ALL.len()).then_some(())
    });
}

/// Returns a cluster that was upgraded to `program`, with one call of `sell` before the upgrade and
/// one after it.
fn upgraded(protocol: &str, program: &Path) -> CompiledCluster {
    let mut hosts = CompiledCluster::prepare(3);
    hosts.start_all(&PREVIOUS);
    assert_eq!(says(&hosts, &PREVIOUS, &format!("create {protocol}")), "");
    assert_eq!(says(&hosts, &PREVIOUS, "sell"), "1");
    restart(&mut hosts, program);
    assert_eq!(says(&hosts, program, "sell"), "2");
    await_equal_replicas(&hosts);
    hosts
}

fn await_equal_replicas(hosts: &CompiledCluster) {
    until("equal replicas", || {
        let view = hosts.view("shop");
        let hash = view.replicas.first()?.1.state_hash?;
        let equal = view.replicas.iter();
        let equal = equal.filter(|(_, replica)| replica.state_hash == Some(hash));
        (equal.count() >= view.about.hosts.len()).then_some(())
    });
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
}

/// Asserts that a rollback is refused for this reason.
fn assert_refused(hosts: &CompiledCluster, reason: &str) {
    let refused = hosts.operate(&PREVIOUS, "rollback --yes");
    assert_contains(&refused.expect_status(125).stderr, &[reason]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_rollback_lists_and_drops_the_additions() {
    for protocol in PROTOCOLS {
        let mut hosts = upgraded(protocol, &LATER);
        assert_eq!(says(&hosts, &LATER, &format!("stock {protocol}")), "");
        assert_eq!(says(&hosts, &LATER, "sell"), "3");
        assert_eq!(says(&hosts, &LATER, "audit"), "1");
        assert_refused(&hosts, "runs another program");
        restart(&mut hosts, &PREVIOUS);
        let listed = hosts.operate(&PREVIOUS, "rollback").expect_status(0);
        let lost = [
            "shop \"shop\"",
            "long shop::extra",
            "list<item> shop::spares",
            "audit shop::auditor",
            "note item::remark",
            "audit \"audit\"",
        ];
        assert_contains(&listed.stdout, &lost);
        assert_contains(&hosts.status().to_text(), &["kernel rollback"]);
        hosts.wait_for_log("kernel rollback");
        let text = hosts.status().to_text();
        assert!(
            !text.contains("state busy") && !text.contains("no leader"),
            "{text}"
        );

        restart(&mut hosts, &LATER);
        assert_eq!(says(&hosts, &LATER, "show"), "3 3 low 2 false 5000");
        restart(&mut hosts, &PREVIOUS);
        let dropped = hosts.operate(&PREVIOUS, "rollback --yes").expect_status(0);
        assert_contains(&dropped.stdout, &lost);
        assert_eq!(says(&hosts, &PREVIOUS, "show"), "3 3 low");
        await_equal_replicas(&hosts);
        hosts.kill_all();
        hosts.start_all(&PREVIOUS);
        assert_eq!(says(&hosts, &PREVIOUS, "show"), "3 3 low");
        let again = hosts.operate(&PREVIOUS, "rollback").expect_status(0);
        assert_contains(&again.stdout, &["nothing to drop"]);

        // The rollback has dropped the added data, even though the previous program has executed no
        // write since.
        restart(&mut hosts, &LATER);
        assert_eq!(says(&hosts, &LATER, "show"), "3 3 low 0 true 0");
        assert_contains(&says(&hosts, &LATER, "audit"), &["raised"]);
        assert_eq!(says(&hosts, &LATER, "sell"), "4");
        await_equal_replicas(&hosts);
        restart(&mut hosts, &PREVIOUS);
        let listed = hosts.operate(&PREVIOUS, "rollback").expect_status(0);
        assert_contains(&listed.stdout, &["long shop::extra", "Nothing was changed"]);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_large_state_is_rolled_back_and_compact_reports_it_until_then() {
    for protocol in PROTOCOLS {
        let mut hosts = upgraded(protocol, &LATER);
        assert_eq!(says(&hosts, &LATER, "pad"), "");
        assert_eq!(says(&hosts, &LATER, "sell"), "3");
        restart(&mut hosts, &PREVIOUS);
        let listed = hosts.operate(&PREVIOUS, "rollback").expect_status(0);
        assert_contains(&listed.stdout, &["long shop::extra"]);
        let skipped = hosts.operate(&PREVIOUS, "compact").expect_status(125);
        assert_contains(&skipped.stderr, &["except server 1;"]);
        let _ = hosts.operate(&PREVIOUS, "rollback --yes").expect_status(0);
        assert_eq!(says(&hosts, &PREVIOUS, "sell"), "4");
        await_equal_replicas(&hosts);
    }
}

#[test]
#[ignore = "takes long"]
fn a_host_that_missed_the_rollback_catches_up_and_a_backup_has_it() {
    for protocol in PROTOCOLS {
        let mut hosts = upgraded(protocol, &LATER);
        let absent = usize::from(hosts.view("shop").about.hosts[1].0).max(1);
        hosts.stop(&[absent], Signal::TERM);
        assert_eq!(says(&hosts, &LATER, "sell"), "3");
        let present: Vec<usize> = ALL.into_iter().filter(|host| *host != absent).collect();
        hosts.stop(&present, Signal::TERM);
        for host in present {
            hosts.start(host, &PREVIOUS);
        }
        let _ = hosts.operate(&PREVIOUS, "rollback --yes").expect_status(0);
        assert_eq!(says(&hosts, &PREVIOUS, "sell"), "4");
        hosts.start(absent, &PREVIOUS);
        await_equal_replicas(&hosts);

        let file = hosts.folder.path().join("backup");
        let backup = format!("backup {}", file.display());
        let _ = hosts.operate(&PREVIOUS, &backup).expect_status(0);
        let mut restore = Command::new(&*PREVIOUS);
        restore.args(["kernel", "restore"]).arg(file);
        restore.args(["--listen", "127.0.0.1:0", "--data"]);
        restore.arg(hosts.folder.path().join("restored"));
        let _ = cmsl_tests::run(restore).expect_status(0);
    }
}

#[test]
#[ignore = "takes long"]
fn new_values_in_old_attributes_are_refused_until_the_later_program_has_replaced_them() {
    for protocol in PROTOCOLS {
        let mut hosts = upgraded(protocol, &LATER);
        for (value, reason) in [("urgent", "value `urgent`"), ("gift", "class `gift`")] {
            assert_eq!(says(&hosts, &LATER, &format!("change {value}")), "");
            await_equal_replicas(&hosts);
            restart(&mut hosts, &PREVIOUS);
            assert_refused(&hosts, reason);
            restart(&mut hosts, &LATER);
            assert_eq!(says(&hosts, &LATER, "change back"), "");
            let _ = hosts.operate(&LATER, "compact").expect_status(0);
        }
        assert_eq!(says(&hosts, &LATER, "show"), "2 2 low 1 false 0");
        restart(&mut hosts, &PREVIOUS);
        let _ = hosts.operate(&PREVIOUS, "rollback --yes").expect_status(0);
        assert_eq!(says(&hosts, &PREVIOUS, "sell"), "3");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_renamed_attribute_is_not_dropped() {
    let mut hosts = upgraded("executive", &RENAMED);
    restart(&mut hosts, &PREVIOUS);
    assert_refused(&hosts, "`long total`");
    restart(&mut hosts, &RENAMED);
    assert_eq!(says(&hosts, &RENAMED, "sell"), "3");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn dropped_attribute_is_zero_again_whether_a_replica_reads_its_log_or_a_snapshot() {
    for protocol in PROTOCOLS {
        let mut hosts = upgraded(protocol, &REMOVED);
        hosts.stop(&[2], Signal::TERM);
        until("snapshots on the other hosts", || {
            let report = hosts.operate(&REMOVED, "compact").stderr;
            (report.matches("compacted to").count() == 2 && !report.contains("except"))
                .then_some(())
        });
        hosts.start(2, &REMOVED);
        await_equal_replicas(&hosts);
        restart(&mut hosts, &PREVIOUS);
        assert_eq!(says(&hosts, &PREVIOUS, "show"), "2 0 low");
        assert_eq!(says(&hosts, &PREVIOUS, "sell"), "3");
        await_equal_replicas(&hosts);
        assert_eq!(says(&hosts, &PREVIOUS, "show"), "3 1 low");
    }
}

#[test]
fn calls_that_only_the_later_program_can_replay_are_not_dropped() {
    let mut hosts = upgraded("logical", &LATER);
    hosts.kill_all();
    hosts.start_all(&PREVIOUS);
    assert_refused(&hosts, "SIGTERM");
    restart(&mut hosts, &LATER);
    assert_eq!(says(&hosts, &LATER, "sell"), "3");
}

#[test]
#[ignore = "takes long"]
fn a_host_with_the_previous_program_votes_for_a_server_of_a_new_class() {
    let mut hosts = upgraded("executive", &LATER);
    assert_eq!(says(&hosts, &LATER, "stock executive"), "");
    assert_eq!(says(&hosts, &LATER, "audit"), "1");
    hosts.stop(&[0], Signal::TERM);
    hosts.start(0, &PREVIOUS);
    hosts.stop(&[1], Signal::KILL);
    assert_eq!(says(&hosts, &LATER, "audit"), "2");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_program_that_is_new_to_a_folder_is_refused_until_it_is_declared_previous() {
    let folder = tempfile::tempdir().unwrap();
    let command = |program: &Path, words: &str| {
        let command = Cmsl::new(["run", "--hosts", "3", "--data"]);
        let command = command.arg(folder.path()).arg(program);
        words.split(' ').fold(command, Cmsl::arg)
    };
    let run = |program: &Path, words: &str| -> Outcome { command(program, words).run() };
    let _ = run(&LATER, "-- create executive").expect_status(0);
    assert_eq!(run(&LATER, "-- sell").stdout, "1\n");
    for _ in 0..2 {
        let refused = run(&PREVIOUS, "--rollback").expect_status(125);
        assert_contains(&refused.stderr, &["CMSL_PREVIOUS_PROGRAM=1"]);
    }
    let declared = command(&PREVIOUS, "--rollback").env("CMSL_PREVIOUS_PROGRAM", "1");
    assert_contains(&declared.run().expect_status(0).stdout, &["shop::extra"]);
    let call = command(&PREVIOUS, "-- sell").env("CMSL_UNAVAILABLE_SECONDS", "2");
    assert_contains(&call.run().expect_status(0).stdout, &["--rollback"]);
    let _ = run(&PREVIOUS, "--rollback --yes").expect_status(0);
    assert_eq!(run(&PREVIOUS, "-- sell").stdout, "2\n");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_new_program_is_refused_even_if_no_log_says_that_the_data_is_committed() {
    let mut hosts = CompiledCluster::prepare(3);
    hosts.start_all(&LATER);
    assert_eq!(says(&hosts, &LATER, "create executive"), "");
    hosts.kill_all();
    hosts.start_all(&PREVIOUS);
    hosts.wait_for_log("CMSL_PREVIOUS_PROGRAM=1");
    let recorded = |host| std::fs::read_to_string(hosts.data(host).join("programs")).unwrap();
    let refusing = ALL
        .into_iter()
        .filter(|host| recorded(*host).lines().count() == 1);
    assert!(
        refusing.count() >= 2,
        "a majority has stored the constructor"
    );
}

/// A replica that cannot lead does not find out whether its last command is committed.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn new_value_in_the_last_command_is_refused_before_anything_is_dropped() {
    let mut hosts = until("a crash before the commit is recorded", || {
        let mut hosts = upgraded("executive", &LATER);
        let mut client = hosts.client_of(&LATER, "change urgent");
        assert!(client.status().unwrap().success());
        hosts.kill_all();
        hosts.start_all(&PREVIOUS);
        let listed = hosts.operate(&PREVIOUS, "rollback");
        listed.stdout.contains("shop::extra").then_some(hosts)
    });
    let refused = hosts.operate(&PREVIOUS, "rollback --yes");
    let expected = ["nothing was changed", "value `urgent`"];
    assert_contains(&refused.expect_status(125).stderr, &expected);
    restart(&mut hosts, &LATER);
    assert_contains(&says(&hosts, &LATER, "show"), &["2 2 urgent 1"]);
}
