//! The status page, `/docs` and CORS in Chromium.

use crate::hosts::{ZOO, Zoo};
use cmsl_harness::browser::Browser;
use serde_json::json;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

const ENTER: &str = "\u{e007}";
const MARKUP: &str = "<img src=x onerror=alert(1)>";

/// Checks that the page has turned no text into markup, and has loaded nothing from elsewhere.
fn assert_self_contained(browser: &Browser) {
    assert_eq!(
        browser.value("document.querySelectorAll('img, b').length"),
        0
    );
    let foreign = "performance.getEntriesByType('resource').filter(it => !it.name.startsWith(location.origin)).length";
    assert_eq!(browser.value(foreign), 0);
    let log = browser.post("/se/log", &json!({"type": "browser"}));
    assert!(
        log.as_array()
            .unwrap()
            .iter()
            .all(|it| it["source"] == "network"),
        "{log}"
    );
}

#[test]
#[ignore = "needs Chromium"]
fn status_page_asks_for_a_token_and_follows_the_cluster() {
    let (mut zoo, browser) = (Zoo::start(), Browser::start());
    browser.post(
        "/url",
        &json!({"url": format!("http://{}/status", zoo.gateways[0])}),
    );
    browser.sees("#login", "Token");
    browser.press(
        "#token",
        &format!("{}{ENTER}", zoo.operate("token shop --allow echo/*")),
    );
    browser.sees("#refusal", "--allow status");
    browser.screenshot("status-login");
    browser.press(
        "#token",
        &format!("{}{ENTER}", zoo.operate("token viewer --allow status")),
    );
    browser.sees("#summary", "healthy");
    browser.sees("#servers", MARKUP);
    zoo.post("farm::inbox/main/remind", json!({"message": "m"}))
        .key(1)
        .send()
        .result();
    let _waiting = [2, 3].map(|key| {
        zoo.post("farm::inbox/main/next", "")
            .key(key)
            .header("Prefer", "wait=300")
            .start()
    });
    browser.sees("#servers", "\t2\t1\t");
    browser.screenshot("status-healthy");

    zoo.hosts.kill(2);
    browser.sees("#summary", "1 host down");
    browser.sees("#servers", "0 of 1");
    browser.sees("#servers", "host3 missing");
    browser.screenshot("status-degraded");
    browser.resize(375, 1000);
    assert_eq!(browser.value("document.documentElement.scrollWidth"), 375);
    browser.screenshot("status-phone");
    browser.press("#filter", "inbox");
    browser.sees("#shown", "1 of ");
    zoo.start_host(2, ZOO);
    browser.sees("#servers", "1 of 1");
    assert_self_contained(&browser);
    zoo.hosts.kill(0);
    browser.sees("#summary", "out of date");
}

#[test]
#[ignore = "needs Chromium"]
fn docs_page_sends_calls_with_new_and_repeated_keys() {
    let (zoo, browser) = (Zoo::start(), Browser::start());
    browser.post(
        "/url",
        &json!({"url": format!("http://{}/docs#token={}", zoo.gateways[0], zoo.token)}),
    );
    browser.sees("#content", MARKUP);
    assert_eq!(browser.value("location.hash"), "");
    browser.screenshot("docs-list");
    let open = |id: &str| {
        let form = format!("[data-id={id}]");
        browser.press(&format!("{form} summary"), ENTER);
        browser.press(&format!("{form} [name=server]"), "main");
        form
    };
    let deposit = open("farm_account_deposit");
    browser.value(&format!(
        "document.querySelector('{deposit} textarea').value = '{{\"amount\": 5}}'"
    ));
    for (button, total) in [("submit", "5"), ("button", "5"), ("submit", "10")] {
        browser.press(&format!("{deposit} [type={button}]"), ENTER);
        browser.sees(&format!("{deposit} .answer"), &format!("\"{total}\""));
    }
    browser.press(&format!("{deposit} form summary"), ENTER);
    browser.value(&format!(
        "document.querySelector('{deposit}').scrollIntoView()"
    ));
    browser.screenshot("docs-call");
    // The page's own samples are valid.
    for id in [
        "echo_of_numbers",
        "echo_of_others",
        "echo_of_containers",
        "echo_of_player",
        "echo_show_get",
        "echo_defaults",
    ] {
        let form = open(id);
        browser.press(&format!("{form} [type=submit]"), ENTER);
        browser.sees(&format!("{form} .answer"), "200 OK");
    }
    assert_self_contained(&browser);
}

#[test]
#[ignore = "needs Chromium"]
fn only_a_page_of_a_listed_site_can_call() {
    let (zoo, browser) = (Zoo::start(), Browser::start());
    let call = format!(
        "fetch('http://{}/farm::account/main/deposit', {{method: 'POST', body: '{{\"amount\": 1}}', headers: \
         {{Authorization: 'Bearer {}', 'Idempotency-Key': location.port, 'Content-Type': 'application/json'}}}})\
         .then(it => it.json(), () => 'blocked')",
        zoo.gateways[0], zoo.token
    );
    for (address, expected) in [("127.0.0.1:0", "blocked"), ("127.0.0.1:9099", "1")] {
        let site = TcpListener::bind(address).unwrap();
        let url = format!("http://{}/", site.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in site.incoming().flatten() {
                BufReader::new(&stream)
                    .lines()
                    .map_while(Result::ok)
                    .find(String::is_empty);
                let _ = stream.write_all(
                    b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 1\r\n\r\n.",
                );
            }
        });
        browser.post("/url", &json!({"url": url}));
        assert_eq!(browser.value(&call), expected);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn status_page_finds_the_busiest_of_3000_servers() {
    let (zoo, browser) = (Zoo::with([ZOO; 3], "many"), Browser::start());
    let start = std::time::Instant::now();
    let bytes = zoo.get("status.json").repeat().body.len();
    println!("status.json: {bytes} bytes in {:?}", start.elapsed());
    browser.post(
        "/url",
        &json!({"url": format!("http://{}/status#token={}", zoo.gateways[0], zoo.token)}),
    );
    browser.sees("#shown", "200 of 3,0");
    browser.sees("#summary", "healthy");
    browser.press("#order", "Busiest");
    cmsl_harness::until("the busy server to come first", || {
        (0..20).for_each(|_| drop(zoo.get("farm::account/a2718/balance").send()));
        let first = browser.text("#servers tbody tr");
        (first.contains("a2718") && first.contains(" ms")).then_some(())
    });
    browser.screenshot("status-many");
    let time = "(() => { const start = performance.now(); filter.oninput(); document.body.offsetHeight; return performance.now() - start; })()";
    println!("filtering and drawing: {} ms", browser.value(time));
    browser.press("#filter", "a1234");
    browser.sees("#shown", "1 of 3,0");
}
