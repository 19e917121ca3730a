//! Whatever the compiler accepts must compile as Rust: every type constructor over every type, in
//! every position, as a standalone program and as both kinds of included module.

use cmsl_codegen::build::Options;
use cmsl_codegen::{RustFile, build};
use cmsl_parser::Diagnostic;
use cmsl_tests::programs::{self, Bundle, Case};
use cmsl_tests::{run, write_if_changed};
use std::fmt::Write as _;
use std::path::Path;

const DECLARATIONS: &str = "\
enum colour { red, green };
class thing { public: attribute int n; }
record point { int x; date day; }
class failure : public exception { }
server class other { }
extern \"rust\" { class handle { handle (); } }
";
const RUST: &str = "pub struct Handle; impl Handle { pub fn new() -> Handle { Handle } }\n";

const TYPES: [&str; 28] = [
    "boolean",
    "char",
    "octet",
    "short",
    "int",
    "long",
    "unsigned short",
    "unsigned int",
    "unsigned long",
    "float",
    "double",
    "decimal",
    "string",
    "bytes",
    "date",
    "time",
    "timestamp",
    "interval",
    "error",
    "host",
    "blob",
    "timer",
    "colour",
    "thing",
    "point",
    "failure",
    "other",
    "handle",
];

/// Each declares `$` with a type that is built from `T`.
const CONSTRUCTORS: [&str; 14] = [
    "T $",
    "T $[2]",
    "list<T> $",
    "set<T> $",
    "bag<T> $",
    "map<T, int> $",
    "map<string, T> $",
    "future<T> $",
    "list<map<T, list<T>>> $",
    "map<long, set<T>> $",
    "optional<T> $",
    "tuple<T, string> $",
    "set<tuple<optional<long>, T>> $",
    "map<int, optional<tuple<list<T>, T>>> $",
];

/// `<x>` declares `x`, and `@` is a number that makes names unique.
const POSITIONS: [&str; 16] = [
    "<g@>; void f@ () { <x>; g@ = x; }",
    "boolean f@ (<a>, <b>) { return a == b; }",
    "string f@ (<a>) { return to_string (a); }",
    "<f@> (<a>, boolean c) { <b> = a; return c ? a : b; }",
    "void f@ (<a>) { <b> = []; b = {}; }",
    "void f@ (<a>) { list<<>> all = [a]; all.remove_value (a); all.reverse (); all = all.slice (all.index_of (a)); }",
    "void f@ (<a>) { list<<>> all; all.sort (); all.sort_by (x => x); }",
    "string f@ (<a>) { map<int, <>> m = {1: a}; for (int k, <v> : m.range_from (0)) a = m.get (k, v); return [a].join (\"\"); }",
    "record r@ { <x>; } server class a@ { public: r@ m (r@ r) { return r; } }",
    "class e@ : public exception { public: attribute <x>; } server class b@ { public: void m () { throw new e@; } }",
    "server class c@ { public: c@ (<a>) : x (a) { } void put (<a>) when (true) { x = a; } private: attribute <x>; }",
    "server class d@ { public: <get> () { <x>; return x; } } void f@ (d@ s) { <x> = s->get (); }",
    "server class t@ { public: void m () { <x>; after (1.0) n (x); } private: void n (<a>) { } }",
    "extern \"rust\" { void p@ (<a>); } void f@ (<a>) { p@ (a); }",
    "extern \"rust\" { <q@> (); } void f@ () { <x> = q@ (); }",
    "record v@ { <x>; } extern \"rust\" { v@ w@ (v@ a); } void f@ (v@ a) { a = w@ (a); }",
];

/// Returns the code for a declaration such as `list<int> $` in a position.
fn filled(position: &str, declaration: &str, number: usize) -> String {
    let mut text = position.replace("<>", &declaration.replace(" $", ""));
    for name in ["g@", "f@", "q@", "get", "a", "b", "x", "v"] {
        text = text.replace(&format!("<{name}>"), &declaration.replace('$', name));
    }
    text.replace('@', &number.to_string()) + "\n"
}

fn errors(text: &str) -> Vec<Diagnostic> {
    let loaded = cmsl_codegen::load(
        Path::new("types.cmsl"),
        text.into(),
        &mut |_| unreachable!(),
    );
    let (program, mut found) =
        cmsl_codegen::check(&loaded.sources, &loaded.files, &loaded.diagnostics);
    let (inside, name) = ("externs.rs".to_owned(), "externs.rs".to_owned());
    let file = RustFile {
        inside,
        name,
        text: RUST.to_owned(),
    };
    found.extend(
        program
            .into_iter()
            .flat_map(|mut it| cmsl_codegen::embedding(&mut it, std::slice::from_ref(&file))),
    );
    found.extend(loaded.diagnostics);
    found.retain(Diagnostic::is_error);
    found
}

/// Returns a program with every use of `ty` that the compiler accepts, and their number.
fn accepted(ty: &str) -> (String, usize) {
    let mut all = Vec::new();
    for (constructor, position) in CONSTRUCTORS
        .iter()
        .flat_map(|it| POSITIONS.map(|position| (it, position)))
    {
        let code = filled(position, &constructor.replace('T', ty), all.len());
        // The Rust code is written later.
        if errors(&format!("{DECLARATIONS}{code}"))
            .iter()
            .all(|it| it.code.as_str() == "E0701")
        {
            all.push(code);
        }
    }
    (
        format!("{DECLARATIONS}{}void main () {{ }}\n", all.concat()),
        all.len(),
    )
}

/// Implements the `extern` functions with the signatures that the compiler's messages ask for.
fn implemented(messages: &str) -> String {
    let signatures = messages
        .split("requires `")
        .skip(1)
        .filter_map(|rest| rest.split('`').next());
    signatures.fold(RUST.to_owned(), |all, signature| {
        all + signature + " { unimplemented!() }\n"
    })
}

/// Returns the source of a crate that includes the program as a module.
fn including(text: &str, is_service: bool) -> String {
    let made = |externs: &str| {
        let mut read = |path: &Path| {
            Ok(if path.ends_with("types.cmsl") {
                text
            } else {
                externs
            }
            .into())
        };
        match is_service {
            true => {
                Options::new()
                    .serde_for_api()
                    .module(Path::new("types.cmsl"), "types", &mut read)
            }
            false => build::module(Path::new("types.cmsl"), "types", &mut read),
        }
    };
    let externs = implemented(&made(RUST).unwrap_err());
    format!(
        "{}\nmod externs {{ {externs} }}\nfn main() {{}}\n",
        made(&externs).unwrap().text
    )
}

#[test]
#[ignore = "takes long"]
fn every_type_compiles_in_every_position() {
    let only = std::env::var("CMSL_TEST_TYPES").unwrap_or(TYPES.join(","));
    let (mut bundles, mut modules) = (Vec::new(), Vec::new());
    for ty in only.split(',') {
        let (name, (text, count)) = (ty.replace(' ', "_"), accepted(ty));
        assert!(count >= 30, "only {count} uses of {ty} are accepted");
        let helps = errors(&text).into_iter().filter_map(|error| error.help);
        let case = Case::with_externs(name.clone(), &text, implemented(&helps.collect::<String>()));
        bundles.push(Bundle::new(name.clone(), vec![case]));
        modules.push((format!("first-{name}.rs"), including(&text, false)));
        modules.push((format!("service-{name}.rs"), including(&text, true)));
    }
    let folder = programs::write("programs-types", &bundles);
    for (file, text) in modules {
        write_if_changed(&folder.join("src/bin").join(file), &text);
    }
    let mut manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap();
    let _ = writeln!(
        manifest,
        "\n[dependencies.serde]\nversion = \"1\"\nfeatures = [\"derive\"]"
    );
    write_if_changed(&folder.join("Cargo.toml"), &manifest);
    let mut check = programs::cargo("check", &folder);
    check.args(["--message-format", "short"]);
    let outcome = run(check);
    let errors: Vec<&str> = outcome
        .stderr
        .lines()
        .filter(|line| line.contains("error"))
        .collect();
    assert_eq!(outcome.status, Some(0), "{}", errors.join("\n"));
}
