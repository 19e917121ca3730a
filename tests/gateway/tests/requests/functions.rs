//! Calls of atomic functions.

use crate::client::Response;
use crate::hosts::{ZOO, Zoo};
use cmsl_harness::until;
use serde_json::{Value, json};

fn transfer(from: &str, to: &str, amount: i32) -> Value {
    json!({"from": {"name": "all", "key": from}, "to": {"name": to}, "amount": amount})
}

#[test]
fn function_takes_effect_once_or_not_at_all() {
    let zoo = Zoo::with([ZOO; 3], "wallets");
    let deposit = zoo.post("farm::wallet/all/ann/deposit", json!({"amount": 10}));
    assert_eq!(deposit.key("first").repeat().result(), "10");
    let call = |host, amount| {
        zoo.at(host, "POST /farm::transfer")
            .json(transfer("ann", "main", amount))
    };
    let balances = || {
        ["all/ann", "main"].map(|it| {
            zoo.get(&format!("farm::wallet/{it}/balance"))
                .send()
                .result()
        })
    };

    let overtaking = [0, 1, 2].map(|host| call(host, 3).key("one").start());
    assert_eq!(overtaking.map(|it| Response::read(it).result()), ["3"; 3]);
    call(1, 4).key("one").send().problem(422, "key_reused");
    call(1, 4).send().problem(400, "key_required");
    let refusal = call(0, 8).key("two").send().problem(422, "overdrawn");
    assert_eq!(refusal["exception"], json!({"missing": "1"}));
    call(0, 0)
        .key("three")
        .send()
        .problem(422, "precondition_failed");
    assert_eq!(balances(), ["7", "3"]);

    // The exception stays with its key, although the transfer would succeed now.
    let deposit = zoo.post("farm::wallet/all/ann/deposit", json!({"amount": 1}));
    assert_eq!(deposit.key("second").send().result(), "8");
    assert_eq!(call(2, 8).key("two").send().json(), refusal);
    assert_eq!(call(2, 8).key("four").send().result(), "11");
    assert_eq!(balances(), ["0", "11"]);
    let back = json!({"from": {"name": "main"}, "to": {"name": "all", "key": "ann"}});
    assert_eq!(
        zoo.post("farm::transfer", back).key("five").send().result(),
        "1"
    );
    assert_eq!(zoo.get("farm::transfer").send().status, 405);
    let document = zoo.get("openapi.json").send().result();
    assert!(document["paths"]["/farm::transfer"]["post"]["requestBody"].is_object());
}

#[test]
fn token_must_name_the_function() {
    let zoo = Zoo::with([ZOO; 3], "wallets");
    let call = zoo
        .post("farm::transfer", transfer("ann", "main", 1))
        .key("key");
    for (name, rights, status) in [
        ("a", "/farm::transfer", 422),
        ("b", "farm::wallet/*", 403),
        ("c", "*/all/*", 403),
        ("d", "/farm::transfer --read-only", 403),
    ] {
        let token = zoo.operate(&format!("token {name} --allow {rights}"));
        let known = || Some(call.clone().token(&token).send().status).filter(|it| *it != 401);
        assert_eq!(until("the token", known), status, "{rights}");
        if name == "a" {
            assert_eq!(
                zoo.get("farm::wallet/main/balance")
                    .token(&token)
                    .send()
                    .status,
                403
            );
        }
    }
    assert_eq!(call.without("Authorization").send().status, 401);
}

#[test]
fn repetition_gets_its_result_after_the_deletion_of_an_argument() {
    let zoo = Zoo::with([ZOO; 3], "wallets");
    let deposit = zoo.post("farm::wallet/all/ann/deposit", json!({"amount": 10}));
    assert_eq!(deposit.key("first").repeat().result(), "10");
    let call = |amount| zoo.post("farm::transfer", transfer("ann", "spare", amount));
    assert_eq!(call(3).key("one").repeat().result(), "3");
    zoo.operate("delete spare --yes");
    until("the host to know of the deletion", || {
        (zoo.get("farm::wallet/spare/balance").send().status == 404).then_some(())
    });
    assert_eq!(call(3).key("one").send().result(), "3");
    call(4).key("one").send().problem(422, "key_reused");
    call(3).key("two").send().problem(400, "bad_arguments");
}

#[test]
fn repetition_finds_its_result_after_the_home_has_moved_to_another_parameter() {
    let mut zoo = Zoo::with([ZOO; 3], "wallets");
    let deposit = zoo.post("farm::wallet/all/ann/deposit", json!({"amount": 10}));
    assert_eq!(deposit.key("first").repeat().result(), "10");
    let call = |zoo: &Zoo, key| {
        zoo.post("farm::transfer", transfer("ann", "main", 3))
            .key(key)
    };
    assert_eq!(call(&zoo, "one").repeat().result(), "3");
    for host in 0..3 {
        zoo.hosts.kill(host);
        zoo.start_host(host, env!("CARGO_BIN_EXE_later-zoo"));
        assert_eq!(call(&zoo, "one").repeat().result(), "3");
    }
    assert_eq!(call(&zoo, "two").repeat().result(), "6");
}
