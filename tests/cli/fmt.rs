//! `cmsl fmt`: files, folders, stdin, and what happens to files with errors.

use cmsl_tests::{Cmsl, repository};
use std::fs;
use std::path::{Path, PathBuf};

const UGLY: &str = "void   main( ){println(\"hi\");  // said\n}";
const GOOD: &str = "void main () {\n    println (\"hi\"); // said\n}\n";

fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    folder
}

fn text(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap()
}

#[test]
fn files_and_folders_are_formatted_in_place() {
    let folder = folder(&[("a.cmsl", UGLY), ("b/c.cmsl", UGLY), ("b/notes.txt", UGLY)]);
    let outcome = Cmsl::new(["fmt", "a.cmsl", "b"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert_eq!((outcome.stdout.as_str(), outcome.stderr.as_str()), ("", ""));
    assert_eq!(text(folder.path(), "a.cmsl"), GOOD);
    assert_eq!(text(folder.path(), "b/c.cmsl"), GOOD);
    assert_eq!(text(folder.path(), "b/notes.txt"), UGLY);
    let names = fs::read_dir(folder.path().join("b")).unwrap().count();
    assert_eq!(names, 2, "a temporary file was left behind");
}

#[test]
fn check_lists_unformatted_files_and_changes_nothing() {
    let folder = folder(&[("a.cmsl", UGLY), ("b.cmsl", GOOD)]);
    let outcome = Cmsl::new(["fmt", "--check", "."])
        .current_dir(&folder)
        .run()
        .expect_status(1);
    assert_eq!(outcome.stdout, "./a.cmsl\n");
    assert_eq!(text(folder.path(), "a.cmsl"), UGLY);
    let _ = Cmsl::new(["fmt", "--check", "b.cmsl"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
}

#[test]
fn file_with_errors_is_skipped_and_others_are_formatted() {
    let folder = folder(&[("a.cmsl", "void main ( {}"), ("b.cmsl", UGLY)]);
    let outcome = Cmsl::new(["fmt", "."])
        .current_dir(&folder)
        .run()
        .expect_status(1);
    assert!(outcome.stderr.contains("a.cmsl:1:"), "{}", outcome.stderr);
    assert_eq!(text(folder.path(), "a.cmsl"), "void main ( {}");
    assert_eq!(text(folder.path(), "b.cmsl"), GOOD);
}

#[test]
fn stdin_is_formatted_to_stdout() {
    let folder = folder(&[("a.cmsl", UGLY)]);
    let with_stdin = |words: &[&str]| {
        let mut command = Cmsl::new(words).into_command();
        command.stdin(fs::File::open(folder.path().join("a.cmsl")).unwrap());
        cmsl_tests::run(command)
    };
    let outcome = with_stdin(&["fmt", "-"]).expect_status(0);
    assert_eq!(outcome.stdout, GOOD);
    let outcome = with_stdin(&["fmt", "--check", "-"]).expect_status(1);
    assert_eq!(outcome.stdout, "<stdin>\n");
}

#[test]
fn missing_file_and_folder_without_sources_are_reported() {
    let folder = folder(&[("empty/notes.txt", "")]);
    let outcome = Cmsl::new(["fmt", "none.cmsl"])
        .current_dir(&folder)
        .run()
        .expect_status(125);
    assert!(outcome.stderr.contains("none.cmsl"), "{}", outcome.stderr);
    let _ = Cmsl::new(["fmt", "empty"])
        .current_dir(&folder)
        .run()
        .expect_status(2);
}

#[test]
fn imported_types_decide_between_attribute_and_relation() {
    let folder = folder(&[
        ("parts/a.cmsl", "import \"b.cmsl\";\nenum colour { red }\n"),
        (
            "parts/b.cmsl",
            "class c { }\nmodule m { class d { } typedef list<d> ds; }\n",
        ),
        (
            "root.cmsl",
            "import \"parts/a.cmsl\";\nimport \"none.cmsl\";\nclass x {\n    attribute c one;\n    attribute m::ds many;\n    relation colour drawn;\n    attribute unknown kept;\n}\n",
        ),
    ]);
    let _ = Cmsl::new(["fmt", "root.cmsl"])
        .current_dir(&folder)
        .run()
        .expect_status(0);
    assert_eq!(
        text(folder.path(), "root.cmsl"),
        "import \"parts/a.cmsl\";\nimport \"none.cmsl\";\nclass x {\n    relation c one;\n    relation m::ds many;\n    attribute colour drawn;\n    attribute unknown kept;\n}\n"
    );
}

/// Returns the paths of `README.md` and of all pages of the manual.
fn documentation_pages() -> Vec<PathBuf> {
    let mut pages = vec![repository().join("README.md")];
    let mut folders = vec![repository().join("docs/book/src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages.sort();
    pages
}

/// Returns the line number and contents of each fenced block that is marked `cmsl` or, as in
/// `README.md`, has no language.
fn cmsl_blocks(markdown: &str) -> Vec<(usize, String)> {
    let mut blocks = Vec::new();
    let mut lines = markdown.lines().enumerate();
    while let Some((index, line)) = lines.next() {
        let Some(language) = line.strip_prefix("```") else {
            continue;
        };
        let mut source = String::new();
        for (_, line) in lines.by_ref().take_while(|(_, line)| *line != "```") {
            source.push_str(line);
            source.push('\n');
        }
        if matches!(language, "cmsl" | "") {
            blocks.push((index + 1, source));
        }
    }
    blocks
}

#[test]
fn examples_in_the_documentation_are_formatted() {
    let mut parsed = 0;
    let mut unformatted = Vec::new();
    for page in documentation_pages() {
        for (line, source) in cmsl_blocks(&fs::read_to_string(&page).unwrap()) {
            let folder = folder(&[("block.cmsl", source.as_str())]);
            let outcome = Cmsl::new(["fmt", "block.cmsl"]).current_dir(&folder).run();
            // Status 1 means a syntax error: the block is a fragment, or is not CMSL.
            if outcome.status == Some(1) {
                continue;
            }
            let _ = outcome.expect_status(0);
            parsed += 1;
            if text(folder.path(), "block.cmsl") != source {
                unformatted.push(format!("{}:{line}", page.display()));
            }
        }
    }
    assert!(parsed > 30, "only {parsed} blocks were parsed");
    assert!(
        unformatted.is_empty(),
        "these blocks differ from the output of `cmsl fmt`:\n{}",
        unformatted.join("\n")
    );
}
