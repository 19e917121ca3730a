//! The lines that methods write to the log of their host.

use crate::compiled::built;
use cmsl_harness::{Hosts, until};
use cmsl_tests::run;
use serde_json::{Value, json};
use std::process::Command;

const SOURCE: &str = r#"
server class stock {
  public:
    void take (string what) { log_warning ("only {} {} left", 2, what); }
    void check () const { log_info ("checked"); log_error ("broken"); }
}

void main ()
{
    stock berlin = server stock name ("berlin");
    berlin->take ("apples\nforged line");
    keyed<stock> shops = server stock partitions (1) name ("shops");
    shops["north"]->take ("pears");
    berlin->check ();
    log_info ("done");
}
"#;

/// Runs the program against one host, and returns the host's log.
fn log_with(style: &str) -> String {
    let program = built("method-log/stock.cmsl", SOURCE);
    let mut hosts = Hosts::new(1);
    let mut host = hosts.command(0, &program);
    hosts.spawn(0, host.args(["--log", style]));
    hosts.wait_until_listening(0);
    let mut client = Command::new(&program);
    client.env("CMSL_CLUSTER", hosts.address_list());
    assert_eq!(run(client).expect_status(0).stderr, "info: done\n");
    until("the last line", || {
        Some(hosts.log(0)).filter(|log| log.contains("broken"))
    })
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_line_has_its_level_server_and_call() {
    let log = log_with("text");
    let line = log.lines().find(|line| line.contains("apples")).unwrap();
    for part in [": warning: server ", " (stock \"berlin\"), call "] {
        assert!(line.contains(part), "{line}");
    }
    assert!(
        line.ends_with(r": only 2 apples\nforged line left"),
        "{line}"
    );
    assert!(log.contains(", key \"north\"), call "), "{log}");

    let log = log_with("warnings");
    assert!(log.contains("pears") && !log.contains("checked"), "{log}");

    let log = log_with("json");
    // The harness also records standard output, which has the address.
    let lines = log.lines().filter(|line| !line.starts_with("listening "));
    let lines = lines.map(|line| serde_json::from_str(line).unwrap());
    let lines: Vec<Value> = lines
        .filter(|line: &Value| line["class"] == "stock")
        .collect();
    let fields = |line: &Value| json!([line["level"], line["key"], line["message"]]);
    let expected = [
        json!(["warning", null, "only 2 apples\nforged line left"]),
        json!(["warning", "north", "only 2 pears left"]),
        json!(["info", null, "checked"]),
        json!(["error", null, "broken"]),
    ];
    assert_eq!(lines.iter().map(fields).collect::<Vec<_>>(), expected);
    assert_eq!(lines[0]["name"], "berlin");
    assert_eq!(lines[0]["server"], lines[2]["server"]);
    assert_ne!(lines[0]["call"], lines[2]["call"]);
    assert_eq!(lines[2]["call"], lines[3]["call"]);
}
