//! Tests of `cmsl check --against`, which reports before deployment how an edit affects stored
//! data.

use cmsl_tests::{Cmsl, Outcome};
use serde_json::Value;
use std::fs;
use std::path::Path;

/// The schema that `cmsl build` writes for the program `FORMER`.
const SCHEMA: &str = r#"{
  "format": 1,
  "complete": true,
  "typed_results": true,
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

/// Checks the source code `text` against `schema`, with the extra arguments `more`.
fn check(folder: &Path, text: &str, schema: &str, more: &[&str]) -> Outcome {
    fs::write(folder.join("wallet.cmsl"), text).unwrap();
    fs::write(folder.join("schema.json"), schema).unwrap();
    Cmsl::new(["check", "--against", "schema.json", "wallet.cmsl"])
        .args(more)
        .current_dir(folder)
        .run()
}

#[test]
fn build_writes_the_schema_but_does_not_overwrite_other_files() {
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
    assert!(said.contains("schema.json is not a schema"), "{said}");
    assert_eq!(schema(), "{ \"type\": \"object\" }");
}

#[test]
fn compatible_edits_pass_without_output() {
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
fn incompatible_edit_is_an_error_at_its_location() {
    let folder = tempfile::tempdir().unwrap();
    let cases = [
        (
            ("pence", "cents"),
            "error[E0801]: class `wallet` was stored with `int pence`, which it no longer has",
            "wallet.cmsl:3:14",
            "write `attribute int cents was pence;` if it was renamed to `cents`, or `drop pence;`",
        ),
        (
            ("attribute int sizes[3];", ""),
            "error[E0801]: class `wallet` was stored with `int[3] sizes`, which it no longer has",
            "wallet.cmsl:3:14",
            "`drop sizes;`",
        ),
        // Reported once, for the class that declared the attribute and not for the derived class.
        (
            ("attribute string label;", ""),
            "error[E0801]: class `thing` was stored with `string label`, which it no longer has",
            "wallet.cmsl:2:7",
            "`drop label;`",
        ),
        (
            ("string limit", "long limit"),
            "error[E0802]: class `wallet` was stored with `string limit`, and now has `long limit`",
            "wallet.cmsl:9:20",
            "restore the old type",
        ),
        (
            ("string limit", "map<bytes, decimal> limit"),
            "error[E0802]: class `wallet` was stored with `string limit`, and now has `map<bytes, decimal> limit`",
            "wallet.cmsl:9:35",
            "restore the old type",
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
fn only_the_parts_of_optionals_and_tuples_can_be_widened() {
    let folder = tempfile::tempdir().unwrap();
    let stored = "optional<tuple<int, level {low, high}, thing>!>!";
    let schema = SCHEMA.replace("set<level {low, high}>", stored);
    let checked = |ty| {
        check(
            folder.path(),
            &FORMER.replace("set<level>", ty),
            &schema,
            &[],
        )
    };
    for ty in [
        "optional<tuple<int, level, thing>>",
        "optional<tuple<long, level, thing>>",
    ] {
        assert_eq!(checked(ty).expect_status(0).stderr, "");
    }
    for ty in [
        "optional<tuple<short, level, thing>>",
        "optional<tuple<int, level, thing, int>>",
        "tuple<int, level, thing>",
    ] {
        let said = checked(ty).expect_status(1).stderr;
        let expected = "error[E0802]: class `wallet` was stored with `optional<tuple<int, level {low, high}, thing>> met`";
        assert!(said.contains(expected), "{said}");
    }
    let text = FORMER.replace("set<level>", "optional<tuple<int, level, thing>>");
    let said = check(
        folder.path(),
        &text.replace("low, high", "high"),
        &schema,
        &[],
    );
    let said = said.expect_status(1).stderr;
    assert!(
        said.contains("may have stored the value `low` in `met`"),
        "{said}"
    );
}

#[test]
fn renamed_class_is_an_error_at_its_new_name() {
    let folder = tempfile::tempdir().unwrap();
    let text = FORMER.replace("thing", "item");
    let said = check(folder.path(), &text, SCHEMA, &[]);
    let said = said.expect_status(1).stderr;
    for expected in [
        "error[E0803]: class `thing` was stored, but this program has no class of that name",
        "wallet.cmsl:2:7",
        "write `class item was thing`",
        "was stored with `thing first`, and now has `item first`",
    ] {
        assert!(said.contains(expected), "{expected}\n{said}");
    }
}

#[test]
fn changed_or_removed_method_is_a_warning_in_json() {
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
            "class `wallet` had `int get ()`, which has been removed",
            "class `wallet` had `void pay (long)`, and now has `void pay (int)`"
        ]
    );
    assert!(
        said.iter()
            .all(|one| one["code"]["code"] == "W0801" && one["level"] == "warning")
    );
}

#[test]
fn invalid_schema_file_is_rejected_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let newer = SCHEMA.replace("\"format\": 1", "\"format\": 2");
    for (schema, expected) in [
        (
            newer.as_str(),
            "schema.json has format 2, but this release supports only formats up to 1",
        ),
        ("{}", "schema.json is not a schema"),
        ("void main () { }", "schema.json is not a schema"),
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
    // A new build is not deployed yet, so it must not overwrite the deployed schema.
    let said = cmsl(&["build", "."]).expect_status(0).stderr;
    assert!(
        said.contains("schema.json is the schema of the deployed program and was not overwritten"),
        "{said}"
    );
    assert_eq!(
        fs::read_to_string(folder.join("schema.json")).unwrap(),
        SCHEMA
    );
}

#[test]
fn written_by_is_ignored_without_data_from_release_0_1() {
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
    assert!(said.contains("has no data from release 0.1.0"), "{said}");
}
