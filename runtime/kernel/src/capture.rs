//! The messages with which a backup captures all servers at one instant.
//!
//! The command takes the hosts through the [`Step`]s, and begins each only after they have answered the one
//! before. A *held* host tells its replicas of no durable write, as if its disk had stalled. The *instant*
//! is the time at which the last hold began.
//!
//! Invariant: if a quorum of a server is held, every command that it commits was proposed before the
//! instant. The causes of such a command were known to be committed before the instant, and a
//! [current](Position::is_current) replica has all of those. So the *images* of current replicas hold no
//! effect without its cause. Clocks only limit the pause.

use cmsl_base::identity::ServerId;
use cmsl_base::{wire_enum, wire_struct};
use cmsl_client::message::BackupPiece;
use cmsl_protocol::Position;
use std::time::Duration;

/// A backup does not wait for a method that has run for this long.
pub(crate) const STUCK_AFTER: Duration = Duration::from_secs(1);
/// A host drops the images of a command that has been silent for this long.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(120);

/// A request from the command to a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Excludes other backups until the release. It delays no call.
    Reserve,
    /// Delays new calls that could be unfinished at the instant. The answer is `Pending` while earlier
    /// ones are running.
    Drain,
    Hold,
    /// Takes the images. The answer is `Reports`.
    Capture,
    /// Ends the pause. The answer `Done` proves that it had not ended by itself.
    Release,
    /// Drops the images of all but these servers, which are in ascending order.
    Keep(Vec<ServerId>),
    /// Asks for a piece of an image. The last piece drops the image.
    Fetch {
        server: ServerId,
        offset: u64,
    },
}

/// A host's response to a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Done,
    /// The command should ask again.
    Pending,
    /// The step is out of order, or the pause or the image has expired.
    Refused,
    Reports(Vec<Report>, Vec<LostWork>),
    Piece(BackupPiece),
}

/// The state of one replica during the hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub server: ServerId,
    pub position: Option<Position>,
    pub has_image: bool,
    /// Whether finished methods had unanswered calls, which exist only in memory.
    pub has_invocations: bool,
    /// The method that a restored server resumes.
    pub open_method: Option<String>,
    /// The method that has been running for long.
    pub stuck_method: Option<String>,
    /// The hash of the code that can resume a method, unless the host has other code.
    pub code: Option<u64>,
    /// The homes of the atomic blocks that hold locks.
    pub homes: Vec<ServerId>,
}

/// The unfinished work of a server that is not durable. A backup may have some of its calls and lack others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostWork {
    /// The class, name and number of the server.
    pub title: String,
    /// The method that has begun to change other servers. Without one, the work consists of invoked calls.
    pub method: Option<String>,
    /// Whether that method has been running for long.
    pub is_stuck: bool,
}

wire_struct!(LostWork, 3, { title, method, is_stuck });
wire_enum!(Step, 1, "step of a backup" {
    0 => Reserve,
    1 => Drain,
    2 => Hold,
    3 => Capture,
    4 => Release,
    5 => Keep(servers),
    6 => Fetch { server, offset },
});
wire_enum!(Answer, 1, "answer to a backup" {
    0 => Done,
    1 => Pending,
    2 => Refused,
    3 => Reports(reports, lost),
    4 => Piece(piece),
});
wire_struct!(Report, 14, { server, position, has_image, has_invocations, open_method, stuck_method, code, homes });
