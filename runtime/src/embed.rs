//! A program within an ordinary Rust program: its hosts, and what asynchronous code calls servers
//! with. [`include!`](crate::include) gives the module whose functions lead here.
//!
//! A [`Call`] runs on the task that awaits it. What is rare and waits on its thread, as finding and
//! creating servers, runs on threads beside. Nothing below knows of this module.

mod backend;
mod call;
mod cluster;
mod convert;
mod creation;
mod failure;
mod node;
mod observe;
mod pool;
mod remote;
mod served;
mod sessions;
#[cfg(feature = "sim")]
pub mod testing;

pub use crate::call::directory::Replication;
pub use crate::client::Model;
pub use call::Call;
pub use cluster::{Cluster, Connect, Settled};
pub use creation::Creation;
pub use failure::Failure;
pub use node::{HostBuilder, HostError, Node};
pub use served::{Client, client, find};

/// What each included module offers too, unless the program has the name for something else.
pub mod common {
    pub use super::{Cluster, Failure, HostError, Model, Node, Replication, Settled};
}

/// What only generated code uses.
#[doc(hidden)]
pub mod generated {
    pub use super::convert::{Copied, Copying, FromValue, ToValue};
    pub use super::failure::{Kind, describe};
    pub use super::remote::{Arguments, Exceptions, Remote};
}

/// Includes the module that `cmsl_codegen::build::compile` has made of a program: `"queue"` for
/// `queue.cmsl`. It belongs at the root of the crate.
#[macro_export]
macro_rules! include {
    ($name:literal) => {
        ::core::include!(::core::concat!(
            ::core::env!("OUT_DIR"),
            "/",
            $name,
            ".module.rs"
        ));
    };
}

/// Without the simulator an included module has no `testing`.
#[cfg(not(feature = "sim"))]
#[doc(hidden)]
#[macro_export]
macro_rules! testing_module {
    () => {};
}

use crate::program::{Program, run};

/// Runs this process as a host of the program if its arguments say so (`kernel …`, and `inspect …`
/// for a look at replicas), and then does not return. Otherwise does nothing.
pub fn host_if_asked(program: &'static Program) {
    let first = std::env::args_os().nth(1);
    if first.is_some_and(|first| first == "kernel" || first == "inspect") {
        run(program);
    }
}
