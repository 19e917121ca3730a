//! Compatibility with earlier releases: this build opens their data, and still has all of their
//! flags and JSON keys.
//!
//! The `README.md` in this folder describes the files of a release, and how to create them for the
//! next one.

mod depot;
mod futures;
mod new_types;
mod remainders;
mod rescue;
mod upgrade;

use cmsl_harness::{Hosts, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::ServerSpec;
use cmsl_tests::cluster::harness::{Cluster, all, ledger};
use cmsl_tests::{Cmsl, build, copy_folder, repository, run};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::thread;
use std::time::Duration;
use tempfile::TempDir;

/// The program that wrote the data, compiled by this build.
static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| build("tests/released/program"));

/// The number of interrupted starts, and the extra time that each one gets before it is killed.
const ROUNDS: u32 = 40;
const STEP: Duration = Duration::from_millis(2);

/// Returns the folder of each release.
fn releases() -> Vec<PathBuf> {
    let folder = repository().join("tests/released");
    let entries = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let found: Vec<PathBuf> = entries
        .filter(|path| path.join("flags.txt").exists())
        .collect();
    assert!(!found.is_empty(), "no releases found");
    found
}

/// Release 0.1.0, whose data does not describe its own classes.
fn first_release() -> PathBuf {
    repository().join("tests/released/0.1.0")
}

fn text(release: &Path, name: &str) -> String {
    fs::read_to_string(release.join(name)).unwrap()
}

fn copy_of_data(release: &Path, name: &str) -> TempDir {
    let data = tempfile::tempdir().unwrap();
    copy_folder(&release.join(name), data.path());
    data
}

/// Opens a copy of the data, and compares the program's output with the stored output. `last` is
/// the last acknowledged number.
fn read_again(release: &Path, name: &str, last: &str) {
    read(&copy_of_data(release, name), &PROGRAM, release, name, last);
}

/// Makes the hosts choose new addresses, as a user would if the old ports were taken.
fn forget_addresses(data: &TempDir) {
    fs::remove_file(data.path().join("addresses")).unwrap();
}

fn read(data: &TempDir, program: &Path, release: &Path, name: &str, last: &str) {
    forget_addresses(data);
    let outcome = Cmsl::new(["run", "--hosts", "3", "--data"])
        .arg(data.path())
        .arg(program)
        .args(["--", "read", last])
        .run()
        .expect_status(0);
    let expected = text(release, &format!("{name}.txt"));
    let lines = outcome.stdout.lines().zip(expected.lines());
    let others: Vec<_> = lines.filter(|(read, expected)| read != expected).collect();
    let place = release.join(name);
    assert!(
        outcome.stdout == expected,
        "{}: lines differ (actual, expected): {others:#?}\n{}",
        place.display(),
        outcome.stderr
    );
}

#[test]
fn the_data_of_each_release_is_read_completely() {
    for release in releases() {
        read_again(&release, "stopped", "0");
    }
}

/// All hosts were killed while methods had debited one server, but not yet fully credited another.
#[test]
fn interrupted_methods_of_a_release_finish_exactly_once() {
    for release in releases() {
        let said = text(&release, "killed.said");
        let (_, last) = said.trim_end().rsplit_once("acknowledged ").unwrap();
        read_again(&release, "killed", last);
    }
}

/// The hosts are killed repeatedly, each time at a later point of their startup.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_conversion_that_is_interrupted_loses_nothing() {
    for release in releases() {
        let mut hosts = Hosts::new(3);
        copy_folder(&release.join("stopped"), hosts.folder.path());
        for round in 0..ROUNDS {
            hosts.start_all(&PROGRAM);
            thread::sleep(round * STEP);
            hosts.kill_all();
        }
        read(&hosts.folder, &PROGRAM, &release, "stopped", "0");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn servers_of_a_release_need_permission_to_move_for_balance() {
    // Later releases record where each server may run.
    for release in [first_release(), first_release().with_file_name("0.2.0")] {
        let mut hosts = Hosts::new(3);
        copy_folder(&release.join("stopped"), hosts.folder.path());
        hosts.start_all(&PROGRAM);
        hosts.wait_for_log("leads server 0");
        let rebalance = |servers: &[&str]| {
            let mut command = Command::new(&*PROGRAM);
            command.args(["kernel", "rebalance"]).args(servers);
            command.args(["--cluster", &hosts.address_list()]);
            run(command)
        };
        let one = until("the directory", || {
            Some(rebalance(&["cabinet"]).stdout).filter(|it| !it.is_empty())
        });
        assert!(one.starts_with("1 server of an earlier release"), "{one}");
        let rest = rebalance(&[]).expect_status(0).stdout;
        assert!(rest.contains(" servers of earlier releases may"), "{rest}");
        let none = rebalance(&[]).expect_status(0).stdout;
        assert!(none.starts_with("No server needed permission"), "{none}");
        hosts.kill_all();
        read(&hosts.folder, &PROGRAM, &release, "stopped", "0");
    }
}

/// Reverses each block of adjacent attribute declarations in the source code.
fn reversed(text: &str) -> String {
    let is_attribute =
        |line: &str| line.starts_with("    attribute") || line.starts_with("    relation");
    let lines: Vec<&str> = text.lines().collect();
    let blocks = lines.chunk_by(|one, other| is_attribute(one) && is_attribute(other));
    blocks
        .flat_map(|block| block.iter().rev())
        .fold(String::new(), |text, line| text + line + "\n")
}

/// Returns a copy of the program with its attributes reversed.
fn edited_program() -> TempDir {
    let edited = tempfile::tempdir().unwrap();
    copy_folder(&repository().join("tests/released/program"), edited.path());
    for file in ["bank.cmsl", "cabinet.cmsl"] {
        let path = edited.path().join(file);
        let text = reversed(&fs::read_to_string(&path).unwrap());
        fs::write(&path, text).unwrap();
    }
    edited
}

/// The first program to open the data is assumed to have written it, and may be edited afterwards.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn an_edited_program_reads_the_data_of_a_release() {
    let edited = edited_program();
    for release in releases() {
        let data = copy_of_data(&release, "stopped");
        // Only this test keeps the addresses stored in a release's data, so no other test competes
        // for those ports.
        if release != first_release() {
            forget_addresses(&data);
        }
        let outcome = Cmsl::new(["run", "--hosts", "3", "--data"])
            .arg(data.path())
            .arg(&*PROGRAM)
            .args(["--", "nothing"]);
        let _ = outcome.run().expect_status(2);
        read(&data, edited.path(), &release, "stopped", "0");
    }
}

/// Alternatively, `--written-by` names the original program, either at the first start or after an
/// edited program was mistaken for it. The hosts store that information.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn an_edited_program_reads_the_data_of_a_release_with_written_by() {
    let edited = edited_program();
    let former = repository().join("tests/released/program");
    let named = [OsStr::new("--written-by"), former.as_os_str()];
    let release = first_release();
    for starts in [vec![&named[..]], vec![&[], &named[..]]] {
        let data = copy_of_data(&release, "stopped");
        forget_addresses(&data);
        for more in starts {
            let run = Cmsl::new(["run", "--hosts", "3", "--data"]).arg(data.path());
            let run = run.args(more).arg(edited.path()).args(["--", "nothing"]);
            let said = run.run().stderr;
            let is_helped = said.contains("pass the original with `--written-by FILE`");
            assert_eq!(is_helped, more.is_empty(), "{said}");
        }
        read(&data, edited.path(), &release, "stopped", "0");
    }
}

#[test]
fn the_host_count_of_a_release_is_recognised() {
    for release in releases() {
        let data = copy_of_data(&release, "stopped");
        let outcome = Cmsl::new(["run", "--hosts", "4", "--data"])
            .arg(data.path())
            .arg(repository().join("tests/released/program"))
            .run()
            .expect_status(2);
        let expected = "the data folder holds a cluster of 3 hosts, not 4";
        assert!(outcome.stderr.contains(expected), "{}", outcome.stderr);
    }
}

/// Returns the flags in the help of a subcommand, either of `cmsl` or of the program's executable.
fn flags(who: &str, word: &str) -> BTreeSet<String> {
    let text = if who == "cmsl" {
        let help = Cmsl::new([word, "--help"]).run().expect_status(0).stdout;
        let lines = help.lines().map(str::trim_start);
        let flags = lines.filter(|line| line.starts_with('-'));
        // Two spaces separate a flag from its description.
        let flags: Vec<&str> = flags.filter_map(|line| line.split("  ").next()).collect();
        flags.join(" ")
    } else {
        let mut command = Command::new(&*PROGRAM);
        command.args([word, "--help"]);
        run(command).expect_status(0).stdout
    };
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    words.map(str::to_owned).collect()
}

#[test]
fn no_released_flag_is_gone() {
    for release in releases() {
        for line in text(&release, "flags.txt").lines() {
            let mut released = line.split(' ');
            let (who, word) = (released.next().unwrap(), released.next().unwrap());
            let present = flags(who, word);
            let gone: Vec<&str> = released.filter(|flag| !present.contains(*flag)).collect();
            assert!(gone.is_empty(), "{who} {word}: {gone:?} of {present:?}");
        }
    }
}

/// Returns the key paths in JSON lines, such as `servers.name`, each both alone and with the type
/// of its value.
fn keys(json: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in json.lines() {
        let value: Value = serde_json::from_str(line).unwrap();
        let message = value["$message_type"].as_str().unwrap_or_default();
        collect(&value, message, &mut found);
    }
    found
}

fn collect(value: &Value, at: &str, found: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "",
        Value::Bool(_) => " is a boolean",
        Value::Number(_) => " is a number",
        Value::String(_) => " is a string",
        Value::Array(items) => {
            items.iter().for_each(|item| collect(item, at, found));
            " is a list"
        }
        Value::Object(fields) => {
            for (key, value) in fields {
                collect(value, &format!("{at}.{key}"), found);
            }
            " is an object"
        }
    };
    found.extend([at.to_owned(), format!("{at}{kind}")]);
}

fn assert_keys(name: &str, present: &str) {
    let present = keys(present);
    for release in releases() {
        let released = keys(&text(&release, name));
        let gone: Vec<&String> = released.difference(&present).collect();
        assert!(gone.is_empty(), "{name}: {gone:#?}");
    }
}

#[test]
fn no_released_key_of_the_check_output_is_gone() {
    let outcome = Cmsl::new(["check", "checked.cmsl", "--effects", "--explain-parallel"])
        .args(["--message-format", "json"])
        .current_dir(repository().join("tests/released"))
        .run()
        .expect_status(0);
    assert_keys("check.json", &outcome.stdout);
}

#[test]
fn no_released_key_of_the_status_is_gone() {
    let cluster = Cluster::start(1);
    let named = ServerSpec {
        name: Some("ledger".to_owned()),
        ..ledger(1)
    };
    let mut client = cluster.client();
    let target = client.create(&named).unwrap()[0];
    // Some keys appear only while a method that has called another server is running.
    let class = "caller".to_owned();
    let caller = client.create(&ServerSpec { class, ..ledger(1) }).unwrap()[0];
    let (rounds, pause_ms) = (1_000_000, 10);
    let arguments = [target.0, rounds, pause_ms].map(u64::to_le_bytes).concat();
    client.invoke(caller, method("relay"), &arguments).unwrap();
    until("nested call", || {
        (!all(&mut client, target).is_empty()).then_some(())
    });
    let outcome = Cmsl::new(["status", "--json", "--cluster"])
        .arg(cluster.addresses[0].to_string())
        .run()
        .expect_status(0);
    assert_keys("status.json", &outcome.stdout);
}

#[test]
fn a_released_schema_is_still_read_and_none_of_its_keys_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let program = repository().join("tests/released/program");
    let build = Cmsl::new(["build", "-o"]).arg(folder.path().join("program"));
    let _ = build.arg(&program).run().expect_status(0);
    let keys_of = |folder: &Path| {
        let schema: Value = serde_json::from_str(&text(folder, "schema.json")).unwrap();
        keys(&schema.to_string())
    };
    for release in releases() {
        if release == first_release() {
            continue;
        }
        let released = keys_of(&release);
        assert!(released.is_subset(&keys_of(folder.path())), "{released:#?}");
        let check = Cmsl::new(["check", "--against"]).arg(release.join("schema.json"));
        let _ = check.arg(&program).run().expect_status(0);
    }
}

/// In the stored journals, the teller's first nested call is a debit. The edited program makes
/// another call before that debit, so its replay contradicts the journals.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_replay_that_contradicts_the_data_of_a_release_stops_and_harms_nothing() {
    let source = repository().join("tests/released/service/src/ledger.cmsl");
    let folder = tempfile::tempdir().unwrap();
    let edited = folder.path().join("ledger.cmsl");
    let debit = "from->book (-cents, number);";
    let program = fs::read_to_string(&source).unwrap();
    fs::write(
        &edited,
        program.replace(debit, &format!("to->book (0, 0); {debit}")),
    )
    .unwrap();
    let release = repository().join("tests/released/0.2.0/service");
    let data = copy_of_data(&release, "never-stopped");
    let run = |program: &Path, protocol: &str, patience: &str| {
        let run = Cmsl::new(["run", "--hosts", "3", "--data"]).arg(data.path());
        let run = run.env("CMSL_UNAVAILABLE_SECONDS", patience).arg(program);
        run.args(["--", protocol]).run()
    };
    for protocol in ["executive", "logical"] {
        let stopped = run(&edited, protocol, "3").expect_status(101);
        assert!(stopped.stderr.contains("unavailable"), "{}", stopped.stderr);
    }
    for protocol in ["executive", "logical"] {
        let read = run(&source, protocol, "30").expect_status(0).stdout;
        let (report, balances) = read.split_once('\n').unwrap();
        let expected = format!("{protocol} teller {report}\n");
        assert!(
            text(&release, "never-stopped.txt").contains(&expected),
            "{read}"
        );
        assert_eq!(balances, "893 107\n");
    }
}
