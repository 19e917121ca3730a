//! Requests that are too large, too slow or too many.

use crate::client::{Request, Response};
use crate::hosts::Zoo;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

fn kibibytes(zoo: &Zoo, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", zoo.hosts.pid(0))).unwrap();
    let line = status
        .lines()
        .find_map(|it| it.strip_prefix(field))
        .unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn oversized_requests_are_refused_under_a_memory_cap() {
    let zoo = Zoo::start();
    assert!(zoo.get("echo/main/twice").repeat().result().is_array());
    let bytes = Some((kibibytes(&zoo, "VmData:") << 10) + (300 << 20));
    let pid = Pid::from_raw(zoo.hosts.pid(0).cast_signed());
    prlimit(
        pid,
        Resource::Data,
        Rlimit {
            current: bytes,
            maximum: bytes,
        },
    )
    .unwrap();

    let post = |json: String| zoo.post("echo/main/of_containers", json);
    let many = |item: &str, count: usize| vec![item; count].join(",");
    post(String::new())
        .header("Content-Length", 1_u64 << 60)
        .send()
        .says(413, "too_large", "2 MiB");
    post(" ".repeat(3 << 20))
        .send()
        .says(413, "too_large", "2 MiB");
    post("[".repeat(1 << 20))
        .send()
        .says(400, "bad_arguments", "64 levels");
    post(format!("[{}]", many("[[[[[[[[0]]]]]]]]", 110_000)))
        .send()
        .says(400, "bad_arguments", "expected an object");
    post(format!(
        "{{\"value\": {{\"unique\": [{}]}}}}",
        many("0", 300_000)
    ))
    .send()
    .says(413, "too_large", "1 MiB");
    zoo.post(
        "echo/main/of_shapes",
        format!("{{\"value\": [{}]}}", many("{}", 600_000)),
    )
    .send()
    .says(413, "too_large", "1 MiB");
    let long = post(format!("{{\"{}\": 1}}", "n".repeat(1 << 20))).send();
    assert!(long.problem(400, "bad_arguments").to_string().len() < 5000);
    assert_eq!(
        post("{}".into())
            .header("Padding", "p".repeat(20_000))
            .send()
            .status,
        431
    );
    for (name, value) in [
        ("Content-Type", "application/x-www-form-urlencoded"),
        ("Content-Type", "application/json; charset=latin1"),
        ("Content-Encoding", "gzip"),
    ] {
        post("{}".into())
            .header(name, value)
            .send()
            .problem(415, "unsupported_media_type");
    }

    // These bodies never end, and would take 400 MiB.
    let partial = post(" ".repeat((2 << 20) - 1)).header("Content-Length", 2 << 20);
    let streams: Vec<TcpStream> = (0..200).map(|_| partial.start()).collect();
    assert_eq!(
        zoo.post("farm::account/main/deposit", json!({"amount": 1}))
            .key(1)
            .send()
            .result(),
        "1"
    );
    cmsl_harness::until("a refusal", || {
        zoo.metrics_of(0).contains("{status=\"429\"}").then_some(())
    });
    println!(
        "peak resident memory: {} MiB",
        kibibytes(&zoo, "VmHWM:") >> 10
    );
    drop(streams);
    assert!(
        post(format!("{{\"value\": {{}}{}}}", " ".repeat(1 << 20)))
            .repeat()
            .result()
            .is_object()
    );
    assert!(
        zoo.metrics_of(0)
            .contains("cmsl_gateway_responses_total{status=\"413\"} 4")
    );
}

#[test]
#[ignore = "waits for a timeout"]
fn connection_without_a_whole_head_is_closed_but_an_idle_one_stays() {
    let zoo = Zoo::start();
    let mut idle = Request::new(zoo.gateways[0], "HEAD /status")
        .without("Connection")
        .start();
    let silent = [&b""[..], b"GET /ready HTTP/1.1\r\nHost:"].map(|start| {
        let mut stream = TcpStream::connect(zoo.gateways[0]).unwrap();
        stream
            .set_read_timeout(Some(cmsl_harness::TIMEOUT))
            .unwrap();
        stream.write_all(start).unwrap();
        stream
    });
    assert_eq!(silent.map(|mut it| it.read(&mut [0]).unwrap()), [0, 0]);
    idle.write_all(b"GET /ready HTTP/1.1\r\nConnection: close\r\n\r\n")
        .unwrap();
    assert!(Response::read(idle).body.ends_with(b"ready\n"));
}

#[test]
#[ignore = "waits for 30 s"]
fn body_that_stalls_is_refused() {
    let zoo = Zoo::start();
    let stalled = ["POST /echo/main/of_team", "PUT /blobs/files/a"];
    let stalled = stalled.map(|line| {
        zoo.at(0, line)
            .json("{")
            .header("Content-Length", 2)
            .start()
    });
    let keyed = zoo
        .post("farm::account/main/deposit", "{")
        .header("Content-Length", 2)
        .key(1)
        .start();
    // An earlier attempt with the key may have run, so the status must not be final.
    Response::read(keyed).says(503, "unavailable", "30 s");
    for stream in stalled {
        Response::read(stream).says(408, "request_timeout", "30 s");
    }
}
