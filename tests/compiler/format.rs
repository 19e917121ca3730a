//! Tests the formatter on every program in the repository, on badly formatted programs, and on
//! programs with random whitespace and comments between the tokens.

use std::path::{Path, PathBuf};

use cmsl_parser::{Sources, format, parse};
use cmsl_tests::Dice;

/// Returns the formatted source code, or `None` if it has syntax errors.
fn formatted(text: &str) -> Option<String> {
    let mut sources = Sources::new();
    let file = sources.add("a.cmsl", text);
    format(&sources, file, &[]).ok()
}

/// Returns the syntax tree as a string without spans. The keywords `attribute` and `relation` are
/// treated as equal.
fn tree(text: &str) -> String {
    let mut sources = Sources::new();
    let file = sources.add("a.cmsl", text);
    let (tree, diagnostics) = parse(&sources, file);
    assert!(diagnostics.is_empty(), "{}\n{text}", diagnostics[0]);
    let shown = format!("{:?}", tree.items);
    let shown = shown.replace("keyword: Relation", "keyword: Attribute");
    without_spans(&shown)
}

/// Replaces each span, such as `0:12..17`, with `_`.
fn without_spans(shown: &str) -> String {
    let mut text = String::new();
    for word in shown.split_inclusive([' ', ',', ')', '}']) {
        let digits = word.trim_end_matches([' ', ',', ')', '}', ']']);
        let digits = digits
            .trim_start_matches(['(', '['])
            .trim_start_matches("Some(");
        let is_span = digits.starts_with("0:")
            && digits
                .bytes()
                .all(|byte| byte.is_ascii_digit() || b":.".contains(&byte));
        text.push_str(if is_span { "_" } else { word });
    }
    text
}

/// Returns the comments in order, without trailing whitespace.
fn comments(text: &str) -> Vec<String> {
    let mut sources = Sources::new();
    let file = sources.add("a.cmsl", text);
    let (tree, _) = parse(&sources, file);
    let texts = tree
        .comments
        .iter()
        .map(|comment| sources.slice(comment.span));
    texts.map(|text| text.trim_end().to_owned()).collect()
}

/// Formats a program, and checks that formatting is idempotent, preserves the tree and the
/// comments, and leaves no trailing whitespace. Returns `None` if the program has syntax errors.
fn check(name: &str, text: &str) -> Option<String> {
    let once = formatted(text)?;
    let twice = formatted(&once).unwrap_or_else(|| panic!("{name} no longer parses:\n{once}"));
    assert_eq!(once, twice, "{name}: formatting is not idempotent");
    assert_eq!(tree(text), tree(&once), "{name}: the tree changed:\n{once}");
    assert_eq!(
        comments(text),
        comments(&once),
        "{name}: the comments changed:\n{once}"
    );
    for line in once.lines() {
        assert_eq!(line, line.trim_end(), "{name}: trailing whitespace");
    }
    Some(once)
}

/// All programs of the repository.
fn programs() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    let mut folders: Vec<PathBuf> = [
        "cli",
        "cmsl-parser",
        "codegen",
        "docs",
        "examples",
        "runtime",
        "tests",
    ]
    .iter()
    .map(|folder| root.join(folder))
    .collect();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path
                .extension()
                .is_some_and(|extension| extension == "cmsl")
            {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn every_program_of_the_repository_keeps_its_tree_and_its_comments() {
    let mut count = 0;
    for path in programs() {
        // Some cases are not valid UTF-8.
        if let Ok(text) = std::fs::read_to_string(&path)
            && check(&path.display().to_string(), &text).is_some()
        {
            count += 1;
        }
    }
    assert!(count > 40, "only {count} programs parse");
}

/// Covers the programs that users copy from. The compiler's cases are oddly formatted on purpose.
#[test]
fn examples_and_templates_are_formatted() {
    let mut ugly = Vec::new();
    for path in programs() {
        let name = path.display().to_string();
        if !name.contains("../examples/") && !name.contains("commands/new") {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        if formatted(&text).as_deref() != Some(&text) {
            ugly.push(name);
        }
    }
    assert!(ugly.is_empty(), "run `cmsl fmt` on {ugly:#?}");
}

#[test]
fn badly_formatted_programs_match_their_snapshots() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("compiler");
    for path in super::cases(&root.join("cases/format")) {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(&path).unwrap();
        let text = check(&name, &text).unwrap_or_else(|| panic!("{name} does not parse"));
        let mut settings = insta::Settings::clone_current();
        settings.set_snapshot_path(root.join("snapshots"));
        settings.set_prepend_module_to_snapshot(false);
        settings.set_omit_expression(true);
        settings.bind(|| insta::assert_snapshot!(format!("format__{name}"), text));
    }
}

/// Returns `text` with random whitespace and comments between its tokens.
fn strewn(text: &str, dice: &mut Dice) -> String {
    const BLANKS: [&str; 12] = [
        " ",
        " ",
        "\n",
        "\t",
        "\n\n\n",
        "  /* c */ ",
        " // d\n",
        "\n// e\n",
        "\n/* f\n   g */\n",
        "\r\n",
        " /**/ ",
        "\n\n/* h */ // i\n\n",
    ];
    let mut strewn = String::new();
    let mut in_string = false;
    for character in text.chars() {
        in_string ^= character == '"';
        let apart = "(){};,[]".contains(character) && dice.below(3) == 0;
        if in_string || character == '"' {
            strewn.push(character);
        } else if character.is_whitespace() {
            strewn.push_str(BLANKS[dice.below(BLANKS.len())]);
        } else if apart {
            strewn.push_str(BLANKS[dice.below(BLANKS.len())]);
            strewn.push(character);
            strewn.push_str(BLANKS[dice.below(BLANKS.len())]);
        } else {
            strewn.push(character);
        }
    }
    strewn
}

#[test]
fn whitespace_and_comments_between_tokens_do_not_change_the_tree() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("compiler/cases");
    let statements = std::fs::read_to_string(cases.join("format/crammed.cmsl")).unwrap();
    let statements = statements.replace("/*last*/", "");
    let mut dice = Dice::new(1);
    for program in [statements, super::corpus::program(150)] {
        let program: Vec<&str> = program
            .lines()
            .map(|line| line.split("//").next().unwrap_or_default())
            .collect();
        let program = program.join("\n");
        for round in 0..20 {
            let text = strewn(&program, &mut dice);
            assert_eq!(tree(&program), tree(&text), "{text}");
            assert!(check(&format!("round {round}"), &text).is_some());
        }
    }
}

#[test]
fn comments_stay_with_their_code() {
    let tail = "    f ();\n    int x = 1; /* feet */ // checked\n    f ();\n    /* block */ // and line\n    x = [1, 2][0];\n}\n";
    let mut sources = Sources::new();
    let file = sources.add("a.cmsl", format!("void f () // starts here\n{{\n{tail}"));
    let formatted = cmsl_parser::format(&sources, file, &[]).unwrap();
    assert_eq!(formatted, format!("void f () {{ // starts here\n{tail}"));
}
