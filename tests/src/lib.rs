//! Helpers that the tests share: the `cmsl` command under test, and programs built with it.

#[path = "../cluster/all.rs"]
pub mod cluster;
mod command;
mod dice;
#[path = "../differential/all.rs"]
pub mod differential;
#[path = "../editing/all.rs"]
pub mod editing;
#[path = "../fuzz/all.rs"]
pub mod fuzz;
pub mod programs;

pub use command::{
    Cmsl, Outcome, beside_tests, build, build_by, copy_folder, repository, run, same_command,
    same_executable, write_if_changed,
};
pub use dice::Dice;
