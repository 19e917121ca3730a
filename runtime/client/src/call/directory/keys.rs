//! The entries of the directory's list of keys.

use cmsl_base::identity::PublicKey;
use cmsl_base::{wire_enum, wire_struct};

/// The kind of party that a key belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    Host,
    /// A host that has not used its invitation yet.
    Invited,
    Client,
    /// A client that may only read.
    Reader,
    /// The operator of a Byzantine cluster.
    Operator,
}

/// A party that may connect to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedKey {
    pub name: String,
    pub holder: Holder,
    /// `None` for a host that is only invited, or does not encrypt its connections.
    pub key: Option<PublicKey>,
    /// The key that a host is to use after its next restart.
    pub next_key: Option<PublicKey>,
}

impl Holder {
    /// Returns the name in the output of `kernel keys`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Host => "host",
            Self::Invited => "invited",
            Self::Client => "client",
            Self::Reader => "read-only",
            Self::Operator => "operator",
        }
    }
}

impl ListedKey {
    #[must_use]
    pub fn new(name: &str, holder: Holder, key: PublicKey) -> Self {
        Self {
            name: name.to_owned(),
            holder,
            key: Some(key),
            next_key: None,
        }
    }
}

wire_struct!(ListedKey, 4, { name, holder, key, next_key });
wire_enum!(Holder, 1, "holder" { 0 => Host, 1 => Invited, 2 => Client, 3 => Reader, 4 => Operator, });
