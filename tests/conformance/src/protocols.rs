//! The protocols under test, with the properties in which the manual lets them differ.

use crate::check::{Check, linearizable, sequentially_consistent};
use cmsl_runtime::identity::{Reads, Replication};
use std::time::Duration;

/// A replication protocol, and what the suite expects of it.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// The name in `server` expressions, followed by `-any` for `reads any`.
    pub name: &'static str,
    pub(crate) replication: Replication,
    pub(crate) reads: Reads,
    /// Checks the replies of one server against the protocol's consistency model.
    pub(crate) consistency: Check,
    /// Distance by which `now ()` may be ahead of the clocks.
    pub(crate) time_margin: Duration,
    pub(crate) takeover: Takeover,
}

/// The condition under which a new version of the program begins to execute a server's methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Takeover {
    /// A majority of the server's hosts run it.
    Majority,
    /// The last active replica restarts with it.
    LastMember,
    /// The operator configures it, and a quorum of the hosts run it.
    Configuration,
}

impl Protocol {
    /// Whether the protocol runs in a Byzantine cluster, which has its own procedures.
    #[must_use]
    pub fn is_byzantine(&self) -> bool {
        self.takeover == Takeover::Configuration
    }
}

/// Every protocol. Add a new one here.
pub const PROTOCOLS: [Protocol; 5] = [
    Protocol {
        name: "executive",
        replication: Replication::Executive,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "logical",
        replication: Replication::Logical,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_millis(250),
        takeover: Takeover::LastMember,
    },
    Protocol {
        name: "bft",
        replication: Replication::Bft,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Configuration,
    },
    Protocol {
        name: "executive-any",
        replication: Replication::Executive,
        reads: Reads::Any,
        consistency: sequentially_consistent,
        time_margin: Duration::ZERO,
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "logical-any",
        replication: Replication::Logical,
        reads: Reads::Any,
        consistency: sequentially_consistent,
        time_margin: Duration::ZERO,
        takeover: Takeover::LastMember,
    },
];
