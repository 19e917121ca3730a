//! Compiles two versions of the suite's program: `first` as it is written, and `second` with the
//! lines that begin with `//+`. `recorders` is the program for the simulation of blobs.

use std::path::{Path, PathBuf};

/// The source, the name of the module, and the replacement for `//+`.
const PROGRAMS: [(&str, &str, &str); 3] = [
    ("src/servers.cmsl", "first", "//"),
    ("src/servers.cmsl", "second", ""),
    ("src/blobs.cmsl", "recorders", ""),
];

fn main() {
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    for (source, name, marker) in PROGRAMS {
        let mut read = |path: &Path| {
            println!("cargo::rerun-if-changed={}", path.display());
            let text = std::fs::read_to_string(path)?;
            Ok(text.replace("//+", marker).into_bytes())
        };
        let module = cmsl_codegen::build::Options::new().module(Path::new(source), name, &mut read);
        let module = module.unwrap_or_else(|why| panic!("{why}"));
        for warning in module.warnings {
            println!("cargo::warning={warning}");
        }
        let file = folder.join(format!("{name}.rs"));
        std::fs::write(file, module.text).expect("OUT_DIR is writable");
    }
}
