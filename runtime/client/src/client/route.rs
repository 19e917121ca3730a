//! Routing policies: the choice of the host to which a client sends its requests to one server.
//!
//! A policy decides only *where* requests go. Their numbers, timers and retries belong to the
//! session, so no policy can break exactly-once execution. An ordinary cluster uses
//! [`FindLeader`], and a Byzantine one [`AllHosts`].

mod all_hosts;
mod leader;

pub(super) use all_hosts::AllHosts;
pub(super) use leader::FindLeader;

use cmsl_base::identity::{HostId, HostInfo};

/// When to send the requests to a new target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resend {
    Now,
    /// After a backoff delay, so that a client does not spin while no host can serve it.
    Later,
}

/// The routing state of one session for one server. `all` lists the hosts of the cluster.
pub(super) trait Route: Send {
    /// Returns the host that requests are sent to.
    fn target(&self) -> HostId;

    /// Starts a new search, for a request that arrives while no other is pending.
    fn begin(&mut self);

    /// Notes that the target is serving the requests.
    fn served(&mut self);

    /// Notes that the target is too busy to accept a request. It remains the target.
    fn overloaded(&mut self);

    /// Chooses another target, because the present one is unreachable or silent.
    fn failed(&mut self, all: &[HostId]) -> Resend;

    /// Chooses another target, because the present one does not serve the requests. It has named
    /// the hosts of the replicas, if it knows them, and possibly one to try.
    fn redirected(&mut self, hint: Option<HostId>, replicas: Vec<HostId>, all: &[HostId])
    -> Resend;

    /// Makes the target a host that has not been tried since the search began. Returns false if
    /// there is none, in which case the server is unavailable.
    fn try_another(&mut self, all: &[HostId]) -> bool;

    /// Explains, for an error message, why no host has served the requests. `cause` is a reason that
    /// a host has reported.
    fn explain_silence(&self, cause: Option<&str>, known: &[HostInfo]) -> String;
}
