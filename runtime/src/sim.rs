//! The simulator for whole programs, which `cmsl sim` runs.

pub mod program;
