//! The wire format of a call: the *chain* of servers that are waiting for it to return, followed by
//! the body that the server executes. The chain serves to detect a call that would re-enter a
//! waiting server.
//!
//! The replication protocol carries the whole call as opaque bytes. The leader that executes the
//! call therefore has the chain, no matter which host first accepted the request.

pub mod atomic;
pub mod directory;
mod first;
pub mod keyed;
pub mod load;
pub mod queued;

pub use first::FirstCalls;

use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Reader, WireError, Writer};

/// Maximum length of a call chain.
pub const CHAIN_MAX: usize = 64;

/// The bit that is set in the numbers of read-only methods.
const READ_ONLY: u64 = 1 << 63;

/// Reserved method number: a no-op, sent under the sequence number of a call with an unknown
/// outcome. Once it is committed, that call can no longer be executed.
pub const SETTLE: u64 = READ_ONLY - 1;

/// Reserved method number: a 16-byte request id (the hash of the caller's idempotency key) follows,
/// and then the actual call.
pub const WITH_REQUEST_ID: u64 = READ_ONLY - 2;

/// Reserved method number: if the server's `now ()` is frozen, moves it back to the clock. The reply
/// is the time at which it was frozen, in nanoseconds, or else empty.
pub const RESET_CLOCK: u64 = READ_ONLY - 3;

/// Reserved method number: rolls back an upgrade by dropping the stored attributes that the running
/// version of the program does not declare. The argument lists the attributes that may be dropped.
pub const ROLL_BACK: u64 = READ_ONLY - 4;

/// Reserved method number: raises `resource_exhausted` in place of a call that a host has rejected.
/// The rejection is committed like any reply, so no other copy of the call can be executed later.
pub const REFUSE: u64 = READ_ONLY - 5;

/// Part of the message with which a host refuses a call for lack of disk space or memory.
pub const NO_SPACE: &str = "was not executed, because host";

/// Reserved method number: a time follows, and then the actual call, in which `now ()` must not
/// return an earlier time. Only a server with `reads any` applies it.
const NOT_BEFORE: u64 = READ_ONLY - 6;

/// Reserved method number: a read without a method, which needs a quorum even under `reads any`.
pub const REFRESH: u64 = read_only(READ_ONLY - 7);

/// Reserved method number: sets the server's budget for request ids. The number of MiB follows.
pub const SET_REQUEST_IDS: u64 = READ_ONLY - 12;

/// The argument with which a `SETTLE` overtakes the queue of a server that is running a method. Needs cluster
/// version 4.
pub const CANCEL: &[u8] = b"cancel";

/// The largest budget for request ids. Every snapshot of the server contains its request ids.
pub const REQUEST_ID_MIB_MAX: u64 = 1024;

/// The number of `turns::contend`, which the client runs itself. No method of a program has this
/// signature.
pub const CONTEND: u64 = method("void turns::contend()");

/// The number of the constructor of `turns` that takes a delay.
pub const TURNS_WITH_DELAY: u64 = method("turns(double, double)");

/// First byte of the reply to a call that was never executed, because its client cancelled it first
/// by sending the no-op `SETTLE` under the same sequence number. In other replies the first byte is
/// 1 if the method raised an exception, and 0 if not.
pub const NEVER: u8 = 2;

/// The tag of an encoded result, which follows that byte.
pub const RESULT: u8 = 2;

/// Whether `number` is one of the reserved method numbers from `SETTLE` to `REFUSE`, concerns a
/// queued call, deletes a key, is a step of an atomic block, or sets the budget for request ids.
pub fn is_reserved_method(number: u64) -> bool {
    (REFUSE..=SETTLE).contains(&number)
        || [
            queued::WITHDRAW,
            queued::AWAIT,
            queued::DROP_TIMERS,
            keyed::DELETE_KEY,
            atomic::STEP,
            SET_REQUEST_IDS,
        ]
        .contains(&number)
}

/// Returns the number that identifies a method or constructor in calls. It depends only on the name
/// and the types, so different versions of a program agree on it.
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

/// The bit that is set in numbers derived from signatures. If it is clear, the arguments are in the
/// format of release 0.1.0, which encodes classes and enumerators by number instead of by name.
const BY_NAME: u64 = 1 << 16;

/// Returns `number` with `BY_NAME` set, and whether it was already set, meaning that the arguments
/// identify classes and enumerators by name.
#[must_use]
pub const fn with_names(number: u64) -> (u64, bool) {
    (number | BY_NAME, number & BY_NAME != 0)
}

/// Marks a method number as read-only. Such a method changes nothing, calls no server and has no
/// other side effect, so its calls can be answered without a command.
#[must_use]
pub const fn read_only(number: u64) -> u64 {
    number | READ_ONLY
}

/// Returns the number under which a method is called as if it changed the state.
#[must_use]
pub const fn changing(number: u64) -> u64 {
    number & !READ_ONLY
}

#[must_use]
pub const fn is_read_only(number: u64) -> bool {
    number & READ_ONLY != 0
}

/// A decoded call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<'a> {
    /// The servers that are waiting for the reply, outermost first.
    pub chain: Vec<ServerId>,
    /// Hash of the caller's idempotency key. Of all calls with this key, from any client, only one
    /// is executed.
    pub request_id: Option<u128>,
    /// The latest `now ()` that the caller has seen.
    pub not_before: Option<Time>,
    /// The method number and the arguments.
    pub body: &'a [u8],
}

impl<'a> Call<'a> {
    /// Encodes `chain`, followed by the concatenated parts of `body`.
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

    /// Decodes a call.
    ///
    /// # Errors
    /// If the bytes are malformed or the chain is too long.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let chain = reader.sequence(8, |from| from.u64().map(ServerId))?;
        if chain.len() > CHAIN_MAX {
            return Err(WireError::TooLong);
        }
        let mut body = reader.rest();
        let (mut request_id, mut not_before) = (None, None);
        if let Some(rest) = body.strip_prefix(&NOT_BEFORE.to_le_bytes()) {
            let mut reader = Reader::new(rest);
            not_before = Some(Time::from_nanos(reader.i64()?));
            body = reader.rest();
            // A host may remove the first time, and the second would then escape its checks.
            if body.starts_with(&NOT_BEFORE.to_le_bytes()) {
                return Err(WireError::BadValue("a call with two times"));
            }
        }
        if let Some(rest) = body.strip_prefix(&WITH_REQUEST_ID.to_le_bytes()) {
            let mut reader = Reader::new(rest);
            request_id = Some(reader.u128()?);
            body = reader.rest();
        }
        Ok(Self {
            chain,
            request_id,
            not_before,
            body,
        })
    }

    /// The inverse of [`Call::decode`].
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut prefix = Writer::new();
        if let Some(time) = self.not_before {
            prefix.u64(NOT_BEFORE);
            prefix.i64(time.nanos());
        }
        if let Some(id) = self.request_id {
            prefix.u64(WITH_REQUEST_ID);
            prefix.u128(id);
        }
        Self::encode(&self.chain, &[prefix.as_slice(), self.body])
    }

    /// Returns the method number, or 0 if the body is too short to hold one.
    #[must_use]
    pub fn method(&self) -> u64 {
        self.body
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_has_at_most_one_time() {
        let time = [NOT_BEFORE.to_le_bytes(), 5_i64.to_le_bytes()].concat();
        let method = RESET_CLOCK.to_le_bytes();
        let once = Call::encode(&[], &[&time, &method]);
        assert_eq!(Call::decode(&once).unwrap().method(), RESET_CLOCK);
        assert!(Call::decode(&Call::encode(&[], &[&time, &time, &method])).is_err());
    }
}
