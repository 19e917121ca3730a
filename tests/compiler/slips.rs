//! Habits from other languages. Each must get a message with a fix, and the fixes must lead to a
//! valid program.

use cmsl_parser::Diagnostic;
use std::fmt::Write as _;
use std::path::Path;

/// One slip per line. A line that starts with `>` is a statement, and any other a declaration.
const SLIPS: &str = include_str!("slips.txt");

const BEFORE: &str = "class shape { public: attribute int size; int area () { return size; } }\n\
    server class store { public: int get () { return 1; } }\n";
const AROUND_STATEMENTS: &str = "void f (int n, string s, list<int> xs, set<int> ids, map<string, int> m, shape p, store db, future<int> later) { ";

/// Maximum number of fixes for one line.
const FIXES_MAX: usize = 8;

fn first_error(text: &str) -> Option<Diagnostic> {
    let loaded = cmsl_codegen::load(Path::new("slip.cmsl"), text.into(), &mut |_| unreachable!());
    let (_, found) = cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    loaded
        .diagnostics
        .into_iter()
        .chain(found)
        .find(Diagnostic::is_error)
}

/// Applies fixes until the line is valid. Returns the messages and the result.
fn fixed(line: &str) -> Result<String, String> {
    let (before, code, after) = match line.strip_prefix("> ") {
        Some(statement) => (format!("{BEFORE}{AROUND_STATEMENTS}"), statement, " }"),
        None => (BEFORE.to_owned(), line, ""),
    };
    let (mut text, mut report) = (format!("{before}{code}{after}"), format!("{code}\n"));
    for round in 0..FIXES_MAX {
        let Some(error) = first_error(&text) else {
            let _ = writeln!(
                report,
                "{}\n",
                &text[before.len()..text.len() - after.len()]
            );
            return if round == 0 {
                Err(report + "is valid")
            } else {
                Ok(report)
            };
        };
        let _ = writeln!(
            report,
            "  {}: {}",
            error.message,
            error.help.as_deref().unwrap_or("")
        );
        let mut edits = error.fix.into_vec();
        if edits.is_empty() {
            break;
        }
        edits.sort_by_key(|edit| edit.span);
        for edit in edits.iter().rev() {
            text.replace_range(edit.span.range(), &edit.text);
        }
    }
    Err(report + &text[before.len()..])
}

#[test]
fn fixes_turn_slips_into_valid_programs() {
    let lines = SLIPS
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("# "));
    let (fixed, failed): (Vec<_>, Vec<_>) = lines.map(fixed).partition(Result::is_ok);
    let failed: Vec<String> = failed.into_iter().filter_map(Result::err).collect();
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
    insta::assert_snapshot!(fixed.into_iter().flatten().collect::<String>());
}
