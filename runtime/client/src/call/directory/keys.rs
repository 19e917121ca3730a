//! The entries of the directory's list of keys.

use cmsl_base::identity::PublicKey;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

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
    const ALL: [Self; 5] = [
        Self::Host,
        Self::Invited,
        Self::Client,
        Self::Reader,
        Self::Operator,
    ];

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

impl Wire for ListedKey {
    const BYTES_MIN: usize = 4;
    fn write(&self, to: &mut Writer) {
        to.str(&self.name);
        to.u8(self.holder as u8);
        self.key.write(to);
        self.next_key.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let name = from.value()?;
        let holder = Holder::ALL.get(usize::from(from.u8()?));
        Ok(Self {
            name,
            holder: *holder.ok_or(WireError::BadTag("holder"))?,
            key: from.value()?,
            next_key: from.value()?,
        })
    }
}
