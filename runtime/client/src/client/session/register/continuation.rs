//! The replies with which a register tells a method that has a journal to make another call.
//!
//! The journal records such a reply like any other. A replay, or another replica, therefore continues
//! with exactly the same call, and a write keeps its tag.

use crate::client::Reply;
use cmsl_base::wire::Wire;

/// The first bytes of such a reply, and the last bytes of its call. No exception begins with them.
const MARK: [u8; 8] = *b"\xffcontinu";

/// The call that a method must make in order to complete a call to a register. It must first wait for
/// its earlier calls to that server, which may have to be continued too.
pub(in crate::client) struct Continuation {
    pub call: Vec<u8>,
    /// If the call stores a write, the result to return once it has succeeded. Otherwise the call is
    /// the original one, which was made too early.
    pub result: Option<Vec<u8>>,
}

impl Continuation {
    pub(super) fn reply(mut call: Vec<u8>, result: Option<&[u8]>) -> Reply {
        call.extend(MARK);
        let encoded = (call, result.map(<[u8]>::to_vec)).to_bytes();
        Reply {
            raised: true,
            body: [&MARK[..], &encoded].concat().into(),
        }
    }

    /// Returns `None` for an ordinary reply.
    pub fn in_reply(reply: &Reply) -> Option<Self> {
        let encoded = reply.body.strip_prefix(&MARK).filter(|_| reply.raised)?;
        let (call, result) = Wire::from_bytes(encoded).ok()?;
        Some(Self { call, result })
    }

    /// Removes the mark from a call, and returns whether it had one.
    pub(super) fn unmarked(mut call: Vec<u8>) -> (Vec<u8>, bool) {
        let length = call.strip_suffix(&MARK).map(<[u8]>::len);
        call.truncate(length.unwrap_or(usize::MAX));
        (call, length.is_some())
    }
}
