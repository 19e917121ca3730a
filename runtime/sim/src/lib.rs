//! Deterministic simulation of a whole program: `main`, the methods of its servers, the kernels of
//! all hosts, the network and the disks. A run uses virtual time and is determined by one seed.
//!
//! The program is the same as in production. The simulator replaces only the environment of its
//! threads ([`cmsl_client::world`]). One thread, the *director*, processes the event queue and runs the
//! kernels. Only one thread runs at a time, and the events decide which, so nothing depends on the
//! operating system's scheduler.
//!
//! A run can keep a *record* of its recent messages and commits. The record feeds the step debugger
//! and the *picture*, an SVG diagram of the run's last seconds.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

mod agreement;
mod beyond;
mod byzantine;
mod clocks;
mod connections;
mod directed;
mod drives;
mod events;
mod fault_injection;
mod faults;
mod files;
mod folder;
mod kernel;
mod liars;
mod links;
mod network;
mod picture;
mod record;
mod replacement;
mod report;
mod run;
mod scheduler;
mod script;
mod shared;
mod simulation;
mod sockets;
mod steps;
mod tolerance;
mod world;

pub use byzantine::Byzantine;
pub use directed::Directed;
pub use fault_injection::{InjectedFault, effects};
pub use faults::{Fault, Kind, ScheduledFault};
pub use replacement::Invitation;
pub use report::Report;
pub use run::run;
pub use script::{Cluster, FolderCopy, ScriptReport, Settings, run_script};
pub use shared::LogLine;
use simulation::{BEGIN, Simulation};
pub use simulation::{Faults, Options};
pub use sockets::Recordings;
pub use steps::{Moment, Steps};
