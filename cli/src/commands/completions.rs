//! `cmsl completions`: generates shell completion scripts.

use super::print;
use crate::args::{Arguments, Completions};
use crate::failure::Failure;
use clap::CommandFactory as _;

pub fn completions(arguments: &Completions) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(
        arguments.shell,
        &mut Arguments::command(),
        "cmsl",
        &mut script,
    );
    print(&String::from_utf8_lossy(&script))
}
