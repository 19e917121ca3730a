//! The data that the service stored with each release opens with this build, without a flag.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Longer than anything takes on a busy machine; only a failure reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The fixture folder of each release that has one.
fn releases() -> Vec<PathBuf> {
    let all = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let all = all.expect("the crate is in tests/released").flatten();
    let all = all.map(|release| release.path().join("service"));
    let found: Vec<PathBuf> = all.filter(|folder| folder.is_dir()).collect();
    assert!(!found.is_empty(), "the releases have moved");
    found
}

fn service() -> Command {
    Command::new(env!("CARGO_BIN_EXE_released-service"))
}

fn text(file: &Path) -> String {
    fs::read_to_string(file).expect("the file is text")
}

fn copy(from: &Path, to: &Path) {
    if from.is_file() {
        fs::copy(from, to).expect("the fixture is readable");
        return;
    }
    fs::create_dir_all(to).expect("the temporary folder is writable");
    for entry in fs::read_dir(from).expect("the fixture exists").flatten() {
        copy(&entry.path(), &to.join(entry.file_name()));
    }
}

fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Hosts in a temporary folder. They are killed when this is dropped.
struct Hosts {
    folder: TempDir,
    /// The first three bytes of their loopback addresses, which no other test uses.
    network: String,
    processes: Vec<Child>,
}

impl Hosts {
    fn empty() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        let process = 1 + std::process::id() % 250;
        Self {
            folder: TempDir::new().expect("there is a temporary folder"),
            network: format!("127.{process}.{}", NEXT.fetch_add(1, Ordering::Relaxed)),
            processes: Vec::new(),
        }
    }

    fn with_copy_of(data: &Path) -> Self {
        let hosts = Self::empty();
        copy(data, hosts.folder.path());
        hosts
    }

    fn address(&self, host: u8) -> String {
        format!("{}.{host}:4720", self.network)
    }

    fn data(&self, host: u8) -> PathBuf {
        self.folder.path().join(format!("host{host}"))
    }

    fn peers(&self) -> String {
        let peers = [1, 2, 3].map(|host| format!("host{host}={}", self.address(host)));
        peers.join(",")
    }

    fn start(&mut self, command: &mut Command) {
        let log = self.folder.path().join("log");
        let log = File::options().create(true).append(true).open(log);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::null());
        let child = command.stderr(log.expect("the folder is writable")).spawn();
        self.processes.push(child.expect("the service starts"));
    }

    /// Starts three instances of the service, each with an embedded host.
    fn start_embedded(&mut self) {
        for host in 1..=3 {
            let words = [format!("host{host}"), self.address(host), self.peers()];
            self.start(service().arg("host").args(words).arg(self.data(host)));
        }
    }

    /// Starts the only host of a restored cluster.
    fn start_restored(&mut self) {
        let words = ["kernel", "run", "--listen", &self.address(1), "--data"];
        self.start(service().args(words).arg(self.data(1)));
    }

    fn restore(&mut self, backup: &Path) {
        let mut restore = service();
        restore.args(["kernel", "restore"]).arg(backup);
        restore.args(["--name", "host1", "--listen", &self.address(1), "--data"]);
        output(restore.arg(self.data(1)));
        self.start_restored();
    }

    fn kill(&mut self) {
        for mut process in self.processes.drain(..) {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    fn client(&self, word: &str) -> String {
        output(service().arg(word).env("CMSL_CLUSTER", self.address(1)))
    }

    fn log(&self) -> String {
        text(&self.folder.path().join("log"))
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

fn output(command: &mut Command) -> String {
    let command = command.env("CMSL_UNAVAILABLE_SECONDS", "30");
    let ended = command.output().expect("the service starts");
    let [out, error] = [&ended.stdout, &ended.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(ended.status.success(), "{out}{error}");
    out.into_owned()
}

#[test]
fn stopped_servers_of_both_protocols_keep_their_data_and_request_ids() {
    for release in releases() {
        let mut hosts = Hosts::with_copy_of(&release.join("stopped"));
        hosts.start_embedded();
        assert_eq!(hosts.client("read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn killed_servers_of_both_protocols_finish_their_interrupted_methods() {
    for release in releases() {
        for name in ["killed", "never-stopped"] {
            let mut hosts = Hosts::with_copy_of(&release.join(name));
            hosts.start_embedded();
            let expected = text(&release.join(format!("{name}.txt")));
            assert_eq!(hosts.client("read"), expected, "{name}");
            assert!(hosts.log().contains("assumes that the program text"));
            // The old and the new calls are both there after another crash.
            hosts.kill();
            hosts.start_embedded();
            let again = hosts.client("read");
            assert!(again.ends_with("logical 891 109\n"), "{again}");
            assert!(again.contains("executive 891 109\n"), "{again}");
        }
    }
}

#[test]
fn an_encrypted_cluster_admits_the_key_file_of_its_client() {
    for release in releases() {
        let mut hosts = Hosts::with_copy_of(&release.join("encrypted"));
        for host in 1..=3 {
            let data = hosts.data(host);
            hosts.start(service().args(["kernel", "run", "--data"]).arg(data));
        }
        let key = release.join("reader.key");
        let read = output(service().arg("read").env("CMSL_CLUSTER", key));
        assert_eq!(read, text(&release.join("encrypted.txt")));
    }
}

#[test]
fn a_backup_is_restored_whole() {
    for release in releases() {
        let mut hosts = Hosts::empty();
        hosts.restore(&release.join("whole.backup"));
        assert_eq!(hosts.client("read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn a_cluster_that_a_wrong_clock_had_locked_admits_clients() {
    for release in releases() {
        let mut hosts = Hosts::with_copy_of(&release.join("locked-out"));
        hosts.start_restored();
        assert_eq!(hosts.client("read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn a_backup_of_such_a_cluster_admits_clients_too() {
    for release in releases() {
        let mut hosts = Hosts::empty();
        hosts.restore(&release.join("locked-out.backup"));
        // The backup lacks the logical servers, and creating them takes three hosts.
        for host in [2, 3] {
            let mut invite = service();
            invite.args(["kernel", "invite", &format!("host{host}"), "--data"]);
            let file = hosts.folder.path().join(format!("join{host}"));
            fs::write(&file, output(invite.arg(hosts.data(1)))).expect("the folder is writable");
            let mut join = service();
            join.args(["kernel", "join"]).arg(file);
            join.args(["--listen", &hosts.address(host), "--data"]);
            hosts.start(join.arg(hosts.data(host)));
        }
        let executive = |text: String| -> Vec<String> {
            let lines = text.lines().filter(|line| line.starts_with("executive"));
            lines.map(str::to_owned).collect()
        };
        let expected = executive(text(&release.join("stopped.txt")));
        assert_eq!(executive(hosts.client("read")), expected);
    }
}

/// The series in a page of metrics, without the values of their labels.
fn series(page: &str) -> BTreeSet<String> {
    let samples = page.lines().filter(|line| line.starts_with("cmsl_"));
    let series = samples.filter_map(|line| Some(line.rsplit_once(' ')?.0));
    let without_values = |series: &str| series.split('"').step_by(2).collect::<String>();
    series
        .map(|series| without_values(series).replace('=', ""))
        .collect()
}

#[test]
fn no_released_metric_is_gone() {
    for release in releases() {
        let mut hosts = Hosts::with_copy_of(&release.join("stopped"));
        let metrics = [1, 2, 3].map(|host| format!("{}.{host}:4721", hosts.network));
        for (host, metrics) in (1..).zip(&metrics) {
            let mut kernel = service();
            kernel.args(["kernel", "--name", &format!("host{host}")]);
            kernel.args(["--listen", &hosts.address(host), "--peers", &hosts.peers()]);
            kernel.args(["--metrics", metrics, "--data"]);
            hosts.start(kernel.arg(hosts.data(host)));
        }
        hosts.client("write");
        let released = text(&release.join("metrics.txt"));
        let mut missing: BTreeSet<&str> = released.lines().collect();
        until("all released metrics", || {
            for address in &metrics {
                let mut stream = TcpStream::connect(address).ok()?;
                write!(stream, "GET /metrics HTTP/1.1\r\nHost: {address}\r\n\r\n").ok()?;
                let mut page = String::new();
                stream.read_to_string(&mut page).ok()?;
                let present = series(&page);
                missing.retain(|series| !present.contains(*series));
            }
            missing.is_empty().then_some(())
        });
    }
}
