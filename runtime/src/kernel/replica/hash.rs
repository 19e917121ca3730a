//! Hashes of the issued state. The state is taken at one moment and hashed on another thread, so
//! that no call waits for it, however large it is.

use super::{HostContext, Replica};
use crate::identity::ServerId;
use crate::kernel::host::Effect;
use crate::message::Digest;
use crate::object::{Service, Summary};
use crate::status::{HostStatus, ReplicaStatus};

/// Replicas compare their states after every so many commands.
pub const COMPARED_EVERY: u64 = 1000;
/// Larger states are compared less often: that many bytes are hashed for each such round.
const BYTES_A_ROUND: u64 = 1 << 20;

/// A state that is to be hashed.
pub struct HashJob {
    server: ServerId,
    committed: u64,
    /// How many times as long as a small state it takes, as far as is known.
    effort: u64,
    summary: Summary,
}

/// A state that was hashed.
#[derive(Clone, Debug)]
pub struct Hashed {
    /// Whose.
    pub server: ServerId,
    /// The last command in it.
    pub committed: u64,
    /// What identifies it.
    pub digest: Digest,
}

impl HashJob {
    /// What takes longer comes later.
    #[must_use]
    pub fn effort(&self) -> u64 {
        self.effort
    }

    /// Takes as long as the state is large.
    #[must_use]
    pub fn run(self) -> Hashed {
        Hashed {
            server: self.server,
            committed: self.committed,
            digest: (self.summary)(),
        }
    }
}

impl HostStatus {
    /// Takes the hash of the state of a replica, if that is still what it was.
    pub(in crate::kernel) fn set_hash(&mut self, hashed: &Hashed) {
        let same = |replica: &&mut ReplicaStatus| replica.server == hashed.server;
        if let Some(replica) = self.replicas.iter_mut().find(same)
            && replica.issued == hashed.committed
        {
            replica.state_hash = Some(hashed.digest.hash);
        }
    }
}

/// What is known of the hashes of a replica.
#[derive(Debug)]
pub(super) struct Hashes {
    /// The last one, and the number of the command before it.
    last: Option<(u64, [u8; 32])>,
    is_hashing: bool,
    /// The state that is being hashed was replaced since.
    is_stale: bool,
    /// After every so many commands the state is compared; a power of two times the usual number,
    /// and the same for replicas that have the same state.
    every: u64,
}

impl Default for Hashes {
    fn default() -> Self {
        Self {
            last: None,
            is_hashing: false,
            is_stale: false,
            every: COMPARED_EVERY,
        }
    }
}

impl Hashes {
    /// A snapshot replaces the state, perhaps by another one of the same command.
    pub(super) fn forget(&mut self) {
        (self.last, self.is_stale) = (None, self.is_hashing);
    }
}

impl Replica {
    /// The hash of the issued state, if it was computed before.
    pub(in crate::kernel) fn known_hash(&self) -> Option<[u8; 32]> {
        let (committed, hash) = self.hashes.last?;
        (committed == self.committed).then_some(hash)
    }

    /// What computes the hash of the issued state; none while a method runs, or one is computed, or
    /// if it must be computed at once.
    pub(in crate::kernel) fn hash_job(&mut self) -> Option<HashJob> {
        let service = self.service.take()?;
        let job = self.hash_job_of(service.as_ref());
        self.service = Some(service);
        job
    }

    fn hash_job_of(&mut self, service: &dyn Service) -> Option<HashJob> {
        if self.hashes.is_hashing || self.versions.is_outdated() {
            return None;
        }
        let summary = service.summary()?;
        self.hashes.is_hashing = true;
        Some(HashJob {
            server: self.entry.id,
            committed: self.committed,
            effort: self.hashes.every,
            summary,
        })
    }

    /// A command was issued: the state is compared now and then.
    pub(super) fn compare_if_due(&mut self, service: &dyn Service, cx: &mut HostContext<'_>) {
        let is_due = self.committed.is_multiple_of(self.hashes.every);
        if is_due && !self.begins && self.entry.hosts.len() > 1 && self.entry.group.is_none() {
            let job = self.hash_job_of(service);
            cx.effects.extend(job.map(Effect::Hash));
        }
    }

    /// The state was hashed; whether the others are to know it.
    pub(in crate::kernel) fn hashed(&mut self, hashed: &Hashed) -> bool {
        let Hashed {
            committed, digest, ..
        } = hashed;
        let is_stale = std::mem::take(&mut self.hashes.is_stale);
        self.hashes.last = (!is_stale).then_some((*committed, digest.hash));
        self.hashes.is_hashing = false;
        let rounds = (digest.bytes / BYTES_A_ROUND + 1).next_power_of_two();
        self.hashes.every = COMPARED_EVERY.saturating_mul(rounds);
        committed.is_multiple_of(COMPARED_EVERY) && self.entry.hosts.len() > 1
    }

    /// The hash of the issued state, computed here and now unless it is known or on its way.
    pub(super) fn state_hash(&mut self) -> Option<[u8; 32]> {
        let known = self.known_hash();
        if known.is_some() || self.hashes.is_hashing || self.versions.is_outdated() {
            return known;
        }
        let hash = self.service.as_ref()?.hash();
        self.hashes.last = Some((self.committed, hash));
        Some(hash)
    }
}
