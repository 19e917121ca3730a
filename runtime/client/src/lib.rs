//! The calling side of the CMSL runtime. Arguments and results are opaque bytes here.
//!
//! - `Client` has the sessions through which a thread calls servers; it routes and retries requests.
//! - `call` and `message` define what clients and hosts send to each other.
//! - `blob` has the erasure code and the map of a blob store, without I/O.
//! - `world` supplies a thread's time, randomness and connections, real or simulated.
//! - [`contact`] specifies a cluster. Without the feature `host`, it is the only module.

#![cfg_attr(
    feature = "host",
    expect(
        missing_docs,
        reason = "internal items have no comments that only repeat their names"
    )
)]

#[cfg(feature = "host")]
pub mod blob;
#[cfg(feature = "host")]
pub mod call;
#[cfg(feature = "host")]
mod client;
#[warn(missing_docs)]
pub mod contact;
#[cfg(feature = "host")]
pub mod message;
#[cfg(feature = "host")]
pub mod world;

#[cfg(feature = "host")]
pub use client::*;
