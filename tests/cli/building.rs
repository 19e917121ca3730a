//! Tests of building a project into an executable: unusual program names, dependencies and included
//! files, and missing build tools.

use cmsl_tests::{Cmsl, Outcome};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use tempfile::TempDir;

/// Creates a temporary folder with these files, given as path and contents.
fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        write(folder.path(), name, text);
    }
    folder
}

fn write(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn dependencies_and_included_files_are_built_and_tracked() {
    // The program and its dependency have the same name.
    let settings = "name = \"mine\"\nmain = \"src/main.cmsl\"\nextern = \"src/feed.rs\"\n\
                    [dependencies]\nmine = { path = \"../mine\" }\n";
    let code = "pub fn seen() -> String {\n    let table = include_str!(\"table.csv\");\n    \
                let bytes = include_bytes!(\"../data/bytes.bin\");\n    \
                let page = include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/templates/page.html\"));\n    \
                format!(\"{} {table} {} {page}\", mine::seven(), bytes[0])\n}\n";
    let main = "extern \"rust\" { string seen (); }\nvoid main () { println (\"{}\", seen ()); }\n";
    let manifest = "[package]\nname = \"mine\"\nversion = \"0.0.0\"\nedition = \"2024\"\n";
    let folder = folder(&[
        ("app/cmsl.toml", settings),
        ("app/src/main.cmsl", main),
        ("app/src/feed.rs", code),
        ("app/src/table.csv", "a,b"),
        ("app/templates/page.html", "<p>"),
        ("mine/Cargo.toml", manifest),
        ("mine/src/lib.rs", "pub fn seven() -> i32 { 7 }\n"),
    ]);
    let folder = folder.path();
    fs::create_dir(folder.join("app/data")).unwrap();
    fs::write(folder.join("app/data/bytes.bin"), [255, 0]).unwrap();
    let run = || Cmsl::new(["run", "app"]).current_dir(folder).run();
    let printed = || run().expect_status(0).stdout;
    assert_eq!(printed(), "7 a,b 255 <p>\n");
    write(folder, "mine/src/lib.rs", "pub fn seven() -> i32 { 8 }\n");
    assert_eq!(printed(), "8 a,b 255 <p>\n");
    write(folder, "app/src/table.csv", "a,b,c");
    assert_eq!(printed(), "8 a,b,c 255 <p>\n");
    write(
        folder,
        "mine/src/lib.rs",
        "pub fn seven() -> i32 { true }\n",
    );
    let said = run().expect_status(125).stderr;
    let place = folder.join("mine/src/lib.rs:1:25");
    assert!(said.contains(place.to_str().unwrap()), "{said}");
    assert!(
        said.contains("dependency `mine` does not compile"),
        "{said}"
    );
    assert!(!said.contains("internal error"), "{said}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn program_name_may_be_long_or_match_a_build_folder() {
    let long = "n".repeat(240);
    for name in ["build", "fingerprint", &long] {
        let source = format!("{name}.cmsl");
        let folder = folder(&[(&source, "void main () { println (\"hello\"); }\n")]);
        let run = Cmsl::new(["run", &source]).current_dir(&folder).run();
        assert_eq!(run.expect_status(0).stdout, "hello\n", "{name}");
        let build = Cmsl::new(["build", &source]).current_dir(&folder).run();
        let _ = build.expect_status(0);
        let file = folder.path().join(&name[..name.len().min(200)]);
        assert!(file.is_file(), "{name}");
    }
}

/// Runs `cmsl run` with a fake cargo that prints `message` on stdout and `complaint` on stderr,
/// then fails.
fn said(message: &str, complaint: &str) -> Outcome {
    let script = format!("#!/bin/sh\necho '{message}'\necho '{complaint}' >&2\nexit 101\n");
    let folder = folder(&[("a.cmsl", "void main () { }\n"), ("cargo", &script)]);
    let cargo = folder.path().join("cargo");
    fs::set_permissions(&cargo, fs::Permissions::from_mode(0o755)).unwrap();
    let run = Cmsl::new(["run", "a.cmsl"]).current_dir(&folder);
    run.env("CARGO", &cargo).run().expect_status(125)
}

#[test]
fn missing_linker_and_full_disk_are_reported_with_advice() {
    let message = "{\"reason\":\"compiler-message\",\"target\":{\"kind\":[\"bin\"],\"name\":\"a\"},\"message\":{\
                   \"rendered\":\"error: linker `cc` not found\\\\n\",\"level\":\"error\",\"spans\":[]}}";
    let linker = said(message, "error: could not compile `a`").stderr;
    assert!(linker.contains("\nhelp: install a C compiler"), "{linker}");
    let complaint =
        "error: failed to write `x`\n\nCaused by:\n  No space left on device (os error 28)";
    let disk = said("", complaint).stderr;
    assert!(disk.contains("\nhelp: free some disk space"), "{disk}");
    for text in [linker, disk] {
        assert!(
            !text.contains("internal error") && !text.contains("network"),
            "{text}"
        );
    }
}

/// Two programs with the same name share a build folder. Each has a path dependency, so cargo runs
/// every time.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn programs_with_the_same_name_are_not_confused() {
    let settings = "name = \"twin\"\nmain = \"main.cmsl\"\nextern = \"own.rs\"\n\
                    [dependencies]\nown = { path = \"../own\" }\n";
    let main = "extern \"rust\" { string name (); }\nvoid main () { println (\"{}\", name ()); }\n";
    let manifest = "[package]\nname = \"own\"\nversion = \"0.0.0\"\nedition = \"2024\"\n";
    let folder = folder(&[("own/Cargo.toml", manifest), ("own/src/lib.rs", "")]);
    let folder = folder.path();
    for twin in ["one", "other"] {
        let code = format!("pub fn name() -> String {{ \"{twin}\".to_owned() }}\n");
        write(folder, &format!("{twin}/cmsl.toml"), settings);
        write(folder, &format!("{twin}/main.cmsl"), main);
        write(folder, &format!("{twin}/own.rs"), &code);
    }
    for twin in ["one", "other", "one", "other"] {
        let outcome = Cmsl::new(["run", twin]).current_dir(folder).run();
        assert_eq!(outcome.expect_status(0).stdout, format!("{twin}\n"));
    }
}
