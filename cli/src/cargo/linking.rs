//! Static linking, which lets an executable run on distributions that are older than the builder's.

use super::Platform;
use crate::cache;
use crate::failure::Failure;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// C code that is linked into every static executable.
const RESOLVER: &str = r#"/* A static executable cannot safely load the name service modules of another machine's C library.
 * This restricts it to /etc/hosts and DNS, which glibc has had built in since release 2.34. */
#include <nss.h>
#if !__GLIBC_PREREQ(2, 34)
#error "glibc is older than 2.34"
#endif
__attribute__((constructor)) static void use_built_in_resolvers(void) {
    __nss_configure_lookup("hosts", "files dns");
}
#ifdef TRIAL
int main(void) { return 0; }
#endif
"#;

/// The kind of executable to build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Linking {
    Dynamic,
    Static,
}

/// Returns a hash of the static C library, which changes with each update of the system's glibc.
pub fn c_library(platform: Option<Platform>, folder: &Path) -> String {
    let path = super::environment::ask(compiler(platform), "-print-file-name=libc.a", folder);
    let library = std::fs::read(path.trim_end()).unwrap_or_default();
    format!("{:.16}", blake3::hash(&library).to_hex().as_str())
}

fn compiler(platform: Option<Platform>) -> String {
    platform.map_or("cc".into(), Platform::linker)
}

/// Checks that the C toolchain can link statically, and returns the C file to add to the link. Its
/// name contains the hash of the C library, because cargo links again only if an argument changes.
pub fn prepare_static(
    platform: Option<Platform>,
    library: &str,
    folder: &Path,
) -> Result<PathBuf, Failure> {
    let source = folder.join(format!("resolver-{library}.c"));
    cache::write(&source, RESOLVER)?;
    let compiler = compiler(platform);
    let mut trial = Command::new(&compiler);
    trial
        .args(["-static", "-DTRIAL", "-o", "/dev/null"])
        .arg(&source);
    let why = match trial.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(source),
        Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
        Err(why) => format!("cannot start {compiler}: {why}"),
    };
    Err(Failure::world_with_help(
        format!("cannot link statically:\n{}", why.trim_end()),
        "static linking needs glibc 2.34 or later with its static library: `libc6-dev` on Debian and \
         Ubuntu, `glibc-static` on Fedora",
    ))
}
