//! Embeds a CMSL program in an ordinary Rust program: runs hosts in the process, and calls servers
//! from async code.
//!
//! Compile the program with `cmsl_codegen::build::compile` in a build script, and include the
//! result with [`include!`](crate::include). The included module has a typed client for each server
//! class, and functions that return the builders of this module.
//!
//! A [`Call`] runs on the task that awaits it. Rare blocking operations, such as finding and
//! creating servers, run on background threads.
//!
//! ```no_run
//! use cmsl_runtime::embed::{HostBuilder, HostError};
//!
//! async fn serve(host: HostBuilder) -> Result<(), HostError> {
//!     // `host` comes from the included module, for example `stock::host("a")`.
//!     let node = host
//!         .listen("127.0.0.1:4001")
//!         .peers("a=127.0.0.1:4001,b=127.0.0.1:4002,c=127.0.0.1:4003")
//!         .data("data/a")
//!         .spawn()
//!         .await?;
//!     // Pass `&node` to a generated client: `StockClient::find_or_create(&node, "stock")`.
//!     node.stop().await
//! }
//! ```

mod api;
mod atomic;
mod backend;
mod blob;
mod call;
mod cluster;
mod convert;
mod creation;
mod failure;
mod keyed;
mod lanes;
mod node;
mod observe;
mod pool;
mod remote;
mod request;
mod route;
mod served;
mod sessions;
mod shares;
#[cfg(feature = "sim")]
pub mod testing;
#[doc(hidden)]
pub mod upstream;
mod waits;

pub use blob::{Blob, BlobReader, BlobWriter};
pub use call::Call;
pub use cluster::{Cluster, Connect, Settled};
pub use cmsl_client::Model;
pub use cmsl_client::call::directory::{Reads, Replication};
pub use creation::Creation;
pub use failure::Failure;
pub use keyed::{Keyed, KeyedCreation};
pub use node::{HostBuilder, HostError, Node};
pub use served::{Client, client, find};

/// Items that every included module re-exports, unless the program defines the same name.
pub mod common {
    pub use super::{
        Blob, Cluster, Failure, HostError, Keyed, Model, Node, Reads, Replication, Settled,
    };
}

/// Items for generated code only.
#[doc(hidden)]
pub mod generated {
    pub mod api {
        pub use crate::embed::api::*;
    }
    pub use super::convert::{Copied, Copying, FromValue, Same, ToValue};
    pub use super::failure::{Kind, describe};
    pub use super::remote::{Arguments, Exceptions, Remote, call_function};
}

/// Includes the module that `cmsl_codegen::build::compile` generated from a program. Pass `"queue"`
/// for `queue.cmsl`. Invoke the macro at the crate root.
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

/// Without the `sim` feature, an included module has no `testing` submodule.
#[cfg(not(feature = "sim"))]
#[doc(hidden)]
#[macro_export]
macro_rules! testing_module {
    () => {};
}

use crate::program::run;
use cmsl_object::Program;

/// Runs this process as the program's executable if its first argument is `kernel` (to run or
/// manage a host) or `inspect` (to examine replicas), and never returns in that case. Otherwise
/// returns at once.
pub fn host_if_asked(program: &'static Program) {
    cmsl_kernel::job::offer_methods(program);
    let first = std::env::args_os().nth(1);
    if first.is_some_and(|first| first == "kernel" || first == "inspect") {
        run(program);
    }
}
