//! The messages between a client and the keeper of a host.

use super::{Id, Name};
use cmsl_base::wire::Part;
use cmsl_base::wire_enum;

/// A request to a keeper. Each can safely be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Stores a new fragment, which is the base with `delta` added (XOR) at `offset`.
    Put {
        name: Name,
        /// The id of the fragment at the same position that serves as the base. `None` stands for zeros.
        base: Option<Id>,
        offset: usize,
        delta: Part,
    },
    /// Reads a range of a fragment.
    Get {
        name: Name,
        offset: usize,
        length: usize,
    },
    /// Deletes fragments that no entry will name again. There is no answer.
    Free(Vec<Name>),
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Durable,
    /// The requested range. It is cut short where only zeros follow.
    Bytes(Part),
    /// The fragment or the base is missing or corrupt.
    Gone,
    /// The disk has too little free space.
    Full,
    /// The disk reported an error. A client also uses this for a host that does not answer.
    Failed,
}

impl Request {
    /// Returns the number of fragment bytes in the request and its answer.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Put { delta, .. } => delta.len(),
            Self::Get { length, .. } => *length,
            Self::Free(_) => 0,
        }
    }
}

wire_enum!(Request, 1, "fragment request" {
    0 => Put { name, base, offset, delta },
    1 => Get { name, offset, length },
    2 => Free(names),
});

wire_enum!(Answer, 1, "fragment answer" {
    0 => Durable,
    1 => Bytes(bytes),
    2 => Gone,
    3 => Full,
    4 => Failed,
});
