//! Blob stores on real processes, used through `kernel blob`.

use crate::campaigns::disks::SmallDisk;
use crate::compiled::{CompiledCluster, ORIGINAL, built, output_of};
use crate::seeing::get;
use cmsl_harness::{Hosts, Process, Signal, TIMEOUT, free_addresses, until, until_within};
use cmsl_runtime::random::Random;
use cmsl_runtime::status::StoreStatus;
use cmsl_tests::{Cmsl, Outcome, build_by, run};
use std::io::{self, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{fs, thread};

const SOURCE: &str = include_str!("blobs.cmsl");
const MIB: usize = 1 << 20;

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| built("blobs/first/files.cmsl", SOURCE));

/// A cluster with the store `files`.
struct Store {
    hosts: CompiledCluster,
    program: PathBuf,
    check: u32,
}

/// Writes pseudo-random bytes, which depend only on their number.
fn write_content(length: usize, to: &mut impl Write) -> io::Result<()> {
    let mut random = Random::new(length as u64);
    let pool = Vec::from_iter((0..MIB / 4).flat_map(|_| random.bits().to_le_bytes()));
    (0..length).step_by(MIB).try_for_each(|at| {
        let start = random.below(MIB as u64) as usize;
        to.write_all(&pool[start..][..MIB.min(length - at)])
    })
}

/// Returns the SHA-256 of the bytes that `write` writes.
fn sha256(write: impl FnOnce(&mut std::process::ChildStdin)) -> String {
    let mut sum = Process::spawn(
        Command::new("sha256sum")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped()),
    );
    write(&mut sum.stdin.take().unwrap());
    output_of(sum)
}

fn content_sha256(length: usize) -> String {
    sha256(|to| write_content(length, to).unwrap())
}

fn kernel(words: &str) -> Command {
    kernel_of(&PROGRAM, words)
}

fn kernel_of(program: &Path, words: &str) -> Command {
    let mut command = Command::new(program);
    command.arg("kernel").args(words.split(' '));
    command
}

/// Runs `kernel blob put` with content of this length on its standard input.
fn put(mut command: Command, length: usize) -> Result<(), String> {
    let mut put = Process::spawn(command.stdin(Stdio::piped()).stderr(Stdio::piped()));
    // A command that fails stops reading.
    let _ = write_content(length, &mut put.stdin.take().unwrap());
    let why = io::read_to_string(put.stderr.take().unwrap()).unwrap();
    put.wait_for_exit().success().then_some(()).ok_or(why)
}

/// Runs `kernel blob get`, and returns the SHA-256 of its output.
fn fetch(mut command: Command) -> String {
    let mut get = Process::spawn(command.stdout(Stdio::piped()));
    let sum = sha256(|to| drop(io::copy(&mut get.stdout.take().unwrap(), to)));
    assert!(get.wait_for_exit().success());
    sum
}

/// Asserts that a command has failed with this message.
#[track_caller]
fn assert_refused(outcome: Outcome, why: &str) {
    assert!(
        outcome.status == Some(125) && outcome.stderr.contains(why),
        "{}",
        outcome.stderr
    );
}

impl Store {
    fn start(hosts: usize, data: u32, check: u32) -> Self {
        Self::on(CompiledCluster::prepare(hosts), &PROGRAM, data, check)
    }

    fn on(mut hosts: CompiledCluster, program: &Path, data: u32, check: u32) -> Self {
        hosts.start_all(program);
        let program = program.to_owned();
        let store = Self {
            hosts,
            program,
            check,
        };
        until("all hosts", || store.are_hosts_ready().then_some(()));
        assert_eq!(
            run(store
                .hosts
                .client_of(&store.program, &format!("create {data} {check}")))
            .stdout,
            ""
        );
        store.await_full_tolerance();
        store
    }

    fn blob(&self, words: &str) -> Command {
        kernel_of(
            &self.program,
            &format!("blob {words} --cluster {}", self.hosts.address_list()),
        )
    }

    fn put(&self, name: &str, length: usize) {
        put(self.blob(&format!("put files {name}")), length).unwrap();
    }

    #[track_caller]
    fn assert_has(&self, name: &str, length: usize) {
        assert_eq!(
            fetch(self.blob(&format!("get files {name}"))),
            content_sha256(length)
        );
    }

    fn status(&self) -> StoreStatus {
        until("the store", || self.hosts.view("blob_store").store)
    }

    fn are_hosts_ready(&self) -> bool {
        let status = self.hosts.status();
        status
            .hosts
            .iter()
            .all(|host| status.lacks(host.id).is_none())
    }

    fn await_full_tolerance(&self) {
        until_within(5 * TIMEOUT, "full tolerance", || {
            let is_whole = self.hosts.view("blob_store").effective_tolerance == self.check;
            (is_whole && self.status().pending_fragments == 0 && self.are_hosts_ready())
                .then_some(())
        });
    }

    fn fragments(&self, host: usize) -> Vec<PathBuf> {
        let files = fs::read_dir(self.hosts.data(host).join("fragments")).into_iter();
        files.flatten().flatten().map(|file| file.path()).collect()
    }

    fn destroy(&mut self, host: usize) {
        self.hosts.kill(host);
        fs::remove_dir_all(self.hosts.data(host)).unwrap();
    }

    /// Starts a new host in the place of a destroyed one. The first host invites it.
    fn replace(&mut self, host: usize) {
        let (name, file) = (
            Hosts::name(host),
            self.hosts.data(host).with_extension("join"),
        );
        let invited = until("an invitation", || {
            let invited = self
                .hosts
                .operate(&self.program, &format!("invite {name} --replaces {name}"));
            (invited.status == Some(0)).then_some(invited)
        });
        fs::write(&file, invited.stdout).unwrap();
        let mut join = kernel_of(
            &self.program,
            &format!(
                "join {} --with-parent --listen {}",
                file.display(),
                self.hosts.addresses[host]
            ),
        );
        join.arg("--data").arg(self.hosts.data(host));
        self.hosts.spawn(host, &mut join);
    }

    /// Returns the highest peak of the resident memory of a host, in MiB.
    fn peak_memory(&self) -> usize {
        let peak = |host| {
            let status =
                fs::read_to_string(format!("/proc/{}/status", self.hosts.pid(host))).unwrap();
            let peak = status
                .lines()
                .find_map(|line| line.strip_prefix("VmHWM:"))
                .unwrap();
            peak.trim_end_matches("kB").trim().parse::<usize>().unwrap() >> 10
        };
        (0..self.hosts.addresses.len()).map(peak).max().unwrap()
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn shell_commands_store_replace_list_and_remove_blobs() {
    let store = Store::start(3, 2, 1);
    let file = store.hosts.folder.path().join("file");
    let output = |words: &str| run(store.blob(words)).expect_status(0).stdout;
    fs::write(&file, "text").unwrap();
    output(&format!("put files größe/1 {}", file.display()));
    assert_eq!(output("get files größe/1 -"), "text");
    fs::write(&file, "a longer text").unwrap();
    output(&format!("get files größe/1 {}", file.display()));
    store.put("a", 7);
    store.put("a", 2 * MIB + 1);
    store.put("empty", 0);
    store.assert_has("a", 2 * MIB + 1);
    assert_eq!(output("list files"), "2097153\ta\n0\tempty\n4\tgröße/1\n");

    assert_refused(
        run(store.blob(&format!("get files b {}", file.display()))),
        "no blob is named \"b\"",
    );
    assert_eq!(fs::read(&file).unwrap(), b"text");
    assert_refused(
        run(store.blob("list other")),
        "there is no blob store other; the cluster has files",
    );
    assert_refused(run(store.blob("put files a /")), "Is a directory");
    assert_refused(
        run(store.blob("put wide a /dev/null --tolerance 2")),
        "5 hosts",
    );
    assert_refused(
        run(store.blob("put new a /missing --tolerance 1")),
        "/missing",
    );
    assert_refused(
        run(store.blob("put files a /dev/null --tolerance 2")),
        "has tolerance 1, not 2",
    );
    assert!(output("put --help").contains("standard input"));
    output("put 1 empty /dev/null --tolerance 1");
    assert_eq!(store.hosts.status().servers.len(), 2);
    store.assert_has("a", 2 * MIB + 1);

    output("remove files a");
    output("remove files größe/1");
    until("free disks", || {
        (0..3)
            .all(|host| store.fragments(host).is_empty())
            .then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn scrub_finds_a_flipped_bit_and_the_fragment_is_rebuilt() {
    let store = Store::start(3, 2, 1);
    store.put("a", 100_000);
    let file = (0..3)
        .flat_map(|host| store.fragments(host))
        .next()
        .unwrap();
    let mut bytes = fs::read(&file).unwrap();
    bytes[5000] ^= 1;
    fs::write(&file, bytes).unwrap();
    assert_refused(
        run(store.blob("scrub files")),
        "1 of 1 stripes had damaged fragments",
    );
    until("an intact store", || {
        (run(store.blob("scrub files")).status == Some(0)).then_some(())
    });
    store.assert_has("a", 100_000);

    // Fragments that are missing only for a while are used again.
    let files = Vec::from_iter((0..3).flat_map(|host| store.fragments(host)));
    let hidden = |file: &PathBuf| file.with_extension("hidden");
    files
        .iter()
        .for_each(|file| fs::rename(file, hidden(file)).unwrap());
    assert_refused(run(store.blob("scrub files")), "\nnot intact: a");
    let copy = store.hosts.folder.path().join("copy");
    fs::write(&copy, "old").unwrap();
    assert_refused(
        run(store.blob(&format!("get files a {}", copy.display()))),
        "lost or corrupt",
    );
    assert_eq!(fs::read(&copy).unwrap(), b"old");
    assert_eq!(store.hosts.folder.path().read_dir().unwrap().count(), 4);
    files
        .iter()
        .for_each(|file| fs::rename(hidden(file), file).unwrap());
    store.await_full_tolerance();
    store.assert_has("a", 100_000);
}

#[test]
#[ignore = "takes long"]
fn rolling_upgrade_waits_for_repair_and_status_and_metrics_show_it() {
    let upgraded = built(
        "blobs/second/files.cmsl",
        &SOURCE.replace("first", "second"),
    );
    let mut store = Store::start(3, 2, 1);
    let metrics = free_addresses(1)[0];
    for host in 0..3 {
        store.hosts.stop(&[host], Signal::TERM);
        store.put(&host.to_string(), 2 * MIB + host);
        until("a status without redundancy", || {
            let text = store.hosts.status().to_text();
            (text.contains("the data survives 0 more lost hosts") && text.contains("rebuilt "))
                .then_some(())
        });
        let mut command = store.hosts.command(host, &upgraded);
        store.hosts.spawn(
            host,
            command.args(
                ["--metrics", &metrics.to_string()]
                    .iter()
                    .filter(|_| host == 0),
            ),
        );
        until("ready hosts", || store.are_hosts_ready().then_some(()));
    }
    store.hosts.kill(1);
    (0..3).for_each(|host| store.assert_has(&host.to_string(), 2 * MIB + host));
    assert_eq!(
        run(store.hosts.client_of(&upgraded, "check note")).stdout,
        "second\n"
    );
    until("the metrics", || {
        let text = get(metrics, "/metrics")?;
        let has = |name, value| {
            text.lines()
                .any(|line| line.starts_with(name) && line.ends_with(value))
        };
        (has("cmsl_blobs{", " 4") && has("cmsl_blob_survives{", " 0")).then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn removed_host_hands_over_its_fragments_and_a_backup_restores_them() {
    let mut store = Store::start(4, 2, 1);
    store.put("a", 5 * MIB);
    let _ = store
        .hosts
        .operate(&PROGRAM, "remove host4")
        .expect_status(0);
    store.hosts.wait_for_log("it was removed from its cluster");
    assert_refused(store.hosts.operate(&PROGRAM, "remove host3"), "host3");
    store.destroy(3);
    store.destroy(2);
    store.assert_has("a", 5 * MIB);

    let (backup, data) = (
        store.hosts.folder.path().join("backup"),
        store.hosts.data(3),
    );
    let _ = store
        .hosts
        .operate(&PROGRAM, &format!("backup {}", backup.display()))
        .expect_status(0);
    store.hosts.kill_all();
    let (address, data) = (store.hosts.addresses[3], data.display());
    let restore = format!(
        "restore {} --name a --data {data} --listen {address}",
        backup.display()
    );
    let _ = run(kernel(&restore)).expect_status(0);
    store
        .hosts
        .spawn(3, &mut kernel(&format!("run --with-parent --data {data}")));
    store.hosts.wait_until_listening(3);
    store.assert_has("a", 5 * MIB);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn encrypted_cluster_carries_blobs_and_a_read_only_key_cannot_change_them() {
    let mut hosts = Hosts::new(3);
    // A host that finds the name of its Unix socket taken can only be reached with TLS.
    let taken = [1, 2].map(|host| {
        let name = format!("cmsl-kernel-{}", hosts.addresses[host]);
        UnixListener::bind_addr(&SocketAddr::from_abstract_name(name).unwrap()).unwrap()
    });
    let (first, file) = (hosts.data(0), hosts.folder.path().join("key"));
    let invite = |words: &str| {
        let invited = run(kernel(&format!(
            "invite {words} --data {}",
            first.display()
        )));
        fs::write(&file, invited.expect_status(0).stdout).unwrap();
    };
    let (data, key) = (format!("--data {}", first.display()), file.display());
    for host in 0..3 {
        let how = if host == 0 {
            "init --name host1".to_owned()
        } else {
            invite(&Hosts::name(host));
            format!("join {key}")
        };
        let mut command = kernel(&format!(
            "{how} --with-parent --listen {}",
            hosts.addresses[host]
        ));
        command.arg("--data").arg(hosts.data(host));
        hosts.spawn(host, &mut command);
        hosts.wait_until_listening(host);
    }
    drop(taken);
    invite("--client writer");
    until("three hosts", || {
        put(
            kernel(&format!("blob put files a --tolerance 1 --cluster {key}")),
            3 * MIB,
        )
        .ok()
    });
    invite("--client reader --read-only");
    assert_eq!(
        fetch(kernel(&format!("blob get files a --cluster {key}"))),
        content_sha256(3 * MIB)
    );
    let refused = run(kernel(&format!("blob remove files a --cluster {key}")));
    assert!(refused.expect_status(2).stderr.contains("read-only key"));
    let mut check = Command::new(&*PROGRAM);
    check.args(["check", "a"]).env("CMSL_CLUSTER", &file);
    let why = run(check).expect_status(1).stdout;
    assert!(why.contains("read-only"), "{why}");
    let _ = run(kernel(&format!("backup {key}.backup --cluster {key}"))).expect_status(0);
    assert_eq!(
        run(kernel(&format!("blob list files {data}"))).stdout,
        "3145728\ta\n"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_cluster_refuses_a_blob_store() {
    let hosts = Hosts::byzantine(&PROGRAM, &[]);
    let mut create = Command::new(&*PROGRAM);
    create
        .args(["create", "2", "1"])
        .env("CMSL_CLUSTER", hosts.client_key());
    let why = run(create).expect_status(1).stdout;
    assert!(why.contains("Byzantine") && why.contains("blob"), "{why}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn only_programs_with_blobs_contain_the_erasure_code() {
    // This matches the mangled names of the library's functions.
    let has_code = |program: &Path| {
        let search = Command::new("grep")
            .args(["-q", "reed_solomon_simd[0-9]"])
            .arg(program)
            .status();
        search.unwrap().success()
    };
    assert!(has_code(&PROGRAM) && !has_code(&ORIGINAL));
}

#[test]
#[ignore = "needs root"]
fn full_disks_refuse_writes_and_keep_the_data_and_the_hosts() {
    let hosts = CompiledCluster::prepare(3);
    let disks =
        [0, 1, 2].map(|host| SmallDisk::at(&hosts.data(host)).expect("mounting needs root"));
    disks.iter().for_each(|disk| disk.resize("64m"));
    let store = Store::on(hosts, &PROGRAM, 2, 1);
    store.put("kept", 40 * MIB);
    let why = put(store.blob("put files kept"), 200 * MIB).unwrap_err();
    assert!(why.contains("are full"), "{why}");
    store.assert_has("kept", 40 * MIB);
    until("room after the failed command", || {
        put(store.blob("put files more"), 30 * MIB).ok()
    });
    store.await_full_tolerance();
    assert_eq!(store.status().bytes, 70 << 20);
}

#[test]
#[ignore = "needs root"]
fn small_blobs_leave_inodes_for_the_logs() {
    let hosts = CompiledCluster::prepare(1);
    let disk = SmallDisk::at(&hosts.data(0)).expect("mounting needs root");
    disk.resize("64m");
    disk.limit_inodes(80);
    let store = Store::on(hosts, &PROGRAM, 1, 0);
    let refusal = (0..80).find_map(|name| put(store.blob(&format!("put files {name}")), 1).err());
    assert!(refusal.is_some_and(|why| why.contains("full")));
    for name in 0..10 {
        fs::write(store.hosts.data(0).join(format!("filler{name}")), []).unwrap();
    }
    store.assert_has("0", 1);
}

#[test]
#[ignore = "takes long, and needs 10 GB of disk space"]
fn four_gibibytes_survive_kills_and_two_lost_disks_in_bounded_memory() {
    let (small, large) = (410 * MIB, 4096 * MIB);
    let optimised = Cmsl::new(["build"]).env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    let program = build_by(optimised, "tests/cluster/blobs.cmsl");
    let mut store = Store::on(CompiledCluster::prepare(6), &program, 4, 2);
    store.put("small", small);
    store.assert_has("small", small);
    let mut peak = store.peak_memory();
    println!("peak memory of a host with 0.4 GiB: {peak} MiB");

    let command = store.blob("put files large");
    let (writer, mut random, mut kills) = (
        thread::spawn(move || put(command, large)),
        Random::new(1),
        0,
    );
    let await_progress = |store: &Store| {
        let from = store.status().bytes;
        until("more data", || {
            (writer.is_finished() || store.status().bytes >= from + (96 << 20)).then_some(())
        });
    };
    while !writer.is_finished() {
        let mut victims = vec![store.hosts.leader("blob_store"), random.below(6) as usize];
        victims.dedup();
        peak = peak.max(store.peak_memory());
        store.hosts.stop(&victims, Signal::KILL);
        await_progress(&store);
        victims
            .iter()
            .for_each(|host| store.hosts.start(*host, &program));
        await_progress(&store);
        kills += victims.len();
    }
    writer.join().unwrap().unwrap();
    let expected = content_sha256(large);
    let assert_intact = |store: &Store| assert_eq!(fetch(store.blob("get files large")), expected);
    assert_intact(&store);

    // The second pair can be lost only if the first one has been rebuilt.
    for victims in [[1, 2], [3, 5]] {
        store.await_full_tolerance();
        peak = peak.max(store.peak_memory());
        victims.into_iter().for_each(|host| store.destroy(host));
        assert_intact(&store);
        victims.into_iter().for_each(|host| store.replace(host));
    }
    store.await_full_tolerance();
    store.assert_has("small", small);
    peak = peak.max(store.peak_memory());
    println!(
        "peak memory of a host with 4 GiB, after {kills} kills and four rebuilt hosts: {peak} MiB"
    );
    assert!(kills >= 4 && peak < 512);
}
