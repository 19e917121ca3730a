//! Tests that an edited program reads the data that its earlier versions stored.

use cmsl_tests::{Cmsl, Outcome};
use std::fs;
use std::path::Path;

/// Returns a program with these types and server attributes. The expression `shown` is appended to
/// the result of `show ()`.
fn program(types: &str, attributes: &str, shown: &str) -> String {
    format!(
        "{types}
server class store {{
  public:
    void fill () {{
        total = 7; owner = \"ann\"; steps.append (5); steps.append (-6);
        notes[\"x\"] = new note (\"text\", 3); met.insert (high); last = notes[\"x\"];
    }}
    void more () {{ total++; steps[0] = 50; notes[\"x\"]->weight++; met.insert (low); }}
    string show () const {{ return format (\"{{}} {{}} {{}} {{}} {{}} {{}}\", total, owner, steps[0],
        last->text, last->weight, length (met)) + {shown}; }}
  private:
{attributes}
}}
void main () {{
    store s;
    try {{ s = find<store> (\"s\"); }} catch (no_such_element e) {{
        s = server store tolerance (1) model crash name (\"s\");
        s->fill ();
    }}
    println (\"{{}}\", s->show ());
    s->more ();
}}
"
    )
}

const TYPES: &str = "enum level { low, high };
class base { public: attribute string text; }
class note : public base {
  public:
    attribute int weight;
    note (string text, int weight) { this->text = text; this->weight = weight; }
}";
const ATTRIBUTES: &str = "attribute int total; attribute string owner; attribute list<int> steps;
    attribute map<string, note> notes; attribute set<level> met; attribute note last;";

/// Runs `cmsl check` on the source code `text` against the schema of the last build.
fn check(folder: &Path, text: &str) -> Outcome {
    fs::write(folder.join("shop.cmsl"), text).unwrap();
    let check = Cmsl::new(["check", "shop.cmsl", "--against", "schema.json"]);
    check.current_dir(folder).run()
}

fn run(folder: &Path, text: &str) -> Outcome {
    fs::write(folder.join("shop.cmsl"), text).unwrap();
    Cmsl::new(["run", "shop.cmsl", "--data", "data"])
        .current_dir(folder)
        .run()
}

#[test]
#[ignore = "takes long"]
fn an_edited_program_reads_its_data_by_name_or_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let prints = |text: &str, expected: &str| {
        if folder.join("schema.json").exists() {
            let said = check(folder, text).expect_status(0).stderr;
            assert!(!said.contains("[E08"), "{said}");
        }
        let outcome = run(folder, text).expect_status(0);
        assert_eq!(outcome.stdout, expected, "{text}\n{}", outcome.stderr);
        let build = Cmsl::new(["build", "shop.cmsl"]).current_dir(folder);
        let _ = build.run().expect_status(0);
    };
    let refuses = |text: &str, expected: &str| {
        let outcome = run(folder, text).expect_status(125);
        assert!(outcome.stderr.contains(expected), "{}", outcome.stderr);
        // `cmsl check` must reject the edit too. Its message may differ, because the data holds
        // several versions of a class and the schema describes only the last.
        let said = check(folder, text).expect_status(1).stderr;
        assert!(said.contains("class `store` was stored with"), "{said}");
    };
    prints(&program(TYPES, ATTRIBUTES, "\"\""), "7 ann 5 text 3 1\n");
    // Reorder everything, and add classes, enum values and attributes.
    let types = "class first { public: attribute int none; }
class note : public base {
  public:
    note (string text, int weight) { this->text = text; this->weight = weight; }
    attribute double price;
    attribute level mood;
    attribute int weight;
}
class base { public: attribute boolean seen; attribute string text; }
enum level { none, high, low };";
    let attributes = "attribute note last; attribute set<level> met; attribute int sizes[3];
    attribute map<string, note> notes; attribute list<int> steps; attribute string owner; attribute int total;";
    let edited = program(
        types,
        attributes,
        "format (\" {} {} {}\", sizes[2], last->price, last->mood)",
    );
    prints(&edited, "8 ann 50 text 4 2 0 0 none\n");
    // Widen numbers, including those in a list and in another class, and lengthen an array.
    let wider = |text: &str| {
        text.replace("int total", "long total")
            .replace("list<int>", "list<long>")
            .replace("int sizes[3]", "int sizes[5]")
    };
    // An attribute that was never written keeps its value when the enum is reordered.
    let types = types
        .replace("attribute int weight", "attribute long weight")
        .replace("{ none, high, low }", "{ low, none, high }");
    let shown = "format (\" {} {}\", sizes[4], last->mood)";
    let edited = program(&types, &wider(attributes), shown);
    prints(&edited, "9 ann 50 text 5 2 0 none\n");
    // A restarted host checks only the commands that it knows to be committed, which may exclude
    // the last one. Run again, so that the checks below cover the previous run's writes.
    prints(&edited, "10 ann 50 text 6 2 0 none\n");
    // An incompatible edit is rejected before any data is changed.
    let other = wider(attributes).replace("string owner", "int owner");
    let other = program(&types, &other, "\"\"").replace("\"ann\"", "1");
    refuses(
        &other,
        "class `store` was stored with `string owner`, and now has `int owner`",
    );
    let shorter = attributes.replace("int sizes[3]", "int sizes[2]");
    refuses(
        &program(&types, &wider(&shorter), "\"\""),
        "class `store` was stored with `int[3] sizes`, and now has `int[2] sizes`",
    );
    let less = wider(attributes).replace("attribute int sizes[5];", "");
    refuses(
        &program(&types, &less, "\"\""),
        "class `store` was stored with `int[5] sizes`, which it no longer has: write `was sizes`",
    );
    prints(&edited, "11 ann 50 text 7 2 0 none\n");
    // The edit is accepted if the class declares the attribute as dropped or renamed.
    let renamed = wider(attributes)
        .replace("attribute int sizes[5];", "drop sizes;")
        .replace("string owner;", "string keeper was owner;")
        .replace("attribute note last;", "drop last; attribute note newest;");
    let renamed = program(&types, &renamed, "format (\" {}\", newest == null)")
        .replace("owner", "keeper")
        .replace("was keeper", "was owner")
        .replace("last->", "notes[\"x\"]->")
        .replace("last = ", "newest = ");
    prints(&renamed, "12 ann 50 text 8 2 true\n");
    prints(&renamed, "13 ann 50 text 9 2 true\n");
}

/// The log of a logical server holds calls, which must not be replayed with the edited method.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn logical_server_keeps_the_effects_of_old_methods() {
    let folder = tempfile::tempdir().unwrap();
    let former =
        program(TYPES, ATTRIBUTES, "\"\"").replace("model crash", "model crash protocol logical");
    let edited = former
        .replace("total++", "total += 100")
        .replace("int total", "long total");
    for (text, expected) in [
        (&former, "7 ann 5 text 3 1\n"),
        (&edited, "8 ann 50 text 4 2\n"),
        (&edited, "108 ann 50 text 5 2\n"),
    ] {
        let outcome = run(folder.path(), text).expect_status(0);
        assert_eq!(outcome.stdout, expected, "{}", outcome.stderr);
    }
}
