//! Compiles the server classes to a module.

fn main() {
    cmsl_codegen::build::compile("src/ledger.cmsl");
}
