//! Cluster versions. Each one defines the messages between processes and the formats of stored data.
//!
//! A release reads everything from [`VERSION_MIN`] to [`VERSION_MAX`]. It writes only what the version of
//! its cluster, or of a connection, allows. Hosts of different releases can therefore work together.

/// The version whose stored data and results confine the faults of a server to that server.
pub const CONTAINMENT_VERSION: u16 = 4;

/// The version whose hosts can capture all servers at one instant, for a backup.
pub const CAPTURE_VERSION: u16 = 4;

/// The version from which timers and waiting calls are treated like other calls, and deadlocks are broken.
pub const WAITING_VERSION: u16 = 4;

/// The version from which the servers of a new `disjoint` array keep equal or disjoint hosts.
pub const PARTITION_VERSION: u16 = 4;

/// The version from which the replicas of a server rest between calls.
pub const REST_VERSION: u16 = 4;

/// The version from which a Byzantine cluster runs servers of the other failure models.
pub const MIXED_MODELS_VERSION: u16 = 4;

/// The version from which there are keyed servers.
pub const KEYED_VERSION: u16 = 4;

/// The version from which decimal arithmetic is corrected, and exceptions carry their chain of calls.
pub const RESULTS_VERSION: u16 = 4;

/// The version from which a server can be loaded from a dump.
pub const LOAD_VERSION: u16 = 4;

/// The version from which a blob store records a tag for each write, and checks conditions on tags.
pub const BLOB_TAG_VERSION: u16 = 4;

/// The earliest version that this release works with. Older data folders are converted to it.
pub const VERSION_MIN: u16 = 3;
/// The latest version that this release supports.
pub const VERSION_MAX: u16 = 4;
