//! Keeps the calls of one key from taking all places of its partition. They can wait for long, because an
//! atomic block may have locked the key.

use cmsl_base::identity::ServerId;
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Number of keys above which those without calls are forgotten.
const KEYS_MAX: usize = 1024;

type Key = (ServerId, Box<str>);

/// Once half of a server's places are taken, each key gets at most a sixteenth of them in addition.
pub struct KeyShares {
    places_max: usize,
    shares: Mutex<SortedMap<Key, Arc<Semaphore>>>,
}

impl KeyShares {
    /// Creates the shares for servers that have this many places each.
    #[must_use]
    pub fn new(places_max: usize) -> Self {
        Self {
            places_max,
            shares: Mutex::default(),
        }
    }

    /// Returns the semaphore that a call must acquire before `places`, if any.
    pub fn of(
        &self,
        server: ServerId,
        key: Option<&str>,
        places: &Semaphore,
    ) -> Option<Arc<Semaphore>> {
        let key = key.filter(|_| places.available_permits() <= self.places_max / 2)?;
        let mut shares = self.shares.lock();
        if shares.len().is_multiple_of(KEYS_MAX) {
            shares.retain(|_, it| Arc::strong_count(it) > 1);
        }
        let new = || Arc::new(Semaphore::new(self.places_max.div_ceil(16)));
        Some(Arc::clone(
            shares.entry((server, key.into())).or_insert_with(new),
        ))
    }
}
