//! Upgrades to a later release of CMSL, without a stop. `next-release.edits` stands for that release: it
//! adds a cluster version, with a message and a stored format that this release cannot read.

use crate::harness::{all, append, ledger};
use crate::members::voters;
use cmsl_harness::{Hosts, Signal, until};
use cmsl_runtime::client::Client;
use cmsl_runtime::identity::{ServerId, VERSION_MAX};
use cmsl_runtime::status;
use cmsl_tests::{Outcome, beside_tests, copy_folder, repository, run, write_if_changed};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

const EDITS: &str = "tests/cluster/next-release.edits";
const NEXT_VERSION: u16 = VERSION_MAX + 1;
/// Logged by a host that receives the new message.
const NEW_MESSAGE: &str = "received the message of the next release";

static THIS: LazyLock<PathBuf> = LazyLock::new(|| beside_tests("cluster-program"));
static NEXT: LazyLock<PathBuf> = LazyLock::new(build_next_release);

/// Returns the files in which the next release differs from this one.
fn edited_files() -> BTreeMap<PathBuf, String> {
    let file = fs::read_to_string(repository().join(EDITS)).unwrap();
    let (_, edits) = cmsl_faults::parse(&file).unwrap();
    let sources = cmsl_faults::Sources::read(&repository()).unwrap();
    sources.edited(&edits).unwrap_or_else(|why| panic!("{why}"))
}

/// Builds `cluster-program` against an edited copy of the runtime.
fn build_next_release() -> PathBuf {
    let (project, copy) = (repository(), beside_tests("next-release/source"));
    let _ = fs::remove_dir_all(&copy);
    copy_folder(&project.join("runtime"), &copy.join("runtime"));
    copy_folder(&project.join("tests/cluster"), &copy.join("program"));
    fs::copy(project.join("Cargo.lock"), copy.join("Cargo.lock")).unwrap();
    for (path, text) in edited_files() {
        fs::write(copy.join(path), text).unwrap();
    }
    let manifest = fs::read_to_string(project.join("Cargo.toml")).unwrap();
    let without_members = &manifest[manifest.find("[workspace.package]").unwrap()..];
    let package = "\n[package]\nname = \"next\"\nedition.workspace = true\n\
                   [[bin]]\nname = \"next\"\npath = \"program/program.rs\"\n\
                   [dependencies]\ncmsl-runtime = { path = \"runtime\", features = [\"sim\"] }\n";
    write_if_changed(
        &copy.join("Cargo.toml"),
        &format!("{without_members}{package}"),
    );
    let target = beside_tests("next-release/target");
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(["build", "--offline", "--target-dir"])
        .arg(&target);
    let built = cargo.current_dir(&copy).output().unwrap();
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    target.join("debug/next")
}

fn operate(hosts: &Hosts, program: &Path, words: &str) -> Outcome {
    let mut command = Command::new(program);
    command.arg("kernel").args(words.split(' '));
    command.arg("--data").arg(hosts.data(0));
    run(command)
}

/// A cluster of this release, with a client of this release that appends after every step.
struct Upgrade {
    client: Client,
    hosts: Hosts,
    server: ServerId,
    appended: u64,
}

impl Upgrade {
    fn begin(finalize_after: &str) -> Self {
        LazyLock::force(&NEXT);
        let hosts = Hosts::running(3, &THIS, &[("CMSL_FINALIZE_SECONDS", finalize_after)]);
        let mut client = until("a client", || Client::connect(&hosts.addresses).ok());
        let server = client.create(&ledger(3)).unwrap()[0];
        // With `never`, even a new cluster stays at the earliest version.
        let _ = operate(&hosts, &THIS, "finalize").expect_status(0);
        Self {
            client,
            hosts,
            server,
            appended: 0,
        }
    }

    fn restart(&mut self, host: usize, program: &Path) {
        self.hosts.stop(&[host], Signal::TERM);
        self.work();
        self.hosts.start(host, program);
        for server in [ServerId::DIRECTORY, self.server] {
            voters(&self.hosts.addresses, server, &[0, 1, 2]);
        }
        self.work();
    }

    /// Changes the ledger and the directory, and checks the ledger.
    fn work(&mut self) {
        append(&mut self.client, self.server, self.appended);
        self.appended += 1;
        let created = self.client.create(&ledger(1)).unwrap();
        self.client.delete(&created).unwrap();
        assert_eq!(
            all(&mut self.client, self.server),
            Vec::from_iter(0..self.appended)
        );
    }

    fn version(&self) -> u16 {
        until("the version", || {
            status::ask(&self.hosts.addresses).ok()?.cluster_version()
        })
    }
}

#[test]
fn new_cluster_has_the_latest_version_before_its_first_server() {
    let hosts = Hosts::running(3, &THIS, &[]);
    let mut client = until("a client", || Client::connect(&hosts.addresses).ok());
    client.create(&ledger(3)).unwrap();
    let status = status::ask(&hosts.addresses).unwrap();
    let versions = status.answered.iter().map(|(_, it)| it.versions.active);
    assert_eq!(versions.max(), Some(cmsl_runtime::identity::VERSION_MAX));
}

#[test]
fn edits_of_the_next_release_apply() {
    assert!(!edited_files().is_empty());
}

#[test]
#[ignore = "builds the runtime again"]
fn hosts_can_go_back_until_the_version_is_finalized() {
    let mut upgrade = Upgrade::begin("never");
    upgrade.restart(0, &NEXT);
    upgrade.restart(1, &NEXT);
    let refused = operate(&upgrade.hosts, &NEXT, "finalize").expect_status(125);
    assert!(refused.stderr.contains("not so for host3"), "{refused:?}");
    upgrade.restart(2, &NEXT);
    let status = operate(&upgrade.hosts, &THIS, "status").stdout;
    assert!(status.contains("hosts can still go back"), "{status}");
    let _ = operate(&upgrade.hosts, &NEXT, "compact").expect_status(0);
    for program in [&THIS, &NEXT] {
        (0..3).for_each(|host| upgrade.restart(host, program));
    }
    assert_eq!(upgrade.version(), VERSION_MAX);
    let logs = upgrade.hosts.logs();
    assert!(
        !logs.contains(NEW_MESSAGE) && !logs.contains("malformed"),
        "{logs}"
    );

    let earlier = upgrade.hosts.folder.path().join("earlier");
    upgrade.hosts.kill(2);
    copy_folder(&upgrade.hosts.data(2), &earlier);
    upgrade.hosts.start(2, &NEXT);
    voters(&upgrade.hosts.addresses, upgrade.server, &[0, 1, 2]);
    let _ = operate(&upgrade.hosts, &NEXT, "finalize").expect_status(0);
    assert_eq!(upgrade.version(), NEXT_VERSION);
    upgrade.hosts.wait_for_log(NEW_MESSAGE);
    upgrade.work();

    // This release is now refused by its folder or, with an earlier folder, by the other hosts.
    upgrade.hosts.kill(2);
    let refused = run(upgrade.hosts.command(2, &THIS)).expect_status(125);
    assert!(
        refused.stderr.contains(&format!("format {NEXT_VERSION}")),
        "{refused:?}"
    );
    fs::remove_dir_all(upgrade.hosts.data(2)).unwrap();
    fs::rename(&earlier, upgrade.hosts.data(2)).unwrap();
    upgrade.hosts.start(2, &THIS);
    upgrade
        .hosts
        .wait_for_log("build it with the later release");
    upgrade.restart(2, &NEXT);
    upgrade.hosts.kill_all();
    upgrade.hosts.start_all(&NEXT);
    upgrade.work();
    assert_eq!(upgrade.version(), NEXT_VERSION);
}

#[test]
#[ignore = "builds the runtime again"]
fn version_is_finalized_once_all_hosts_agree() {
    let mut upgrade = Upgrade::begin("0");
    upgrade.restart(0, &NEXT);
    upgrade.restart(1, &NEXT);
    upgrade.hosts.set_variable("CMSL_FINALIZE_SECONDS", "3600");
    upgrade.restart(2, &NEXT);
    assert_eq!(upgrade.version(), VERSION_MAX);
    upgrade.hosts.set_variable("CMSL_FINALIZE_SECONDS", "0");
    upgrade.restart(2, &NEXT);
    upgrade.hosts.wait_for_log(NEW_MESSAGE);
    upgrade.work();
}

#[test]
#[ignore = "builds the runtime again"]
fn new_cluster_has_the_latest_version_at_once() {
    Hosts::running(3, &NEXT, &[]).wait_for_log(NEW_MESSAGE);
}

#[test]
#[ignore = "builds the runtime again"]
fn new_byzantine_cluster_has_the_latest_version() {
    let hosts = Hosts::byzantine(&NEXT, &[]);
    let said = hosts.operate(&NEXT, "finalize --key");
    assert!(
        said.contains(&format!(
            "nothing to finalize: the cluster version is {NEXT_VERSION}"
        )),
        "{said}"
    );
    hosts.wait_for_log(NEW_MESSAGE);
    let keys = hosts.operate(&NEXT, "keys --key");
    assert_eq!(keys.matches("  host  ").count(), 4, "{keys}");
}
