//! The kernel: the process that runs a host's replicas and coordinates with the other hosts.
//!
//! `host` is the deterministic core, and `driver` connects it to sockets, disks and threads.
//! `replica` runs one replica of a server, and `replication` holds everything that depends on its
//! protocol. `directory` is the replicated list of servers and their hosts.
//! `commands` holds the operator commands (`BIN kernel ...`).

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

pub mod backup;
mod balance;
pub mod bootstrap;
pub mod caretaker;
mod clocks;
pub mod commands;
pub mod compact;
pub mod counters;
pub mod directory;
pub mod driver;
pub mod fatal;
pub mod gateway;
pub mod host;
pub mod job;
pub mod keeper;
mod link;
pub mod log;

pub mod membership;
pub mod memory;
pub mod metrics;
pub mod options;
pub mod probe;
pub mod remedies;
pub mod replica;
pub mod replication;
pub mod rollback;
pub mod watching;
