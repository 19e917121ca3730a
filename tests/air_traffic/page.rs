//! Tests the web page in a real browser, and the access control of its kill and restart buttons.

use crate::crowds::crowd;
use crate::harness::{program, turn};
use cmsl_harness::browser::{Browser, announced, http};
use cmsl_harness::{Process, until};
use cmsl_tests::Cmsl;
use serde_json::json;
use std::path::Path;
use std::process::Stdio;

const ENTER: &str = "\u{e007}";

/// Starts the example and returns its process and the URL of its page.
fn serve(data: &Path, words: &[&str]) -> (Process, String) {
    let mut command = Cmsl::new(["run"])
        .arg(program())
        .arg("--data")
        .arg(data)
        .args(["--", "--speed", "1", "--http", "0"])
        .args(words)
        .into_command();
    let mut run = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::piped()));
    let address = announced(run.stderr.take().unwrap(), "the scope: ");
    (run, address)
}

#[test]
#[ignore = "needs chromium-driver"]
fn the_leader_is_killed_by_keyboard_and_only_the_twin_loses_anything() {
    let (_turn, data, browser) = (turn(), tempfile::tempdir().unwrap(), Browser::start());
    let (run, url) = serve(data.path(), &[]);
    browser.post("/url", &json!({"url": url}));
    browser.sees("#alerts", "N661DS / N126DR");
    browser.sees("#twin-state", ", 0 reports lost");
    until("aircraft of the twin", || {
        (!browser.text("#twin-state").contains(": 0 aircraft")).then_some(())
    });
    browser.press("#scope", "n+");
    browser.sees("#selected", " kt");

    // The twin, an unreplicated copy of the database, runs on the host of the first leader. On a
    // busy machine, the leader may have changed since.
    let twin = browser.text("#twin-state")[3..8].to_owned();
    let leader = until("leader", || {
        Some(browser.text("#hosts .good td")).filter(|host| !host.is_empty())
    });
    let mut hosts = vec![leader, twin.clone()];
    hosts.dedup();
    for host in hosts {
        browser.press(&format!("[aria-label='Kill {host}']"), ENTER);
        browser.sees("#log", &format!("{host} is suspected"));
        if host == twin {
            browser.sees("#twin-state", "Down with");
            browser.sees("#failover", " ms");
            browser.screenshot("scope-killed");
        }
        browser.press(&format!("[aria-label='Restart {host}']"), ENTER);
        browser.sees("#log", &format!("{host} is back"));
    }
    browser.sees("#log", "has committed its first commands");
    browser.sees("#twin-state.alarm", &format!("On {twin}"));
    assert_eq!(browser.text("#missing"), "0");

    browser.resize(375, 1400);
    assert_eq!(browser.value("document.documentElement.scrollWidth"), 375);
    browser.screenshot("scope-phone");
    assert_eq!(
        browser.post("/se/log", &json!({"type": "browser"})),
        json!([])
    );
    drop(run);
    browser.sees("#trouble", "this picture is old");
}

#[test]
#[ignore = "needs chromium-driver"]
fn five_hundred_aircraft_are_drawn_and_markup_is_escaped() {
    let (_turn, data, browser) = (turn(), tempfile::tempdir().unwrap(), Browser::start());
    let feed = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&feed, crowd(100)).unwrap();
    let (_run, url) = serve(data.path(), &["--feed", feed.path().to_str().unwrap()]);
    browser.post("/url", &json!({"url": url}));
    browser.sees("#summary", "500 aircraft");
    browser.sees("#alerts", "EMERGENCY imgsrcx");
    let markup = "import('/system.js').then((page) => page.item('<b>x</b>').children.length)";
    assert_eq!(browser.value(markup), 0);
    // Measures the time between the browser's animation frames. It runs for ten seconds, or longer
    // until the page has shown five different updates (`pictures`) of the traffic.
    let measured = browser.value(
        "import('/page.js').then(async ({ scope }) => {
            const [gaps, pictures] = [[], new Set()];
            for (let last = performance.now(), end = last + 10000; last < end || (pictures.size < 5 && last < end + 15000); ) {
                const now = await new Promise(requestAnimationFrame);
                gaps.push(now - last);
                pictures.add(scope.picture.seconds);
                last = now;
            }
            gaps.sort((a, b) => b - a);
            return { longest: gaps[0], tenth: gaps[9], frames: gaps.length, pictures: pictures.size };
        })",
    );
    println!("500 aircraft for 10 s, times in ms: {measured}");
    browser.screenshot("scope-crowd");
    assert!(measured["pictures"].as_u64() >= Some(5), "{measured}");
}

#[test]
fn hosts_are_killed_only_on_loopback_and_with_the_token() {
    let (_turn, data) = (turn(), tempfile::tempdir().unwrap());
    let (_run, url) = serve(&data.path().join("near"), &[]);
    let (address, token) = url["http://".len()..].split_once("/#").unwrap();
    let ask = |head: &str, token: &str| {
        http(address, head, &format!("X-Token: {token}\r\n"), "").unwrap()
    };
    for wrong in ["", "0", &format!("{token} kill")] {
        assert_eq!(ask("POST /hosts/host4/kill", wrong).0, 403);
    }
    assert_eq!(ask("GET /hosts/host4/kill", token).0, 404);
    assert_eq!(ask("POST /hosts/host9/kill", token).0, 403);
    assert!(!ask("GET /", "").1.contains(token) && !ask("GET /system.json", "").1.contains(token));
    assert_eq!(ask("POST /hosts/host4/kill", token).0, 200);

    let (_run, url) = serve(&data.path().join("open"), &["--http", "0.0.0.0:0"]);
    let port = url
        .strip_prefix("http://0.0.0.0:")
        .unwrap()
        .strip_suffix('/')
        .unwrap();
    let (_, system) = http(&format!("127.0.0.1:{port}"), "GET /system.json", "", "").unwrap();
    assert!(system.starts_with("{\"buttons\":false"), "{system}");
}
