//! The data that the service stored with each release opens with this build, without a flag.

use cmsl_harness::{Hosts, free_addresses, until};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

const SERVICE: &str = env!("CARGO_BIN_EXE_released-service");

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
    Command::new(SERVICE)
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

/// Prepares three hosts with a copy of stored data.
fn hosts_with_copy_of(data: &Path) -> Hosts {
    let hosts = Hosts::new(3);
    copy(data, hosts.folder.path());
    hosts
}

fn address(hosts: &Hosts, host: usize) -> String {
    hosts.addresses[host].to_string()
}

/// Starts three instances of the service, each with an embedded host.
fn start_embedded(hosts: &mut Hosts) {
    for host in 0..3 {
        let words = [Hosts::name(host), address(hosts, host), hosts.peers()];
        hosts.spawn(
            host,
            service().arg("host").args(words).arg(hosts.data(host)),
        );
    }
}

/// Starts the only host of a restored cluster.
fn start_restored(hosts: &mut Hosts) {
    let words = ["kernel", "run", "--listen", &address(hosts, 0), "--data"];
    hosts.spawn(0, service().args(words).arg(hosts.data(0)));
}

/// Restores a backup to the first of three hosts, and starts that host.
fn restored(backup: &Path) -> Hosts {
    let mut hosts = Hosts::new(3);
    let mut restore = service();
    restore.args(["kernel", "restore"]).arg(backup);
    restore.args(["--name", "host1", "--listen", &address(&hosts, 0), "--data"]);
    output(restore.arg(hosts.data(0)));
    start_restored(&mut hosts);
    hosts
}

fn client(hosts: &Hosts, word: &str) -> String {
    output(service().arg(word).env("CMSL_CLUSTER", address(hosts, 0)))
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
        let mut hosts = hosts_with_copy_of(&release.join("stopped"));
        start_embedded(&mut hosts);
        assert_eq!(client(&hosts, "read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn killed_servers_of_both_protocols_finish_their_interrupted_methods() {
    for release in releases() {
        for name in ["killed", "never-stopped"] {
            let mut hosts = hosts_with_copy_of(&release.join(name));
            start_embedded(&mut hosts);
            let expected = text(&release.join(format!("{name}.txt")));
            assert_eq!(client(&hosts, "read"), expected, "{name}");
            assert!(hosts.logs().contains("assuming that the source code"));
            // The old and the new calls are both there after another crash.
            hosts.kill_all();
            start_embedded(&mut hosts);
            let again = client(&hosts, "read");
            assert!(again.ends_with("logical 891 109\n"), "{again}");
            assert!(again.contains("executive 891 109\n"), "{again}");
        }
    }
}

#[test]
fn an_encrypted_cluster_admits_the_key_file_of_its_client() {
    for release in releases() {
        let mut hosts = hosts_with_copy_of(&release.join("encrypted"));
        for host in 0..3 {
            let data = hosts.data(host);
            hosts.spawn(host, service().args(["kernel", "run", "--data"]).arg(data));
        }
        let key = release.join("reader.key");
        let read = output(service().arg("read").env("CMSL_CLUSTER", key));
        assert_eq!(read, text(&release.join("encrypted.txt")));
    }
}

#[test]
fn a_backup_is_restored_whole() {
    for release in releases() {
        let hosts = restored(&release.join("whole.backup"));
        assert_eq!(client(&hosts, "read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn a_cluster_that_a_wrong_clock_had_locked_admits_clients() {
    for release in releases() {
        let mut hosts = hosts_with_copy_of(&release.join("locked-out"));
        start_restored(&mut hosts);
        assert_eq!(client(&hosts, "read"), text(&release.join("stopped.txt")));
    }
}

#[test]
fn a_backup_of_such_a_cluster_admits_clients_too() {
    for release in releases() {
        let mut hosts = restored(&release.join("locked-out.backup"));
        // The backup lacks the logical servers, and creating them takes three hosts.
        for host in [1, 2] {
            let mut invite = service();
            invite.args(["kernel", "invite", &Hosts::name(host), "--data"]);
            let file = hosts.folder.path().join(format!("join{host}"));
            fs::write(&file, output(invite.arg(hosts.data(0)))).expect("the folder is writable");
            let mut join = service();
            join.args(["kernel", "join"]).arg(file);
            join.args(["--listen", &address(&hosts, host), "--data"]);
            hosts.spawn(host, join.arg(hosts.data(host)));
        }
        let executive = |text: String| -> Vec<String> {
            let lines = text.lines().filter(|line| line.starts_with("executive"));
            lines.map(str::to_owned).collect()
        };
        let expected = executive(text(&release.join("stopped.txt")));
        assert_eq!(executive(client(&hosts, "read")), expected);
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
        let mut hosts = hosts_with_copy_of(&release.join("stopped"));
        let metrics = free_addresses(3);
        for (host, address) in metrics.iter().enumerate() {
            let mut kernel = hosts.command(host, Path::new(SERVICE));
            hosts.spawn(host, kernel.args(["--metrics", &address.to_string()]));
        }
        client(&hosts, "write");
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
