//! The example's web server: slow clients, `HEAD`, and host names.

use crate::harness::{program, turn};
use cmsl_harness::browser::announced;
use cmsl_harness::{Process, until};
use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// The unreplicated program on a silent feed.
struct Server {
    address: String,
    _run: Process,
    _feed: TcpListener,
    _journals: TempDir,
}

impl Server {
    fn start(words: &[&str]) -> Self {
        let (feed, journals) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            TempDir::new().unwrap(),
        );
        let mut command = Command::new(program());
        command.args(["--", "--unreplicated", "--feed"]);
        command.arg(format!("tcp://{}", feed.local_addr().unwrap()));
        command.arg("--journals").arg(journals.path()).args(words);
        let mut run = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()));
        let url = announced(run.stderr.take().unwrap(), "the scope: ");
        let port = url.trim_end_matches('/').rsplit(':').next().unwrap();
        Self {
            address: format!("127.0.0.1:{port}"),
            _run: run,
            _feed: feed,
            _journals: journals,
        }
    }

    fn send(&self, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        // The server may have closed the connection already.
        let _ = stream.write_all(text.as_bytes());
        stream
    }

    /// Returns the whole response, or an empty string if there is none.
    fn ask(&self, head: &str, host: &str) -> String {
        let stream = self.send(&format!("{head} HTTP/1.1\r\nHost: {host}\r\n\r\n"));
        io::read_to_string(stream).unwrap_or_default()
    }

    fn status(&self, path: &str, host: &str) -> String {
        self.ask(&format!("GET {path}"), host)[9..12].to_owned()
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hundreds_of_slow_clients_do_not_keep_another_from_the_page() {
    let (_turn, server) = (turn(), Server::start(&["--http", "0"]));
    // Some clients send nothing, some half a request, and some never read the response.
    let starts = [
        "",
        "GET / HTTP/1.1\r\nX-Slow: ",
        "GET /coast.json HTTP/1.1\r\n\r\n",
    ];
    let mut slow = Vec::new();
    for _ in 0..7 {
        slow.extend((0..90).map(|index| server.send(starts[index % 3])));
        for mut stream in slow.iter().skip(1).step_by(3) {
            let _ = stream.write_all(b"x");
        }
        let page = server.ask("GET /", "localhost");
        assert!(page.contains("</html>"), "{} clients: {page}", slow.len());
    }
    // Only old connections were closed to make room: a recent one can still finish its request.
    let mut newest = &slow[slow.len() - 2];
    newest.write_all(b"\r\n\r\n").unwrap();
    assert!(io::read_to_string(newest).unwrap().contains("</html>"));
}

#[test]
fn head_gives_the_headers_of_get() {
    let (_turn, server) = (turn(), Server::start(&["--http", "0"]));
    for path in ["/", "/coast.json", "/missing"] {
        let whole = server.ask(&format!("GET {path}"), "localhost");
        let (head, _) = whole.split_once("\r\n\r\n").unwrap();
        let found = server.ask(&format!("HEAD {path}"), "localhost");
        assert_eq!(found, format!("{head}\r\n\r\n"));
    }
}

#[test]
fn foreign_host_names_are_refused_on_loopback_or_on_request() {
    let (_turn, near) = (turn(), Server::start(&["--http", "0"]));
    for host in [
        "localhost:80",
        "127.0.0.1:80",
        "[::1]:80",
        "tower",
        "Tower.LOCAL.:80",
    ] {
        assert_eq!(near.status("/", host), "200", "{host}");
    }
    for host in [
        "other.example",
        "localhost.other.example:80",
        "127.0.0.1.other.example",
    ] {
        assert_eq!(near.status("/system.json", host), "403", "{host}");
    }
    until("aircraft.json under any name", || {
        (near.status("/data/aircraft.json", "other.example") == "200").then_some(())
    });

    let open = Server::start(&["--http", "0.0.0.0:0"]);
    assert_eq!(open.status("/", "tower.example"), "200");
    let named = Server::start(&["--http", "0.0.0.0:0", "--http-name", "Tower.example"]);
    assert_eq!(named.status("/", "tower.example:8080"), "200");
    assert_eq!(named.status("/", "other.example"), "403");
}
