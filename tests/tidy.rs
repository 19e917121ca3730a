//! Checks the project rules that clippy and rustfmt cannot: layering, banned words, dependencies
//! and their licences.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Folders that are skipped when listing files.
const FOREIGN: [&str; 3] = ["target", ".git", "snapshots"];

/// The workspace crates that each crate may depend on.
const CRATES: [(&str, &[&str]); 9] = [
    ("cmsl-parser", &[]),
    ("codegen", &["cmsl-parser"]),
    ("runtime", &[]),
    ("cli", &["cmsl-codegen", "cmsl-parser", "cmsl-runtime"]),
    (
        "tests",
        &["cmsl", "cmsl-codegen", "cmsl-parser", "cmsl-runtime"],
    ),
    ("tests/laboratory", &["cmsl-runtime"]),
    ("tests/faults", &[]),
    ("examples/job-queue", &["cmsl-codegen", "cmsl-runtime"]),
    ("tests/embedded", &["cmsl-codegen", "cmsl-runtime"]),
];

/// The modules that each low-level module of the runtime may use. Unlisted modules are above all of
/// these.
const RUNTIME: [(&str, &[&str]); 9] = [
    ("clock", &["clock"]),
    ("wire", &["wire"]),
    ("identity", &["identity", "wire"]),
    (
        "protocol",
        &["protocol", "clock", "wire", "identity", "random"],
    ),
    ("thread", &["thread"]),
    (
        "storage",
        &["storage", "clock", "wire", "identity", "thread"],
    ),
    (
        "transport",
        &["transport", "clock", "wire", "identity", "thread"],
    ),
    ("call", &["call", "identity", "wire"]),
    (
        "client",
        &[
            "client",
            "call",
            "clock",
            "identity",
            "message",
            "protocol",
            "thread",
            "transport",
            "wall",
            "wire",
            "world",
        ],
    ),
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
            let used = section.contains("dependencies") && ours.contains(name);
            // Dev-dependencies are exempt from the layering.
            if used && !section.contains("dev-") && !allowed.contains(&name) {
                found.push(format!("{folder}: {name}"));
            }
        }
    }
    assert_none("dependencies that violate the layering", &found);
}

/// Returns the path, module name, allowed modules and source code (without tests) of each file in
/// the runtime's low-level modules.
fn runtime_modules() -> Vec<(String, &'static str, &'static [&'static str], String)> {
    let mut modules = Vec::new();
    for (name, text) in files_with(&["rs"]) {
        let Some(inside) = name.strip_prefix("runtime/src/") else {
            continue;
        };
        let module = inside.split(['/', '.']).next().unwrap_or("");
        let is_test = name.ends_with("tests.rs") || name.contains("/tests/");
        if let Some((module, allowed)) = RUNTIME.iter().find(|(of, _)| *of == module)
            && !is_test
        {
            let code = text.split("#[cfg(test)]").next().unwrap_or("").to_owned();
            modules.push((name, *module, *allowed, code));
        }
    }
    assert!(
        modules.len() > RUNTIME.len(),
        "the modules of the runtime have moved"
    );
    modules
}

/// Returns a line of code without its comment.
fn code_of(line: &str) -> &str {
    line.split("//").next().unwrap_or("")
}

#[test]
fn modules_of_the_runtime_use_only_the_modules_below_them() {
    let mut found = Vec::new();
    for (name, _, allowed, text) in runtime_modules() {
        for (number, line) in text.lines().enumerate() {
            for used in code_of(line).split("crate::").skip(1) {
                let used: String = used
                    .chars()
                    .take_while(|c| c.is_alphanumeric() || *c == '_')
                    .collect();
                if !used.is_empty() && !allowed.contains(&used.as_str()) {
                    found.push(format!("{name}:{}: crate::{used}", number + 1));
                }
            }
        }
    }
    assert_none("imports that violate the layering", &found);
}

/// `#[track_caller]` does not extend into closures, so an exception raised in one would report a
/// position in the runtime instead of in the program.
#[test]
fn runtime_raises_no_exception_inside_a_closure() {
    let mut found = Vec::new();
    let modules = ["runtime/src/object/", "runtime/src/value/"];
    for (path, text) in files_with(&["rs"]) {
        if !modules.iter().any(|module| path.starts_with(module)) {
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
    for (name, module, _, text) in runtime_modules() {
        if !["clock", "wire", "protocol"].contains(&module) {
            continue;
        }
        for (number, line) in text.lines().enumerate() {
            for word in WORLD.iter().filter(|word| code_of(line).contains(**word)) {
                found.push(format!("{name}:{}: {word}", number + 1));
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
