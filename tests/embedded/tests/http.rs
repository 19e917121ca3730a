//! Tests the web server from the outside: as a process, over HTTP, with the hosts that it starts.
#![expect(clippy::unwrap_used, reason = "it is a test")]

use cmsl_harness::{Process, Signal};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The web server process. Dropping it sends SIGKILL, and its hosts then exit too.
struct Web {
    child: Process,
    address: String,
}

impl Web {
    fn start() -> Self {
        let mut child = Process::spawn(
            Command::new(env!("CARGO_BIN_EXE_embedded"))
                .arg("127.0.0.1:0")
                .env_remove("CMSL_CLUSTER")
                .stdout(Stdio::piped()),
        );
        let line = child.read_line();
        let address = line.trim().strip_prefix("listening on ").unwrap();
        Self {
            address: address.to_owned(),
            child,
        }
    }

    /// Sends a request and returns the status and body of the response.
    fn ask(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let length = body.len();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, body.to_owned())
    }

    /// Returns the pid of a host: the child of the web server that has `name` on its command line.
    fn host(&self, name: &str) -> String {
        let parent = format!("PPid:\t{}", self.child.id());
        let is_host = |process: &PathBuf| {
            let read = |file: &str| std::fs::read_to_string(process.join(file)).unwrap_or_default();
            read("status").lines().any(|line| line == parent)
                && read("cmdline").split('\0').any(|word| word == name)
        };
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let mut processes = processes.map(|entry| entry.path());
        let host = processes.find(is_host).unwrap();
        host.file_name().unwrap().to_string_lossy().into_owned()
    }
}

/// Sends a signal with the shell's built-in `kill`, and returns whether that succeeded.
fn kill(signal: &str, process: &str) -> bool {
    let mut shell = Command::new("sh");
    shell.args(["-c", "kill \"$0\" \"$1\" 2> /dev/null", signal, process]);
    shell.status().unwrap().success()
}

#[test]
fn the_state_of_the_web_server_is_in_the_server_class() {
    let web = Web::start();
    assert_eq!(web.ask("GET", "/apples", "").0, 404);
    assert_eq!(web.ask("POST", "/pears", "-2"), (200, "-2".to_owned()));
    assert_eq!(web.ask("POST", "/apples", "3"), (200, "3".to_owned()));
    assert_eq!(web.ask("POST", "/apples", " 4\n"), (200, "7".to_owned()));
    let known = "7 after 2 changes".to_owned();
    assert_eq!(web.ask("GET", "/apples", ""), (200, known));
    let all = "apples 7\npears -2\n".to_owned();
    assert_eq!(web.ask("GET", "/", ""), (200, all));
    assert_eq!(web.ask("POST", "/apples", "many").0, 400);
    assert_eq!(web.ask("DELETE", "/apples", "").0, 405);
}

#[test]
fn exception_reports_class_and_position_and_changes_nothing() {
    let web = Web::start();
    let most = i64::MAX.to_string();
    assert_eq!(web.ask("POST", "/apples", &most), (200, most.clone()));
    let (status, why) = web.ask("POST", "/apples", "1");
    assert_eq!(status, 409);
    assert!(why.starts_with("arithmetic_error: "), "{why}");
    assert!(why.contains("src/store.cmsl:26:"), "{why}");
    assert_eq!(web.ask("PUT", "/apples", ""), (200, String::new()));
    let (status, why) = web.ask("POST", "/apples", "-1");
    assert_eq!(status, 409);
    assert!(why.starts_with("frozen: nobody may change apples"), "{why}");
    let known = format!("{most} after 1 changes");
    assert_eq!(web.ask("GET", "/apples", ""), (200, known));
}

/// Kills each host in turn, so that the store's leader is among the victims.
#[test]
fn nothing_is_lost_and_nothing_counted_twice_when_a_host_dies() {
    const CLIENTS: usize = 8;
    const BEFORE: usize = 80;
    const AFTER: usize = 240;
    for host in ["host1", "host2", "host3"] {
        let web = Web::start();
        let (answered, enough) = (AtomicUsize::new(0), AtomicUsize::new(usize::MAX));
        let victim = web.host(host);
        std::thread::scope(|scope| {
            for _ in 0..CLIENTS {
                scope.spawn(|| {
                    while answered.load(Ordering::SeqCst) < enough.load(Ordering::SeqCst) {
                        assert_eq!(web.ask("POST", "/n", "1").0, 200);
                        answered.fetch_add(1, Ordering::SeqCst);
                    }
                });
            }
            while answered.load(Ordering::SeqCst) < BEFORE {
                std::thread::yield_now();
            }
            let is_killed = kill("-KILL", &victim);
            enough.store(answered.load(Ordering::SeqCst) + AFTER, Ordering::SeqCst);
            assert!(is_killed);
        });
        let sum = answered.into_inner();
        let known = format!("{sum} after {sum} changes");
        assert_eq!(web.ask("GET", "/n", ""), (200, known), "{host}");
    }
}

#[test]
fn ctrl_c_shuts_down_the_web_server_and_its_hosts_cleanly() {
    let mut web = Web::start();
    let host = web.host("host2");
    let data = std::env::temp_dir();
    let folder = format!("cmsl-{}-", web.child.id());
    let is_there = || {
        let mut entries = std::fs::read_dir(&data).unwrap();
        entries.any(|entry| {
            let name = entry.unwrap().file_name();
            name.to_string_lossy().starts_with(&folder)
        })
    };
    assert!(is_there());
    // Once the server responds, it has also installed its signal handler.
    assert_eq!(web.ask("GET", "/", "").0, 200);
    web.child.signal(Signal::INT);
    let status = web.child.wait_for_exit();
    assert!(status.success(), "{status}");
    assert!(!kill("-0", &host), "the host is still running");
    assert!(!is_there());
}
