//! Tests of `cmsl run`: exit statuses, signals, kills and restarts, and cleanup of processes and
//! files.
//!
//! The program is the ledger of the cluster tests, so these tests need no compilation.

use cmsl_harness::{Process, until};
use cmsl_tests::{Cmsl, Outcome};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const LEDGER: &str = env!("CARGO_BIN_EXE_cluster-program");

/// Returns a `cmsl run` command for the ledger on three hosts, with its data in `data`.
fn run(data: &TempDir, flags: &[&str], words: &[&str]) -> Cmsl {
    Cmsl::new(["run", LEDGER, "--hosts", "3", "--data"])
        .arg(data.path())
        .args(flags)
        .arg("--")
        .args(words)
}

fn data() -> TempDir {
    tempfile::tempdir().unwrap()
}

/// Returns the command lines that mention this folder: those of the kernels and of `cmsl run`.
fn processes_of(folder: &Path) -> Vec<String> {
    let folder = folder.to_str().unwrap();
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").unwrap() {
        let path = entry.unwrap().path().join("cmdline");
        let line = fs::read(path).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).replace('\0', " ");
        if line.contains(folder) {
            found.push(line);
        }
    }
    found
}

/// Waits until a condition holds; fails the test if that takes too long.
fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    until(what, || holds().then_some(()));
}

fn acknowledged(outcome: &Outcome) -> Vec<&str> {
    outcome
        .stdout
        .lines()
        .filter_map(|line| line.strip_prefix("acknowledged "))
        .collect()
}

/// Starts a long run and waits for its first line of output. Returns the process and its stdout.
fn started(data: &TempDir) -> (Process, BufReader<Box<dyn Read>>) {
    let _ = run(data, &[], &["create", "3", "db", "durable"])
        .run()
        .expect_status(0);
    let mut child = Process::spawn(
        run(data, &[], &["append", "db", "0", "100000000"])
            .into_command()
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    );
    let stdout: Box<dyn Read> = Box::new(child.stdout.take().unwrap());
    let mut stdout = BufReader::new(stdout);
    let mut line = String::new();
    stdout.read_line(&mut line).unwrap();
    assert_eq!(line, "acknowledged 0\n");
    (child, stdout)
}

/// Wraps a command in a shell that has its own process group and ignores SIGHUP and SIGINT.
fn ignoring_hangups(command: &Command) -> Command {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "trap '' HUP INT; exec \"$0\" \"$@\""])
        .arg(command.get_program())
        .args(command.get_args())
        .envs(
            command
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .process_group(0)
        .stdin(Stdio::null());
    shell
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn run_survives_signals_that_it_inherited_as_ignored() {
    let data = data();
    let _ = run(&data, &[], &["create", "3", "db", "durable"])
        .run()
        .expect_status(0);
    let words = ["append", "db", "0", "100000000"];
    let mut child = Process::spawn(
        ignoring_hangups(&run(&data, &[], &words).into_command()).stdout(Stdio::piped()),
    );
    let mut stdout = child.stdout.take().unwrap();
    stdout.read_exact(&mut [0]).unwrap();
    for hangup in [Signal::HUP, Signal::INT] {
        kill_process_group(Pid::from_child(&child), hangup).unwrap();
    }
    // Read more than the pipe can buffer, which proves that the program is still running.
    stdout.read_exact(&mut vec![0; 100_000]).unwrap();
    child.signal(Signal::TERM);
    assert_eq!(child.wait().unwrap().code(), Some(128 + 15));
    assert_eq!(processes_of(data.path()), Vec::<String>::new());
}

#[test]
fn only_main_writes_to_stdout_and_sets_the_exit_status() {
    let data = data();
    let outcome = run(&data, &[], &["hosts"]).run().expect_status(0);
    assert_eq!(outcome.stdout, "host1 true\nhost2 true\nhost3 true\n");
    assert!(
        outcome.stderr.starts_with("cluster: 127.0.0.1:"),
        "{}",
        outcome.stderr
    );
    let _ = run(&data, &[], &["nonsense"]).run().expect_status(1);
}

#[test]
fn arguments_that_resemble_options_reach_main() {
    let outcome = run(&data(), &[], &["kernel", "--hosts"])
        .run()
        .expect_status(1);
    assert!(
        outcome.stdout.contains(r#"["kernel", "--hosts"]"#),
        "{}",
        outcome.stdout
    );
}

#[test]
fn data_folder_is_reused_and_no_process_remains() {
    let data = data();
    let _ = run(&data, &[], &["create", "3", "db", "durable"])
        .run()
        .expect_status(0);
    let _ = run(&data, &[], &["append", "db", "0", "5"])
        .run()
        .expect_status(0);
    let outcome = run(&data, &[], &["all", "db"]).run().expect_status(0);
    assert_eq!(outcome.stdout, "[0, 1, 2, 3, 4]\n");
    assert_eq!(processes_of(data.path()), Vec::<String>::new());
}

#[test]
fn killing_and_restarting_the_leader_loses_nothing() {
    let data = data();
    let _ = run(&data, &[], &["create", "3", "db", "durable"])
        .run()
        .expect_status(0);
    let plan = ["--kill", "leader@0.1", "--restart", "leader@0.3"];
    let outcome = run(&data, &plan, &["append", "db", "0", "1500"])
        .run()
        .expect_status(0);
    assert_eq!(acknowledged(&outcome).len(), 1500);
    let said = &outcome.stderr;
    let (_, when) = said
        .split_once("the leader of ledger \"db\", at ")
        .expect(said);
    let seconds: f64 = when.split([' ', 's']).next().unwrap().parse().expect(said);
    // The kill is never early, but it is late if there is no leader yet.
    assert!(seconds >= 0.1, "{said}");
    assert!(
        outcome.stderr.contains("restarted: host"),
        "{}",
        outcome.stderr
    );
    let all = run(&data, &[], &["all", "db"])
        .run()
        .expect_status(0)
        .stdout;
    let expected: Vec<u64> = (0..1500).collect();
    assert_eq!(all.trim_end(), format!("{expected:?}"));
}

#[test]
fn sigterm_stops_the_run_and_all_its_processes() {
    let data = data();
    let (mut child, _stdout) = started(&data);
    child.signal(Signal::TERM);
    assert_eq!(child.wait().unwrap().code(), Some(128 + 15));
    assert_eq!(processes_of(data.path()), Vec::<String>::new());
}

#[test]
fn a_run_that_is_killed_leaves_nothing_running() {
    let data = data();
    let (mut child, mut stdout) = started(&data);
    child.signal(Signal::KILL);
    child.wait().unwrap();
    // `main` holds the pipe open, so end of file means that it has exited too.
    let mut rest = String::new();
    stdout.read_to_string(&mut rest).unwrap();
    eventually("the kernels exit", || processes_of(data.path()).is_empty());
}

#[test]
fn a_second_run_on_the_same_data_is_refused() {
    let data = data();
    let (mut child, _stdout) = started(&data);
    let outcome = run(&data, &[], &["hosts"]).run().expect_status(125);
    assert!(
        outcome.stderr.contains("is in use by another run"),
        "{}",
        outcome.stderr
    );
    child.signal(Signal::TERM);
    child.wait().unwrap();
}

#[test]
fn status_of_a_running_cluster_names_the_leader() {
    let data = data();
    let (mut child, _stdout) = started(&data);
    let addresses = fs::read_to_string(data.path().join("addresses")).unwrap();
    let address = addresses
        .lines()
        .next()
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap()
        .to_owned();
    let status = || Cmsl::new(["status", "--cluster", &address]);
    let text = status().run().expect_status(0).stdout;
    assert!(text.contains("ledger \"db\""), "{text}");
    eventually("a leader, and all replicas", || {
        let json = status().arg("--json").run().expect_status(0).stdout;
        let json: Value = serde_json::from_str(&json).unwrap();
        let servers = json["servers"].as_array().unwrap();
        let ledger = servers
            .iter()
            .find(|server| server["class"] == "ledger")
            .unwrap();
        assert_eq!(json["hosts"].as_array().unwrap().len(), 3);
        let leader = ledger["leader"].as_str().unwrap_or_default();
        leader.starts_with("host") && ledger["effective_tolerance"] == 1
    });
    child.signal(Signal::TERM);
    child.wait().unwrap();
}

#[test]
fn status_of_an_unreachable_cluster_is_an_error() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    drop(listener);
    let outcome = Cmsl::new(["status", "--cluster", &address])
        .run()
        .expect_status(125);
    assert!(
        outcome
            .stderr
            .contains("cannot reach any host of the cluster"),
        "{}",
        outcome.stderr
    );
    let outcome = Cmsl::new(["status", "--cluster", "nonsense"])
        .run()
        .expect_status(2);
    assert!(
        outcome.stderr.contains("`nonsense` is not an address"),
        "{}",
        outcome.stderr
    );
}

#[test]
fn port_taken_since_the_last_run_is_reported() {
    let data = data();
    let _ = run(&data, &[], &["hosts"]).run().expect_status(0);
    let addresses = fs::read_to_string(data.path().join("addresses")).unwrap();
    let address = addresses
        .lines()
        .next()
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap()
        .to_owned();
    let _listener = TcpListener::bind(&address).unwrap();
    let outcome = run(&data, &[], &["hosts"]).run().expect_status(125);
    let expected = format!("cannot reuse the address {address} of host1");
    assert!(outcome.stderr.contains(&expected), "{}", outcome.stderr);
}

#[test]
fn unusable_data_folder_is_reported() {
    let data = data();
    let file = data.path().join("a file");
    fs::write(&file, "").unwrap();
    let outcome = Cmsl::new(["run", LEDGER, "--data"])
        .arg(&file)
        .run()
        .expect_status(125);
    assert!(
        outcome.stderr.contains("cannot use the data folder"),
        "{}",
        outcome.stderr
    );
}

#[test]
fn unreadable_host_data_is_reported_from_the_hosts_log() {
    let data = data();
    fs::write(data.path().join("host2"), "not a folder").unwrap();
    let outcome = run(&data, &[], &["hosts"]).run().expect_status(125);
    assert!(outcome.stderr.contains("host2"), "{}", outcome.stderr);
    assert!(!outcome.stderr.contains("panicked"), "{}", outcome.stderr);
    assert_eq!(processes_of(data.path()), Vec::<String>::new());
}

#[test]
fn more_hosts_than_the_data_holds_is_a_usage_error() {
    let data = data();
    let _ = run(&data, &[], &["hosts"]).run().expect_status(0);
    let outcome = Cmsl::new(["run", LEDGER, "--hosts", "5", "--data"])
        .arg(data.path())
        .run()
        .expect_status(2);
    assert!(
        outcome.stderr.contains("pass `--hosts 3`"),
        "{}",
        outcome.stderr
    );
}

#[test]
fn temporary_data_folder_is_removed_unless_keep_is_given() {
    let home = tempfile::tempdir().unwrap();
    let cmsl = |flags: &[&str]| {
        Cmsl::new(["run", LEDGER, "--hosts", "1"])
            .args(flags)
            .args(["--", "hosts"])
            .env("CMSL_HOME", home.path())
            .run()
            .expect_status(0)
    };
    let left = || fs::read_dir(home.path().join("runs")).unwrap().count();
    let _ = cmsl(&[]);
    assert_eq!(left(), 0);
    let outcome = cmsl(&["--keep"]);
    assert_eq!(left(), 1);
    assert!(
        outcome.stderr.contains("logs and data: "),
        "{}",
        outcome.stderr
    );
}

#[test]
fn too_few_hosts_is_an_error_in_the_program() {
    let outcome = Cmsl::new([
        "run", LEDGER, "--hosts", "2", "--", "create", "3", "db", "volatile",
    ])
    .run()
    .expect_status(1);
    assert!(
        outcome.stdout.contains('3') && outcome.stdout.contains('2'),
        "{}",
        outcome.stdout
    );
}
