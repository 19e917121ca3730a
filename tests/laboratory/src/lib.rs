//! The laboratory of the replication protocol: a group of devices, its clients, network and disks,
//! on virtual time, from one seed.
//!
//! [`run`] drives the real protocol code through a schedule of faults that the seed determines,
//! shows everything that happens to the judges in [`check`], heals, and waits until all clients
//! have their answers. [`play`] does so with a [`Scenario`] in the place of chance, and a crash at
//! one chosen effect. [`exhaustive`] searches all states of a small group. One seed gives one
//! trace: nothing here reads a clock or draws randomness from elsewhere.
//!
//! All that is about Executive Paxos; [`logical`] has the runs of the other protocol.
//!
//! A disturbance counts as a *fault* only if it had an effect: a crash of a device that was up, a
//! cut that kept a message back, a pause or a disk stall that something waited for.

mod agenda;
mod bank;
pub mod check;
mod client;
mod disk;
pub mod every_effect;
pub mod exhaustive;
mod faults;
pub mod group;
mod history;
mod host;
pub mod linearizable;
pub mod logical;
mod network;
mod payout;
pub mod replica;
mod scenario;
pub mod scenarios;
pub mod seeds;
mod world;

pub use bank::{ACCOUNTS, Answer, Bank, Call};
pub use check::{Property, Violation};
pub use disk::Disk;
pub use faults::{Counts, Plan};
pub use history::{History, Observation, Operation};
pub use scenario::{Asked, CrashAt, Happening, Moment, Scenario, Script, Unsynced};
pub use world::{Report, play, record, run};
