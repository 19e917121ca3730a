//! Cross-compilation for other processor architectures.

use crate::failure::Failure;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

/// Supported platforms: the output of `uname -m`, the Rust target and Debian's tool prefix.
const PLATFORMS: [(&str, &str, &str); 6] = [
    ("x86_64", "x86_64-unknown-linux-gnu", "x86_64-linux-gnu"),
    ("aarch64", "aarch64-unknown-linux-gnu", "aarch64-linux-gnu"),
    (
        "armv7l",
        "armv7-unknown-linux-gnueabihf",
        "arm-linux-gnueabihf",
    ),
    ("i686", "i686-unknown-linux-gnu", "i686-linux-gnu"),
    (
        "ppc64le",
        "powerpc64le-unknown-linux-gnu",
        "powerpc64le-linux-gnu",
    ),
    (
        "riscv64",
        "riscv64gc-unknown-linux-gnu",
        "riscv64-linux-gnu",
    ),
];

/// A cross-compilation target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Platform {
    target: &'static str,
    tools: &'static str,
}

impl Platform {
    /// Returns the platform for `architecture`, as printed by `uname -m`. Fails if it is
    /// unsupported or if its Rust target or linker is not installed.
    pub fn of(architecture: &str) -> Result<Self, Failure> {
        let known = PLATFORMS.iter().find(|(name, ..)| *name == architecture);
        let Some((_, target, tools)) = known else {
            return Err(Failure::world(format!(
                "cmsl cannot build programs for {architecture}"
            )));
        };
        let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| OsString::from("rustc"));
        let library = Command::new(rustc)
            .args(["--print", "target-libdir", "--target", target])
            .output();
        let library = library.map(|said| String::from_utf8_lossy(&said.stdout).into_owned());
        if !library.is_ok_and(|folder| Path::new(folder.trim()).is_dir()) {
            return Err(Failure::world_with_help(
                format!("the Rust target for {architecture} is not installed"),
                format!("run `rustup target add {target}`"),
            ));
        }
        let platform = Self { target, tools };
        if Command::new(platform.linker())
            .arg("--version")
            .output()
            .is_err()
        {
            return Err(Failure::world_with_help(
                format!(
                    "cannot find {}, the linker for {architecture}",
                    platform.linker()
                ),
                format!("on Debian and Ubuntu, run `apt install gcc-{tools}`"),
            ));
        }
        Ok(platform)
    }

    /// Returns the Rust target triple.
    pub fn target(self) -> &'static str {
        self.target
    }

    /// Returns the name of the cross linker.
    pub fn linker(self) -> String {
        format!("{}-gcc", self.tools)
    }

    /// Returns the environment variable that selects cargo's linker for this target.
    pub fn linker_variable(self) -> String {
        let target = self.target.to_uppercase().replace('-', "_");
        format!("CARGO_TARGET_{target}_LINKER")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_architecture_is_reported() {
        let why = Platform::of("vax").unwrap_err().to_string();
        assert!(why.contains("cannot build programs for vax"), "{why}");
    }
}
