//! The dump format: the states of servers as JSON Lines, which `kernel dump` writes and `kernel load` reads.
//!
//! Both directions translate between JSON and the encoding of states and calls, guided by the
//! types in class definitions. They need no generated code for each class.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `writer`, `to_json` | The lines of a dump, and the JSON form of each type |
//! | `reader`, `from_json` | The same in the other direction |
//! | `calls` | Reading timers, and the constructors of keys |
//! | `contents` | The deltas that create the servers of a dump, and their checks |
//!
//! Objects are numbered in the order in which they are first referenced, so equal states have equal dumps.

mod calls;
mod contents;
mod from_json;
mod json;
mod layout;
mod reader;
mod times;
mod to_json;
mod writer;

pub use crate::server::loading::INSTALLATION;
pub use crate::server::portable::{Portable, agenda_in};
pub use contents::Contents;
pub use reader::{Timers, read};
pub use writer::DumpWriter;

use crate::{Code, Context, decode_reply};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::BlobId;
use cmsl_client::call::keyed::Partitions;

/// The version of the format.
const FORMAT: u64 = 1;

/// A server that exists in a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// For a keyed server, the id of its first partition.
    pub id: ServerId,
    pub class: String,
    pub name: Option<String>,
    pub partitions: Option<Partitions>,
}

impl Listed {
    #[must_use]
    pub fn new(
        id: ServerId,
        class: &str,
        name: Option<&str>,
        partitions: Option<Partitions>,
    ) -> Self {
        Self {
            id: partitions.map_or(id, Partitions::first),
            class: class.to_owned(),
            name: name.map(str::to_owned),
            partitions,
        }
    }
}

/// The cluster or the backup that a dump is taken from.
pub trait Origin {
    /// Looks up a server, or the keyed server of a partition.
    fn server(&self, id: ServerId) -> Option<Listed>;

    /// Returns `None` if the blob has been removed.
    ///
    /// # Errors
    /// A message if its store cannot be read.
    fn blob_name(&mut self, blob: BlobId) -> Result<Option<String>, String>;
}

/// The cluster that a dump is loaded into.
pub trait Destination {
    fn cluster(&self) -> u128;

    fn is_byzantine(&self) -> bool;

    /// Looks up a server, or the keyed server of a partition.
    fn server(&self, id: ServerId) -> Option<Listed>;

    /// Looks up a server of exactly this class.
    fn named(&self, class: &str, name: &str) -> Option<Listed>;

    fn host(&self, name: &str) -> Option<HostId>;

    /// # Errors
    /// A message if the blob does not exist, or its store is unavailable.
    fn blob(&mut self, store: &str, name: &str) -> Result<BlobId, String>;
}

/// Returns the message of the predefined exception in a reply.
#[must_use]
pub fn message_in(reply: &[u8]) -> String {
    static NONE: Code = Code {
        classes: &[],
        positions: &[],
    };
    let mut cx = Context::of_replica(&NONE);
    let raised = decode_reply::<()>(reply, &mut cx).err();
    raised.map(|it| it.describe(&cx).1).unwrap_or_default()
}
