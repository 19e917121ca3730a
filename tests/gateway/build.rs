//! Compiles the test program, and a later version of a part of it.

use cmsl_codegen::build::Options;
use std::path::Path;

fn main() {
    Options::new()
        .expose(&[
            "courier",
            "echo",
            "farm::account",
            "farm::inbox",
            "farm::transfer",
            "farm::wallet",
            "panel",
            "shelf",
            "blobs/files",
        ])
        .anonymous(&["panel.title", "echo.owner"])
        .origins(&["http://127.0.0.1:9099"])
        .blob_mib(20)
        .compile("src/zoo.cmsl");
    println!("cargo::rerun-if-changed=src/later.cmsl");
    let later = Options::new().expose(&["shelf", "farm::transfer"]).docs();
    let later = later.module(Path::new("src/later.cmsl"), "zoo", &mut |path| {
        std::fs::read(path)
    });
    let file = Path::new(&std::env::var_os("OUT_DIR").expect("cargo sets it")).join("later.rs");
    std::fs::write(file, later.expect("the program is valid").text)
        .expect("the folder is writable");
}
