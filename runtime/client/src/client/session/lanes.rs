//! Streams that pass from one client of a process to the next.
//!
//! A *lane* is a [stream](super::stream) with at most one call in flight. It is a session of its own, so
//! a call that times out affects no other. A client borrows a lane for one call. A server therefore
//! sees as many sessions of a process as that process has had concurrent calls to it, however many
//! clients there are.

use super::Session;
use super::stream::{Numbering, Stream, StreamKey};
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, ServerId};

/// The idle lanes to one server, and the host that has last served one.
#[derive(Default)]
pub struct Lanes {
    /// The last one is reused first. Each has the value of `moves` at which it was borrowed.
    idle: Vec<(Stream, u64)>,
    leader: Option<HostId>,
    /// Number of times that `leader` has changed.
    moves: u64,
}

/// The receipt for a borrowed lane.
#[derive(Clone, Copy, Debug)]
pub struct Loan {
    key: StreamKey,
    first_target: HostId,
    moves: u64,
}

impl Session {
    /// Makes the next call to a server use one of its lanes. `random` is called for the id of a new one.
    ///
    /// A session that has a stream of its own to the server keeps it, because a second stream with its id
    /// would repeat the sequence numbers.
    pub(in crate::client) fn borrow_lane(
        &mut self,
        server: ServerId,
        lanes: &mut Lanes,
        random: impl FnOnce() -> u64,
        now: Time,
    ) -> Option<Loan> {
        let (common, numbers) = (&mut self.common, Numbering::Own);
        let key = StreamKey { server, numbers };
        if common.streams.contains_key(&key) {
            return None;
        }
        let (mut stream, moves) = lanes.idle.pop().unwrap_or_else(|| {
            let session = Caller::Program.session(common.generation, random());
            let bookmarks = common.bookmarks.clone();
            (Stream::new(common.home, session, bookmarks, now), 0)
        });
        // A lane that has given up on the leader since it heard of it continues its own search.
        let leader = lanes.leader.filter(|_| moves != lanes.moves);
        if let Some(leader) = leader.filter(|it| common.hosts.contains(it)) {
            stream.aim_at(leader);
        }
        let loan = Loan {
            key,
            first_target: stream.target(),
            moves: lanes.moves,
        };
        common.streams.insert(key, stream);
        Some(loan)
    }

    /// Returns a lane whose call has ended.
    pub(in crate::client) fn return_lane(&mut self, loan: Loan, lanes: &mut Lanes) {
        let stream = self.common.streams.remove(&loan.key);
        self.common.busy.remove(&loan.key);
        // A register takes over the stream of its first call.
        let Some(stream) = stream else { return };
        assert!(stream.is_idle(), "a lane is returned after its call");
        let found = Some(stream.target()).filter(|it| *it != loan.first_target);
        if found.is_some() && found != lanes.leader && stream.is_served {
            lanes.leader = found;
            lanes.moves += 1;
        }
        lanes.idle.push((stream, loan.moves));
    }
}
