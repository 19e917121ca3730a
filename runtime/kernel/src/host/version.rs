//! Raising the cluster version after all hosts have been upgraded to a later release.
//!
//! 1. The directory commits the new version: it is *finalized*. Until then, any host can go back.
//! 2. Each host stores the version in its data folder, which earlier releases then refuse.
//! 3. Once all hosts have done so, the directory *activates* the version. Only now may its messages and
//!    formats be used, so an earlier release never reads them.
//!
//! The directory's leader requests steps 1 and 3. In a Byzantine cluster only the operator can.

use super::{Host, HostOptions};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::identity::{HostId, JoinState, VERSION_MAX, VERSION_MIN};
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
    /// The version in use at the last heartbeat. Reading it takes no lock.
    pub active: u16,
    /// The running time after which this host agrees to finalize.
    delay: Duration,
    /// The contents of the peers' latest heartbeats.
    pub peers: SortedMap<HostId, Versions>,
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
        }
    }
}

impl Host {
    /// Returns the latest version whose messages and formats this host may use.
    #[must_use]
    pub fn cluster_version(&self) -> u16 {
        self.shared().committed.version.active.max(VERSION_MIN)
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
        self.upgrade.active = self.cluster_version();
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

    /// Returns the call with which the directory's leader takes the next step, if all hosts are ready.
    pub(super) fn next_version_call(&self) -> Option<DirectoryCall> {
        let version = self.shared().committed.version;
        let of = |host: &HostId| match *host == self.options.me {
            true => Some(self.versions()),
            false => (self.upgrade.peers.get(host).copied()).filter(|_| self.hears(*host)),
        };
        let all: Vec<Versions> = self.peers.keys().map(of).collect::<Option<_>>()?;
        if version.active < version.finalized {
            let is_stored = all.iter().all(|it| it.stored >= version.finalized);
            return is_stored.then_some(DirectoryCall::Activate(version.finalized));
        }
        let common = all.iter().map(|it| it.supported).min()?;
        let is_later = common > version.finalized.max(VERSION_MIN);
        (is_later && all.iter().all(|it| it.may_finalize))
            .then_some(DirectoryCall::Finalize(common))
    }
}
