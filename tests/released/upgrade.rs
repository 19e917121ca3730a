//! Upgrades running clusters from the last release, which is built from its unmodified commit.

use crate::depot::{DEPOT, Model, status};
use cmsl_harness::{Hosts, Process, Signal, until};
use cmsl_runtime::identity::VERSION_MAX;
use cmsl_tests::{Outcome, beside_tests, repository, run};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{LazyLock, Mutex};

const COMMIT: &str = "c031589e";
const RELEASED_VERSION: u16 = 3;

/// The depot, as the last release builds it.
static RELEASED: LazyLock<PathBuf> = LazyLock::new(|| built_by_release("tests/released/depot"));

/// Builds a program of the repository with the last release, and returns the executable.
pub fn built_by_release(source: &str) -> PathBuf {
    static BUILT: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());
    let mut built = BUILT.lock().unwrap();
    let executable = built.entry(source.to_owned());
    executable
        .or_insert_with(|| build_by_release(source))
        .clone()
}

fn build_by_release(source: &str) -> PathBuf {
    let name = Path::new(source).file_name().unwrap();
    let executable = Path::new("built").join(name);
    // This also writes the cargo settings with which programs build quickly.
    LazyLock::force(&DEPOT);
    let folder = beside_tests(&format!("release-{COMMIT}"));
    let script = r#"set -eu -o pipefail
        mkdir -p "$1"; git archive "$2" | tar -x -C "$1"; source=$PWD/$4; cd "$1"
        "$3" build --locked --target-dir target -p cmsl
        CMSL_HOME=$1-home target/debug/cmsl build "$source" -o "$5""#;
    let mut command = Command::new("bash");
    command
        .args(["-c", script, "build"])
        .arg(&folder)
        .args([COMMIT, env!("CARGO"), source])
        .arg(&executable);
    command.current_dir(repository());
    // This is two builds, which can exceed the timeout of `run`.
    let built = command.output().unwrap();
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    folder.join(executable)
}

pub fn kernel(program: &Path, words: &[&str], data: &Path) -> Outcome {
    let mut command = Command::new(program);
    command.arg("kernel").args(words).arg("--data").arg(data);
    run(command)
}

/// Checks the cluster version, with the `status` commands of both releases.
fn assert_version(hosts: &Hosts, version: u16) {
    // The last release cannot read a finalized data folder.
    let released = (version == RELEASED_VERSION).then_some(&RELEASED);
    for program in released.into_iter().chain([&DEPOT]) {
        let status = until("the status", || status(program, hosts));
        assert_eq!(status["cluster_version"], version);
    }
    assert!(!hosts.logs().contains("malformed"), "{}", hosts.logs());
}

fn spawn_client(model: Model, hosts: &Hosts, action: &str) -> Process {
    let log = hosts.folder.path().join(action);
    Process::spawn_logged(&mut model.command(&RELEASED, hosts, action), &log)
}

/// Waits for another complete round of the load, which exits if a call is lost or repeated.
fn await_progress(load: &mut Process) {
    let before = load.log().lines().count();
    until("a round of calls", || {
        assert!(load.is_running());
        (load.log().lines().count() > before + 1).then_some(())
    });
}

/// Opens the shelves with clients of the last release, which ends the given client.
fn deliver(model: Model, hosts: &Hosts, mut watch: Process) {
    let mut send = spawn_client(model, hosts, "send");
    // That client exits at the first reply, and abandons the calls that have not arrived by then.
    model.await_shelves(&DEPOT, hosts, "waiting_calls", 2);
    model.assert_delivered(&RELEASED, hosts);
    assert!(watch.wait_for_exit().success() && send.wait_for_exit().success());
}

#[test]
#[ignore = "builds the last release"]
fn hosts_are_upgraded_one_by_one_and_can_go_back_until_they_finalize() {
    let model = Model::Crash;
    let mut hosts = Hosts::running(3, &RELEASED, &[("CMSL_FINALIZE_SECONDS", "never")]);
    model.client(&RELEASED, &hosts, "create");
    let mut load = spawn_client(model, &hosts, "load");
    let watch = spawn_client(model, &hosts, "watch");
    model.await_shelves(&RELEASED, &hosts, "waiting_calls", 1);
    for program in [&DEPOT, &RELEASED, &DEPOT] {
        for host in 0..3 {
            hosts.stop(&[host], Signal::TERM);
            await_progress(&mut load);
            hosts.start(host, program);
            until("a ready host", || {
                let ready = kernel(program, &["status", "--ready"], &hosts.data(host));
                (ready.status == Some(0)).then_some(())
            });
            await_progress(&mut load);
        }
        let _ = kernel(program, &["compact"], &hosts.data(0)).expect_status(0);
        assert_version(&hosts, RELEASED_VERSION);
    }
    let _ = kernel(&DEPOT, &["finalize"], &hosts.data(0)).expect_status(0);
    assert_version(&hosts, VERSION_MAX);
    await_progress(&mut load);
    deliver(model, &hosts, watch);
    assert!(load.wait_for_exit().success());
    let rounds = load.log().lines().last().unwrap().parse().unwrap();
    model.assert_whole(&DEPOT, &hosts, rounds);
    hosts.kill(2);
    let refused = run(hosts.command(2, &RELEASED)).expect_status(125);
    assert!(
        refused.stderr.contains(&format!("format {VERSION_MAX}")),
        "{refused:?}"
    );
}

#[test]
#[ignore = "builds the last release"]
fn byzantine_cluster_is_upgraded_and_can_go_back_until_it_finalizes() {
    let model = Model::Byzantine;
    let mut hosts = Hosts::byzantine_of(7, &RELEASED, &[]);
    model.client(&RELEASED, &hosts, "create");
    let watch = spawn_client(model, &hosts, "watch");
    model.await_shelves(&RELEASED, &hosts, "waiting_calls", 1);
    for (from, to) in [
        (&RELEASED, &DEPOT),
        (&DEPOT, &RELEASED),
        (&RELEASED, &DEPOT),
    ] {
        // The callers of a `backoff` server run its methods, so they need the build of the hosts.
        model.client(from, &hosts, "work");
        hosts.operate(from, &format!("configure --program {} --key", to.display()));
        for host in 0..7 {
            hosts.stop(&[host], Signal::TERM);
            hosts.run(host, to);
        }
        model.client(to, &hosts, "work");
        assert_version(&hosts, RELEASED_VERSION);
    }
    hosts.operate(&DEPOT, "finalize --key");
    assert_version(&hosts, VERSION_MAX);
    deliver(model, &hosts, watch);
    model.assert_whole(&DEPOT, &hosts, 6);
}
