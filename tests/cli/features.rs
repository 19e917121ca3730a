//! Checks the manual's table of protocols and features. Each cell becomes a small program, which must get
//! the diagnostics that the cell names. The cells that say "Yes" must also run.

use cmsl_tests::{Cmsl, repository};
use std::collections::BTreeSet;
use tempfile::TempDir;

/// A column: the properties of its servers, and whether its cluster is Byzantine.
const COLUMNS: [(&str, bool); 8] = [
    ("tolerance (1) model crash", false),
    ("tolerance (1) model crash protocol logical", false),
    ("tolerance (1) model crash protocol timed", false),
    ("tolerance (1) model crash protocol register", false),
    ("tolerance (1) model byzantine", true),
    ("tolerance (1) model byzantine protocol backoff", true),
    ("tolerance (1) model crash", true),
    ("", true),
];

/// A row: the start of its title, the members of the class, its further properties, and a call that returns 1.
/// `@` stands for the name of the class.
const ROWS: [(&str, &str, &str, &str); 23] = [
    (
        "`extern` functions",
        "long run () { return one (); }",
        "",
        RUN,
    ),
    (
        "`extern` objects",
        "long run () { held = new tool (); return 1; } private: relation tool held;",
        "",
        RUN,
    ),
    (
        "Calling servers",
        "long run (peer p) { return p->one (); }",
        "",
        "s->run (other)",
    ),
    (
        "`invoke`",
        "long run (peer p) { future<long> f = invoke p->one (); accept (f, 1); return f->result; }",
        "",
        "s->run (other)",
    ),
    (
        "Being called",
        "long run () { return 1; } } server class to_@ { public: long run (@ it) { return it->run (); }",
        "",
        "(server to_@ PEER)->run (s)",
    ),
    (
        "Creating",
        "long run () { delete server peer PEER; return find<peer> (\"other\") == null ? 0 : 1; }",
        "",
        RUN,
    ),
    (
        "`when`",
        "long run () when (n == 0) { return 1; } private: attribute long n;",
        "",
        RUN,
    ),
    (
        "Timers",
        "long run () { after (0.0) ring (); return 1; } private: void ring () {}",
        "",
        RUN,
    ),
    (
        "[Migrations]",
        "long run () { return 1; } private: migration first () {}",
        "",
        RUN,
    ),
    (
        "`now ()`",
        "long run () { at = now (); return 1; } private: attribute timestamp at;",
        "",
        RUN,
    ),
    (
        "`random ()`",
        "long run () { return random () < 2.0 ? 1 : 0; }",
        "",
        RUN,
    ),
    (
        "`sleep`",
        "long run () { sleep (0.01); return 1; }",
        "",
        RUN,
    ),
    (
        "`my_host ()`",
        "long run () { place = my_host (); return 1; } private: attribute host place;",
        "",
        RUN,
    ),
    (
        "`hosts ()`",
        "long run () { return length (hosts ()) > 0 ? 1 : 0; }",
        "",
        RUN,
    ),
    (
        "`hosts ()`",
        "long run (peer p) { return length (hosts ()) > 0 ? p->one () : 0; }",
        "",
        "s->run (other)",
    ),
    (
        "`new_token ()`",
        "long run () { return new_token () == \"\" ? 0 : 1; }",
        "",
        RUN,
    ),
    (
        "`print`",
        "long run () { print (\"\"); return 1; }",
        "",
        RUN,
    ),
    (
        "Blobs",
        "long run (blob b) { return length (b->read (0, 1)) + 1; }",
        "",
        "s->run ((server blob_store tolerance (1) model crash)->create (\"b\"))",
    ),
    ("`reads any`", ONE, "reads any", RUN),
    ("`durable (false)`", ONE, "durable (false)", RUN),
    ("`hosts`", ONE, "hosts (hosts ())", RUN),
    (
        "`name`",
        ONE,
        "name (\"@\") priority (1)",
        "find<@> (\"@\")->run ()",
    ),
    (GATEWAY, ONE, "", RUN),
];
const ONE: &str = "long run () { return 1; }";
const RUN: &str = "s->run ()";
const GATEWAY: &str = "The HTTP gateway";

const COMMON: &str = "extern \"rust\" { long one (); class tool { public: tool (); } }\n\
                      server class peer { public: long one () { return 1; } }\n";
const RUST: &str =
    "pub fn one() -> i64 { 1 }\npub struct Tool;\nimpl Tool { pub fn new() -> Self { Self } }\n";

/// Returns the row, the column and the text of each cell.
fn cells() -> Vec<(usize, usize, String)> {
    let page = std::fs::read_to_string(repository().join("docs/book/src/features.md")).unwrap();
    let lines = Vec::from_iter(page.lines().filter(|it| it.starts_with('|')).skip(2));
    assert_eq!(lines.len(), ROWS.len());
    let mut cells = Vec::new();
    for (row, line) in lines.iter().enumerate() {
        let texts = Vec::from_iter(line.trim_matches('|').split('|').map(str::trim));
        assert!(
            texts[0].starts_with(ROWS[row].0) && texts.len() == COLUMNS.len() + 1,
            "{line}"
        );
        cells.extend((0..COLUMNS.len()).map(|column| (row, column, texts[column + 1].to_owned())));
    }
    cells
}

/// Writes a program that prints the name and the result of each cell. Their columns share a kind of cluster.
fn project(cells: &[(usize, usize)]) -> TempDir {
    let (mut classes, mut main, mut exposed) = (COMMON.to_owned(), String::new(), None);
    for &(row, column) in cells {
        let ((title, members, more, call), name) = (ROWS[row], format!("cell_{row}_{column}"));
        let usual = COLUMNS[column].0;
        classes += &format!("server class @ {{ public: {members} }}\n").replace('@', &name);
        main += &format!("{{ @ s = server @ {usual} {more}; println (\"@ {{}}\", {call}); }}\n")
            .replace('@', &name);
        exposed = (title == GATEWAY).then(|| format!("[gateway]\nexpose = [\"{name}\"]"));
    }
    let peer = COLUMNS[if COLUMNS[cells[0].1].1 { 4 } else { 0 }].0;
    let source = format!(
        "{classes}void main () {{\npeer other = server peer PEER name (\"other\");\nother->one ();\n{main}}}\n"
    );
    let settings = format!(
        "name = \"features\"\nmain = \"main.cmsl\"\nextern = \"externs.rs\"\n{}",
        exposed.unwrap_or_default()
    );
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("main.cmsl", source.replace("PEER", peer)),
        ("cmsl.toml", settings),
        ("externs.rs", RUST.to_owned()),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn codes(text: &str) -> BTreeSet<&str> {
    let is_code =
        |word: &&str| word.len() == 5 && (word.starts_with("E0") || word.starts_with("W0"));
    text.split(|it: char| !it.is_ascii_alphanumeric())
        .filter(is_code)
        .collect()
}

#[test]
fn every_cell_gets_the_diagnostics_that_it_names() {
    let mut wrong = String::new();
    for (row, column, text) in cells() {
        assert!(
            text.starts_with("Yes") || !codes(&text).is_empty(),
            "{text}"
        );
        let folder = project(&[(row, column)]);
        let said = Cmsl::new(["check"]).arg(folder.path()).run().stderr;
        if codes(&said) != codes(&text) {
            wrong += &format!(
                "{}, column {column}: expected {text}\n{said}\n",
                ROWS[row].0
            );
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// The gateway has its own tests.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn every_cell_that_says_yes_runs() {
    for is_byzantine in [false, true] {
        let works = cells().into_iter().filter(|(row, column, text)| {
            COLUMNS[*column].1 == is_byzantine && text.starts_with("Yes") && ROWS[*row].0 != GATEWAY
        });
        let works = Vec::from_iter(works.map(|(row, column, _)| (row, column)));
        let folder = project(&works);
        let outcome = Cmsl::new(["run"]).arg(folder.path()).run().expect_status(0);
        let line = |(row, column): &(usize, usize)| format!("cell_{row}_{column} 1\n");
        assert_eq!(outcome.stdout, String::from_iter(works.iter().map(line)));
    }
}
