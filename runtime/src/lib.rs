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
#[doc(hidden)]
pub mod blob;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod call;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod clock;
pub mod contact;
#[cfg(feature = "host")]
pub mod embed;
#[doc(hidden)]
pub mod identity;
mod json;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod kernel;
mod large;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod limits;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod message;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod object;
#[cfg(feature = "host")]
mod once;
#[cfg(feature = "host")]
mod output;
#[cfg(feature = "host")]
pub mod outside;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod prelude;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod program;
#[doc(hidden)]
pub mod protocol;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod random;
#[doc(hidden)]
pub mod schema;
#[doc(hidden)]
pub mod signals;
#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod sim;
pub mod status;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod storage;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod thread;
#[doc(hidden)]
pub mod transport;

#[cfg(feature = "host")]
#[doc(hidden)]
pub mod wall;
#[doc(hidden)]
pub mod wire;
#[cfg(feature = "host")]
#[doc(hidden)]
pub mod world;

#[cfg(feature = "host")]
#[doc(inline)]
pub use object::value;
#[cfg(feature = "host")]
pub use outside::Outside;
