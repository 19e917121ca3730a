//! Recognises build failures caused by a missing resource: a linker, disk space, memory or a recent
//! Rust.
//!
//! These are not bugs in the program or the compiler, and the messages of rustc and cargo do not
//! explain the remedy, so this module adds it.

use crate::failure::{DISK_FULL_HELP, Failure};

/// The linker dies of SIGBUS when the disk fills up while it writes to a memory-mapped file.
const LINKER_DISK_FULL: &str = "[Bus error]";
const INSTALL_LINKER: &str = "install a C compiler, which includes a linker: `build-essential` on \
                              Debian and Ubuntu, `gcc` on Fedora, `xcode-select --install` on \
                              macOS";

/// Returns a failure with advice if the error output `words` indicates a missing resource.
pub fn lack(words: &str) -> Option<Failure> {
    let has = |part: &str| words.contains(part);
    let is_full = has("No space left on device") || has("Disk quota exceeded");
    let (what, help) = if is_full || has(LINKER_DISK_FULL) {
        ("not enough disk space to build the program", DISK_FULL_HELP)
    } else if has("linker `") && has("` not found") || has("xcrun: error") {
        (
            "no linker was found, and Rust needs one to build the program",
            INSTALL_LINKER,
        )
    } else if has("error: linking with `") {
        (
            "linking the program failed",
            "see the linker's last lines above; if a library is missing, install its system \
             package",
        )
    } else if has("SIGKILL") || has("Cannot allocate memory") || has("out of memory") {
        (
            "the Rust compiler was killed, possibly for lack of memory",
            "close other programs, or set CARGO_BUILD_JOBS=1 to compile one crate at a time",
        )
    } else if has("is not supported by the following package") {
        (
            "the installed Rust is too old for the program's dependencies",
            "run `rustup update`",
        )
    } else {
        return None;
    };
    Some(Failure::world_with_help(
        format!("{what}:\n{}", words.trim_end()),
        help,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_resources_are_reported_with_advice() {
        let cases = [
            ("error: linker `cc` not found", "build-essential"),
            (
                "error: failed to write /x: No space left on device (os error 28)",
                "cmsl clean",
            ),
            (
                "error: linking with `cc` failed: exit status: 1\n collect2: fatal error: ld terminated with signal 7 [Bus error]",
                "cmsl clean",
            ),
            (
                "error: linking with `cc` failed: exit status: 1\n ld.lld: error: unable to find library -lssl",
                "system package",
            ),
            (
                "process didn't exit successfully: `rustc` (signal: 9, SIGKILL: kill)",
                "CARGO_BUILD_JOBS",
            ),
            (
                "error: rustc 1.95.0 is not supported by the following package:",
                "rustup update",
            ),
        ];
        for (words, expected) in cases {
            let Some(Failure::World { what, help }) = lack(words) else {
                panic!("{words}");
            };
            assert!(what.contains(words), "{what}");
            assert!(help.unwrap().contains(expected), "{words}");
        }
        assert!(lack("error[E0308]: mismatched types").is_none());
    }
}
