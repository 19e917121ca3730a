//! Methods with `when` as long polls.

use crate::client::{Request, Response};
use crate::hosts::Zoo;
use cmsl_harness::Signal;
use serde_json::json;

fn next(zoo: &Zoo, host: usize, key: impl ToString) -> Request {
    zoo.at(host, "POST /farm::inbox/main/next")
        .key(key)
        .header("Prefer", "wait=300")
}

fn put(zoo: &Zoo, message: &str) {
    zoo.post("farm::inbox/main/put", json!({"message": message}))
        .key(message)
        .repeat()
        .result();
}

#[test]
fn wait_that_ends_leaves_the_key_unused() {
    let zoo = Zoo::start();
    (zoo.get("farm::inbox/main/next").send()).says(405, "method_not_allowed", "`when`");
    (zoo.get("farm::inbox/main/next/").send()).says(404, "not_found", "remove the `/`");
    for (prefer, seconds) in [("wait=0", 0), ("WAIT=\"1\"", 1), ("wait=0s", 0)] {
        next(&zoo, 0, "k").header("Prefer", prefer).send().says(
            429,
            "not_ready",
            &format!("did not hold within {seconds} s"),
        );
        zoo.await_waiting_calls(0);
    }
    let waiting = next(&zoo, 1, "k").start();
    zoo.await_waiting_calls(1);
    put(&zoo, "first");
    assert_eq!(Response::read(waiting).result(), "first");
    assert_eq!(next(&zoo, 2, "k").send().result(), "first");

    let closed = next(&zoo, 0, "closed").start();
    zoo.await_waiting_calls(1);
    drop(closed);
    zoo.await_waiting_calls(0);
    put(&zoo, "second");
    assert_eq!(next(&zoo, 0, "other").send().result(), "second");
}

#[test]
fn repetition_keeps_its_place_when_its_host_fails_and_a_stopping_host_answers() {
    let mut zoo = Zoo::start();
    let _lost = next(&zoo, 2, "early").start();
    zoo.await_waiting_calls(1);
    let late = next(&zoo, 0, "late").start();
    zoo.await_waiting_calls(2);
    zoo.hosts.kill(2);
    let early = next(&zoo, 1, "early").start();
    put(&zoo, "first");
    put(&zoo, "second");
    assert_eq!(
        [early, late].map(|it| Response::read(it).result()),
        ["first", "second"]
    );

    zoo.start_host(2, crate::hosts::ZOO);
    let stopped = next(&zoo, 1, "stopped").start();
    zoo.await_waiting_calls(1);
    zoo.hosts.stop(&[1], Signal::TERM);
    Response::read(stopped).says(504, "outcome_unknown", "stopping");
    put(&zoo, "third");
    assert_eq!(next(&zoo, 0, "another").send().result(), "third");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn waiting_calls_do_not_count_as_running() {
    let zoo = Zoo::start();
    let mut waiting = Vec::new();
    for batch in 1..=6 {
        waiting.extend((0..50).map(|it| next(&zoo, 0, format!("{batch} {it}")).start()));
        zoo.await_waiting_calls(batch * 50);
    }
    put(&zoo, "one");
    zoo.await_waiting_calls(299);
    drop(waiting);
    zoo.await_waiting_calls(0);
}

#[test]
#[ignore = "takes long"]
fn full_queue_leaves_the_key_unused_unless_the_call_was_nested() {
    let zoo = Zoo::with([crate::hosts::ZOO; 3], "courier");
    put(&zoo, "first");
    let put_alone = |key: usize| {
        zoo.at(key % 3, "POST /farm::inbox/main/put_alone")
            .json(json!({"message": "m".repeat(1_000_000)}))
            .key(key)
            .header("Prefer", "wait=300")
    };
    let waiting = Vec::from_iter((0..67).map(|key| put_alone(key).start()));
    zoo.await_waiting_calls(67);
    put_alone(67).send().says(429, "busy", "can wait");
    // The outer method has run, so its exception is final.
    let nested = zoo.post(
        "courier/main/deliver",
        json!({"message": "m".repeat(1_000_000)}),
    );
    nested
        .key("outer")
        .send()
        .problem(422, "resource_exhausted");
    drop(waiting);
    zoo.await_waiting_calls(0);
    assert_eq!(next(&zoo, 0, "next").repeat().result(), "first");
    assert_eq!(put_alone(67).repeat().result(), json!(null));
}

#[test]
fn call_stops_waiting_when_its_token_loses_the_right() {
    let zoo = Zoo::start();
    let _other = next(&zoo, 1, "other").start();
    for (name, changes, status) in [
        ("a", &["remove a"][..], 401),
        ("b", &["token b", "token b --retire"], 401),
        ("c", &["token c --allow echo/*"], 403),
        ("d", &["token d --allow * --read-only"], 403),
    ] {
        let token = zoo.operate(&format!("token {name} --allow farm::inbox/*"));
        let waiting = next(&zoo, 1, "k").token(&token).start();
        zoo.await_waiting_calls(2);
        changes.iter().for_each(|words| drop(zoo.operate(words)));
        assert_eq!(Response::read(waiting).status, status, "{changes:?}");
        zoo.await_waiting_calls(1);
    }
}
