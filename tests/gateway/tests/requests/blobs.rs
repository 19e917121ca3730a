//! The routes under `/blobs`.

use crate::client::Response;
use crate::hosts::Zoo;
use serde_json::json;
use std::io::{Read as _, Write as _};
use std::net::Shutdown;

fn content(bytes: u32) -> Vec<u8> {
    (0..bytes)
        .map(|it| (it.wrapping_mul(2_654_435_761) >> 24) as u8)
        .collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn blob_is_read_whole_or_in_ranges_after_a_host_has_failed() {
    let mut zoo = Zoo::start();
    let (bytes, size) = (content(9_000_001), 9_000_001);
    assert_eq!(
        zoo.at(1, "PUT /blobs/files/a/%C3%BC.html")
            .body(bytes.clone())
            .repeat()
            .status,
        204
    );
    zoo.hosts.kill(1);
    let get = zoo.get("blobs/files/a/%C3%BC.html");
    let whole = get.repeat();
    assert!(whole.body == bytes);
    assert_eq!(
        whole.header("content-type"),
        Some("application/octet-stream")
    );
    for (range, first, last) in [
        ("0-0", 0, 0),
        ("4194000-8400000", 4_194_000, 8_400_000),
        ("-3", size - 3, size - 1),
        ("8999999-99999999999999999999999", size - 2, size - 1),
    ] {
        let part = get
            .clone()
            .header("Range", format!("bytes={range}"))
            .repeat();
        assert_eq!(
            (part.status, part.header("content-range")),
            (206, Some(&*format!("bytes {first}-{last}/{size}")))
        );
        assert!(part.body == bytes[first..=last]);
    }
    let beyond = get.header("Range", "bytes=9000001-").send();
    beyond.problem(416, "range_not_satisfiable");
    assert_eq!(beyond.header("content-range"), Some("bytes */9000001"));
    let head = zoo
        .at(0, "HEAD /blobs/files/a/%C3%BC.html")
        .header("Range", "bytes=0-1")
        .send();
    assert_eq!(
        (head.status, head.header("content-length"), head.body.len()),
        (200, Some("9000001"), 0)
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn incomplete_upload_leaves_the_old_blob() {
    let zoo = Zoo::start();
    let put = zoo.at(0, "PUT /blobs/files/b");
    assert_eq!(put.clone().body("old").repeat().status, 204);
    for (name, value) in [
        ("Content-Range", "bytes 1-3/4"),
        ("If-Unmodified-Since", "Thu, 31 Jan 2030 08:30:00 GMT"),
    ] {
        for write in [put.clone().body("new"), zoo.at(0, "DELETE /blobs/files/b")] {
            write
                .header(name, value)
                .send()
                .says(400, "bad_request", &name.to_lowercase());
        }
    }
    zoo.get("blobs/files/")
        .repeat()
        .says(404, "not_found", "/blobs/STORE/NAME");
    let broken = put
        .clone()
        .body(content(5 << 20))
        .header("Content-Length", 6 << 20)
        .start();
    assert_eq!(zoo.get("blobs/files/b").send().body, b"old");
    broken.shutdown(Shutdown::Write).unwrap();
    Response::read(broken).says(400, "bad_request", "incomplete");
    put.clone()
        .header("Content-Length", 21 << 20)
        .send()
        .says(413, "too_large", "20 MiB");
    let mut endless = put.clone().header("Transfer-Encoding", "chunked").start();
    let chunk = [b"100000\r\n", &[7; 1 << 20][..], b"\r\n"].concat();
    (0..21).for_each(|_| endless.write_all(&chunk).unwrap());
    Response::read(endless).says(413, "too_large", "20 MiB");
    assert_eq!(zoo.get("blobs/files/b").send().body, b"old");

    let blob = json!({"store": "files", "name": "b"});
    assert_eq!(
        zoo.post("echo/main/of_blob", json!({"value": blob}))
            .send()
            .result(),
        blob
    );
    assert_eq!(
        zoo.post("echo/main/size_of", json!({"value": blob}))
            .key(1)
            .send()
            .result(),
        "3"
    );
    assert_eq!(put.body("").send().status, 204);
    assert_eq!(
        zoo.get("blobs/files/b").send().header("content-length"),
        Some("0")
    );
    assert_eq!(
        [0, 1].map(|host| zoo.at(host, "DELETE /blobs/files/b").send().status),
        [204, 404]
    );
    zoo.get("blobs/files/b").repeat().problem(404, "not_found");
    zoo.at(0, "PUT /blobs/private/b")
        .repeat()
        .says(404, "not_found", "exposed");
    zoo.get(&format!("blobs/files/{}", "n".repeat(1025)))
        .send()
        .says(400, "bad_request", "1024");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn reader_sees_one_whole_version_while_the_blob_is_replaced() {
    let zoo = Zoo::start();
    let put = |version: u8| {
        assert_eq!(
            zoo.at(1, "PUT /blobs/files/c")
                .body(vec![version; 1000 + usize::from(version)])
                .repeat()
                .status,
            204
        )
    };
    put(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (1..40).for_each(put));
        while !writer.is_finished() {
            let read = zoo.get("blobs/files/c").send();
            assert_eq!(read.status, 200);
            assert!(read.body == vec![read.body[0]; 1000 + usize::from(read.body[0])]);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn slow_transfers_delay_only_other_transfers() {
    let zoo = Zoo::start();
    let put = zoo.at(0, "PUT /blobs/files/a");
    assert_eq!(put.clone().body("a").repeat().status, 204);
    let stalled = put
        .header("Content-Length", 1)
        .header("Expect", "100-continue");
    let mut transfers = [(); 16].map(|()| stalled.start());
    for transfer in &mut transfers {
        // The gateway asks for the body once the transfer has begun.
        transfer.read_exact(&mut [0]).unwrap();
    }
    let blob = json!({"store": "files", "name": "a"});
    let call = zoo.post("echo/main/of_blob", json!({"value": blob}));
    assert_eq!(call.send().result(), blob);
    assert_eq!(zoo.at(0, "HEAD /blobs/files/a").send().status, 200);
    assert_eq!(zoo.at(0, "GET /blobs/files/a").send().status, 200);
    assert_eq!(zoo.at(0, "DELETE /blobs/files/a").send().status, 204);
    assert_eq!(zoo.at(0, "GET /blobs/files/a").send().status, 404);
}
