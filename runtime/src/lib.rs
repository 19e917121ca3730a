//! The runtime that CMSL programs link against: hosts, replication, storage and remote calls.
//!
//! Most users reach it through generated code. Use these modules directly:
//!
//! - `embed`, to run a host inside a Rust service and call servers from async code.
//! - `outside` and `value`, to implement a program's `extern` declarations.
//! - [`contact`] and [`status`], to query the health of a cluster.
//!
//! The other modules are public only for generated code, the `cmsl` command and the tests. They are
//! hidden from this documentation and may change in any release.
//!
//! Without the default feature `host`, the crate contains only the code that queries hosts.

#[cfg(feature = "host")]
pub mod embed;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod prelude;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod program;

#[cfg(feature = "host")]
#[doc(inline)]
pub use cmsl_object::{outside, outside::Outside, value};
#[doc(inline)]
pub use {cmsl_client::contact, cmsl_net::status};

#[cfg(feature = "sim")]
#[doc(hidden)]
pub use cmsl_sim as sim;
#[doc(hidden)]
pub use {
    cmsl_base::{clock, identity, mutex, schema, signals, wire},
    cmsl_net::transport,
};
#[cfg(feature = "host")]
#[doc(hidden)]
pub use {
    cmsl_base::{random, sorted, thread, wall},
    cmsl_client::{self as client, blob, call, message, world},
    cmsl_kernel as kernel,
    cmsl_object::{self as object, limits, store},
    cmsl_storage as storage,
};

#[doc(hidden)]
pub mod protocol {
    pub use cmsl_base::{finding::Finding, replication::Quorum};
    #[cfg(feature = "host")]
    pub use cmsl_protocol::*;
}
