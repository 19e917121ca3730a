//! Entity tags, conditional requests and checksums of blobs.

use crate::client::{Request, Response};
use crate::hosts::{ZOO, Zoo};
use cmsl_harness::{Hosts, until};
use serde_json::json;
use std::io::{Read as _, Write as _};

fn put(zoo: &Zoo, body: impl Into<Vec<u8>>) -> Request {
    zoo.at(0, "PUT /blobs/files/a").body(body)
}

fn get(zoo: &Zoo) -> Request {
    zoo.at(1, "GET /blobs/files/a")
}

fn tag(response: &Response) -> String {
    response.header("etag").unwrap().to_owned()
}

/// Changes the first byte in place, as a program can.
fn scribble(zoo: &Zoo, key: &str) {
    let blob = json!({"value": {"store": "files", "name": "a"}});
    zoo.post("echo/main/scribble", blob)
        .key(key)
        .repeat()
        .result();
}

#[test]
fn conditions_follow_every_write() {
    let zoo = Zoo::start();
    put(&zoo, "x")
        .header("If-Match", "*")
        .repeat()
        .problem(412, "condition_failed");
    let create = put(&zoo, "first").header("If-None-Match", "*");
    let first = tag(&create.repeat());
    create.repeat().problem(412, "condition_failed");
    assert_eq!(tag(&get(&zoo).repeat()), first);
    for listed in [first.clone(), format!("\"x\", W/{first}"), "*".to_owned()] {
        let cached = get(&zoo).header("If-None-Match", listed).repeat();
        assert_eq!((cached.status, tag(&cached)), (304, first.clone()));
    }
    let rest = |name| {
        get(&zoo)
            .header("Range", "bytes=3-")
            .header(name, &first)
            .repeat()
    };
    assert_eq!([rest("If-Range").body, rest("If-Match").body], [b"st"; 2]);
    get(&zoo)
        .header("If-Match", format!("W/{first}"))
        .repeat()
        .problem(412, "condition_failed");

    scribble(&zoo, "1");
    let whole = rest("If-Range");
    assert_eq!((whole.status, &*whole.body), (200, &b"!irst"[..]));
    rest("If-Match").problem(412, "condition_failed");
    let delete = zoo.at(2, "DELETE /blobs/files/a");
    delete
        .clone()
        .header("If-Match", &first)
        .repeat()
        .problem(412, "condition_failed");

    // The second writer commits while the first is uploading.
    let mut slow = put(&zoo, "slo")
        .header("Content-Length", 4)
        .header("If-Match", tag(&whole))
        .header("Expect", "100-continue")
        .start();
    slow.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()])
        .unwrap();
    let second = tag(&put(&zoo, "first").header("If-Match", tag(&whole)).repeat());
    slow.write_all(b"w").unwrap();
    Response::read(slow).problem(412, "condition_failed");
    assert_ne!(second, first);
    let delete = delete.header("If-Match", second);
    assert_eq!([delete.repeat().status, delete.repeat().status], [204, 404]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn conditional_download_breaks_off_if_the_blob_changes_in_place() {
    let (zoo, size) = (Zoo::start(), 20 << 20);
    let tag = tag(&put(&zoo, vec![7; size]).repeat());
    let mut downloads = [get(&zoo), get(&zoo).header("If-Match", tag)].map(|it| it.start());
    downloads
        .iter_mut()
        .for_each(|it| _ = it.peek(&mut [0]).unwrap());
    scribble(&zoo, "1");
    assert_eq!(
        downloads.map(|it| Response::read(it).body.len() == size),
        [true, false]
    );
}

#[test]
fn upload_with_a_wrong_checksum_or_an_operation_is_refused() {
    let zoo = Zoo::start();
    // The checksums of `abc`, from the standards of the algorithms.
    for (name, value) in [
        ("Content-MD5", "kAFQmDzST7DWlj99KOF/cg=="),
        (
            "Content-Digest",
            "other=:AA==:, sha-256=:ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=:",
        ),
        (
            "Repr-Digest",
            "sha-512=:3a81oZNherrMQXNJriBBMRLm+k6JqX6iCp7u5ktV05ohkpkqJ0/BqDa6PCOj/uu9RU1EI2Q86A4qmslPpUyknw==:",
        ),
        (
            "Content-Digest",
            "sha256=:ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=:",
        ),
        ("Digest", "SHA=qZk+NkcGgWq6PiVxeFDCbJzQ2J0="),
    ] {
        assert_eq!(put(&zoo, "abc").header(name, value).repeat().status, 204);
        put(&zoo, "abd").header(name, value).repeat().says(
            400,
            "bad_checksum",
            &name.to_lowercase(),
        );
    }
    put(&zoo, "abd")
        .header("Content-MD5", "900150983cd24fb0d6963f7d28e17f72")
        .repeat()
        .says(400, "bad_checksum", "Base64");
    for value in ["sha256:ba7816bf", "ba7816bf", "kAFQmDzST7DWlj99KOF/cg=="] {
        put(&zoo, "abd")
            .header("Content-Digest", value)
            .repeat()
            .says(400, "bad_checksum", "the form");
    }
    zoo.at(0, "PUT /blobs/files/a?x&op=append")
        .body("d")
        .send()
        .says(400, "bad_request", "?op=");
    assert_eq!(zoo.get("blobs/files/a?top=1").repeat().body, b"abc");
}

#[test]
fn blobs_get_their_tags_with_cluster_version_4() {
    let mut hosts = Hosts::new(3);
    hosts.set_variable("CMSL_FINALIZE_SECONDS", "never");
    let zoo = Zoo::on(hosts, [ZOO; 3], "blobs");
    assert_eq!(put(&zoo, "old").repeat().header("etag"), None);
    put(&zoo, "new")
        .header("If-Match", "*")
        .repeat()
        .says(400, "bad_request", "version 4");
    assert_eq!(get(&zoo).header("If-Match", "*").repeat().body, b"old");
    zoo.operate("finalize");
    let old = until("a tag", || {
        Some(zoo.get("blobs/files/a").repeat().header("etag")?.to_owned())
    });
    assert_ne!(
        tag(&put(&zoo, "new").header("If-Match", &old).repeat()),
        old
    );
}
