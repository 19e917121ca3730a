//! Compiles the queue to a module.

fn main() {
    cmsl_codegen::build::Options::new()
        .serde()
        .compile("src/queue.cmsl");
}
