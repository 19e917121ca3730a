//! Compiles the CMSL server classes of the program and its tests to Rust modules.

#[path = "tests/read_back/types.rs"]
mod types;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Appends a server class for each kernel of the benchmark, with the kernel as its method `run`.
fn with_servers(source: &str) -> String {
    let mut text = source.to_owned();
    for kernel in source.split("\nlong kernel_").skip(1) {
        let (name, rest) = kernel.split_once(' ').expect("a kernel has parameters");
        let (code, _) = rest.split_once("\n}\n").expect("a kernel has a body");
        let (attributes, code): (Vec<&str>, Vec<&str>) = code
            .lines()
            .partition(|line| line.ends_with("// attribute"));
        let attributes: String = attributes
            .iter()
            .map(|line| format!("attribute {line}\n"))
            .collect();
        let code = code.join("\n");
        let _ = writeln!(
            text,
            "server class on_{name} {{ public: long run {code}\n}}\n{attributes}}}"
        );
    }
    text
}

/// Returns the lines of a program that do not end with `comment`.
fn without(source: &str, comment: &str) -> String {
    let lines = source.lines().filter(|line| !line.ends_with(comment));
    Vec::from_iter(lines).join("\n")
}

/// Compiles a program after `expand` has edited it, for `include!(file)`. Shows no warnings.
fn compile_expanded(source: &str, file: &str, expand: fn(&str) -> String) {
    // Two versions of a program have the same name, so each is included in a module named `file`.
    let name = file.rsplit('_').next().unwrap_or(file);
    let mut read = |path: &Path| {
        let text = std::fs::read_to_string(path)?;
        println!("cargo::rerun-if-changed={}", path.display());
        Ok(expand(&text).into_bytes())
    };
    let module = cmsl_codegen::build::Options::new().module(Path::new(source), name, &mut read);
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let text = module.unwrap_or_else(|why| panic!("{why}")).text;
    let text = match name == file {
        true => text,
        false => text.replace(
            &format!("crate::{name}"),
            &format!("crate::migration::{file}::{name}"),
        ),
    };
    std::fs::write(folder.join(format!("{file}.module.rs")), text).expect("OUT_DIR is writable");
}

fn main() {
    compile_expanded("benches/kernels/kernels.cmsl", "kernels", with_servers);
    compile_expanded("tests/read_back/stored.cmsl.in", "stored", types::expand);
    let purse = "tests/service/purse.cmsl";
    compile_expanded(purse, "old_purse", |it| without(it, "// new"));
    compile_expanded(purse, "new_purse", |it| without(it, "// old"));
    cmsl_codegen::build::compile("benches/postgres/tally.cmsl");
    cmsl_codegen::build::compile("src/store.cmsl");
    cmsl_codegen::build::compile("tests/values.cmsl");
    cmsl_codegen::build::compile("tests/costs/costs.cmsl");
    cmsl_codegen::build::compile("tests/replay/replayed.cmsl");
    cmsl_codegen::build::compile("tests/service/blocks.cmsl");
    cmsl_codegen::build::compile("tests/service/edited.cmsl");
    cmsl_codegen::build::compile("tests/service/files.cmsl");
    cmsl_codegen::build::Options::new()
        .serde()
        .compile("tests/service/bank.cmsl");
    cmsl_codegen::build::Options::new()
        .serde_for_api()
        .compile("tests/service/work.cmsl");
}
