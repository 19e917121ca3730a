//! Quick fixes, signature help and the outline.

use super::client::{Client, edited, position};
use super::{MAIN, folder, opened};
use serde_json::{Value, json};

const URI: &str = "untitled:1";

#[test]
fn quick_fixes_translate_other_languages() {
    let mut client = Client::start();
    let mut text = "/* 😀 */ fn size(all: Vec<String>) -> i32 { return all.len(); }".to_owned();
    client.open_as(URI, &text);
    while let Some(wrong) = client.diagnostics(URI).first() {
        let params = json!({ "textDocument": { "uri": URI }, "range": wrong["range"], "context": { "diagnostics": [] } });
        let offered = client.request("textDocument/codeAction", params).unwrap();
        assert_eq!(offered[0]["kind"], "quickfix", "{wrong} in {text}");
        assert_eq!(offered[0]["diagnostics"][0], *wrong);
        text = edited(&text, &offered[0]["edit"]["changes"][URI]);
        client.replace(URI, &text);
    }
    assert_eq!(
        text,
        "/* 😀 */ int size (list<string> all) { return length (all); }"
    );
    client.shut_down();
}

#[test]
fn signature_help_shows_the_overload_and_the_argument() {
    let (_folder, path) = folder();
    let mut client = Client::start();
    let uri = opened(&mut client, &path);
    for (typed, signature, parameter) in [
        ("twice (", "int twice (int n)", "int n"),
        ("c->add ((1 + ", "int counter::add (int by)", "int by"),
        ("s = new square (", "square (double s)", "double s"),
        ("c = server counter (", "counter (int start)", "int start"),
        (
            "names.insert (min (1, 2), ",
            "void list<T>::insert (long i, T x)",
            "T x",
        ),
        (
            "s->label.substring (length ({\",\": [1, 2]}), ",
            "string string::substring (long from, long count) const",
            "long count",
        ),
        (
            "names.append_all ([\"a\", ",
            "void list<T>::append_all (list<T> more)",
            "list<T> more",
        ),
        ("pow (2, ", "double pow (double x, double y)", "double y"),
    ] {
        client.replace(
            &uri,
            &MAIN.replace("names.append (s->label);", &format!("{typed}/**/")),
        );
        let help = client.at("textDocument/signatureHelp", &uri, "|/**/");
        let index = |key: &str| {
            help[key]
                .as_u64()
                .unwrap_or_else(|| panic!("{typed}: {help}")) as usize
        };
        let active = &help["signatures"][index("activeSignature")];
        assert_eq!(active["label"], signature);
        assert_eq!(
            active["parameters"][index("activeParameter")]["label"],
            parameter
        );
    }
    assert_eq!(
        client.at("textDocument/signatureHelp", &uri, "int |inner"),
        Value::Null
    );
    client.shut_down();
}

#[test]
fn outline_lists_the_declarations_of_one_file() {
    let (_folder, path) = folder();
    let mut client = Client::start();
    let uri = opened(&mut client, &path);
    let outline = client
        .request(
            "textDocument/documentSymbol",
            json!({ "textDocument": { "uri": uri } }),
        )
        .unwrap();
    let shown = |symbol: &Value| {
        format!(
            "{} {} {}",
            symbol["containerName"], symbol["name"], symbol["kind"]
        )
        .replace('"', "")
    };
    let all: Vec<String> = outline.as_array().unwrap().iter().map(shown).collect();
    assert_eq!(
        all,
        [
            " counter 5",
            "counter counter 9",
            "counter add 6",
            "counter count 8",
            " twice 12",
            " main 12"
        ]
    );
    let range =
        json!({ "start": position(MAIN, "|int add"), "end": position(MAIN, "return count; }|") });
    assert_eq!(outline[2]["location"]["range"], range);
    client.shut_down();
}
