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

/// Stands in for cargo, rustc and the C compiler. It records how cargo is called.
const FAKE_TOOL: &str = r#"#!/bin/sh
top=$(dirname "$0")
case $1 in
    -vV) cat "$top/version" ;;
    -print-file-name=*) echo "$top/libc.a" ;;
    build | rustc)
        echo "$* flags=${CARGO_ENCODED_RUSTFLAGS-unset} package=$CARGO_PKG_NAME." >> "$top/calls"
        cp Cargo.lock "$top/lock"
        grep -q extra Cargo.lock || cat "$top/resolved" >> Cargo.lock
        echo "$top/built: $PWD/src/main.rs $(cat "$top/foreign")" > "$top/built.d"
        touch "$top/built"
        echo '{"reason": "compiler-artifact", "executable": "'$top/built'"}' ;;
esac
"#;

/// A project with a cache of its own, which fake tools build.
struct Faked(TempDir);

impl Faked {
    fn new() -> Self {
        let folder = folder(&[
            (
                "app/cmsl.toml",
                "main = 'main.cmsl'\nextern = 'own.rs'\n[dependencies]\nextra = '1'\n",
            ),
            ("app/main.cmsl", "void main () { }\n"),
            ("app/own.rs", ""),
            ("cc", FAKE_TOOL),
            ("version", "1"),
            ("libc.a", "1"),
            ("foreign", ""),
            ("resolved", ""),
        ]);
        fs::set_permissions(folder.path().join("cc"), fs::Permissions::from_mode(0o755)).unwrap();
        Self(folder)
    }

    fn command(&self) -> Cmsl {
        let top = self.0.path();
        let path = format!("{}:{}", top.display(), std::env::var("PATH").unwrap());
        Cmsl::new(["build", "app", "--release", "--static", "-o", "out"])
            .current_dir(top)
            .env("CMSL_HOME", top.join("home"))
            .env("CARGO", top.join("cc"))
            .env("RUSTC", top.join("cc"))
            .env("PATH", path)
    }

    /// Builds the project, and returns all calls of cargo so far.
    fn build(&self) -> Vec<String> {
        let _ = self.command().run().expect_status(0);
        self.read("calls").lines().map(str::to_owned).collect()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }
}

#[test]
fn updates_of_rust_and_of_the_c_library_reach_the_executable() {
    let faked = Faked::new();
    assert_eq!((faked.build().len(), faked.build().len()), (1, 1));
    write(faked.0.path(), "version", "2");
    assert_eq!(faked.build().len(), 2);
    write(faked.0.path(), "libc.a", "2");
    let calls = faked.build();
    assert_ne!(
        calls[1], calls[2],
        "cargo links again only if an argument changes"
    );
}

#[test]
fn versions_come_from_the_project_and_not_from_the_cache() {
    let faked = Faked::new();
    let top = faked.0.path();
    write(
        top,
        "resolved",
        "[[package]]\nname = 'extra'\nversion = '1.77.1'\nsource = 'registry+r'\n",
    );
    assert_eq!((faked.build().len(), faked.build().len()), (1, 1));
    let own = faked.read("app/cmsl.lock");
    assert!(own.contains("1.77.1") && !own.contains("rustls"), "{own}");
    write(
        top,
        "app/cmsl.lock",
        &own.replace("1.77.1", "1.77.2").replace('\n', "\r\n"),
    );
    assert_eq!(faked.build().len(), 2);
    let lock = faked.read("lock");
    assert!(lock.contains("1.77.2") && lock.contains("rustls") && !lock.contains("1.77.1"));
}

#[test]
fn damaged_lock_file_is_refused_with_its_line_and_kept() {
    let faked = Faked::new();
    let path = faked.0.path().join("app/cmsl.lock");
    for rest in [
        &b"<<<<<<< HEAD\n"[..],
        b"name = 'ex\xffra'\nversion = '1.0.0'\n",
        b"version = '1.0.x'\nname = 'extra'\n",
    ] {
        let damaged = [b"version = 4\n[[package]]\n", rest].concat();
        fs::write(&path, &damaged).unwrap();
        let said = faked.command().run().expect_status(125).stderr;
        assert!(said.contains("cmsl.lock: line 3: "), "{said}");
        assert!(said.contains("restore the file"), "{said}");
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }
}

#[test]
fn crate_that_is_held_back_is_reported() {
    let faked = Faked::new();
    let mut lock = include_str!("../../Cargo.lock").lines();
    let source = lock.find(|line| line.starts_with("source = ")).unwrap();
    let older = format!("[[package]]\nname = 'rustls'\nversion = '0.23.1'\n{source}\n");
    write(faked.0.path(), "resolved", &older);
    let said = faked.command().run().expect_status(0).stderr;
    assert!(said.contains("cmsl.lock keeps rustls at 0.23.1"), "{said}");
}

#[test]
fn personal_settings_are_overridden_or_reported() {
    let faked = Faked::new();
    let calls = faked.build();
    assert!(
        calls[0].contains("profile.release.panic='unwind'")
            && calls[0].ends_with("flags= package=."),
        "{calls:?}"
    );
    write(faked.0.path(), "app/rust-toolchain.toml", "");
    let command = faked
        .command()
        .env("RUSTFLAGS", "-Ctarget-cpu=native -Cpanic=abort");
    let said = command.run().expect_status(0).stderr;
    assert!(
        said.contains("may crash on other processors")
            && said.contains("rust-toolchain.toml does not apply"),
        "{said}"
    );
    assert!(
        faked
            .read("calls")
            .contains("-Cpanic=abort\x1f-Cpanic=unwind")
    );
}

#[test]
fn built_program_waits_for_another_build_only_after_an_edit() {
    let faked = Faked::new();
    let top = faked.0.path();
    write(top, "table.csv", "1");
    write(top, "foreign", top.join("table.csv").to_str().unwrap());
    faked.build();
    let lock = fs::File::open(top.join("home/build.lock")).unwrap();
    lock.lock().unwrap();
    assert_eq!(faked.build().len(), 1);
    write(top, "table.csv", "2");
    let mut command = faked.command().into_command();
    let mut child = command
        .stderr(fs::File::create(top.join("said")).unwrap())
        .spawn()
        .unwrap();
    cmsl_harness::until("the build to wait", || {
        faked
            .read("said")
            .contains("holds the build lock")
            .then_some(())
    });
    lock.unlock().unwrap();
    assert!(child.wait().unwrap().success());
    assert_eq!(faked.read("calls").lines().count(), 2);
}

#[test]
#[ignore = "builds the command and the runtime again"]
fn command_installed_from_its_packages_runs_a_program() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new("bash");
    command
        .arg("tests/cli/packages.sh")
        .arg(folder.path())
        .env("CARGO", env!("CARGO"));
    let output = command
        .current_dir(cmsl_tests::repository())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(String::from_utf8_lossy(&output.stdout), "3\n");
}
