//! Checks the project rules that clippy and rustfmt cannot: layering, banned words, dependencies
//! and their licences.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Folders that are skipped when listing files.
const FOREIGN: [&str; 3] = ["target", ".git", "snapshots"];

/// The crates behind the facade `cmsl-runtime`.
const INTERNAL: &[&str] = &[
    "cmsl-base",
    "cmsl-protocol",
    "cmsl-storage",
    "cmsl-net",
    "cmsl-client",
    "cmsl-object",
    "cmsl-kernel",
    "cmsl-sim",
];

/// The workspace crates that each crate may depend on.
const CRATES: [(&str, &[&str]); 20] = [
    ("runtime/base", &[]),
    ("runtime/protocol", &["cmsl-base"]),
    ("runtime/storage", &["cmsl-base"]),
    ("runtime/net", &["cmsl-base"]),
    (
        "runtime/client",
        &["cmsl-base", "cmsl-net", "cmsl-protocol"],
    ),
    (
        "runtime/object",
        &["cmsl-base", "cmsl-client", "cmsl-protocol"],
    ),
    ("runtime/kernel", INTERNAL),
    ("runtime/sim", INTERNAL),
    ("runtime/gateway", &["cmsl-runtime"]),
    (
        "tests/gateway",
        &["cmsl-codegen", "cmsl-gateway", "cmsl-runtime"],
    ),
    ("cmsl-parser", &[]),
    ("codegen", &["cmsl-parser"]),
    ("runtime", INTERNAL),
    ("cli", &["cmsl-codegen", "cmsl-parser", "cmsl-runtime"]),
    (
        "tests",
        &["cmsl", "cmsl-codegen", "cmsl-parser", "cmsl-runtime"],
    ),
    ("tests/laboratory", &["cmsl-runtime"]),
    ("tests/conformance", &["cmsl-codegen", "cmsl-runtime"]),
    ("tests/faults", &[]),
    ("examples/job-queue", &["cmsl-codegen", "cmsl-runtime"]),
    ("tests/embedded", &["cmsl-codegen", "cmsl-runtime"]),
];

/// Modules whose order cargo cannot enforce, because they share a crate. Each may use only those before it.
const LAYERS: [(&str, &str); 5] = [
    (
        "runtime/base/src/",
        "debug large sorted wire clock json mutex once random thread signals wall identity schema finding replication",
    ),
    ("runtime/net/src/", "transport status"),
    (
        "runtime/client/src/",
        "call blob message world client contact",
    ),
    ("runtime/object/src/", "output limits outside"),
    ("runtime/src/", "program embed operands prelude"),
];

/// The top-level modules of the compiler, lowest first. A module may use only those before it.
const PHASES: [&str; 21] = [
    "components",
    "ir",
    "codes",
    "predefined",
    "load",
    "index",
    "checker",
    "resolve",
    "lower",
    "check",
    "fingerprint",
    "optimise",
    "passes",
    "emit",
    "embedding",
    "gateway",
    "package",
    "analyse",
    "report",
    "replicate",
    "build",
];

/// Modules of generated crates, which the compiler names in the code that it emits.
const GENERATED: [&str; 2] = ["externs", "data"];

/// The parts of the runtime that may name a particular replication protocol.
const PROTOCOL_SPECIFIC: [&str; 12] = [
    "base/src/replication",
    "protocol/",
    "client/src/client/route",
    "client/src/client/session/backoff",
    "client/src/client/session/register",
    "client/src/client/session/turns",
    "object/src/cells",
    "kernel/src/job/caller",
    "kernel/src/replica/questions",
    "kernel/src/replication",
    "sim/src/record/",
    "sim/src/liars/",
];

/// Names that a sans-io module must not use. Time, I/O results and randomness are passed in as
/// arguments.
const WORLD: [&str; 14] = [
    "std::net",
    "std::thread",
    "std::fs",
    "std::env",
    "std::process",
    "Mutex",
    "mpsc",
    "std::io",
    "HashMap",
    "HashSet",
    "tokio",
    "socket2",
    "Instant",
    "SystemTime",
];

fn root() -> PathBuf {
    cmsl_tests::repository()
}

/// Returns all files below a folder, sorted.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if FOREIGN.contains(&name.as_str()) {
                continue;
            }
            if path.is_dir() {
                folders.push(path);
            } else {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

fn files_with(extensions: &[&str]) -> Vec<(String, String)> {
    let root = root();
    files(&root)
        .into_iter()
        .filter(|path| {
            let extension = path.extension().and_then(|extension| extension.to_str());
            extension.is_some_and(|extension| extensions.contains(&extension))
        })
        .filter_map(|path| {
            let name = path
                .strip_prefix(&root)
                .unwrap()
                .to_string_lossy()
                .into_owned();
            Some((name, fs::read_to_string(&path).ok()?))
        })
        .collect()
}

fn assert_none(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n  {}", found.join("\n  "));
}

#[test]
fn every_source_file_starts_with_a_module_comment() {
    let found: Vec<String> = files_with(&["rs"])
        .into_iter()
        .filter(|(_, text)| !text.starts_with("//! "))
        .map(|(name, _)| name)
        .collect();
    assert_none("these files do not start with `//!`", &found);
}

#[test]
fn no_module_is_named_mod_rs() {
    let found: Vec<String> = files_with(&["rs"])
        .into_iter()
        .map(|(name, _)| name)
        .filter(|name| name.ends_with("/mod.rs"))
        .collect();
    assert_none("use `foo.rs` next to `foo/` instead of", &found);
}

/// The emitter may contain `allow` attributes, because it writes them into generated code.
const PRINTS_RUST: &str = "codegen/src/emit";

/// The words are built with `concat!` so that this file does not contain them. A bare `ignore`
/// attribute is banned because an ignored test must give a reason.
#[test]
fn no_source_file_contains_a_banned_word() {
    let words = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("XX", "X"),
        concat!("#[al", "low("),
        concat!("#![al", "low("),
        concat!("#[ig", "nore]"),
        concat!("un", "safe {"),
    ];
    let mut found = Vec::new();
    for (name, text) in files_with(&["rs", "md", "toml", "cmsl", "pest", "sh"]) {
        for (number, line) in text.lines().enumerate() {
            let prints = name.starts_with(PRINTS_RUST);
            let banned =
                |word: &&&str| line.contains(**word) && !(prints && word.contains("allow"));
            for word in words.iter().filter(banned) {
                found.push(format!("{name}:{}: {word}", number + 1));
            }
        }
    }
    assert_none("banned words", &found);
}

#[test]
fn crates_use_only_the_crates_below_them() {
    let ours: BTreeSet<&str> = [
        "cmsl",
        "cmsl-codegen",
        "cmsl-gateway",
        "cmsl-parser",
        "cmsl-runtime",
        "cmsl-tests",
    ]
    .into();
    let mut found = Vec::new();
    for (folder, allowed) in CRATES {
        let manifest = fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();
        let mut section = String::new();
        for line in manifest.lines() {
            if line.starts_with('[') {
                section = line.to_owned();
            }
            let name = line.split(['.', ' ', '=']).next().unwrap_or("");
            let used = section.contains("dependencies")
                && (ours.contains(name) || INTERNAL.contains(&name));
            // Dev-dependencies are exempt from the layering.
            if used && !section.contains("dev-") && !allowed.contains(&name) {
                found.push(format!("{folder}: {name}"));
            }
        }
    }
    assert_none("dependencies that violate the layering", &found);
}

/// A source file of the runtime, without its tests and comments.
struct SourceFile {
    path: String,
    /// The top-level module that it belongs to.
    module: String,
    /// The number of `super::` that lead from the file to the root of the crate.
    depth: usize,
    code: String,
}

fn source_files(folder: &str) -> Vec<SourceFile> {
    let mut found = Vec::new();
    for (path, text) in files_with(&["rs"]) {
        let Some(inside) = path.strip_prefix(folder) else {
            continue;
        };
        if inside == "lib.rs" || inside.ends_with("/tests.rs") || inside.contains("/tests/") {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = code.lines().map(|line| line.split("//").next().unwrap());
        found.push(SourceFile {
            module: inside.split(['/', '.']).next().unwrap().to_owned(),
            depth: inside.split('/').count(),
            code: lines.collect::<Vec<_>>().join("\n"),
            path,
        });
    }
    found
}

/// Returns the names that `code` takes from the root of its crate, with their line numbers. A glob
/// import gives the name `*`.
fn root_names(code: &str, depth: usize) -> Vec<(usize, &str)> {
    let mut names = Vec::new();
    for (at, _) in code
        .match_indices("crate::")
        .chain(code.match_indices("super::"))
    {
        let (before, path) = code.split_at(at);
        let rest = path
            .trim_start_matches("crate::")
            .trim_start_matches("super::");
        let ups = path[..path.len() - rest.len()].matches("super::").count();
        let is_from_root = ups == 0 || ups == depth + usize::from(ends_in_inline_module(before));
        if before.ends_with("::") || !is_from_root {
            continue;
        }
        let line = before.matches('\n').count() + 1;
        let paths = rest.strip_prefix('{').map_or(vec![rest], members);
        for path in paths.into_iter().map(str::trim_start) {
            let end = path.find(|c: char| !c.is_alphanumeric() && !"_*".contains(c));
            let name = &path[..end.unwrap_or(path.len())];
            names.extend((!name.is_empty()).then_some((line, name)));
        }
    }
    names
}

/// Whether formatted code ends inside a `mod NAME { … }`.
fn ends_in_inline_module(code: &str) -> bool {
    let mut unindented = code
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with(' '));
    unindented
        .next_back()
        .is_some_and(|line| line.contains("mod ") && line.ends_with('{'))
}

/// Splits the text after the opening brace of a `use` group into the group's paths.
fn members(group: &str) -> Vec<&str> {
    let mut starts = vec![group];
    let mut open = 0;
    for (at, c) in group.char_indices() {
        match c {
            '{' => open += 1,
            '}' if open == 0 => break,
            '}' => open -= 1,
            ',' if open == 0 => starts.push(&group[at + 1..]),
            _ => {}
        }
    }
    starts
}

#[test]
fn every_way_to_name_a_top_level_module_is_recognised() {
    let names = |code, depth| -> Vec<&str> {
        let found = root_names(code, depth);
        found.into_iter().map(|(_, name)| name).collect()
    };
    assert_eq!(names("let x = crate::sim::run();", 1), ["sim"]);
    assert_eq!(names("use crate::{a::{b, c},\n d,\n};", 1), ["a", "d"]);
    assert_eq!(names("use super::kernel::Host;", 1), ["kernel"]);
    assert_eq!(
        names("use super::a; use super::super::{b, c};", 2),
        ["b", "c"]
    );
    assert_eq!(
        names("mod m {\n  use super::a;\n  use super::super::b;\n}", 1),
        ["b"]
    );
    assert_eq!(names("use crate::*;", 2), ["*"]);
}

#[test]
fn modules_of_the_runtime_use_only_the_modules_below_them() {
    let mut found = Vec::new();
    for (folder, layers) in LAYERS {
        let rank = |module: &str| layers.split(' ').position(|it| it == module);
        for file in source_files(folder) {
            let Some(own) = rank(&file.module) else {
                continue;
            };
            for (line, name) in root_names(&file.code, file.depth) {
                // Macros are exported from the root of their crate.
                let used = match name {
                    "opaque_debug" => "debug",
                    _ if name.starts_with("wire_") => "wire",
                    _ => name,
                };
                if rank(used).is_none_or(|used| used > own) {
                    found.push(format!("{}:{line}: {name}", file.path));
                }
            }
        }
    }
    for file in source_files("runtime/kernel/src/") {
        let names = root_names(&file.code, file.depth);
        if file.module != "commands" && names.iter().any(|(_, name)| *name == "commands") {
            found.push(format!("{}: commands", file.path));
        }
    }
    assert_none("imports that violate the layering", &found);
}

#[test]
fn modules_of_the_compiler_use_only_the_modules_before_them() {
    let files = source_files("codegen/src/");
    let modules: BTreeSet<&str> = files.iter().map(|file| file.module.as_str()).collect();
    assert_eq!(modules, PHASES.into());
    let mut found = Vec::new();
    for file in &files {
        let before = PHASES.split(|phase| *phase == file.module).next().unwrap();
        for (line, name) in root_names(&file.code, file.depth) {
            if name != file.module && !before.contains(&name) && !GENERATED.contains(&name) {
                found.push(format!("{}:{line}: {name}", file.path));
            }
        }
    }
    assert_none("imports that violate the order of the phases", &found);
}

#[test]
fn only_the_modules_of_a_protocol_name_it() {
    let names = [
        "executive::",
        "multicast::",
        "logical::",
        "bft::",
        "Replication::Executive",
        "Replication::Logical",
        "ProtocolRecord::Executive",
        "ProtocolRecord::Logical",
        "Replication::Bft",
        "ProtocolRecord::Bft",
        "protocol::register",
        "Replication::Register",
        "Replication::Timed",
        "Replication::Backoff",
        "protocol::backoff",
        "protocol::turns",
        "ProtocolRecord::Register",
    ];
    let mut found = Vec::new();
    for file in source_files("runtime/") {
        let inside = file.path.trim_start_matches("runtime/");
        let is_specific = PROTOCOL_SPECIFIC
            .iter()
            .any(|part| inside.starts_with(part));
        let is_interface =
            inside == "protocol/src/lib.rs" || inside.starts_with("protocol/src/interface");
        let is_outside = !inside.contains("src/") || inside.starts_with("gateway/");
        if is_specific && !is_interface || is_outside {
            continue;
        }
        for (number, line) in (1..).zip(file.code.lines()) {
            let named = names.iter().filter(|name| line.contains(**name));
            found.extend(named.map(|name| format!("{}:{number}: {name}", file.path)));
        }
    }
    assert_none("code that depends on a particular protocol", &found);
}

/// `#[track_caller]` does not extend into closures, so an exception raised in one would report a
/// position in the runtime instead of in the program.
#[test]
fn runtime_raises_no_exception_inside_a_closure() {
    let mut found = Vec::new();

    for (path, text) in files_with(&["rs"]) {
        if !path.starts_with("runtime/object/src/") {
            continue;
        }
        for (number, pair) in (1..).zip(text.lines().collect::<Vec<_>>().windows(2)) {
            let [line, next] = pair else { continue };
            let closure = line.rsplit_once('|').map(|(_, body)| body.trim_start());
            let raises = |text: &str| text.trim_start().starts_with("Raised::");
            if closure.is_some_and(|body| raises(body) || (body == "{" && raises(next))) {
                found.push(format!("{path}:{number}: {}", line.trim()));
            }
        }
    }
    assert_none("closures that raise", &found);
}

#[test]
fn protocols_use_no_clock_network_disk_or_random_order() {
    let mut found = Vec::new();
    for file in source_files("runtime/") {
        let parts = [
            "/base/src/clock",
            "/base/src/wire",
            "/protocol/src/",
            "/client/src/blob",
        ];
        if !parts.iter().any(|part| file.path.contains(part)) {
            continue;
        }
        for (number, line) in file.code.lines().enumerate() {
            for word in WORLD.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{}:{}: {word}", file.path, number + 1));
            }
        }
    }
    assert_none("I/O or nondeterminism in sans-io code", &found);
}

fn cargo(words: &[&str]) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(words)
        .current_dir(root())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn generated_programs_depend_on_no_procedural_macro() {
    let tree = cargo(&[
        "tree",
        "--locked",
        "--package",
        "cmsl-runtime",
        "--edges",
        "normal",
        "--prefix",
        "none",
    ]);
    let crates: BTreeSet<&str> = tree
        .lines()
        .map(|line| line.trim_end_matches(" (*)"))
        .collect();
    let macros: Vec<String> = crates
        .iter()
        .filter(|line| line.contains("(proc-macro)"))
        .map(|line| (*line).to_owned())
        .collect();
    assert_none(
        "procedural macros among the runtime's dependencies",
        &macros,
    );
    assert!(crates.len() > 1, "no dependencies are listed:\n{tree}");
}

/// The licences that `deny.toml` allows.
fn allowed_licences() -> BTreeSet<String> {
    let text = fs::read_to_string(root().join("deny.toml")).unwrap();
    let list = text
        .split("allow = [")
        .nth(1)
        .and_then(|rest| rest.split(']').next())
        .unwrap();
    list.split('"')
        .skip(1)
        .step_by(2)
        .map(str::to_owned)
        .collect()
}

/// Whether a licence expression can be satisfied with allowed licences. `/` is an old spelling of
/// `OR`.
fn is_allowed(expression: &str, allowed: &BTreeSet<String>) -> bool {
    let flat = expression.replace('/', " OR ").replace(['(', ')'], "");
    // Ignore parentheses, and require an allowed alternative in each operand of AND. For the
    // expressions that crates use in practice, this is at least as strict as the real meaning.
    flat.split(" AND ").all(|part| {
        part.split(" OR ")
            .any(|name| allowed.contains(name.trim().trim_end_matches('+')))
    })
}

#[test]
fn every_dependency_has_a_permissive_licence() {
    let allowed = allowed_licences();
    let metadata = cargo(&["metadata", "--locked", "--format-version", "1"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let mut found = Vec::new();
    for package in packages {
        let licence = package["license"].as_str().unwrap_or("none");
        if !is_allowed(licence, &allowed) {
            found.push(format!(
                "{} {}: {licence}",
                package["name"], package["version"]
            ));
        }
    }
    assert!(packages.len() > 20, "cargo lists implausibly few packages");
    assert_none("licences that deny.toml does not allow", &found);
}

#[test]
fn licence_expressions_are_understood() {
    let allowed: BTreeSet<String> = ["MIT", "Zlib"].map(str::to_owned).into();
    for (expression, expected) in [
        ("MIT OR GPL-3.0", true),
        ("GPL-3.0", false),
        ("MIT/Apache-2.0", true),
        ("(MIT OR GPL-3.0) AND Zlib", true),
        ("MIT AND GPL-3.0", false),
        ("none", false),
    ] {
        assert_eq!(is_allowed(expression, &allowed), expected, "{expression}");
    }
}

#[test]
fn every_workspace_dependency_has_a_comment() {
    let text = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let section = text.split("[workspace.dependencies]").nth(1).unwrap();
    let section = section.split("\n[").next().unwrap();
    let mut why: BTreeMap<&str, bool> = BTreeMap::new();
    // A comment covers the lines up to the next blank line or comment.
    let mut explained = false;
    for line in section.lines().map(str::trim) {
        match line.split([' ', '=']).next() {
            None | Some("") => explained = false,
            Some("#") => explained = true,
            Some(name) if name.starts_with("cmsl") => {}
            Some(name) => {
                why.insert(name, explained);
            }
        }
    }
    let silent: Vec<String> = why
        .iter()
        .filter(|(_, told)| !**told)
        .map(|(name, _)| (*name).to_owned())
        .collect();
    assert_none("dependencies without a comment that explains them", &silent);
}

/// A dependency whose features differ would make cargo compile the runtime again.
#[test]
fn gateway_and_simulator_reuse_the_build_of_the_runtime() {
    let crates = |more: &str| -> BTreeSet<String> {
        let command = format!(
            "tree --locked -e normal,build --prefix none -f {{p}}{{f}} -p cmsl-runtime {more}"
        );
        let tree = cargo(&Vec::from_iter(command.split(' ')));
        let lines = tree
            .lines()
            .filter(|line| !line.starts_with("cmsl-runtime "));
        lines.map(|line| line.replace(" (*)", "")).collect()
    };
    let (plain, full) = (
        crates("-F shared-build"),
        crates("-F shared-build,sim -p cmsl-gateway"),
    );
    assert_none(
        "crates that would be compiled again",
        &Vec::from_iter(&plain - &full),
    );
}
