//! One version of a server's state, which clients and replicas always exchange as a whole.

use cmsl_base::sorted::Sort;
use cmsl_base::wire_struct;
use std::sync::Arc;

use super::BYTES_MAX;
use crate::sessions::{Answer, Eviction, Known, Sessions};
use crate::{Bytes, LogIndex, Request, SessionLimits};
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};

/// The session table is part of the state, so it is much smaller than that of other protocols.
const SESSIONS: SessionLimits = SessionLimits {
    count: 256,
    bytes: 8 * BYTES_MAX,
};

/// Identifies a state within a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Stamp {
    /// The number of rounds that have produced the state. A term starts at version 0.
    pub version: u64,
    /// The BLAKE3 hash of the encoded state.
    pub hash: [u8; 32],
}

/// A state. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct State(Arc<(Stamp, Body, usize)>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Body {
    version: u64,
    /// The sum of the final versions of the earlier terms.
    earlier: u64,
    sessions: Sessions,
    service: Part,
}

impl State {
    /// Returns version 0 of a term.
    #[must_use]
    pub fn first(earlier: u64, sessions: Sessions, service: Part) -> Self {
        Self::of(Body {
            version: 0,
            earlier,
            sessions,
            service,
        })
    }

    fn of(body: Body) -> Self {
        let bytes = body.to_bytes();
        let (version, hash) = (body.version, blake3::hash(&bytes).into());
        Self(Arc::new((Stamp { version, hash }, body, bytes.len())))
    }

    /// Returns the encoded size in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.0.2
    }

    /// Returns the version and the hash.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.0.0
    }

    /// Returns the number of rounds in all terms so far.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.0.1.earlier.saturating_add(self.0.1.version)
    }

    /// Returns the table of executed requests and their replies.
    #[must_use]
    pub fn sessions(&self) -> &Sessions {
        &self.0.1.sessions
    }

    /// Returns the snapshot of the service.
    #[must_use]
    pub fn service(&self) -> &Part {
        &self.0.1.service
    }

    /// Whether the replies that the caller has yet to acknowledge leave room for another.
    #[must_use]
    pub fn has_room_for(&self, request: &Request) -> bool {
        self.sessions()
            .bytes_after(request.id.session, request.acknowledged)
            <= BYTES_MAX
    }

    /// Returns the requests that can be executed next, in order.
    #[must_use]
    pub fn executable(&self, mut requests: Vec<Request>) -> Vec<Request> {
        requests.order_by_key(|it| (it.id, std::cmp::Reverse(it.acknowledged)));
        requests.dedup_by_key(|it| it.id);
        let mut last = None;
        requests.retain(|request| {
            let id = request.id;
            let Known::New { executed } = self.sessions().lookup(id, request.acknowledged) else {
                return false;
            };
            let is_next = id.sequence - 1 <= executed.max(request.acknowledged)
                || last == Some((id.session, id.sequence - 1));
            if is_next {
                last = Some((id.session, id.sequence));
            }
            is_next
        });
        // With more sessions, the round could evict one whose request it has just executed.
        let sessions = requests.chunk_by(|one, other| one.id.session == other.id.session);
        let count = sessions.take(SESSIONS.count / 2).map(<[_]>::len).sum();
        requests.truncate(count);
        requests
    }

    /// Returns the next version. `replies` belong to the first of the requests, whose execution has
    /// produced `service`.
    #[must_use]
    pub fn after(&self, requests: &[Request], replies: Vec<Bytes>, service: Part) -> Self {
        let mut sessions = self.sessions().clone();
        // The constructor's entry has the log index 1.
        let index = LogIndex(self.rounds().saturating_add(2));
        for (request, reply) in requests.iter().zip(replies) {
            let answer = Answer {
                id: request.id,
                acknowledged: request.acknowledged,
                reply,
            };
            sessions.enter(index, &answer, SESSIONS, Eviction::Replies);
        }
        Self::of(Body {
            version: self.stamp().version + 1,
            earlier: self.0.1.earlier,
            sessions,
            service,
        })
    }
}

wire_struct!(Stamp, 33, { version as Counter, hash });

wire_struct!(Body, 5, { version as Counter, earlier as Counter, sessions, service });

impl Wire for State {
    const BYTES_MIN: usize = Body::BYTES_MIN;

    fn write(&self, to: &mut Writer) {
        self.0.1.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.value().map(Self::of)
    }
}
