//! Tests with files that are not open in the editor, and that change on disk.

use super::client::{Client, edited, position};
use super::{MAIN, SHAPES, codes, folder, opened};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

const PROJECT: &str = "name = \"a\"\nmain = \"main.cmsl\"\n";

/// Replaces a file atomically, so that the server never reads a partial write.
fn replace(path: &Path, text: &str) {
    let beside = path.with_extension("new");
    fs::write(&beside, text).unwrap();
    fs::rename(beside, path).unwrap();
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn changes_on_disk_are_detected_without_a_file_watcher() {
    let (_folder, path) = folder();
    let mut client = Client::start();
    let uri = opened(&mut client, &path);
    let shapes = path.join("shapes.cmsl");
    replace(&shapes, &SHAPES.replace("label", "title"));
    assert_eq!(codes(&client.diagnostics(&uri)), ["E0204"]);
    fs::remove_file(&shapes).unwrap();
    assert!(codes(&client.diagnostics(&uri)).contains(&"E0208"));
    replace(&shapes, SHAPES);
    assert!(client.diagnostics(&uri).is_empty());
    client.shut_down();
}

#[test]
fn new_project_file_is_detected() {
    let (_folder, path) = folder();
    let mut client = Client::start();
    let uri = client.open(&path.join("shapes.cmsl"), SHAPES);
    assert_eq!(client.diagnostics(&uri), [Value::Null; 0]);
    // Add a project whose main file uses an attribute that the open file does not declare.
    replace(&path.join("main.cmsl"), &MAIN.replace("label", "title"));
    replace(&path.join("cmsl.toml"), PROJECT);
    let main = uri.replace("shapes.cmsl", "main.cmsl");
    assert_eq!(codes(&client.diagnostics(&main)), ["E0204"]);
    client.shut_down();
}

#[test]
fn file_watchers_are_registered_if_supported() {
    let (_folder, path) = folder();
    let (mut client, _) = Client::start_as(json!({
        "workspace": { "didChangeWatchedFiles": { "dynamicRegistration": true } },
    }));
    let asked = client.next();
    assert_eq!(asked["method"], "client/registerCapability", "{asked}");
    let wanted = &asked["params"]["registrations"][0];
    assert_eq!(wanted["method"], "workspace/didChangeWatchedFiles");
    let globs = json!([{ "globPattern": "**/*.cmsl" }, { "globPattern": "**/cmsl.toml" }]);
    assert_eq!(wanted["registerOptions"]["watchers"], globs);
    client.send(&json!({ "jsonrpc": "2.0", "id": asked["id"], "result": null }));
    let uri = opened(&mut client, &path);
    let shapes = path.join("shapes.cmsl");
    replace(&shapes, &SHAPES.replace("label", "title"));
    let changed = json!({ "uri": format!("file://{}", shapes.display()), "type": 2 });
    let params = json!({ "changes": [changed] });
    client.notify("workspace/didChangeWatchedFiles", params);
    assert_eq!(codes(&client.diagnostics(&uri)), ["E0204"]);
    client.shut_down();
}

#[test]
fn rename_reaches_a_main_file_that_is_not_open() {
    let (_folder, path) = folder();
    replace(&path.join("cmsl.toml"), PROJECT);
    let mut client = Client::start();
    let uri = client.open(&path.join("shapes.cmsl"), SHAPES);
    let params = json!({
        "textDocument": { "uri": uri },
        "position": position(SHAPES, "double ar|ea () const;"),
        "newName": "size",
    });
    let changes = client.request("textDocument/rename", params).unwrap();
    let main = uri.replace("shapes.cmsl", "main.cmsl");
    let renamed = edited(MAIN, &changes["changes"][&main]);
    assert_eq!(renamed, MAIN.replace("area", "size"));
    client.shut_down();
}

#[test]
fn conflicts_with_the_deployed_schema_are_reported_while_editing() {
    let (_folder, path) = folder();
    let schema = r#"{ "format": 1, "complete": true, "classes": [{ "name": "counter", "stored": true,
        "attributes": [{ "name": "TOTAL", "type": "int" }], "methods": [] }] }"#;
    replace(&path.join("schema.json"), &schema.replace("TOTAL", "total"));
    replace(
        &path.join("cmsl.toml"),
        &format!("{PROJECT}deployed = \"schema.json\"\n"),
    );
    let mut client = Client::start();
    let uri = client.open(&path.join("main.cmsl"), MAIN);
    let said = client.diagnostics(&uri);
    assert_eq!(codes(&said), ["E0801"]);
    assert_eq!(
        said[0]["range"]["start"],
        position(MAIN, "server class |counter")
    );
    let help = "attribute int count was total;";
    assert!(
        said[0]["message"].as_str().unwrap().contains(help),
        "{}",
        said[0]
    );
    client.replace(&uri, &MAIN.replace("attribute int count;", help));
    assert!(client.diagnostics(&uri).is_empty());
    client.replace(&uri, MAIN);
    assert_eq!(codes(&client.diagnostics(&uri)), ["E0801"]);
    replace(&path.join("schema.json"), &schema.replace("TOTAL", "count"));
    assert!(client.diagnostics(&uri).is_empty());
    client.shut_down();
}
