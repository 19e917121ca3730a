//! Compiles the server classes to modules: of the program, and of its tests.

fn main() {
    cmsl_codegen::build::compile("src/store.cmsl");
    cmsl_codegen::build::compile("tests/values.cmsl");
    cmsl_codegen::build::compile("tests/service/edited.cmsl");
    cmsl_codegen::build::Options::new()
        .serde()
        .compile("tests/service/bank.cmsl");
}
