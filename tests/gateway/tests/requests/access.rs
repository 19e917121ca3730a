//! Tokens, their rights, and CORS.

use crate::hosts::{ZOO, Zoo, assert_refused};
use serde_json::json;

const BALANCE: &str = "farm::account/main/balance";

#[test]
fn only_anonymous_methods_and_static_pages_need_no_token() {
    let zoo = Zoo::start();
    let without = |path: &str| zoo.get(path).without("Authorization").repeat();
    for path in [
        BALANCE,
        "no/such/method",
        "blobs/files/a",
        "openapi.json",
        "status.json",
    ] {
        let response = without(path);
        response.says(401, "unauthorized", "Authorization: Bearer");
        assert_eq!(response.header("www-authenticate"), Some("Bearer"));
        zoo.get(path)
            .token("wrong")
            .repeat()
            .says(401, "unauthorized", "unknown");
    }
    assert_eq!(without("panel/main/title").result(), "");
    let login = |path| {
        zoo.get(path)
            .header("Authorization", "Basic dXNlcjpwYXNz")
            .repeat()
    };
    assert_eq!(login("panel/main/title").result(), "");
    login(BALANCE).says(401, "unauthorized", "Authorization: Bearer");
    assert_eq!(
        zoo.get("")
            .header("User-Agent", "GoogleHC/1.0")
            .repeat()
            .body,
        b"ready\n"
    );
    zoo.get("panel/main/title")
        .token("wrong")
        .repeat()
        .problem(401, "unauthorized");
    let owner = zoo.post("echo/main/owner", json!({"of": {"name": "main"}}));
    owner
        .without("Authorization")
        .repeat()
        .problem(401, "unauthorized");
    assert_eq!(
        ["ready", "status", "docs", "page.js", ""].map(|it| without(it).status),
        [200, 200, 200, 200, 307]
    );
    assert_eq!(
        zoo.get("openapi.json").repeat().result()["openapi"],
        "3.1.0"
    );

    zoo.get("blob_store/files/names")
        .repeat()
        .says(404, "not_found", "no class");
    zoo.get("farm::account/main/total")
        .repeat()
        .says(404, "not_found", "\"balance\"");
    zoo.get("farm::account/other/balance")
        .repeat()
        .says(404, "not_found", "named \"other\"");
    zoo.get("farm::account/balance")
        .repeat()
        .says(404, "not_found", "/CLASS/NAME/METHOD");
    zoo.get("farm::account/%ff/balance")
        .repeat()
        .problem(400, "bad_request");
    let verb = zoo.get("farm::account/main/deposit?amount=1").repeat();
    assert_eq!((verb.status, verb.header("allow")), (405, Some("POST")));
    let derived = "farm::account/%3Cimg%20src=x%20onerror=alert(1)%3E%20%C3%BC%2F&/balance";
    assert_eq!(zoo.get(derived).repeat().result(), "0");
}

#[test]
fn token_permits_only_what_its_patterns_cover() {
    let zoo = Zoo::start();
    let shop = zoo.operate(
        "token shop --allow farm::account/main/* --allow echo/*/of_* --allow blobs/files/a/*",
    );
    let reader = zoo.operate("token reader --allow * --read-only");
    let deposit = zoo
        .post("farm::account/main/deposit", json!({"amount": 1}))
        .key(1);
    let server = |name| zoo.post("echo/main/of_server", json!({"value": {"name": name}}));
    let blob = zoo.post(
        "echo/main/of_blob",
        json!({"value": {"store": "files", "name": "b"}}),
    );
    for (request, statuses) in [
        (deposit, [200, 403]),
        (zoo.get(BALANCE), [200, 200]),
        (zoo.get("farm::account/nearby/balance"), [403, 200]),
        (zoo.get("echo/main/twice"), [403, 200]),
        (server("main"), [200, 200]),
        (server("nearby"), [403, 200]),
        (blob, [403, 400]),
        (zoo.at(0, "PUT /blobs/files/a/1").body("x"), [204, 403]),
        (zoo.at(0, "PUT /blobs/files/b").body("x"), [403, 403]),
        (zoo.get("blobs/files/a/1"), [200, 200]),
        (zoo.at(0, "DELETE /blobs/files/a/1"), [204, 403]),
        (zoo.get("status.json"), [403, 200]),
    ] {
        assert_eq!(
            [&shop, &reader].map(|it| request.clone().token(it).repeat().status),
            statuses
        );
    }
    assert_refused(zoo.try_operate("token other"), "needs --allow");
    assert_refused(
        zoo.try_operate("token other --allow echo"),
        "CLASS/NAME/METHOD",
    );
    assert_refused(
        zoo.try_operate("token host1 --allow *"),
        "a host named host1",
    );
    assert_refused(
        zoo.try_operate("invite --client shop"),
        "a token named shop",
    );
}

#[test]
fn secrets_are_rotated_and_revoked_at_every_host_and_survive_a_restart() {
    let mut zoo = Zoo::start();
    let first = zoo.operate("token shop --allow farm::account/* --read-only");
    let second = zoo.operate("token shop");
    assert_eq!(
        zoo.operate("token"),
        "all   *\nshop  farm::account/*  (read-only)  (two secrets)"
    );
    assert_refused(zoo.try_operate("token shop"), "--retire");
    let statuses = |zoo: &Zoo, token: &str| {
        [0, 1, 2].map(|host| {
            zoo.at(host, &format!("GET /{BALANCE}"))
                .token(token)
                .repeat()
                .status
        })
    };
    assert_eq!(
        [statuses(&zoo, &first), statuses(&zoo, &second)],
        [[200; 3]; 2]
    );
    zoo.operate("token shop --retire");
    assert_eq!(
        [statuses(&zoo, &first), statuses(&zoo, &second)],
        [[401; 3], [200; 3]]
    );

    let widened = zoo.try_operate("token shop --allow farm::account/main/*");
    assert!(String::from_utf8_lossy(&widened.stderr).contains("no longer read-only"));

    zoo.operate("compact");
    zoo.hosts.kill(2);
    zoo.operate("remove shop");
    let file = zoo.hosts.folder.path().join("secret");
    std::fs::write(&file, format!("\u{feff}{}\r\n", "s".repeat(32))).unwrap();
    assert_eq!(
        zoo.operate(&format!(
            "token own --allow * --from-file {}",
            file.display()
        )),
        ""
    );
    // Alone, the host that missed the changes can trust neither the old token nor its ignorance of the new one.
    zoo.hosts.kill_all();
    zoo.start_host(2, ZOO);
    for token in [&second, &"s".repeat(32)] {
        zoo.at(2, "GET /openapi.json")
            .token(token)
            .send()
            .problem(503, "unavailable");
    }
    (0..2).for_each(|host| zoo.start_host(host, ZOO));
    assert_eq!(
        [statuses(&zoo, &second), statuses(&zoo, &"s".repeat(32))],
        [[401; 3], [200; 3]]
    );
}

#[test]
fn only_listed_sites_get_cors_headers() {
    let zoo = Zoo::start();
    for (origin, is_listed) in [
        ("http://127.0.0.1:9099", true),
        ("http://127.0.0.1:9098", false),
    ] {
        let preflight = zoo
            .at(0, &format!("OPTIONS /{BALANCE}"))
            .without("Authorization")
            .header("Access-Control-Request-Headers", "traceparent");
        let allowed = preflight.clone().header("Origin", origin).send();
        assert_eq!(
            allowed.header("access-control-allow-headers"),
            Some("traceparent")
        );
        for request in [
            preflight.header("Access-Control-Request-Method", "POST"),
            zoo.get("no/such/method"),
        ] {
            let response = request.header("Origin", origin).send();
            assert_eq!(
                response.header("access-control-allow-origin"),
                is_listed.then_some(origin)
            );
        }
    }
}

#[test]
fn pattern_that_matches_nothing_gets_a_warning() {
    let zoo = Zoo::start();
    for (place, (pattern, expected)) in [
        ("*", ""),
        ("status", ""),
        ("farm::a*/main/dep*", ""),
        ("farm::account/later*/*", ""),
        ("blobs/files/a/b*", ""),
        ("/farm::transfer", ""),
        ("/transfer", "no atomic function `transfer`"),
        ("farm::acount/*", "no class `farm::acount`"),
        (
            "farm::account/main/depost",
            "no exposed method matches `depost`",
        ),
        ("farm::account/eu/berlin/*", "only `*` matches a `/`"),
        ("farm::account/mian/*", "named `mian`"),
        ("blobs/fiels/*", "named `fiels`"),
    ]
    .into_iter()
    .enumerate()
    {
        let output = zoo.try_operate(&format!("token t{place} --allow {pattern}"));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.success() && said.contains(expected),
            "{pattern}: {said}"
        );
        assert_eq!(
            said.contains("matches nothing"),
            !expected.is_empty(),
            "{said}"
        );
    }
}
