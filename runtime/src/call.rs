//! A call as it travels: who waits for it, then what the service understands.
//!
//! The protocol carries the whole as opaque bytes, so that the leader which executes the call knows
//! the chain of callers, whichever host first took the request.

pub mod directory;
mod first;

pub(crate) use first::FirstCalls;

use crate::identity::ServerId;
use crate::wire::{Reader, WireError, Writer};

/// No chain of calls is longer than this.
pub const CHAIN_MAX: usize = 64;

/// Methods that only read have numbers with this bit.
const READ_ONLY: u64 = 1 << 63;

/// The number of no method: a request that does nothing, under the number of a call whose outcome
/// is unknown. After it that call cannot be executed.
pub const SETTLE: u64 = READ_ONLY - 1;

/// The number of no method: a request id of 16 bytes follows, and then the call itself.
pub const WITH_REQUEST_ID: u64 = READ_ONLY - 2;

/// The number of no method: lets the server's `now ()` follow the clock again, even backwards.
pub const RESET_CLOCK: u64 = READ_ONLY - 3;

/// The number of no method: drops the stored attributes that the executing program lacks. Its
/// argument lists those that it may drop.
pub const ROLL_BACK: u64 = READ_ONLY - 4;

/// The number of no method: raises `resource_exhausted` in place of a call that a host has refused.
/// The refusal is committed like any reply, so no other copy of that call can be executed later.
pub(crate) const REFUSE: u64 = READ_ONLY - 5;

/// Whether this is one of the numbers above, which stand for no method of the program.
pub(crate) fn is_of_runtime(number: u64) -> bool {
    (REFUSE..=SETTLE).contains(&number)
}

/// The number under which a method or constructor is called: it follows from the name and the types
/// alone, so that programs of other texts mean the same by it.
#[must_use]
pub const fn method(signature: &str) -> u64 {
    // FNV-1a.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    let mut rest = signature.as_bytes();
    while let [byte, others @ ..] = rest {
        hash = (hash ^ *byte as u64).wrapping_mul(0x0100_0000_01b3);
        rest = others;
    }
    hash & !READ_ONLY | BY_NAME
}

/// Numbers that follow from names have this bit. Without it, the arguments are as the first release
/// wrote them: without names.
const BY_NAME: u64 = 1 << 16;

/// The same number, and whether the arguments have names.
#[must_use]
pub(crate) const fn with_names(number: u64) -> (u64, bool) {
    (number | BY_NAME, number & BY_NAME != 0)
}

/// The number of a method that changes nothing, calls no server and leaves no trace elsewhere: its
/// calls may be answered without a command.
#[must_use]
pub const fn read_only(number: u64) -> u64 {
    number | READ_ONLY
}

/// Whether that is the number of such a method.
#[must_use]
pub const fn is_read_only(number: u64) -> bool {
    number & READ_ONLY != 0
}

/// A call, taken apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<'a> {
    /// The servers that wait for the reply, outermost first.
    pub chain: Vec<ServerId>,
    /// The hash of the id under which the call is executed once, whoever sends it.
    pub request_id: Option<u128>,
    /// What the service executes.
    pub body: &'a [u8],
}

impl<'a> Call<'a> {
    /// Puts a chain before a body of several parts.
    #[must_use]
    pub fn encode(chain: &[ServerId], body: &[&[u8]]) -> Vec<u8> {
        let length: usize = body.iter().map(|part| part.len()).sum();
        let mut writer = Writer::with_capacity(length + 1 + chain.len() * 8);
        writer.sequence(chain, |to, server| to.u64(server.0));
        for part in body {
            writer.raw(part);
        }
        writer.into_bytes()
    }

    /// Takes a call apart.
    ///
    /// # Errors
    /// If the bytes are not one.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let chain = reader.sequence(8, |from| from.u64().map(ServerId))?;
        if chain.len() > CHAIN_MAX {
            return Err(WireError::TooLong);
        }
        let mut body = reader.rest();
        let mut request_id = None;
        if let Some(rest) = body.strip_prefix(&WITH_REQUEST_ID.to_le_bytes()) {
            let mut reader = Reader::new(rest);
            request_id = Some(reader.u128()?);
            body = reader.rest();
        }
        Ok(Self {
            chain,
            request_id,
            body,
        })
    }

    /// The method's number, if the body has one.
    #[must_use]
    pub fn method(&self) -> u64 {
        self.body
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }
}
