//! The kernel: the process that runs a host's replicas and coordinates with the other hosts.
//!
//! - [`host`] is the deterministic core. It turns events into [effects](effect) for the [`driver`],
//!   which owns the sockets, disks and threads.
//! - [`replica`] runs one replica of a server, and [`job`] one of its methods. [`replication`] holds
//!   everything that depends on the server's protocol.
//! - [`directory`] is the replicated list of servers and their hosts.
//! - [`commands`] holds the operator's commands (`BIN kernel ...`). No other module uses it.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

pub mod admin;
pub mod backup;
pub mod blobs;
pub mod capture;
pub mod commands;
pub mod directory;
pub mod driver;
pub mod effect;
pub mod fatal;
pub mod gateway;
pub mod host;
pub mod job;
pub mod memory;
pub mod monitoring;
pub mod options;
pub mod replica;
pub mod replication;
mod stopping;
