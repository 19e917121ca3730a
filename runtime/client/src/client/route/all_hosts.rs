//! The policy of a Byzantine cluster, whose client sends each request to all hosts.
//!
//! The module `voting` does that, and presents the hosts to the session as a single one. So there is
//! never another host to try.

use super::{Resend, Route};
use cmsl_base::identity::{HostId, HostInfo};

pub(in crate::client) struct AllHosts {
    /// The id that stands for all hosts.
    pub target: HostId,
}

impl Route for AllHosts {
    fn target(&self) -> HostId {
        self.target
    }

    fn begin(&mut self) {}

    fn served(&mut self) {}

    fn overloaded(&mut self) {}

    fn failed(&mut self, _all: &[HostId]) -> Resend {
        Resend::Later
    }

    fn redirected(&mut self, _: Option<HostId>, _: Vec<HostId>, _: &[HostId]) -> Resend {
        Resend::Later
    }

    fn try_another(&mut self, _all: &[HostId]) -> bool {
        false
    }

    fn explain_silence(&self, _cause: Option<&str>, known: &[HostInfo]) -> String {
        let lost = known.iter().filter(|host| !host.alive);
        let lost: Vec<&str> = lost.map(|host| host.name.as_str()).collect();
        let why = "too few hosts have given the same answer";
        match lost.as_slice() {
            [] => format!("{why}; `status` shows whether they wait for an upgrade"),
            lost => format!("{why}; unreachable hosts: {}", lost.join(", ")),
        }
    }
}
