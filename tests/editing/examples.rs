//! Tests that the example programs keep their data across typical edits.

use cmsl_tests::{Cmsl, copy_folder, repository};
use std::fs;
use std::path::Path;

/// Applies `(old, new)` replacements to a file. Panics if an old string is missing.
fn edit(file: &Path, edits: &[(&str, &str)]) {
    let mut text = fs::read_to_string(file).unwrap();
    for (was, is) in edits {
        assert!(
            text.contains(was),
            "{} does not contain `{was}`",
            file.display()
        );
        text = text.replace(was, is);
    }
    fs::write(file, text).unwrap();
}

fn run(program: &Path) -> String {
    let data = program.with_extension("data");
    let outcome = Cmsl::new(["run"]).arg(program).arg("--data").arg(data);
    outcome.run().expect_status(0).stdout
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn supply_chain_keeps_its_data_after_an_edit() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("supply-chain");
    copy_folder(&repository().join("examples/supply-chain"), &program);
    let main = program.join("src/main.cmsl");
    edit(
        &main,
        &[(
            "    delete service;\n",
            "    println (\"in the end: {}\", service->audit ());\n",
        )],
    );
    let first = run(&program);
    let (_, goods) = first.split_once("in the end: ").unwrap();
    // Reorder the attributes, and add a new attribute and a method that uses it.
    edit(
        &program.join("src/warehouses.cmsl"),
        &[
            (
                "    attribute string name;\n    attribute long goods;\n",
                "    attribute int visits;\n    attribute long goods;\n    attribute string name;\n",
            ),
            (
                "    relation map<string, warehouse> stock;\n    attribute long received;\n    attribute long shipped;\n",
                "    attribute long shipped;\n    attribute long received;\n    relation map<string, warehouse> stock;\n",
            ),
            (
                "    /// Returns the total stock of all warehouses.\n",
                "    int visit (string name) {\n        warehouse w = stock.get (name);\n        w->visits++;\n        return w->visits;\n    }\n",
            ),
        ],
    );
    let text = fs::read_to_string(&main).unwrap();
    let (before, _) = text.split_once("int main (").unwrap();
    let again = "void main () {
    warehouses service = find<warehouses> (\"warehouses\");
    service->visit (\"B\");
    println (\"{} {}\", service->visit (\"B\"), service->audit ());
}
";
    fs::write(&main, format!("{before}{again}")).unwrap();
    assert_eq!(run(&program), format!("2 {goods}"));
}

/// Uses the store class of the embedded web server, with a `main` written in CMSL.
#[test]
fn store_keeps_its_data_after_an_edit() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("store.cmsl");
    let store = repository().join("tests/embedded/src/store.cmsl");
    let text = fs::read_to_string(store).unwrap();
    let first = "void main () {
    store s = server store durable name (\"store\");
    s->add (\"apples\", 3);
    println (\"{}\", s->add (\"pears\", 5));
}
";
    fs::write(&program, format!("{text}{first}")).unwrap();
    assert_eq!(run(&program), "5\n");
    let again = "void main () {
    store s = find<store> (\"store\");
    println (\"{} {} {}\", s->add (\"apples\", 4), s->look (\"apples\")->changes, s->asked ());
}
";
    fs::write(&program, format!("{text}{again}")).unwrap();
    edit(
        &program,
        &[
            (
                "    attribute map<string, long> numbers;\n    attribute map<string, int> counts;\n",
                "    attribute long questions;\n    attribute map<string, long> counts;\n    attribute map<string, long> numbers;\n",
            ),
            ("attribute int changes;", "attribute long changes;"),
            ("int changes = 1;", "long changes = 1;"),
            (
                "    /// Returns all numbers, keyed by name.\n",
                "    long asked () { questions++; return questions; }\n",
            ),
        ],
    );
    assert_eq!(run(&program), "7 2 1\n");
}
