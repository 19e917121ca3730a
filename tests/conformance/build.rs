//! Compiles the suite's programs. A first version is the source as it is written. A second version
//! gains the lines that begin with `//+`, and loses those that end with `//-`.

use std::path::{Path, PathBuf};

type Edit = fn(&str) -> String;

/// The source, the name of the module, and the edit that yields its version.
const PROGRAMS: [(&str, &str, Edit); 7] = [
    ("src/servers.cmsl", "first", first),
    ("src/servers.cmsl", "second", second),
    ("src/blobs.cmsl", "recorders", first),
    ("src/bank.cmsl", "first_bank", first),
    ("src/bank.cmsl", "second_bank", second),
    ("tests/backups/bank.cmsl", "backed_up", first),
    ("tests/backups/bank.cmsl", "edited", second),
];

fn first(text: &str) -> String {
    text.replace("//+", "//")
}

fn second(text: &str) -> String {
    let kept = text.lines().filter(|line| !line.ends_with("//-"));
    kept.map(|line| line.replace("//+", "") + "\n").collect()
}

/// Appends a copy of the class `ledger`, if there is one. `bank.cmsl` gives the reason.
fn with_till(text: &str) -> String {
    let start = text.find("server class ledger");
    let class = start.and_then(|at| text[at..].split_inclusive("\n}\n").next());
    text.to_owned() + &class.unwrap_or_default().replace("ledger", "till")
}

fn main() {
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    for (source, name, edit) in PROGRAMS {
        let mut read = |path: &Path| {
            println!("cargo::rerun-if-changed={}", path.display());
            Ok(edit(&with_till(&std::fs::read_to_string(path)?)).into_bytes())
        };
        let module = cmsl_codegen::build::Options::new().module(Path::new(source), name, &mut read);
        let module = module.unwrap_or_else(|why| panic!("{why}"));
        // These servers can wait for each other on purpose.
        let is_expected = |text: &str| text.contains("W0505") || text.contains("W0517");
        for warning in module.warnings.iter().filter(|it| !is_expected(it)) {
            println!("cargo::warning={warning}");
        }
        let file = folder.join(format!("{name}.rs"));
        std::fs::write(file, module.text).expect("OUT_DIR is writable");
    }
}
