//! The policy "find the leader": stay with one host for as long as it serves the requests, follow
//! redirects, and otherwise try the hosts in turn.
//!
//! It also fits a protocol without a leader in which any member can serve every request.

use super::{Resend, Route};
use cmsl_base::identity::{HostId, HostInfo};
use std::collections::BTreeSet;

/// Number of consecutive redirects that are followed without a delay.
const FOLLOWED_AT_ONCE: u32 = 3;

#[derive(Default)]
pub(in crate::client) struct FindLeader {
    target: HostId,
    /// The hosts of the server's replicas, once known.
    replicas: Vec<HostId>,
    /// Whether to try all hosts instead of `replicas`. It is set after a pass over `replicas` has
    /// found no leader, because the replicas may have moved, and any host can redirect to them.
    asks_all: bool,
    /// The hosts tried since the search began.
    tried: BTreeSet<HostId>,
    /// Whether a host has responded since the search began.
    has_response: bool,
    /// The leader according to the last redirect.
    leader: Option<HostId>,
    /// Number of targets chosen since the last delay or response.
    followed: u32,
}

impl FindLeader {
    /// Starts at `home`.
    pub fn new(home: HostId) -> Self {
        Self {
            target: home,
            ..Self::default()
        }
    }

    /// Switches the target to `leader` if it is known, and otherwise to the next candidate host.
    fn switch(&mut self, leader: Option<HostId>, all: &[HostId]) -> Resend {
        self.tried.insert(self.target);
        let may_hurry = self.followed < FOLLOWED_AT_ONCE;
        if let Some(leader) = leader
            && leader != self.target
            && may_hurry
        {
            self.followed += 1;
            self.target = leader;
            return Resend::Now;
        }
        let hosts = if self.replicas.is_empty() || self.asks_all {
            all
        } else {
            &self.replicas
        };
        let position = hosts.iter().position(|host| *host == self.target);
        let next = position.map_or(0, |position| position + 1);
        if let Some(host) = hosts.get(next).or(hosts.first()) {
            self.target = leader.unwrap_or(*host);
        }
        self.asks_all ^= next >= hosts.len();
        // A host without a replica says nothing about the replicas, so try one at once.
        if position.is_none() && may_hurry {
            self.followed += 1;
            return Resend::Now;
        }
        self.followed = 0;
        Resend::Later
    }
}

impl Route for FindLeader {
    fn target(&self) -> HostId {
        self.target
    }

    fn begin(&mut self) {
        self.tried.clear();
        self.has_response = false;
    }

    fn served(&mut self) {
        self.begin();
        self.followed = 0;
    }

    fn overloaded(&mut self) {
        self.has_response = true;
        self.tried.insert(self.target);
        self.followed = 0;
    }

    fn failed(&mut self, all: &[HostId]) -> Resend {
        self.switch(None, all)
    }

    fn redirected(
        &mut self,
        hint: Option<HostId>,
        replicas: Vec<HostId>,
        all: &[HostId],
    ) -> Resend {
        if !replicas.is_empty() {
            self.replicas = replicas;
        }
        (self.leader, self.has_response) = (hint, true);
        self.switch(hint, all)
    }

    fn try_another(&mut self, all: &[HostId]) -> bool {
        let untried = || all.iter().filter(|host| !self.tried.contains(host));
        let present = untried().find(|host| **host == self.target);
        let Some(&target) = present.or_else(|| untried().next()) else {
            return false;
        };
        self.target = target;
        true
    }

    fn explain_silence(&self, cause: Option<&str>, known: &[HostInfo]) -> String {
        let has_replica =
            |host: &HostInfo| self.replicas.is_empty() || self.replicas.contains(&host.id);
        let lost = known.iter().filter(|host| !host.alive && has_replica(host));
        let lost: Vec<&str> = lost.map(|host| host.name.as_str()).collect();
        let lost = match lost.as_slice() {
            [] => String::new(),
            lost => format!("; unreachable hosts: {}", lost.join(", ")),
        };
        let Some(leader) = self.leader else {
            let usual = match self.has_response {
                true => "it has no leader",
                false => "no host has responded",
            };
            return format!("{}{lost}", cause.unwrap_or(usual));
        };
        let host = known.iter().find(|host| host.id == leader);
        let name = host.map_or_else(|| leader.to_string(), |host| host.name.clone());
        format!("its last known leader {name} did not respond{lost}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [HostId; 4] = [HostId(0), HostId(1), HostId(2), HostId(3)];

    #[test]
    fn circular_redirects_are_slowed_down() {
        let mut route = FindLeader::new(HostId(0));
        let resent =
            [1, 0, 1, 0].map(|hint| route.redirected(Some(HostId(hint)), Vec::new(), &ALL));
        assert_eq!(
            resent,
            [Resend::Now, Resend::Now, Resend::Now, Resend::Later]
        );
    }

    #[test]
    fn other_hosts_are_asked_after_all_replicas_have_failed() {
        let mut route = FindLeader::new(HostId(3));
        assert_eq!(
            route.redirected(None, vec![HostId(1), HostId(2)], &ALL),
            Resend::Now
        );
        let targets = [(); 4].map(|()| {
            route.failed(&ALL);
            route.target().0
        });
        assert_eq!(targets, [2, 1, 2, 3]);
        assert!(route.try_another(&ALL));
        assert_eq!(route.target(), HostId(0));
        route.failed(&ALL);
        assert!(!route.try_another(&ALL));
    }

    #[test]
    fn explanation_names_leader_and_unreachable_replicas() {
        let known = ALL.map(|id| HostInfo {
            id,
            name: format!("h{}", id.0 + 1),
            address: ([127, 0, 0, 1], 4000).into(),
            dns_name: None,
            alive: id.0 == 0,
            key: None,
            next_key: None,
        });
        let mut route = FindLeader::new(HostId(0));
        assert_eq!(
            route.explain_silence(None, &known[..1]),
            "no host has responded"
        );
        route.redirected(None, vec![HostId(0), HostId(1)], &ALL);
        assert_eq!(
            route.explain_silence(None, &known),
            "it has no leader; unreachable hosts: h2"
        );
        assert_eq!(route.explain_silence(Some("why"), &known[..1]), "why");
        route.redirected(Some(HostId(0)), Vec::new(), &ALL);
        let expected = "its last known leader h1 did not respond; unreachable hosts: h2";
        assert_eq!(route.explain_silence(None, &known), expected);
    }
}
