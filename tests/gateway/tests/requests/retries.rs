//! Idempotency keys, and the window in which a server remembers them.

use crate::client::Response;
use crate::hosts::{ZOO, Zoo, assert_refused};
use cmsl_harness::{Signal, until};
use serde_json::json;

const DEPOSIT: &str = "POST /farm::account/main/deposit";

#[test]
fn repetition_gets_the_first_answer_at_any_host() {
    let mut zoo = Zoo::start();
    let deposit = |host, amount: i32| zoo.at(host, DEPOSIT).json(json!({"amount": amount}));
    deposit(0, 5)
        .send()
        .says(400, "key_required", "Idempotency-Key");
    deposit(0, 5)
        .key("k".repeat(256))
        .send()
        .says(400, "key_required", "255");
    assert_eq!(deposit(0, 5).key("one").repeat().result(), "5");
    let overtaking = [0, 1, 2].map(|host| deposit(host, 1).key("two").start());
    assert_eq!(overtaking.map(|it| Response::read(it).result()), ["6"; 3]);
    assert_eq!(
        deposit(1, 0)
            .json(r#" { "amount" : "5" } "#)
            .key("\"one\"")
            .send()
            .result(),
        "5"
    );
    deposit(2, 7).key("one").send().problem(422, "key_reused");
    let other = zoo.operate("token other --allow *");
    assert_eq!(deposit(0, 5).token(&other).key("one").send().result(), "11");
    for amounts in [r#"{"a": 1, "b": 2}"#, r#"{"b": 2, "a": 1}"#] {
        let all = zoo.post(
            "farm::account/main/deposit_all",
            format!("{{\"amounts\": {amounts}}}"),
        );
        assert_eq!(all.key("map").send().result(), "14");
    }

    let withdrawal = zoo.post("farm::account/main/withdraw", json!({"amount": 20}));
    let refusal = withdrawal
        .clone()
        .key("three")
        .send()
        .problem(422, "overdrawn");
    assert_eq!(
        (&refusal["detail"], &refusal["exception"]),
        (&json!("the balance is too low"), &json!({"missing": "6"}))
    );
    assert_eq!(deposit(0, 10).key("four").send().result(), "24");
    zoo.hosts.kill_all();
    (0..3).for_each(|host| zoo.start_host(host, ZOO));
    assert_eq!(withdrawal.clone().key("three").repeat().json(), refusal);
    assert_eq!(withdrawal.key("five").repeat().result(), json!(null));
    assert_eq!(zoo.get("farm::account/main/balance").send().result(), "4");
}

#[test]
fn repetition_gets_the_first_answer_after_its_blob_was_replaced_or_removed() {
    let zoo = Zoo::start();
    let put = |text: &str| {
        zoo.at(0, "PUT /blobs/files/a")
            .body(text.as_bytes().to_vec())
            .repeat()
            .status
    };
    let deposit = |name| {
        let of = json!({"of": {"store": "files", "name": name}});
        zoo.post("farm::account/main/deposit_size", of)
    };
    assert_eq!(put("one"), 204);
    assert_eq!(deposit("a").key(1).repeat().result(), "3");
    assert_eq!(put("another"), 204);
    assert_eq!(deposit("a").key(1).repeat().result(), "3");
    assert_eq!(zoo.at(0, "DELETE /blobs/files/a").repeat().status, 204);
    assert_eq!(deposit("a").key(1).repeat().result(), "3");
    deposit("b").key(1).repeat().problem(422, "key_reused");
    (deposit("a").key(2).repeat()).says(400, "bad_arguments", "has no blob");
    assert_eq!(put("new"), 204);
    assert_eq!(deposit("a").key(2).repeat().result(), "6");
}

#[test]
fn register_takes_no_key() {
    let zoo = Zoo::start();
    let set = |value| zoo.post("panel/main/set_title", json!({"value": value}));
    for (request, title) in [
        (set("a"), "a"),
        (set("b").key(1), "b"),
        (set("c").key(1), "c"),
    ] {
        assert_eq!(request.repeat().result(), json!(null));
        assert_eq!(zoo.get("panel/main/title").repeat().result(), title);
    }
    assert_refused(
        zoo.try_operate("request-ids panel 5"),
        "stores no request ids",
    );
    let document = zoo.get("openapi.json").send().result();
    for operation in [
        "/panel/{server}/set_title post",
        "/blobs/{store}/{name} put",
    ] {
        let (path, verb) = operation.split_once(' ').unwrap();
        assert!(
            document["paths"][path][verb]["description"]
                .as_str()
                .unwrap()
                .contains("may run twice")
        );
    }
}

#[test]
#[ignore = "waits for a timeout"]
fn without_a_majority_only_a_caller_that_accepts_old_state_can_read() {
    let mut zoo = Zoo::start();
    let read = zoo.get("farm::account/nearby/balance");
    for amount in 1..=20 {
        zoo.at(1, "POST /farm::account/nearby/deposit")
            .json(json!({"amount": 1}))
            .key(amount)
            .repeat()
            .result();
        assert_eq!(read.repeat().result(), amount.to_string());
    }
    let stale = read.clone().header("Prefer", "respond-async, reads=any");
    (0..6).for_each(|_| assert_eq!(stale.repeat().result(), "20"));
    zoo.hosts.stop(&[1, 2], Signal::KILL);
    let (read, write) = (
        read.start(),
        zoo.at(0, DEPOSIT).json(json!({"amount": 1})).key("unknown"),
    );
    assert_eq!(stale.repeat().result(), "20");
    zoo.get("ready").send().problem(503, "unavailable");
    assert!([503, 504].contains(&write.send().status));
    Response::read(read).problem(503, "unavailable");
    zoo.start_host(1, ZOO);
    assert_eq!(write.repeat().result(), "1");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn budget_sets_the_window_at_every_replica() {
    let mut zoo = Zoo::start();
    assert_eq!(
        zoo.operate("request-ids farm::inbox 1"),
        "farm::inbox \"main\" keeps 1 MiB of request ids"
    );
    assert_refused(
        zoo.try_operate("request-ids farm::inbox 0"),
        "from 1 to 1024",
    );
    zoo.operate("request-ids files 2");
    let put = zoo.post(
        "farm::inbox/main/put",
        json!({"message": "m".repeat(100_000)}),
    );
    // Each pair of calls stores a reply of 100 kB.
    for key in 0..12 {
        put.clone().key(format!("put {key}")).repeat().result();
        zoo.post("farm::inbox/main/next", "")
            .key(key)
            .repeat()
            .result();
    }
    zoo.hosts.wait_for_log("forgets request ids after");
    assert!(
        zoo.metrics_of(0)
            .contains("cmsl_request_id_window_seconds{")
    );
    let status = zoo.operate("status");
    assert!(
        status.contains(", in 0 of 1 MiB, remembered for"),
        "{status}"
    );
    zoo.operate("compact");
    zoo.hosts.kill(1);
    zoo.start_host(1, ZOO);
    until("equal replicas", || {
        let status = zoo.status_of("farm::inbox");
        let replicas = status["replicas"].as_array()?;
        let is_equal = |it: &&serde_json::Value| {
            it["state_hash"] == replicas[0]["state_hash"]
                && it["request_ids"]["budget_bytes"] == 1 << 20
        };
        (replicas[0]["state_hash"].is_string() && replicas.iter().filter(is_equal).count() == 3)
            .then_some(())
    });
    let next = |key| {
        zoo.post("farm::inbox/main/next", "")
            .key(key)
            .header("Prefer", "wait=0")
            .send()
            .status
    };
    assert_eq!([next(11), next(0)], [200, 429]);
}
