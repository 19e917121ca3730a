//! Hashes of the committed state. The state is captured at one log index and hashed on another
//! thread, so that no call waits for the hash, however large the state is.

use super::{HostContext, Replica};
use crate::effect::Effect;
use cmsl_base::identity::ServerId;
use cmsl_client::message::Digest;
use cmsl_net::status::{HostStatus, ReplicaStatus};
use cmsl_object::{Service, Summary};

/// Number of commands between two comparisons of the replicas' states.
pub const COMPARED_EVERY: u64 = 1000;
/// Hashing budget per [`COMPARED_EVERY`] commands, in bytes. A state that exceeds it is compared
/// less often.
const HASH_BUDGET_BYTES: u64 = 1 << 20;

/// A captured state that is ready to be hashed.
pub struct HashJob {
    server: ServerId,
    committed: u64,
    /// Estimated relative cost of hashing, based on the size of the state at the last hash.
    effort: u64,
    summary: Summary,
}

/// The result of a [`HashJob`].
#[derive(Clone, Debug)]
pub struct Hashed {
    pub server: ServerId,
    /// Log index of the last command in the state.
    pub committed: u64,
    pub digest: Digest,
    /// The message of an assertion that has failed instead.
    pub panic: Option<String>,
}

impl HashJob {
    /// Returns the estimated relative cost, so that cheap jobs can run first.
    #[must_use]
    pub fn effort(&self) -> u64 {
        self.effort
    }

    /// Computes the hash, in time proportional to the size of the state.
    #[must_use]
    pub fn run(self) -> Hashed {
        let digest = cmsl_base::thread::contain(self.summary);
        Hashed {
            server: self.server,
            committed: self.committed,
            panic: digest.as_ref().err().cloned(),
            digest: digest.unwrap_or_default(),
        }
    }
}

impl Hashed {
    /// Fills in a replica's state hash. The job must have been created together with this status.
    pub fn fill_in(&self, status: &mut HostStatus) {
        let same = |replica: &&mut ReplicaStatus| replica.server == self.server;
        if let Some(replica) = status.replicas.iter_mut().find(same) {
            replica.state_hash = self.panic.is_none().then_some(self.digest.hash);
        }
    }
}

/// The hashing state of a replica.
#[derive(Debug)]
pub(super) struct Hashes {
    /// The log index and value of the last hash.
    last: Option<(u64, [u8; 32])>,
    is_hashing: bool,
    /// Whether a snapshot has replaced the state that is being hashed.
    is_stale: bool,
    /// The committed log index when a call last changed the state. Where all replicas execute, a command
    /// has several calls, and the state between two of them belongs to no log index.
    pub changed_after: Option<u64>,
    /// Comparison interval, in commands. It is [`COMPARED_EVERY`] times a power of two, and is
    /// equal on replicas that have the same state.
    every: u64,
}

impl Default for Hashes {
    fn default() -> Self {
        Self {
            last: None,
            is_hashing: false,
            is_stale: false,
            changed_after: None,
            every: COMPARED_EVERY,
        }
    }
}

impl Hashes {
    /// Invalidates the hashes when a snapshot replaces the state. The new state may differ even at
    /// the same log index.
    pub(super) fn forget(&mut self) {
        (self.last, self.changed_after, self.is_stale) = (None, None, self.is_hashing);
    }

    /// Records a finished hash. Returns whether it is due for comparison.
    fn record(&mut self, hashed: &Hashed) -> bool {
        let Hashed {
            committed, digest, ..
        } = hashed;
        let is_stale = std::mem::take(&mut self.is_stale);
        self.last = (!is_stale).then_some((*committed, digest.hash));
        self.is_hashing = false;
        let rounds = (digest.bytes / HASH_BUDGET_BYTES + 1).next_power_of_two();
        self.every = COMPARED_EVERY.saturating_mul(rounds);
        !is_stale && committed.is_multiple_of(COMPARED_EVERY)
    }
}

impl Replica {
    /// Returns the hash of the committed state if it has already been computed. Returns `None` while a
    /// delta is applied, because `kernel rollback` takes a hash as proof that the replica can read its data.
    pub(crate) fn known_hash(&self) -> Option<[u8; 32]> {
        let (committed, hash) = self.hashes.last?;
        (committed == self.state.committed && !self.state.is_applying).then_some(hash)
    }

    /// Returns a job that hashes the committed state. Returns `None` while the service is in use, while
    /// another hash is in progress, if this program cannot read the whole state, or if the state
    /// can only be hashed synchronously.
    pub(crate) fn hash_job(&mut self) -> Option<HashJob> {
        let service = self.state.service.take()?;
        let job = self.hash_job_of(service.as_ref());
        self.state.service = Some(service);
        job
    }

    /// Whether the state has the changes of only some calls of a command.
    pub(super) fn is_within_command(&self) -> bool {
        self.hashes.changed_after == Some(self.state.committed) && self.entry.all_execute()
    }

    fn can_hash(&self) -> bool {
        !(self.hashes.is_hashing || self.versions.is_outdated() || self.is_within_command())
    }

    fn hash_job_of(&mut self, service: &dyn Service) -> Option<HashJob> {
        if !self.can_hash() {
            return None;
        }
        let summary = service.summary()?;
        self.hashes.is_hashing = true;
        Some(HashJob {
            server: self.entry.id,
            committed: self.state.committed,
            effort: self.hashes.every,
            summary,
        })
    }

    /// Starts a hash for comparison if one is due. Called after each committed command.
    pub(super) fn compare_if_due(&mut self, service: &dyn Service, cx: &mut HostContext<'_>) {
        let is_due = self.state.committed.is_multiple_of(self.hashes.every);
        if is_due
            && !self.state.is_loading
            && self.entry.hosts.len() > 1
            && self.entry.properties().needs_comparison
        {
            let job = self.hash_job_of(service);
            cx.effects.extend(job.map(Effect::Hash));
        }
    }

    /// Records a finished hash. Returns whether to send it to the other replicas.
    pub(crate) fn hashed(&mut self, hashed: &Hashed) -> bool {
        self.hashes.record(hashed) && self.entry.hosts.len() > 1
    }

    /// Returns the hash of the committed state, computing it synchronously unless it is cached or
    /// already in progress.
    pub(super) fn state_hash(&mut self) -> Option<[u8; 32]> {
        let known = self.known_hash();
        if known.is_some() || !self.can_hash() {
            return known;
        }
        let hash = self.state.service.as_ref()?.hash();
        self.hashes.last = Some((self.state.committed, hash));
        Some(hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_of_a_replaced_state_is_not_compared() {
        let hashed = Hashed {
            panic: None,
            server: ServerId(1),
            committed: COMPARED_EVERY,
            digest: Digest::default(),
        };
        let mut hashes = Hashes {
            is_hashing: true,
            ..Hashes::default()
        };
        hashes.forget();
        assert!(!hashes.record(&hashed));
        assert!(hashes.record(&hashed));
    }
}
