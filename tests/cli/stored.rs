//! What an edited program would mean for stored data is said before it is deployed.

use cmsl_tests::{Cmsl, Outcome};
use serde_json::Value;
use std::fs;
use std::path::Path;

/// What `cmsl build` writes for the program `FORMER`.
const SCHEMA: &str = r#"{
  "format": 1,
  "complete": true,
  "classes": [
    {
      "name": "thing",
      "stored": true,
      "attributes": [
        { "name": "label", "type": "string" }
      ],
      "methods": []
    },
    {
      "name": "wallet",
      "stored": true,
      "server": true,
      "bases": ["thing"],
      "attributes": [
        { "name": "label", "type": "string", "class": "thing" },
        { "name": "pence", "type": "int" },
        { "name": "limit", "type": "string" },
        { "name": "sizes", "type": "int[3]" },
        { "name": "met", "type": "set<level {low, high}>" },
        { "name": "first", "type": "thing" }
      ],
      "constructors": [
        { "name": "wallet", "result": "void", "parameters": [], "names": [] }
      ],
      "methods": [
        { "name": "pay", "result": "void", "parameters": ["long"], "names": ["amount"] },
        { "name": "get", "result": "int", "parameters": [], "names": [] }
      ]
    },
    {
      "name": "receipt",
      "stored": false,
      "attributes": [],
      "methods": []
    }
  ],
  "enums": [
    { "name": "level", "values": ["low", "high"] }
  ]
}
"#;
const FORMER: &str = "enum level { low, high };
class thing { attribute string label; }
server class wallet : public thing {
  public:
    void pay (long amount) { pence = 1; }
    int get () const { return pence; }
  private:
    attribute int pence;
    attribute string limit;
    attribute int sizes[3];
    attribute set<level> met;
    attribute thing first;
}
class receipt { }
void main () { }
";

/// Checks a text against a schema.
fn check(folder: &Path, text: &str, schema: &str, more: &[&str]) -> Outcome {
    fs::write(folder.join("wallet.cmsl"), text).unwrap();
    fs::write(folder.join("schema.json"), schema).unwrap();
    Cmsl::new(["check", "--against", "schema.json", "wallet.cmsl"])
        .args(more)
        .current_dir(folder)
        .run()
}

#[test]
fn a_build_says_what_it_stores_and_leaves_other_files_alone() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("wallet.cmsl"), FORMER).unwrap();
    let build = || {
        let build = Cmsl::new(["build", "wallet.cmsl"]).current_dir(folder);
        build.run().expect_status(0).stderr
    };
    let schema = || fs::read_to_string(folder.join("schema.json")).unwrap();
    let said = build();
    assert!(said.contains("schema: schema.json"), "{said}");
    assert_eq!(schema(), SCHEMA);
    fs::write(folder.join("schema.json"), "{ \"type\": \"object\" }").unwrap();
    let said = build();
    assert!(said.contains("schema.json is no schema"), "{said}");
    assert_eq!(schema(), "{ \"type\": \"object\" }");
}

#[test]
fn what_stored_data_allows_is_checked_in_silence() {
    let folder = tempfile::tempdir().unwrap();
    let edited = FORMER
        .replace("low, high", "high, none, low")
        .replace("attribute int pence;", "attribute long cents was pence;")
        .replace("pence = 1", "cents = 1")
        .replace("return pence", "return 1")
        .replace(
            "attribute string limit;",
            "drop limit; attribute int new_one;",
        )
        .replace("sizes[3]", "sizes[5]")
        .replace("class receipt { }", "");
    let saved = format!("\u{feff}{}", SCHEMA.replace('\n', "\r\n"));
    for (text, schema) in [(FORMER, SCHEMA), (&edited, SCHEMA), (&edited, &saved)] {
        let outcome = check(folder.path(), text, schema, &[]).expect_status(0);
        assert_eq!((outcome.stdout.as_str(), outcome.stderr.as_str()), ("", ""));
    }
}

#[test]
fn what_stored_data_refuses_is_an_error_at_its_place() {
    let folder = tempfile::tempdir().unwrap();
    let cases = [
        (
            ("pence", "cents"),
            "error[E0801]: class `wallet` was stored with `int pence`, which it has no more",
            "wallet.cmsl:3:14",
            "write `attribute int cents was pence;` if `cents` has these values now, or `drop pence;`",
        ),
        (
            ("attribute int sizes[3];", ""),
            "error[E0801]: class `wallet` was stored with `int[3] sizes`, which it has no more",
            "wallet.cmsl:3:14",
            "`drop sizes;`",
        ),
        // Said of the class that had it, and not again of the one that derives from it.
        (
            ("attribute string label;", ""),
            "error[E0801]: class `thing` was stored with `string label`, which it has no more",
            "wallet.cmsl:2:7",
            "`drop label;`",
        ),
        (
            ("string limit", "long limit"),
            "error[E0802]: class `wallet` was stored with `string limit`, and now has `long limit`",
            "wallet.cmsl:9:20",
            "declare it as it was",
        ),
        (
            ("low, high", "high"),
            "error[E0804]: class `wallet` may have stored the value `low` in `met`",
            "wallet.cmsl:11:26",
            "declare `low` again",
        ),
    ];
    for ((from, to), message, place, help) in cases {
        let text = FORMER.replace(from, to);
        let said = check(folder.path(), &text, SCHEMA, &[]);
        let said = said.expect_status(1).stderr;
        for expected in [message, place, help, "the program has 1 error\n"] {
            assert!(said.contains(expected), "{expected}\n{said}");
        }
    }
}

#[test]
fn a_class_with_another_name_is_an_error_where_it_stands_now() {
    let folder = tempfile::tempdir().unwrap();
    let text = FORMER.replace("thing", "item");
    let said = check(folder.path(), &text, SCHEMA, &[]);
    let said = said.expect_status(1).stderr;
    for expected in [
        "error[E0803]: class `thing` was stored, and this program has none of this name",
        "wallet.cmsl:2:7",
        "write `class item was thing`",
        "was stored with `thing first`, and now has `item first`",
    ] {
        assert!(said.contains(expected), "{expected}\n{said}");
    }
}

#[test]
fn a_method_that_programs_still_call_is_a_warning_also_in_json() {
    let folder = tempfile::tempdir().unwrap();
    let text = FORMER
        .replace("pay (long amount)", "pay (int amount)")
        .replace("int get ()", "int balance ()");
    let json = ["--message-format", "json"];
    let outcome = check(folder.path(), &text, SCHEMA, &json).expect_status(0);
    let lines = outcome.stdout.lines();
    let said: Vec<Value> = lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let messages: Vec<&str> = said
        .iter()
        .filter_map(|one| one["message"].as_str())
        .collect();
    assert_eq!(
        messages,
        [
            "class `wallet` had `int get ()`, which it has no more",
            "class `wallet` had `void pay (long)`, and now has `void pay (int)`"
        ]
    );
    assert!(
        said.iter()
            .all(|one| one["code"]["code"] == "W0801" && one["level"] == "warning")
    );
}

#[test]
fn a_file_that_is_no_schema_is_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let newer = SCHEMA.replace("\"format\": 1", "\"format\": 2");
    for (schema, expected) in [
        (
            newer.as_str(),
            "schema.json is of format 2, and this release knows formats up to 1",
        ),
        ("{}", "schema.json is no schema"),
        ("void main () { }", "schema.json is no schema"),
    ] {
        let said = check(folder.path(), FORMER, schema, &[])
            .expect_status(2)
            .stderr;
        assert!(said.contains(expected), "{said}");
    }
    let gone = Cmsl::new(["check", "--against", "gone.json", "wallet.cmsl"]);
    let said = gone.current_dir(&folder).run().expect_status(2).stderr;
    assert!(said.contains("there is no file gone.json"), "{said}");
}

#[test]
fn a_project_names_the_schema_that_is_deployed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let text = FORMER.replace("attribute int sizes[3];", "");
    let settings = "main = \"wallet.cmsl\"\ndeployed = \"schema.json\"\n";
    fs::write(folder.join("wallet.cmsl"), text).unwrap();
    fs::write(folder.join("cmsl.toml"), settings).unwrap();
    let cmsl = |words: &[&str]| Cmsl::new(words).current_dir(folder).run();
    let said = cmsl(&["check", "."]).expect_status(1).stderr;
    let expected = "`deployed` in cmsl.toml: there is no file schema.json";
    assert!(said.contains(expected), "{said}");
    fs::write(folder.join("schema.json"), SCHEMA).unwrap();
    let said = cmsl(&["check", "."]).expect_status(1).stderr;
    assert!(said.contains("error[E0801]"), "{said}");
    // A build is not deployed yet.
    let said = cmsl(&["build", "."]).expect_status(0).stderr;
    assert!(
        said.contains("schema.json is that of the deployed program, and stays"),
        "{said}"
    );
    assert_eq!(
        fs::read_to_string(folder.join("schema.json")).unwrap(),
        SCHEMA
    );
}

#[test]
fn who_wrote_data_that_says_it_itself_is_no_question() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("wallet.cmsl"), FORMER).unwrap();
    let run = Cmsl::new([
        "run",
        "wallet.cmsl",
        "--written-by",
        "wallet.cmsl",
        "--data",
        "data",
    ]);
    let said = run.current_dir(&folder).run().expect_status(0).stderr;
    assert!(said.contains("`--written-by` is ignored"), "{said}");
    assert!(said.contains("has no data of release 0.1.0"), "{said}");
}
