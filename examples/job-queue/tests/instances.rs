//! Tests three real processes of the service, started as in the README.
#![expect(clippy::unwrap_used, reason = "it is a test")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

struct Instance(Child);

impl Instance {
    /// Waits until the instance is serving and returns its address.
    fn address(&mut self) -> String {
        let line = BufReader::new(self.0.stdout.as_mut().unwrap())
            .lines()
            .next();
        line.unwrap().unwrap().replace("serving on ", "")
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the status and body of the response. Retries after status 503 or 504, as a client
/// should.
fn post(address: &str, path: &str, key: &str) -> String {
    let ask = |_| {
        let mut stream = TcpStream::connect(address).unwrap();
        let request = format!("POST {path} HTTP/1.0\r\nIdempotency-Key: {key}\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        format!(
            "{} {}",
            &answer[9..12],
            answer.split_once("\r\n\r\n").unwrap().1
        )
    };
    (0..10)
        .map(ask)
        .find(|answer| !matches!(&answer[..3], "503" | "504"))
        .unwrap()
}

#[test]
fn retried_request_runs_once_whichever_instance_dies() {
    let data = tempfile::tempdir().unwrap();
    // Use a dedicated loopback address, so that no other test takes a port while it is unbound.
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.21.1:0").unwrap());
    let at = ports.map(|port| port.local_addr().unwrap().to_string());
    let start = |number: usize| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_job-queue"));
        command
            .env("NAME", format!("h{number}"))
            .env("LISTEN", &at[number]);
        command.env("PEERS", format!("h0={},h1={},h2={}", at[0], at[1], at[2]));
        command
            .env("DATA", data.path().join(number.to_string()))
            .env("SECRET", "0123456789abcdef0123456789abcdef")
            .env("HTTP", "127.0.0.1:0");
        Instance(command.stdout(Stdio::piped()).spawn().unwrap())
    };
    let mut instances = [0, 1, 2].map(start);
    let mut web = instances.each_mut().map(Instance::address);
    for dying in 0..3 {
        let (key, expected) = (format!("job {dying}"), format!("200 {}", dying + 1));
        assert_eq!(post(&web[dying], "/jobs", &key), expected);
        instances[dying].0.kill().unwrap();
        instances[dying].0.wait().unwrap();
        assert_eq!(post(&web[(dying + 1) % 3], "/jobs", &key), expected);
        instances[dying] = start(dying);
        web[dying] = instances[dying].address();
    }
    assert!(post(&web[0], "/workers/w/lease", "a").starts_with("200 {\"id\":1,"));
    assert_eq!(post(&web[1], "/workers/w/complete/1", "b"), "200 null");
    assert_eq!(
        post(&web[2], "/workers/w/complete/1", "c"),
        "404 no_such_job: there is no job 1"
    );

    let terminate = format!("kill {}", instances[0].0.id());
    assert!(
        Command::new("sh")
            .args(["-c", &terminate])
            .status()
            .unwrap()
            .success()
    );
    assert!(instances[0].0.wait().unwrap().success());
}
