//! Compiles the CMSL server classes of the program and its tests to Rust modules.

fn main() {
    cmsl_codegen::build::compile("src/store.cmsl");
    cmsl_codegen::build::compile("tests/values.cmsl");
    cmsl_codegen::build::compile("tests/service/edited.cmsl");
    cmsl_codegen::build::compile("tests/service/files.cmsl");
    cmsl_codegen::build::Options::new()
        .serde()
        .compile("tests/service/bank.cmsl");
}
