//! Tests that the server uses only the features that an editor lists in its capabilities.

use super::client::{Client, edited, position};
use super::{MAIN, SHAPES, folder, opened};
use serde_json::{Value, json};

/// Returns the capabilities of an editor that supports every feature of the server.
fn newest() -> Value {
    json!({
        "general": { "positionEncodings": ["utf-16"] },
        "textDocument": {
            "codeAction": { "codeActionLiteralSupport": { "codeActionKind": { "valueSet": [] } } },
            "completion": {
                "completionItem": { "snippetSupport": true, "documentationFormat": ["markdown"] },
                "completionItemKind": { "valueSet": [1, 20, 21] },
            },
            "hover": { "contentFormat": ["markdown", "plaintext"] },
            "publishDiagnostics": { "relatedInformation": true },
            "rename": { "prepareSupport": true },
        },
        "workspace": { "workspaceEdit": { "documentChanges": true } },
    })
}

/// Returns the completion item with this label.
fn proposal(client: &mut Client, uri: &str, needle: &str, label: &str) -> Value {
    let found = client.at("textDocument/completion", uri, needle);
    let mut items = found["items"].as_array().unwrap().iter();
    let item = items.find(|item| item["label"] == label);
    item.unwrap_or_else(|| panic!("{label}: {found}")).clone()
}

#[test]
fn snippets_are_sent_only_if_supported() {
    let text = MAIN.replace("new counter (1);", "server counter (1) ");
    for (capabilities, has_snippets) in [(json!({}), false), (newest(), true)] {
        let (_folder, path) = folder();
        let (mut client, _) = Client::start_as(capabilities);
        let uri = client.open(&path.join("main.cmsl"), &text);
        for (needle, label, snippet) in [
            ("counter (1) |", "tolerance", "tolerance ($1)"),
            (
                "    |names.append",
                "for every",
                "for every ${1:i}, 0 <= ${1:i} < ${2:n}, {\n\t$0\n}",
            ),
        ] {
            let item = proposal(&mut client, &uri, needle, label);
            if has_snippets {
                assert_eq!(item["insertText"], snippet);
                assert_eq!(item["insertTextFormat"], 2);
            } else {
                assert_eq!(item.get("insertText"), None, "{item}");
                assert_eq!(item.get("insertTextFormat"), None, "{item}");
            }
        }
        client.shut_down();
    }
}

#[test]
fn markdown_is_sent_only_if_supported() {
    for (capabilities, is_markdown) in [(json!({}), false), (newest(), true)] {
        let (_folder, path) = folder();
        let (mut client, _) = Client::start_as(capabilities);
        let uri = opened(&mut client, &path);
        let hover = client.at("textDocument/hover", &uri, "s->ar|ea")["contents"].clone();
        let item = proposal(&mut client, &uri, "s->|area", "area");
        let documentation = "How large it is.";
        if is_markdown {
            assert_eq!(hover["kind"], "markdown");
            assert!(hover["value"].as_str().unwrap().starts_with("```cmsl\n"));
            let expected = json!({ "kind": "markdown", "value": documentation });
            assert_eq!(item["documentation"], expected);
        } else {
            let text = "double shape::area () const\n\nHow large it is.\n\nreads state";
            assert_eq!(hover, json!({ "kind": "plaintext", "value": text }));
            assert_eq!(item["documentation"], documentation);
        }
        client.shut_down();
    }
}

#[test]
fn newer_completion_kinds_are_sent_only_if_supported() {
    let text = "enum colour { red }\nconst int most = 3;\nvoid main () { }\n";
    for (capabilities, kinds) in [(json!({}), [13, 6]), (newest(), [20, 21])] {
        let (mut client, _) = Client::start_as(capabilities);
        let uri = "untitled:kinds";
        client.open_as(uri, text);
        let found = ["red", "most"].map(|label| {
            let item = proposal(&mut client, uri, "main () {| }", label);
            item["kind"].as_u64().unwrap()
        });
        assert_eq!(found, kinds);
        client.shut_down();
    }
}

#[test]
fn edits_carry_document_versions_if_supported() {
    let (_folder, path) = folder();
    let (mut client, _) = Client::start_as(newest());
    let uri = opened(&mut client, &path);
    client.replace(&uri, MAIN);
    let place = position(MAIN, "s->ar|ea");
    let params = json!({ "textDocument": { "uri": uri }, "position": place, "newName": "size" });
    let edit = client.request("textDocument/rename", params).unwrap();
    assert_eq!(edit.get("changes"), None, "{edit}");
    let [main, shapes] = [0, 1].map(|at| &edit["documentChanges"][at]);
    assert_eq!(main["textDocument"], json!({ "uri": uri, "version": 2 }));
    assert_eq!(edited(MAIN, &main["edits"]), MAIN.replace("area", "size"));
    let closed = uri.replace("main.cmsl", "shapes.cmsl");
    assert_eq!(
        shapes["textDocument"],
        json!({ "uri": closed, "version": null })
    );
    let renamed = SHAPES.replace("area ()", "size ()");
    assert_eq!(edited(SHAPES, &shapes["edits"]), renamed);
    let place = position(MAIN, "new coun|ter");
    let params = json!({
        "textDocument": { "uri": uri },
        "range": { "start": place, "end": place },
        "context": { "diagnostics": [] },
    });
    let actions = client.request("textDocument/codeAction", params).unwrap();
    let document = &actions[0]["edit"]["documentChanges"][0]["textDocument"];
    assert_eq!(*document, json!({ "uri": uri, "version": 2 }));
    client.shut_down();
}

#[test]
fn unsupported_features_are_not_offered() {
    let (client, offered) = Client::start_as(newest());
    assert_eq!(
        offered["renameProvider"],
        json!({ "prepareProvider": true })
    );
    let actions = json!({ "codeActionKinds": ["quickfix", "refactor.rewrite"] });
    assert_eq!(offered["codeActionProvider"], actions);
    client.shut_down();
    let (client, offered) = Client::start_as(json!({}));
    assert_eq!(offered["renameProvider"], true);
    assert_eq!(offered["codeActionProvider"], false);
    client.shut_down();
}

#[test]
fn related_locations_go_in_the_message_if_unsupported() {
    let text = "int f (int a) { return a; }\nvoid main () { println (\"{}\", f ()); }\n";
    for (capabilities, is_known) in [(json!({}), false), (newest(), true)] {
        let (_folder, path) = folder();
        let (mut client, _) = Client::start_as(capabilities);
        let uri = client.open(&path.join("calls.cmsl"), text);
        let wrong = client.diagnostics(&uri);
        let message = wrong[0]["message"].as_str().unwrap();
        let said = message.contains("calls.cmsl:1: declared here");
        assert_eq!(said, !is_known, "{message}");
        let related = wrong[0]["relatedInformation"].as_array().unwrap();
        assert_eq!(!related.is_empty(), is_known, "{wrong:?}");
        client.shut_down();
    }
}

#[test]
fn columns_use_the_editors_preferred_encoding() {
    for (encodings, agreed, width) in [
        (json!(["utf-8", "utf-16"]), "utf-8", 4),
        (json!(["utf-32", "utf-8", "utf-16"]), "utf-32", 1),
        (json!(["latin-1", "utf-16"]), "utf-16", 2),
        (json!(null), "utf-16", 2),
    ] {
        let (_folder, path) = folder();
        let capabilities = json!({ "general": { "positionEncodings": encodings } });
        let (mut client, offered) = Client::start_as(capabilities);
        assert_eq!(offered["positionEncoding"], agreed);
        let uri = opened(&mut client, &path);
        // `/* 😀 */ int twice (int n) { … }`
        let line = &position(MAIN, "int twi|ce (int n)")["line"];
        let (start, end) = (11 + width, 11 + width + 5);
        let place = json!({ "line": line, "character": start + 2 });
        let params = json!({ "textDocument": { "uri": uri }, "position": place });
        let hover = client.request("textDocument/hover", params).unwrap();
        let range = json!({
            "start": { "line": line, "character": start },
            "end": { "line": line, "character": end },
        });
        assert_eq!(hover["range"], range, "{agreed}");
        // Edits use the same encoding: rename the function, which follows the emoji on its line.
        client.edit(&uri, Some(range), "thrice");
        let wrong = client.diagnostics(&uri);
        assert_eq!(wrong.len(), 1, "{agreed}: {wrong:?}");
        assert!(wrong[0]["message"].as_str().unwrap().contains("twice"));
        client.shut_down();
    }
}
