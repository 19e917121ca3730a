//! The HTTP gateway of CMSL programs: JSON calls of named servers, blobs, and a status page.
//!
//! The `cmsl` command links this crate into programs whose `cmsl.toml` has a `[gateway]` section. A
//! Rust service depends on it, lists what to expose with `cmsl_codegen::build::Options::expose`, and
//! mounts the [`Router`] that the function `gateway` of its generated module returns.
//!
//! The other items are public only for generated code, and may change in any release.

mod access;
#[doc(hidden)]
pub mod api;
mod body;
mod capacity;
mod convert;
mod gateway;
mod history;
mod metrics;
mod model;
mod names;
mod patterns;
mod problem;
mod revocations;
mod routes;
mod server;

pub use axum::Router;

#[doc(hidden)]
pub use api::{Api, Class, Method};
#[doc(hidden)]
pub use routes::router;
#[doc(hidden)]
pub use server::offer;
