//! Keeps the user's settings for other Rust projects out of a program's build.
//!
//! Cargo's configuration files and variables take precedence over the generated manifest. Registries,
//! proxies and linkers from there must still work, so only the harmful settings are overridden.

use super::Profile;
use crate::say;
use std::env;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

/// A host needs unwinding to stop a method that exceeds its limits, and overflow checks to stop a
/// replica before its state is wrong.
const FORCED: [&str; 6] = [
    "profile.dev.panic='unwind'",
    "profile.dev.overflow-checks=true",
    "profile.release.panic='unwind'",
    "profile.release.overflow-checks=true",
    "profile.release.opt-level=3",
    "profile.release.debug-assertions=false",
];

/// Files that configure a Rust project, but are not part of the generated crate.
const IGNORED: [(&str, &str); 3] = [
    (
        ".cargo/config.toml",
        "put registries and vendored sources in ~/.cargo/config.toml",
    ),
    (
        "rust-toolchain.toml",
        "set RUSTUP_TOOLCHAIN to choose a toolchain",
    ),
    (
        "rust-toolchain",
        "set RUSTUP_TOOLCHAIN to choose a toolchain",
    ),
];

/// Returns the compiler flags from the environment. Those in configuration files do not count.
fn rustflags() -> Vec<String> {
    match env::var("CARGO_ENCODED_RUSTFLAGS") {
        Ok(flags) => flags.split_terminator('\x1f').map(str::to_owned).collect(),
        Err(_) => env::var("RUSTFLAGS")
            .unwrap_or_default()
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
    }
}

/// Adds the overrides to a cargo command that already has its subcommand.
pub fn isolate(cargo: &mut Command) {
    for setting in FORCED {
        cargo.args(["--config", setting]);
    }
    let mut flags = rustflags();
    if !flags.is_empty() {
        flags.extend(["-Cpanic=unwind", "-Coverflow-checks=on"].map(str::to_owned));
    }
    cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
    cargo
        .env_remove("CARGO_BUILD_TARGET")
        .env_remove("CARGO_TARGET_DIR");
    // `cargo run` sets these to describe `cmsl` itself. Build scripts watch them, so they would cause the
    // runtime to be compiled again.
    for (name, _) in env::vars_os() {
        let prefixes = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];
        if prefixes
            .iter()
            .any(|it| name.to_string_lossy().starts_with(it))
        {
            cargo.env_remove(name);
        }
    }
}

/// Warns about the settings that will not do what their owner expects.
pub fn warn_about_settings(project: &Path, profile: Profile) {
    for (file, advice) in IGNORED {
        if project.join(file).exists() {
            say::warning(format!(
                "the project's {file} does not apply to builds by cmsl; {advice}"
            ));
        }
    }
    let is_for_processor = |flag: &&String| {
        ["target-cpu=", "target-feature="]
            .iter()
            .any(|it| flag.contains(it))
    };
    if profile == Profile::Release
        && let Some(flag) = rustflags().iter().find(is_for_processor)
    {
        say::warning(format!(
            "RUSTFLAGS contains `{flag}`, so the executable may crash on other processors; \
             remove the flag unless all hosts have this kind of processor"
        ));
    }
}

/// Returns the standard output of a tool, which is empty if it cannot run.
pub(super) fn ask(tool: impl AsRef<OsStr>, question: &str, folder: &Path) -> String {
    let output = Command::new(tool)
        .arg(question)
        .current_dir(folder)
        .stdin(Stdio::null())
        .output();
    output.map_or_else(
        |_| String::new(),
        |it| String::from_utf8_lossy(&it.stdout).into_owned(),
    )
}

/// Describes the compiler that builds in `folder`, and its settings. Each executable contains that
/// compiler's standard library.
pub fn toolchain(folder: &Path) -> String {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let mut profile = Vec::from_iter(
        env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("CARGO_PROFILE_")),
    );
    profile.sort();
    format!("{}{:?}{profile:?}", ask(rustc, "-vV", folder), rustflags())
}
