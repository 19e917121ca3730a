//! Byzantine clusters of real processes, in which one host is damaged, replaced or upgraded.

use crate::compiled::{EDITED, ORIGINAL, built, output_of};
use crate::seeing::get;
use cmsl_harness::{Hosts, Process, Signal, free_addresses, until};
use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::JoinState;
use cmsl_runtime::status::{self, ClusterStatus};
use cmsl_runtime::storage::{Folder, Store as _, log_name};
use std::fs;
use std::io::BufRead as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

pub const RIGHT: &str = "pay 100 to the supplier";
const WRONG: &str = "pay 999 to the intruder";

fn start() -> Hosts {
    let hosts = Hosts::byzantine(&ORIGINAL, &[]);
    assert_eq!(says(&hosts, "create byzantine"), "");
    hosts
}

fn begin(key: &Path, words: &str) -> Process {
    begin_program(&ORIGINAL, key, words)
}

fn begin_program(program: &Path, key: &Path, words: &str) -> Process {
    let mut client = Command::new(program);
    Process::spawn(
        client
            .args(words.splitn(2, ' '))
            .env("CMSL_CLUSTER", key)
            .stdout(Stdio::piped()),
    )
}

fn says(hosts: &Hosts, words: &str) -> String {
    output_of(begin(&hosts.client_key(), words))
}

fn remember(hosts: &Hosts) {
    assert_eq!(says(hosts, &format!("note {RIGHT}")), "");
}

pub fn status(hosts: &Hosts) -> ClusterStatus {
    let contact = Contact::named(hosts.operator_key().to_str().unwrap()).unwrap();
    until("status", || {
        status::ask_with(&contact.addresses, &contact.access()).ok()
    })
}

/// Waits until all four replicas of every server have executed the same requests.
fn converge(hosts: &Hosts) {
    until("equal replicas", || {
        let mut servers = status(hosts).servers.into_iter();
        let is_level = |view: status::ServerView| {
            view.replicas
                .iter()
                .filter(|(_, it)| it.issued == view.issued && it.state_hash.is_some())
                .count()
                == 4
        };
        servers.all(is_level).then_some(())
    });
}

fn await_full_tolerance(hosts: &Hosts) -> ClusterStatus {
    until("the full tolerance", || {
        let status = status(hosts);
        let is_whole = status.servers.iter().all(|it| it.effective_tolerance == 1);
        is_whole.then_some(status)
    })
}

fn await_method(hosts: &Hosts, method: &str) {
    until("the method", || {
        let mut replicas = status(hosts).servers.into_iter().flat_map(|it| it.replicas);
        replicas.find_map(|(_, it)| it.running.filter(|it| it.method == method))
    });
}

/// Replaces every copy of `RIGHT` in `bytes`, and returns their offsets.
fn falsify(bytes: &mut [u8]) -> Vec<usize> {
    let (mut found, mut rest) = (Vec::new(), &*bytes);
    while rest.skip_until(RIGHT.as_bytes()[0]).unwrap() > 0 {
        if rest.starts_with(&RIGHT.as_bytes()[1..]) {
            found.push(bytes.len() - rest.len() - 1);
        }
    }
    for at in &found {
        bytes[*at..][..WRONG.len()].copy_from_slice(WRONG.as_bytes());
    }
    found
}

/// Changes the text in the writable memory of a stopped process, and returns the number of copies.
pub fn falsify_memory(pid: u32) -> usize {
    let memory = fs::File::options()
        .read(true)
        .write(true)
        .open(format!("/proc/{pid}/mem"))
        .unwrap();
    let mut count = 0;
    for mapping in fs::read_to_string(format!("/proc/{pid}/maps"))
        .unwrap()
        .lines()
    {
        let Some((range, _)) = mapping.split_once(" rw-p ") else {
            continue;
        };
        let [start, end] =
            [0, 1].map(|at| u64::from_str_radix(range.split('-').nth(at).unwrap(), 16).unwrap());
        // The larger mappings are the stacks of methods.
        let mut bytes = vec![
            0;
            if end - start < 32 << 20 {
                (end - start) as usize
            } else {
                0
            }
        ];
        let _ = memory.read_exact_at(&mut bytes, start);
        for at in falsify(&mut bytes) {
            memory
                .write_all_at(WRONG.as_bytes(), start + at as u64)
                .unwrap();
            count += 1;
        }
    }
    count
}

#[test]
#[ignore = "takes long"]
fn text_changed_in_the_memory_of_any_host_never_reaches_a_client() {
    let mut hosts = start();
    let metrics = free_addresses(1)[0];
    hosts.stop(&[0], Signal::TERM);
    let mut command = hosts.run_command(0, &ORIGINAL);
    hosts.spawn(0, command.args(["--metrics", &metrics.to_string()]));
    remember(&hosts);
    for host in 0..4 {
        converge(&hosts);
        hosts.signal(host, Signal::STOP);
        assert!(falsify_memory(hosts.pid(host)) > 0);
        hosts.signal(host, Signal::CONT);
        assert_eq!(says(&hosts, "notes"), [RIGHT; 20].join("\n"));
        // The hosts compare their states at most every few seconds, unless they are asked to.
        hosts.operate(&ORIGINAL, "compact --key");
        let named = format!("the state on host {} differs", Hosts::name(host));
        until(&named, || {
            hosts.log((host + 1) % 4).contains(&named).then_some(())
        });
        until("a repair", || {
            hosts.log(host).contains("repaired the state").then_some(())
        });
    }
    // The status keeps naming the hosts, but counts on them again.
    let text = await_full_tolerance(&hosts).to_text();
    for name in (0..4).map(Hosts::name) {
        let named = format!("the state on host {name} was wrong at log index ");
        let is_named = |line: &str| line.contains(&named) && line.ends_with("has been repaired");
        assert!(text.lines().any(is_named), "{text}");
    }
    let metrics = get(metrics, "/metrics").unwrap();
    for counter in ["wrong_checkpoints_total{host=\"host3\"}", "repairs_total"] {
        let count = |line: &str| line.strip_prefix(&format!("cmsl_{counter} "))?.parse().ok();
        assert!(metrics.lines().find_map(count) > Some(0_u64), "{metrics}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn snapshot_with_a_repaired_checksum_is_not_used() {
    let mut hosts = start();
    remember(&hosts);
    converge(&hosts);
    hosts.operate(&ORIGINAL, "compact --key");
    hosts.stop(&[1, 2], Signal::TERM);
    let servers = status(&hosts).servers;
    let counter = servers
        .iter()
        .find(|it| it.about.class == "counter")
        .unwrap()
        .about
        .server
        .0
        .into();
    {
        let (identity, _) = Folder::owner(&hosts.data(1)).unwrap().unwrap();
        let cluster = identity
            .byzantine
            .clone()
            .unwrap()
            .configuration
            .unwrap()
            .configuration
            .cluster;
        let (folder, _) = Folder::open(&hosts.data(1), identity).unwrap();
        let (mut log, stored, _) = folder
            .open_log(cluster, &log_name(counter), counter)
            .unwrap();
        let mut snapshot = stored.snapshot.unwrap().to_vec();
        assert!(!falsify(&mut snapshot).is_empty());
        log.save_snapshot(&snapshot).unwrap();
    }
    // With one host down, the edited one is needed for a quorum. Once it has repaired itself, it may
    // be one of the two that agree on a reply.
    hosts.run(1, &ORIGINAL);
    until("a repair", || {
        hosts.log(1).contains("repaired the state").then_some(())
    });
    assert_eq!(says(&hosts, "notes"), [RIGHT; 20].join("\n"));
}

#[test]
#[ignore = "takes long"]
fn cluster_survives_a_replacement_an_upgrade_and_a_restore() {
    let mut hosts = start();
    let old_key = hosts.client_key().with_extension("old");
    fs::copy(hosts.client_key(), &old_key).unwrap();
    assert_eq!(says(&hosts, "forward 0"), "executed");

    // Host 2 leads the counter.
    hosts.kill(1);
    assert_eq!(says(&hosts, "forward 0"), "executed");
    fs::remove_dir_all(hosts.data(1)).unwrap();
    let new = hosts.init_byzantine(1, &ORIGINAL);
    hosts.operate(&ORIGINAL, &format!("configure --replace {new} --key"));
    hosts.kill(2);
    assert_eq!(output_of(begin(&old_key, "forward 0")), "executed");
    hosts.run(2, &ORIGINAL);

    // The upgrade waits for a method that is calling another server.
    let slow = begin(&hosts.client_key(), "forward 1");
    until("the first call", || {
        (says(&hosts, "get") != "6").then_some(())
    });
    hosts.operate(
        &ORIGINAL,
        &format!("configure --program {} --key", EDITED.display()),
    );
    assert_eq!(output_of(slow), "executed");
    hosts.wait_for_log("configuration 3 is committed; it names another build");
    until("the advice to restart", || {
        let text = status(&hosts).to_text();
        text.contains("unavailable; restart host1, ").then_some(())
    });
    hosts.stop(&[0, 1, 2, 3], Signal::TERM);
    (0..4).for_each(|host| hosts.run(host, &EDITED));
    assert_eq!(says(&hosts, "add"), "9");

    let backup = hosts.client_key().with_file_name("backup");
    hosts.operate(&EDITED, &format!("backup {} --key", backup.display()));
    hosts.kill_all();
    let restored = Hosts::restored_byzantine(4, &EDITED, &backup);
    assert_eq!(says(&restored, "forward 0"), "executed");
    assert_eq!(says(&restored, "get"), "11");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn metrics_of_a_restored_cluster_count_all_hosts() {
    let mut hosts = start();
    let backup = hosts.client_key().with_file_name("backup");
    hosts.operate(&ORIGINAL, &format!("backup {} --key", backup.display()));
    hosts.kill_all();
    let mut hosts = Hosts::restored_byzantine(4, &ORIGINAL, &backup);
    hosts.stop(&[0, 1, 2, 3], Signal::TERM);
    let addresses = free_addresses(4);
    for (host, address) in addresses.iter().enumerate() {
        let mut command = hosts.run_command(host, &ORIGINAL);
        hosts.spawn(host, command.args(["--metrics", &address.to_string()]));
    }
    assert_eq!(says(&hosts, "forward 0"), "executed");
    let servers = await_full_tolerance(&hosts).servers.len();
    let tolerances = until("a leader of each server that hears enough hosts", || {
        let pages = addresses.iter().map(|it| get(*it, "/metrics"));
        let text: String = pages.collect::<Option<_>>()?;
        let tolerances: Vec<u64> = (text.lines())
            .filter(|line| line.starts_with("cmsl_tolerance_now{"))
            .filter_map(|line| line.rsplit(' ').next()?.parse().ok())
            .collect();
        (tolerances.len() == servers && !tolerances.contains(&0)).then_some(tolerances)
    });
    assert_eq!(tolerances, vec![1; servers]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn only_the_operator_key_changes_the_cluster() {
    let hosts = start();
    let refusal = |words: &str, last: &Path| {
        let mut command = Command::new(&*ORIGINAL);
        command.arg("kernel").args(words.split(' ')).arg(last);
        let outcome = cmsl_tests::run(command);
        assert_ne!(outcome.status, Some(0), "{outcome:?}");
        outcome.stderr
    };
    for words in [
        "invite --client thief",
        "invite host5",
        "remove host2",
        "compact",
    ] {
        let why = refusal(&format!("{words} --data"), &hosts.data(0));
        assert!(why.contains("the key of a host permits nothing"), "{why}");
    }
    let why = refusal("invite --client thief --key", &hosts.client_key());
    assert!(why.contains("is not an operator key"), "{why}");
    let source = format!("configure --program {} --key", hosts.client_key().display());
    let why = refusal(&source, &hosts.operator_key());
    assert!(why.contains("is not an executable that CMSL"), "{why}");

    let mut keyless = Command::new(&*ORIGINAL);
    keyless
        .arg("get")
        .env("CMSL_CLUSTER", hosts.address_list())
        .env("CMSL_UNAVAILABLE_SECONDS", "1");
    let why = cmsl_tests::run(keyless).stdout;
    assert!(why.starts_with("raised") && why.contains("key"), "{why}");
    assert_eq!(says(&hosts, "add"), "1");
    hosts.operate(&ORIGINAL, "remove test --key");
    until("the key to be revoked", || {
        let mut revoked = Command::new(&*ORIGINAL);
        revoked
            .arg("get")
            .env("CMSL_CLUSTER", hosts.client_key())
            .env("CMSL_UNAVAILABLE_SECONDS", "1");
        cmsl_tests::run(revoked)
            .stdout
            .starts_with("raised")
            .then_some(())
    });
}

#[test]
#[ignore = "takes long"]
fn method_is_abandoned_only_if_all_hosts_agree() {
    let mut hosts = start();
    hosts.kill(3);
    let slow = begin(&hosts.client_key(), "forward 8");
    await_method(&hosts, "forward");
    let why = hosts
        .try_operate(&ORIGINAL, "abandon relay --key")
        .unwrap_err();
    assert!(why.contains("all hosts"), "{why}");
    // The hosts that had stopped the method run it again.
    assert_eq!(output_of(slow), "executed");

    hosts.run(3, &ORIGINAL);
    converge(&hosts);
    let endless = begin(&hosts.client_key(), "forward 1000");
    await_method(&hosts, "forward");
    until("its call", || (says(&hosts, "get") == "3").then_some(()));
    let said = hosts.operate(&ORIGINAL, "abandon relay --key");
    assert!(said.contains("it may have changed server"), "{said}");
    assert!(output_of(endless).contains("abandoned"));
    assert_eq!(says(&hosts, "forward 0"), "executed");
    assert_eq!(says(&hosts, "forwarded"), "2");
}

/// Returns two builds of a program whose methods are still running when an upgrade begins.
fn maker() -> &'static [PathBuf; 2] {
    const PROGRAM: &str = r#"
        server class part {
          public:
            long version () { return 1; }
            void open () { opened = true; }
            boolean is_open () { return opened; }
          private:
            attribute boolean opened;
        }
        server class maker {
          public:
            long make (double pause) {
                sleep (pause);
                part made = server part tolerance (1) model byzantine name ("part");
                return made->version ();
            }
            long poll () {
                part made = find<part> ("part");
                while (!made->is_open ()) sleep (0.1);
                return made->version ();
            }
        }
        void main (list<string> args) {
            if (args[0] == "make") {
                maker m = server maker tolerance (1) model byzantine name ("maker");
                println ("{}", m->make (parse_double (args[1])));
            } else if (args[0] == "poll") {
                println ("{}", find<maker> ("maker")->poll ());
            } else {
                find<part> ("part")->open ();
                println ("{}", find<part> ("part")->version ());
            }
        }"#;
    static BUILDS: LazyLock<[PathBuf; 2]> = LazyLock::new(|| {
        [1, 2].map(|version| {
            let text = PROGRAM.replace("return 1;", &format!("return {version};"));
            built(&format!("maker-{version}/maker.cmsl"), &text)
        })
    });
    &BUILDS
}

fn begin_maker(hosts: &Hosts, words: &str) -> Process {
    begin_program(&maker()[0], &hosts.client_key(), words)
}

fn begin_upgrade(hosts: &Hosts, program: &Path, options: &[&str]) -> Process {
    let mut command = Command::new(program);
    command
        .args(["kernel", "configure"])
        .args(options)
        .arg("--program");
    Process::spawn(command.arg(program).arg("--key").arg(hosts.operator_key()))
}

#[test]
#[ignore = "takes long"]
fn method_creates_a_server_while_an_upgrade_waits_for_it() {
    let [old, new] = maker();
    let mut hosts = Hosts::byzantine(old, &[]);
    let making = begin_maker(&hosts, "make 3");
    await_method(&hosts, "make");
    assert!(begin_upgrade(&hosts, new, &[]).wait_for_exit().success());
    assert_eq!(output_of(making), "1");
    hosts.stop(&[0, 1, 2, 3], Signal::TERM);
    (0..4).for_each(|host| hosts.run(host, new));
    assert_eq!(output_of(begin_maker(&hosts, "open")), "2");
}

#[test]
#[ignore = "takes long"]
fn upgrade_that_waits_for_an_endless_method_is_cancelled_without_all_hosts() {
    let [old, new] = maker();
    let mut hosts = Hosts::byzantine(old, &[]);
    assert_eq!(output_of(begin_maker(&hosts, "make 0")), "1");
    hosts.kill(3);
    // The method waits for a client, and the upgrade locks the clients out.
    let _polling = begin_maker(&hosts, "poll");
    await_method(&hosts, "poll");
    // It also replaces a host, whose votes the servers need until they switch.
    let (folder, mut options) = (tempfile::tempdir().unwrap(), hosts.byzantine_options(2));
    options.truncate(options.iter().position(|it| it == "--listen").unwrap());
    let mut init = Command::new(old);
    init.args(["kernel", "init"]).args(options);
    init.arg("--listen").arg(free_addresses(1)[0].to_string());
    init.arg("--data").arg(folder.path());
    let mut successor = Process::spawn(init.stdout(Stdio::piped()));
    let introduced = successor.read_line();
    let upgrade = begin_upgrade(&hosts, new, &["--replace", introduced.trim()]);
    until("the new host to join", || {
        let joined = Folder::owner(folder.path()).ok()??.1;
        matches!(joined, JoinState::Member(_)).then_some(())
    });
    drop(upgrade);

    let mut cancellation = begin_upgrade(&hosts, old, &[]);
    hosts.wait_for_log("configuration 3 is committed");
    assert_eq!(output_of(begin_maker(&hosts, "open")), "1");
    assert!(cancellation.wait_for_exit().success());
    assert_eq!(output_of(begin_maker(&hosts, "poll")), "1");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replica_without_its_folder_leaves_no_files_at_each_start() {
    let mut hosts = start();
    remember(&hosts);
    converge(&hosts);
    until("the latest cluster version", || {
        (Folder::owner(&hosts.data(1)).ok()??.0.version >= 4).then_some(())
    });
    let servers = status(&hosts).servers;
    let counter = servers
        .iter()
        .find(|it| it.about.class == "counter")
        .unwrap();
    hosts.kill(1);
    fs::remove_dir_all(hosts.data(1).join(log_name(counter.about.server.0.into()))).unwrap();
    for _ in 0..3 {
        hosts.run(1, &ORIGINAL);
        remember(&hosts);
        converge(&hosts);
        hosts.kill(1);
    }
    assert!(!hosts.data(1).join("damaged").exists());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn crash_tolerant_server_is_promoted() {
    let hosts = Hosts::byzantine(&ORIGINAL, &[]);
    assert_eq!(says(&hosts, "create executive"), "");
    assert_eq!(says(&hosts, "add"), "1");
    until("the status to show a promoted counter", || {
        let status = status(&hosts);
        let mut servers = status.servers.iter();
        let counter = servers.find(|it| it.about.class == "counter")?;
        (status.is_promoted(counter) && counter.replicas.len() == 4).then_some(())
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn deleted_snapshot_of_one_host_is_written_again() {
    let mut hosts = start();
    remember(&hosts);
    hosts.operate(&ORIGINAL, "compact --key");
    // The new snapshot must cover this call, so it needs a checkpoint that no other host wants.
    remember(&hosts);
    converge(&hosts);
    let servers = status(&hosts).servers;
    let counter = servers.iter().find(|it| it.about.class == "counter");
    let name = log_name(counter.unwrap().about.server.0.into());
    let folder = hosts.data(1).join(name);
    let snapshot = || {
        let mut files = fs::read_dir(&folder).unwrap().map(|it| it.unwrap().path());
        files.find(|it| it.to_string_lossy().contains("/snapshot-"))
    };
    fs::remove_file(snapshot().unwrap()).unwrap();
    until("a new snapshot", snapshot);
    hosts.kill(1);
    hosts.run(1, &ORIGINAL);
    converge(&hosts);
    assert!(!hosts.data(1).join("damaged").exists());
}
