//! Tests of the HTTP gateway, with hosts that are real processes.
#![expect(clippy::unwrap_used, reason = "it is a test")]

mod access;
mod blobs;
mod browser;
mod client;
mod conditions;
mod functions;
mod hosts;
mod keyed;
mod limits;
mod probes;
mod retries;
mod serving;
mod tools;
#[cfg(feature = "slow")]
mod upgrades;
mod values;
mod waiting;
