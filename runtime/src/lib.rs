//! What generated programs run on. See `ARCHITECTURE.md`.
//!
//! The modules without a condition are all that a tool needs which starts hosts and asks them how
//! they are, as the command `cmsl` does: with default features off it builds in a second.

#[cfg(feature = "host")]
pub mod call;
#[cfg(feature = "host")]
pub mod client;
pub mod clock;
pub mod contact;
#[cfg(feature = "host")]
pub mod embed;
pub mod identity;
#[cfg(feature = "host")]
pub mod kernel;
#[cfg(feature = "host")]
pub mod limits;
pub mod message;
#[cfg(feature = "host")]
pub mod object;
#[cfg(feature = "host")]
mod output;
#[cfg(feature = "host")]
pub mod outside;
#[cfg(feature = "host")]
pub mod prelude;
#[cfg(feature = "host")]
pub mod program;
#[cfg(feature = "host")]
pub mod protocol;
pub mod schema;
pub mod signals;
#[cfg(feature = "sim")]
pub mod sim;
pub mod status;
#[cfg(feature = "host")]
pub mod storage;
#[cfg(feature = "host")]
pub mod thread;
pub mod transport;
#[cfg(feature = "host")]
pub mod value;
#[cfg(feature = "host")]
pub mod wall;
pub mod wire;
#[cfg(feature = "host")]
pub mod world;

#[cfg(feature = "host")]
pub use outside::Outside;
