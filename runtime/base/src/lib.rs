//! The basic types of the CMSL runtime. This crate knows nothing of disks, networks or objects.
//!
//! - [`wire`] and [`json`] encode data, and [`schema`] describes the data that a program stores.
//! - [`identity`] has ids and keys. [`replication`] and [`finding`] have the facts about protocols
//!   that are needed without their state machines.
//! - [`sorted`] and [`once`] reduce the generic code that each build must compile.
//! - [`clock`] and [`random`] are deterministic. Only [`wall`] reads the system clock.
//! - [`thread`], [`mutex`], [`signals`] and [`large`] adapt the operating system's threads, signals and
//!   memory.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

pub mod clock;
mod debug;
pub mod finding;
pub mod identity;
pub mod json;
pub mod large;
pub mod mutex;
pub mod once;
pub mod random;
pub mod replication;
pub mod schema;
pub mod signals;
pub mod sorted;
pub mod thread;
pub mod wall;
pub mod wire;
