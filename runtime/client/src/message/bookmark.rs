//! The data that requests and replies carry for a server with `reads any`.

use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::wire_struct;
use cmsl_protocol::CommitPoint;

/// The latest state and time that a client has seen of a server. No replica answers the client from
/// an earlier state, or with an earlier `now ()`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bookmark {
    pub commit: CommitPoint,
    /// The latest `now ()` in a read. The times of other calls are part of the state.
    pub time: Option<Time>,
}

/// The part of a reply from which a client updates its bookmark.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    /// Covers everything that the reply depends on.
    pub bookmark: Bookmark,
    /// The hosts of the server's replicas.
    pub hosts: Vec<HostId>,
    /// The request's commit point, if it belongs to a history that a restore has abandoned.
    pub rejected_commit: Option<CommitPoint>,
    /// The request's time, if it is so far ahead that it must have come from a wrong clock.
    pub rejected_time: Option<Time>,
}

wire_struct!(Bookmark, CommitPoint::BYTES_MIN + 1, { commit, time });

wire_struct!(Receipt, Bookmark::BYTES_MIN + 3, {
    bookmark, hosts, rejected_commit, rejected_time,
});
