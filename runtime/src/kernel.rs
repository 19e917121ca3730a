//! Host administration: one kernel process a host does all coordination there.

pub mod backup;
pub mod bootstrap;
mod clocks;
pub mod commands;
pub mod compact;
pub mod counters;
pub mod directory;
pub mod driver;
pub mod host;
pub mod job;
mod link;
pub mod log;
mod machine;
pub mod membership;
pub mod metrics;
pub mod options;
pub mod remedies;
pub mod replica;
pub mod rollback;
pub mod watching;
