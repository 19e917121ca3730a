//! Calls of keyed servers.

use crate::client::Response;
use crate::hosts::{ZOO, Zoo};
use cmsl_harness::until;
use serde_json::json;

fn start() -> Zoo {
    Zoo::with([ZOO; 3], "keyed")
}

#[test]
fn path_selects_the_key() {
    let zoo = start();
    let deposit = |key: &str, amount: i32| {
        let path = format!("farm::account/all/{key}/deposit");
        zoo.post(&path, json!({"amount": amount})).key("first")
    };
    let balance = |key: &str| zoo.get(&format!("farm::account/all/{key}/balance"));
    let longest = "k".repeat(1024);
    let keys = ["ann", "Ann", "a%2Fb%20%C3%BC", "a+b", "...", &longest];
    // Each key has its own idempotency keys.
    for (key, amount) in keys.iter().zip(1..) {
        assert_eq!(deposit(key, amount).repeat().result(), amount.to_string());
    }
    for (key, amount) in keys.iter().zip(1..) {
        assert_eq!(deposit(key, amount).send().result(), amount.to_string());
        assert_eq!(balance(key).send().result(), amount.to_string());
    }
    assert_eq!(balance("%61nn").send().result(), "1");
    assert_eq!(balance("a%2Bb").send().result(), "4");
    assert_eq!(balance("nobody").send().result(), "0");
    deposit("ann", 9).send().problem(422, "key_reused");
    until("the count", || {
        zoo.operate("status").find("3 partitions, 6 keys")
    });

    let too_long = balance(&format!("{longest}k")).send();
    too_long.says(400, "bad_request", "1025");
    for key in ["%2E", "%2e%2E"] {
        balance(key).send().says(400, "bad_request", "`..`");
    }
    let lacks_key = zoo.get("farm::account/all/balance").send();
    lacks_key.says(404, "not_found", "is keyed");
    let extra_key = zoo.get("farm::account/main/ann/balance").send();
    extra_key.says(404, "not_found", "has no keys");
}

#[test]
fn reference_is_a_name_and_a_key() {
    let zoo = start();
    let echo = |method: &str, value| {
        let path = format!("echo/main/{method}");
        zoo.post(&path, json!({"value": value})).repeat()
    };
    let (key, all) = (json!({"name": "all", "key": "a/ü"}), json!({"name": "all"}));
    for (method, value) in [("of_server", &key), ("of_keyed", &all)] {
        let result = echo(method, value).result();
        assert_eq!(
            [&result["name"], &result["key"]],
            [&value["name"], &value["key"]]
        );
    }
    let (empty, plain) = (json!({"name": "all", "key": ""}), json!({"name": "main"}));
    let unkeyed = json!({"name": "main", "key": "a"});
    for (method, value) in [
        ("of_server", &all),
        ("of_server", &empty),
        ("of_server", &unkeyed),
        ("of_keyed", &key),
        ("of_keyed", &plain),
    ] {
        let status = echo(method, value).status;
        assert!([400, 422].contains(&status), "{method} {value}: {status}");
    }
}

#[test]
fn token_covers_all_keys_and_calls_wait_at_their_own_key() {
    let zoo = start();
    let token = zoo.operate("token mail --allow farm::inbox/*");
    let call = |path: &str, body| zoo.post(&format!("farm::inbox/all/{path}"), body);
    let [ann, bo] = ["ann/next", "bo/next"].map(|path| {
        let request = call(path, json!({})).token(&token).key("next");
        until("the token", || {
            let probe = call("x/put", json!({"message": ""})).token(&token);
            (probe.key("probe").send().status == 200).then_some(())
        });
        request.start()
    });
    for (key, waiting) in [("bo", bo), ("ann", ann)] {
        let put = call(&format!("{key}/put"), json!({"message": key}));
        assert_eq!(put.key("put").repeat().result(), json!(null));
        assert_eq!(Response::read(waiting).result(), key);
    }
    let other = zoo.get("farm::account/all/ann/balance").token(&token);
    assert_eq!(other.send().status, 403);
    let document = zoo.get("openapi.json").send().result();
    let paths = document["paths"].as_object().unwrap();
    assert!(paths.contains_key("/farm::inbox/{server}/{server_key}/put"));
    assert!(!paths.contains_key("/panel/{server}/{server_key}/title"));
}
