//! The limits that all requests to one gateway share.

use crate::problem::{self, Problem};
use axum::body::Bytes;
use cmsl_runtime::embed::upstream::KeyShares;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::mutex::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of running calls. A call that waits for its `when` condition is not running.
pub const CALLS_MAX: usize = 256;
/// A server that does not answer leaves the other half to the others.
const CALLS_OF_ONE_MAX: usize = CALLS_MAX / 2;
/// Maximum number of concurrent transfers of one blob store, and of all stores. Each buffers a few MiB.
const TRANSFERS_OF_ONE_MAX: usize = 16;
const TRANSFERS_MAX: usize = 32;
/// Maximum number of concurrent requests that use only the map of one blob store, and of all stores.
/// Each takes a thread.
const LOOKUPS_OF_ONE_MAX: usize = 16;
const LOOKUPS_MAX: usize = 64;
/// Memory for the bodies of requests and responses.
const BODY_BYTES_MAX: usize = 128 << 20;
/// Bodies up to this size do not count, so large ones cannot crowd them out.
const SMALL_BYTES: usize = 4 << 10;
/// Time for which a request waits for a free place.
const PATIENCE: Duration = Duration::from_secs(2);

pub type Permit = OwnedSemaphorePermit;

pub struct Capacity {
    calls: Limit,
    keys: KeyShares,
    transfers: Limit,
    lookups: Limit,
    memory: Arc<Semaphore>,
}

/// Limits the concurrent requests of one kind, in total and for each server.
struct Limit {
    total: Arc<Semaphore>,
    /// A semaphore for each server that is in use.
    shares: Mutex<BTreeMap<ServerId, Arc<Semaphore>>>,
    share_max: usize,
}

impl Limit {
    fn new(total_max: usize, share_max: usize) -> Self {
        Self {
            total: Arc::new(Semaphore::new(total_max)),
            shares: Mutex::default(),
            share_max,
        }
    }

    fn share(&self, server: ServerId) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        if shares.len() >= 4 * CALLS_MAX && !shares.contains_key(&server) {
            shares.retain(|_, it| Arc::strong_count(it) > 1);
        }
        let new = || Arc::new(Semaphore::new(self.share_max));
        Arc::clone(shares.entry(server).or_insert_with(new))
    }

    /// `of_one` and `of_all` name the requests in a refusal.
    async fn admit(
        &self,
        server: ServerId,
        of_one: &str,
        of_all: &str,
    ) -> Result<[Permit; 2], Problem> {
        let own = acquire(self.share(server), of_one).await?;
        Ok([own, acquire(Arc::clone(&self.total), of_all).await?])
    }
}

/// A share of the memory for bodies.
#[derive(Default)]
pub struct Memory(Option<Permit>);

/// The body of a response, which counts against the gateway's memory until it is sent.
struct Counted {
    json: Vec<u8>,
    _memory: Memory,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

fn busy(what: &str) -> Problem {
    Problem::new(problem::BUSY, format!("this host has too many {what}"))
}

async fn acquire(semaphore: Arc<Semaphore>, what: &str) -> Result<Permit, Problem> {
    if let Ok(permit) = Arc::clone(&semaphore).try_acquire_owned() {
        return Ok(permit);
    }
    let permit = tokio::time::timeout(PATIENCE, semaphore.acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(|| busy(what))
}

impl Capacity {
    pub fn new() -> Self {
        Self {
            calls: Limit::new(CALLS_MAX, CALLS_OF_ONE_MAX),
            keys: KeyShares::new(CALLS_OF_ONE_MAX),
            transfers: Limit::new(TRANSFERS_MAX, TRANSFERS_OF_ONE_MAX),
            lookups: Limit::new(LOOKUPS_MAX, LOOKUPS_OF_ONE_MAX),
            memory: Arc::new(Semaphore::new(BODY_BYTES_MAX)),
        }
    }

    pub async fn call(
        &self,
        server: ServerId,
        key: Option<&str>,
    ) -> Result<([Permit; 2], Option<Permit>), Problem> {
        let share = key.and_then(|_| self.keys.of(server, key, &self.calls.share(server)));
        let share = match share {
            Some(share) => Some(acquire(share, "running calls of this key").await?),
            None => None,
        };
        let permits = self
            .calls
            .admit(server, "running calls of this server", "running calls");
        Ok((permits.await?, share))
    }

    /// Admits a request that moves few or none of a blob's bytes, and so does not wait for transfers.
    pub async fn lookup(&self, store: ServerId) -> Result<[Permit; 2], Problem> {
        self.lookups
            .admit(store, "lookups in this blob store", "lookups of blobs")
            .await
    }

    pub async fn transfer(&self, store: ServerId) -> Result<[Permit; 2], Problem> {
        self.transfers
            .admit(store, "transfers of this blob store", "transfers of blobs")
            .await
    }

    /// Reserves the memory of a response body until it is sent.
    pub fn counted(&self, json: Vec<u8>) -> Result<Bytes, Problem> {
        let mut memory = Memory::default();
        self.reserve(&mut memory, json.len())?;
        Ok(Bytes::from_owner(Counted {
            json,
            _memory: memory,
        }))
    }

    /// Grows a share to this size. It does not wait, because requests that each hold a part would deadlock.
    pub fn reserve(&self, share: &mut Memory, bytes: usize) -> Result<(), Problem> {
        let more = bytes.saturating_sub(share.0.as_ref().map_or(0, Permit::num_permits));
        if bytes <= SMALL_BYTES || more == 0 {
            return Ok(());
        }
        let more =
            Arc::clone(&self.memory).try_acquire_many_owned(more.try_into().unwrap_or(u32::MAX));
        let more = more.map_err(|_| busy("large requests and responses"))?;
        match &mut share.0 {
            Some(permit) => permit.merge(more),
            None => share.0 = Some(more),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn calls_of_one_key_leave_places_for_the_others() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap();
        let (_entered, capacity) = (runtime.enter(), Capacity::new());
        let call = |key| capacity.call(ServerId(1), Some(key)).now_or_never()?.ok();
        let locked = Vec::from_iter(std::iter::from_fn(|| call("locked")));
        assert_eq!(locked.len(), 64 + 8);
        assert!(call("free").is_some());
    }
}
