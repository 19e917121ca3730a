//! Raising the cluster version after all hosts have been upgraded to a later release.
//!
//! 1. The directory commits the new version: it is *finalized*. Until then, any host can go back.
//! 2. Each host stores the version in its data folder, which earlier releases then refuse.
//! 3. Once all hosts have done so, the directory *activates* the version. Only now may its messages and
//!    formats be used, so an earlier release never reads them.
//!
//! The directory's leader requests steps 1 and 3. In a Byzantine cluster only the operator can.
//!
//! A new cluster takes these steps at once, and its directory creates no server before they are done.

use super::moves::TEND_AGAIN;
use super::{Host, HostOptions};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, JoinState, VERSION_MAX, VERSION_MIN, WAITING_VERSION};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_net::status::Versions;
use std::time::Duration;

/// The default time for which every host must run a later release before its version is finalized.
pub const FINALIZE_AFTER: Duration = Duration::from_secs(60 * 60);

/// A host's progress towards the committed version, and that of its peers.
#[derive(Debug)]
pub(super) struct Upgrade {
    /// The version that is durable in the data folder.
    stored: u16,
    /// The version that is being stored, or else `stored`.
    storing: u16,
    /// The version in use. Reading it takes no lock.
    pub active: u16,
    /// The running time after which this host agrees to finalize.
    delay: Duration,
    /// The contents of the peers' latest heartbeats.
    pub peers: SortedMap<HostId, Versions>,
    /// The step that this host has requested last, and when.
    requested: Option<(DirectoryCall, Time)>,
}

impl Upgrade {
    pub fn new(options: &HostOptions) -> Self {
        // A host that bootstraps its cluster, or stores nothing, has no earlier release to go back to.
        let is_new = options.join_state == JoinState::New || options.volatile;
        Self {
            stored: options.version,
            storing: options.version,
            active: VERSION_MIN,
            delay: match options.finalize_after {
                Some(_) if is_new => Duration::ZERO,
                delay => delay.unwrap_or(Duration::MAX),
            },
            peers: SortedMap::new(),
            requested: None,
        }
    }
}

impl Host {
    /// Returns the latest version whose messages and formats this host may use.
    #[must_use]
    pub fn cluster_version(&self) -> u16 {
        self.shared().committed.version.active.max(VERSION_MIN)
    }

    /// Whether the cluster had version 3 when this host started, other than for the moments of its bootstrap.
    pub(crate) fn may_serve_under_version_3(&self) -> bool {
        let is_new = self.options.join_state == JoinState::New && self.upgrade.delay.is_zero();
        self.options.version < WAITING_VERSION && !is_new
    }

    pub(super) fn versions(&self) -> Versions {
        Versions {
            supported: VERSION_MAX,
            stored: self.upgrade.stored,
            active: self.cluster_version(),
            may_finalize: self.seen.now.since(self.started) >= self.upgrade.delay,
        }
    }

    /// Stores a newly finalized version. Called at each heartbeat.
    pub(super) fn follow_version(&mut self, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let version = self.shared().committed.version;
        if version.finalized > VERSION_MAX {
            return Err(Fatal::LaterVersion(version.finalized));
        }
        self.publish_version();
        if version.finalized > self.upgrade.storing {
            self.upgrade.storing = version.finalized;
            effects.push(Effect::StoreVersion(version.finalized));
        }
        Ok(())
    }

    pub(super) fn version_stored(&mut self, version: u16, effects: &mut Vec<Effect>) {
        self.upgrade.stored = self.upgrade.stored.max(version);
        effects.push(Effect::Note(format!(
            "cluster version {version} is finalized; earlier releases can no longer run this host"
        )));
    }

    /// Tells the local directory replica which version the hosts are about to activate, if any.
    pub(super) fn publish_version(&mut self) {
        let finalized = self.shared().committed.version.finalized;
        // All hosts have taken part in a bootstrap, so their first heartbeats are on the way.
        let is_new = self.options.join_state == JoinState::New;
        let expected = match self.all_versions(is_new.then(|| self.versions())) {
            Some(all) if self.byzantine.is_none() => finalizable(&all).unwrap_or(0).max(finalized),
            Some(_) | None => 0,
        };
        self.shared().expected_version = expected;
    }

    /// Whether a version is not active, but may be about to be. A host that has just started cannot tell yet.
    pub(super) fn may_soon_have(&self, version: u16) -> bool {
        let has_just_started = self.seen.now.since(self.started) < Duration::from_secs(2);
        self.upgrade.active < version
            && (has_just_started || self.shared().expected_version >= version)
    }

    /// Returns the versions of all hosts, if all are reachable. `unheard` stands in for a host that has sent
    /// no heartbeat yet.
    fn all_versions(&self, unheard: Option<Versions>) -> Option<Vec<Versions>> {
        let of = |host: &HostId| match self.upgrade.peers.get(host) {
            _ if *host == self.options.me => Some(self.versions()),
            Some(versions) => self.hears(*host).then_some(*versions),
            None => unheard,
        };
        self.peers.keys().map(of).collect()
    }

    /// Returns the call with which the directory's leader takes the next step, if all hosts are ready.
    pub(super) fn next_version_call(&mut self, now: Time) -> Option<DirectoryCall> {
        let all = self.all_versions(None)?;
        let version = self.shared().committed.version;
        let call = if version.active < version.finalized {
            let is_stored = all.iter().all(|it| it.stored >= version.finalized);
            is_stored.then_some(DirectoryCall::Activate(version.finalized))?
        } else {
            DirectoryCall::Finalize(finalizable(&all).filter(|it| *it > version.finalized)?)
        };
        if let Some((last, at)) = &self.upgrade.requested
            && *last == call
            && now.since(*at) < TEND_AGAIN
        {
            return None;
        }
        self.upgrade.requested = Some((call.clone(), now));
        Some(call)
    }
}

/// Returns the latest version that all hosts support, if all agree to finalize it.
fn finalizable(all: &[Versions]) -> Option<u16> {
    let common = all.iter().map(|it| it.supported).min()?;
    (common > VERSION_MIN && all.iter().all(|it| it.may_finalize)).then_some(common)
}
