//! Keyed servers in the program `keyed.cmsl`: restarts, backups, edits, commands and new hosts.

use crate::compiled::{CompiledCluster, built, output_of, released};
use cmsl_harness::{Process, Signal, free_addresses, until, until_within};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::status::{self, ClusterStatus, ServerView};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

const SOURCE: &str = include_str!("keyed.cmsl");
static FIRST: LazyLock<PathBuf> = LazyLock::new(|| cmsl_tests::build("tests/cluster/keyed.cmsl"));
static OPTIMISED: LazyLock<PathBuf> = LazyLock::new(|| released("million-keys/keyed.cmsl", SOURCE));

struct Shop(CompiledCluster);

impl Shop {
    fn open(program: &Path, partitions: u32) -> Self {
        let mut hosts = CompiledCluster::prepare(3);
        hosts.set_variable("CMSL_BALANCE_SECONDS", "1");
        hosts.start_all(program);
        let shop = Self(hosts);
        assert_eq!(shop.says(&format!("create {partitions}")), "");
        shop
    }

    fn begin(&self, words: &str) -> Process {
        self.0.begin_patient(&FIRST, words)
    }

    fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
    }

    fn kernel(&self, words: &str) -> String {
        self.0.operate(&FIRST, words).expect_status(0).stdout
    }

    fn await_status(&self, part: &str) {
        until(part, || self.0.status().to_text().find(part));
    }
}

/// Adds hosts that run this program. Returns their processes, and the addresses of all hosts.
pub fn add_hosts(
    cluster: &CompiledCluster,
    program: &Path,
    addresses: Vec<SocketAddr>,
) -> (Vec<Process>, Vec<SocketAddr>) {
    let hosts = addresses.iter().enumerate().map(|(number, address)| {
        let data = cluster.folder.path().join(format!("new{number}"));
        let file = data.with_extension("join");
        fs::write(
            &file,
            cluster
                .operate(program, &format!("invite new{number}"))
                .expect_status(0)
                .stdout,
        )
        .unwrap();
        let mut join = Command::new(program);
        join.args(["kernel", "join"]).arg(file);
        join.args(["--with-parent", "--listen", &address.to_string(), "--data"]);
        join.arg(&data).env("CMSL_BALANCE_SECONDS", "1");
        let mut host = Process::spawn_logged(&mut join, &data.with_extension("log"));
        host.wait_until_listening();
        host
    });
    (
        hosts.collect(),
        [&cluster.addresses[..], &addresses].concat(),
    )
}

fn partitions(status: &ClusterStatus) -> Vec<&ServerView> {
    let views = status.servers.iter();
    views.filter(|it| it.about.class == "cart").collect()
}

/// Returns the size of the keyed server's replicas on a host.
fn bytes_on(status: &ClusterStatus, host: u16) -> u64 {
    let held = partitions(status).into_iter();
    let held = held.filter(|it| it.about.hosts.contains(&HostId(host)));
    held.filter_map(|it| status.state_bytes(HostId(host), it.about.server))
        .sum()
}

/// Waits until each of six hosts has its share of the replicas and leaders of twelve partitions.
fn await_even_spread(addresses: &[SocketAddr]) -> ClusterStatus {
    until_within(Duration::from_mins(5), "an even spread", || {
        let status = status::ask(addresses).ok()?;
        let all = partitions(&status);
        let is_even = (0..6).map(HostId).all(|host| {
            let replicas = all.iter().filter(|it| it.about.hosts.contains(&host));
            let leaders = all.iter().filter(|it| it.leader == Some(host));
            (replicas.count(), leaders.count()) == (6, 2)
        });
        is_even.then_some(status)
    })
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn keys_timers_and_waiting_calls_survive_restarts_and_a_restore() {
    let mut shop = Shop::open(&FIRST, 4);
    shop.says("fill 2000");
    assert_eq!(shop.says("order favourite"), "2");
    let waiting = shop.begin("wait ann 1");
    shop.says("later bo 100000");
    shop.await_status("waiting calls: 1, timers: 1");
    shop.0.kill_all();
    shop.0.start_all(&FIRST);
    shop.await_status("2003 keys");
    shop.kernel("compact");
    shop.0.kill_all();
    shop.0.start_all(&FIRST);
    shop.says("later ann 1");
    assert_eq!(output_of(waiting), "1");
    assert_eq!(shop.says("audit"), "2003 2002");
    shop.await_status("4 partitions, 2003 keys");

    let path = shop.0.data(0).with_extension("backup");
    let file = path.display();
    for selection in ["", " --servers carts,shop"] {
        shop.kernel(&format!("backup {file} --consistent{selection}"));
        let new = Shop(CompiledCluster::restored(&FIRST, &path).0);
        assert_eq!(new.says("audit"), "2003 2002");
        assert_eq!(new.says("order user7"), "3");
        new.await_status("timers: 1");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backup_can_leave_out_one_partition_and_says_so() {
    let shop = Shop::open(&FIRST, 4);
    shop.says("fill 100");
    shop.await_status("100 keys");
    let status = shop.0.status();
    let (lost, file) = (
        partitions(&status)[0],
        shop.0.data(0).with_extension("backup"),
    );
    let words = format!("backup {} --except {}", file.display(), lost.about.server.0);
    let taken = shop.0.operate(&FIRST, &words).expect_status(0);
    let (new, restored) = CompiledCluster::restored(&FIRST, &file);
    for warnings in [taken.stderr, restored] {
        assert!(warnings.contains("lacks 1 of the partitions"), "{warnings}");
    }
    let keys = 100 - status.key_count(lost).unwrap();
    let new = Shop(new);
    new.await_status("1 of 4 partitions missing for good");
    new.await_status(&format!("3 partitions, {keys} keys"));
    // The server is found by its name, although the missing partition is the first.
    assert_eq!(new.says("audit"), format!("{keys} {keys}"));
    new.says("later bo 100000");
    new.await_status("timers: 1");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn commands_treat_the_partitions_as_one_server() {
    let shop = Shop::open(&FIRST, 4);
    shop.says("fill 100");
    until("the partitions in JSON", || {
        let status: serde_json::Value = serde_json::from_str(&shop.kernel("status --json")).ok()?;
        let servers = status["servers"].as_array()?.iter();
        let keys = servers.filter_map(|it| it["partition"]["keys"].as_u64());
        (keys.sum::<u64>() == 100).then_some(())
    });
    let said = shop.kernel("request-ids carts 10");
    assert!(
        said.contains("3 MiB") && said.contains("4 partitions"),
        "{said}"
    );
    shop.kernel("tolerance carts 0");
    let status = shop.0.status();
    assert!(
        partitions(&status)
            .iter()
            .all(|it| it.about.hosts.len() == 1)
    );
    shop.kernel("tolerance carts 1");
    assert_eq!(shop.says("audit"), "100 100");

    let one = partitions(&status)[2].about.server.0;
    let all = format!("{}-{}", one - 2, one + 1);
    let refusal = |words: &str| shop.0.operate(&FIRST, words).expect_status(125).stderr;
    let refused = refusal(&format!("delete {one} --yes"));
    assert!(
        refused.contains(&format!("kernel delete {all}")),
        "{refused}"
    );
    refusal(&format!("delete {}-{one} --yes", one - 2));
    assert!(refusal("delete carts").contains("all 4 partitions"));
    assert_eq!(shop.says("audit"), "100 100");
    shop.kernel(&format!("delete {all} --yes"));
    until("no partition", || {
        partitions(&shop.0.status()).is_empty().then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn edit_converts_all_keys_but_cannot_remove_the_constructor() {
    let text = SOURCE.replace(
        "return total; } // get",
        "return total + bonus + 10; } attribute long bonus;",
    );
    let edited = built("edited-keyed/keyed.cmsl", &text);
    let text = SOURCE.replace("(long start) { total = start; }", "() { }");
    let unfit = built("unfit-keyed/keyed.cmsl", &text.replace("cart (0)", "cart"));
    let mut shop = Shop::open(&FIRST, 3);
    shop.says("fill 100");

    shop.0.stop(&[0], Signal::TERM);
    let refused = cmsl_tests::run(shop.0.command(0, &unfit));
    assert!(refused.stderr.contains("constructor"), "{refused:?}");
    shop.0.stop(&[1, 2], Signal::TERM);
    shop.0.start_all(&edited);
    assert_eq!(shop.says("audit"), "100 1100");
    assert_eq!(shop.says("order new"), "11");
    assert_eq!(shop.says("audit"), "101 1111");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn new_hosts_take_half_of_the_keys_without_a_failed_call() {
    grow_under_load(&FIRST, 6000);
}

#[test]
#[ignore = "takes long"]
fn million_keys_are_small_and_spread_over_new_hosts() {
    let per_key = grow_under_load(&OPTIMISED, 1_000_000);
    assert!(per_key <= 300, "{per_key}");
}

#[test]
#[ignore = "takes long"]
fn backup_beside_a_thousand_quiet_servers_pauses_a_busy_one_briefly() {
    let shop = Shop::open(&OPTIMISED, 1001);
    let file = shop.0.folder.path().join("backup");
    for round in 0..5 {
        until_within(Duration::from_mins(5), "quiet partitions", || {
            let status = shop.0.status();
            let is_quiet = |it: &&ServerView| it.replicas.iter().all(|it| it.1.is_quiet);
            partitions(&status).iter().all(is_quiet).then_some(())
        });
        let before: i64 = shop.says("get busy").parse().unwrap();
        let watcher = shop.0.begin_patient(&OPTIMISED, "watch");
        until("calls", || {
            (shop.says("get busy").parse::<i64>().unwrap() > before + 100).then_some(())
        });
        let words = format!("backup {}{round} --consistent", file.display());
        let _ = shop.0.operate(&OPTIMISED, &words).expect_status(0);
        shop.says("unwatch");
        println!(
            "the longest call during a backup took {}",
            output_of(watcher)
        );
    }
}

fn resident_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|it| it.starts_with("VmRSS:")).unwrap();
    1024 * line
        .split_whitespace()
        .nth(1)
        .unwrap()
        .parse::<u64>()
        .unwrap()
}

/// Goes from three hosts to six. Returns the resident memory that a key took on a host before.
fn grow_under_load(program: &Path, keys: u64) -> u64 {
    let shop = Shop::open(program, 12);
    let empty = resident_bytes(shop.0.pid(0));
    let mut fill = shop.0.client_of(program, &format!("fill {keys}"));
    assert!(fill.status().unwrap().success());
    shop.await_status(&format!("{keys} keys"));
    let most = (0..3).map(|host| resident_bytes(shop.0.pid(host))).max();
    let per_key = most.unwrap().saturating_sub(empty) / keys;
    // Between snapshots, the reported size is an estimate that grows with each change.
    shop.kernel("compact");
    let before = bytes_on(&shop.0.status(), 0);

    let load = shop.begin("load");
    let (_hosts, addresses) = add_hosts(&shop.0, program, free_addresses(3));
    await_even_spread(&addresses);
    shop.says("order stop");
    assert_eq!(output_of(load), "done");
    shop.kernel("compact");
    let status = await_even_spread(&addresses);
    let after = Vec::from_iter((0..6).map(|host| bytes_on(&status, host)));
    println!("{per_key} bytes of memory per key; state of {before} bytes, then {after:?}");
    for (host, bytes) in after.into_iter().enumerate() {
        assert!(bytes * 10 <= before * 6, "host {host}: {bytes} of {before}");
    }
    let all = partitions(&status).into_iter();
    let count: u64 = all.filter_map(|it| status.key_count(it)).sum();
    assert_eq!(count, keys + 51);
    per_key
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn creation_needs_cluster_version_4() {
    let mut shop = Shop(CompiledCluster::prepare(3));
    shop.0.set_variable("CMSL_FINALIZE_SECONDS", "never");
    shop.0.start_all(&FIRST);
    let refused = cmsl_tests::run(shop.0.client_of(&FIRST, "create 2"));
    assert!(refused.stderr.contains("kernel finalize"), "{refused:?}");
    shop.kernel("finalize");
    shop.says("create 2");
    assert_eq!(shop.says("order ann"), "1");
}
