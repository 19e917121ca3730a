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

/// Checks that the C toolchain can link statically, and returns the C file to add to the link.
pub fn prepare_static(platform: Option<Platform>, folder: &Path) -> Result<PathBuf, Failure> {
    let source = folder.join("resolver.c");
    cache::write(&source, RESOLVER)?;
    let compiler = platform.map_or("cc".to_owned(), Platform::linker);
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
