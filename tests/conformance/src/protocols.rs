//! The protocols under test, with the properties in which the manual lets them differ.

use crate::check::{Check, cells_are_linearizable, linearizable, sequentially_consistent};
use crate::operator::MACHINES;
use cmsl_runtime::identity::{Reads, Replication};
use std::time::Duration;

/// A replication protocol, and what the suite expects of it.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    /// The name in `server` expressions, followed by `-any` for `reads any`, or by the protocol of the
    /// relays if it is neither the same nor the default. The runs of `turns` add that class to the
    /// default protocol of their cluster.
    pub name: &'static str,
    pub(crate) replication: Replication,
    /// The protocol of the servers that call others.
    pub(crate) of_relays: Replication,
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

    /// Whether the protocol can only read and overwrite cells. Boards then replace the journals.
    #[must_use]
    pub fn has_cells(&self) -> bool {
        self.replication == Replication::Register
    }

    /// Whether programs also contend for turns throughout a run.
    pub(crate) fn has_turns(&self) -> bool {
        self.name.starts_with("turns")
    }

    /// Whether servers can call a server with the protocol. Otherwise the relays are journals.
    pub(crate) fn has_relays(&self) -> bool {
        self.replication != Replication::Backoff
    }

    /// Returns the number of hosts that a Byzantine cluster needs to tolerate one.
    #[must_use]
    pub fn byzantine_hosts_min(&self) -> u16 {
        match self.replication {
            Replication::Backoff => 7,
            _ if self.has_turns() => 6,
            _ => 4,
        }
    }

    /// Returns the number of machines that can run hosts.
    pub(crate) fn machines(&self) -> u16 {
        match self.is_byzantine() {
            true => MACHINES.max(self.byzantine_hosts_min() + 1),
            false => MACHINES,
        }
    }

    /// Whether the times of changes are in order across servers.
    pub(crate) fn orders_times(&self) -> bool {
        self.replication == Replication::Timed
    }

    /// Returns the class and the protocol of the servers that play the part of this class.
    pub(crate) fn casting<'a>(&self, class: &'a str) -> (&'a str, Replication) {
        match class {
            "relay" if self.has_relays() => (class, self.of_relays),
            "relay" => ("journal", self.replication),
            _ if self.has_cells() => ("board", self.replication),
            _ => (class, self.replication),
        }
    }
}

/// Every protocol. Add a new one here.
pub const PROTOCOLS: [Protocol; 11] = [
    Protocol {
        name: "executive",
        replication: Replication::Executive,
        of_relays: Replication::Executive,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "logical",
        replication: Replication::Logical,
        of_relays: Replication::Logical,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_millis(250),
        takeover: Takeover::LastMember,
    },
    Protocol {
        name: "bft",
        replication: Replication::Bft,
        of_relays: Replication::Bft,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Configuration,
    },
    Protocol {
        name: "executive-any",
        replication: Replication::Executive,
        of_relays: Replication::Executive,
        reads: Reads::Any,
        consistency: sequentially_consistent,
        time_margin: Duration::ZERO,
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "logical-any",
        replication: Replication::Logical,
        of_relays: Replication::Logical,
        reads: Reads::Any,
        consistency: sequentially_consistent,
        time_margin: Duration::ZERO,
        takeover: Takeover::LastMember,
    },
    Protocol {
        name: "register",
        replication: Replication::Register,
        of_relays: Replication::Executive,
        reads: Reads::Latest,
        consistency: cells_are_linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "register-logical",
        replication: Replication::Register,
        of_relays: Replication::Logical,
        reads: Reads::Latest,
        consistency: cells_are_linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::LastMember,
    },
    Protocol {
        name: "timed",
        replication: Replication::Timed,
        of_relays: Replication::Timed,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::ZERO,
        takeover: Takeover::LastMember,
    },
    Protocol {
        name: "turns",
        replication: Replication::Executive,
        of_relays: Replication::Executive,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Majority,
    },
    Protocol {
        name: "turns-byzantine",
        replication: Replication::Bft,
        of_relays: Replication::Bft,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Configuration,
    },
    Protocol {
        name: "backoff",
        replication: Replication::Backoff,
        of_relays: Replication::Backoff,
        reads: Reads::Latest,
        consistency: linearizable,
        time_margin: Duration::from_secs(1),
        takeover: Takeover::Configuration,
    },
];
