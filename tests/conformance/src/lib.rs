//! The conformance suite: what every replication protocol must guarantee, checked on a whole
//! simulated cluster with the production kernel, storage and client.
//!
//! A run bootstraps a cluster, starts concurrent `clients`, and goes through a few `episodes`, such
//! as an upgrade or the loss of a host. After each, the `operator` does what the manual prescribes,
//! and every server must answer again. At the end, `check` examines the `history` of all calls.
//!
//! Only `protocols` names a protocol. A run is determined by its protocol and its seed.
//!
//! `blobs` is a separate suite of the same kind for blob stores, and `mix` is one for features
//! that are used together.

mod blobs;
mod check;
mod clients;
mod coverage;
mod episodes;
mod externs;
mod history;
mod mix;
mod operator;
mod protocols;
mod run;
#[cfg(test)]
mod schedules;
mod tagged_blob;
mod versions;

pub use blobs::{BlobRun, run_blobs};
pub use check::Violation;
pub use clients::{JOURNAL, Workload};
pub use coverage::Coverage;
pub use episodes::{backups_during_faults, commands_behind_long_methods, timer_on_a_fast_clock};
pub use mix::{Ingredients, abandon_during_failovers, abandon_with_slow_callees, run_mix};
pub use operator::{OFFICE, Operator, Step, Storage};
pub use protocols::{PROTOCOLS, Protocol};
pub use run::{Run, run, run_episode, run_with};
pub use versions::Version;

// Generated code must be at the root of the crate.
include!(concat!(env!("OUT_DIR"), "/first.rs"));
include!(concat!(env!("OUT_DIR"), "/second.rs"));
include!(concat!(env!("OUT_DIR"), "/recorders.rs"));
include!(concat!(env!("OUT_DIR"), "/first_bank.rs"));
include!(concat!(env!("OUT_DIR"), "/second_bank.rs"));
