//! The module that a Rust service includes.
#![expect(clippy::unwrap_used, reason = "it is a test")]

mod atomic;
mod backoff;
mod blobs;
mod byzantine;
mod calls;
mod caretaker;
mod documented;
mod hosts;
mod keyed;
mod lanes;
mod migration;
mod observed;
mod parsers;
mod reads_any;
mod register;
mod replacement;
mod simulated;
mod turns;
mod types;
mod waiting;

use bank::{AccountClient, Cluster};
use std::time::Duration;

cmsl_runtime::include!("bank");
cmsl_runtime::include!("blocks");
cmsl_runtime::include!("edited");
cmsl_runtime::include!("files");
cmsl_runtime::include!("values");
cmsl_runtime::include!("work");

const SECOND: Duration = Duration::from_secs(1);

async fn account(cluster: &Cluster) -> AccountClient {
    AccountClient::find_or_create(cluster, "account")
        .tolerance(1)
        .await
        .unwrap()
}
