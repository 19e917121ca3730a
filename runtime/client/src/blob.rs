//! Distributed redundant storage: the rules by which *blobs*, long sequences of bytes, are stored across hosts with
//! erasure coding. This module performs no I/O.
//!
//! A blob is cut into *stripes*. A stripe consists of k *data fragments* and m *check fragments* on different hosts,
//! and any k of them determine the rest. The *map* is the replicated state of a blob store. It has an *entry* for
//! each stripe, which lists the stripe's current fragments. The bytes themselves never pass through the map: clients
//! send them directly to the *keeper* on each host.
//!
//! These invariants make reads and writes atomic:
//!
//! - A fragment never changes. A write stores new fragments under new names, and then commits new entries.
//! - A commit names the *stamps* of the entries from which it was computed, and is refused if one has changed.
//! - A fragment is durable before an entry names it.
//! - A fragment is deleted only when no entry can name it again. For a fragment that was never committed, this means
//!   that its writer's *epoch* is closed, because the map refuses the commits of a closed epoch.

mod call;
mod census;
mod code;
mod edit;
mod entry;
mod fetch;
mod layout;
mod map;
mod message;
mod staging;
mod survey;
mod tag;

pub use call::{
    COMMAND, Change, Command, Commit, Failure, Page, QUERY, Query, Reply, SizeChange, Start, TUNED,
    View, is_rejection,
};
pub use census::{Census, Health, HostStates};
pub use code::add;
pub use code::{Code, Coder, REED_SOLOMON};
pub use edit::{Edit, Method, StripeEdit};
pub use entry::{Entry, Fragment, Id, Name, Stripe, StripeKey};
pub use fetch::Fetch;
pub use layout::{DATA_MAX, FRAGMENT_BYTES, Layout};
pub use map::{Map, Update, check_name};
pub use message::{Answer, Request};
pub use staging::{Staging, StripeWrite};
pub use survey::{garbage, is_due_for_scrub};
pub use tag::{Condition, Tag, Tags};

/// Maximum number of bytes that one call reads or writes.
pub const CALL_BYTES_MAX: usize = 16 << 20;
/// Number of bytes that a stream reads with one call.
pub const STREAM_READ_BYTES: usize = 4 << 20;
