//! A deterministic simulator and model checker for the replication protocols. It runs a group of
//! replicas with their clients, network and disks on virtual time.
//!
//! - [`run`] drives the real protocol code through a fault schedule derived from a seed, and passes
//!   every event to the checkers in [`check`]. It then stops the faults and waits until all clients
//!   have their replies.
//! - [`play`] does the same with a scripted [`Scenario`], optionally with a crash at one chosen
//!   effect (an output of the protocol).
//! - [`exhaustive`] explores all states of a small group.
//!
//! These three test Executive Paxos; [`logical`] checks `protocol logical` in a whole cluster, and
//! [`bft`] checks `protocol bft` against an adversary. A seed always produces the same trace, because
//! the simulation uses neither the system clock nor any other source of randomness.
//!
//! A fault is counted only if it had an effect: a crash of a running replica, a link cut that
//! blocked a message, or a pause or disk stall that delayed something.

mod bank;
pub mod bft;
pub mod check;
mod client;
mod disk;
mod event_queue;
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
pub use scenario::{Asked, CrashAt, Moment, Scenario, Script, ScriptedEvent, Unsynced};
pub use world::{Report, play, record, run};
