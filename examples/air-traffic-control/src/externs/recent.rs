//! A table with one value for each aircraft that was heard recently. Its size depends on the
//! current traffic, not on how long the feed has been running. Times are in microseconds and come
//! from the feed, so all readers of a recording have the same table.

use std::collections::BTreeMap;

/// Time after its last renewal at which an entry expires.
const LIFETIME: i64 = 60_000_000;

/// Values by aircraft address, each with the time of its last renewal.
#[derive(Debug, Default)]
pub struct Recent<T> {
    entries: BTreeMap<u32, (i64, T)>,
    /// Time when the expired entries were last removed.
    swept: i64,
}

impl<T: Default> Recent<T> {
    /// Returns the aircraft's value and restarts its lifetime. A new aircraft gets the default.
    pub fn renew(&mut self, time: i64, address: u32) -> &mut T {
        if time - self.swept > LIFETIME {
            self.entries
                .retain(|_, (renewed, _)| time - *renewed <= LIFETIME);
            self.swept = time;
        }
        let (renewed, value) = self.entries.entry(address).or_default();
        if time - std::mem::replace(renewed, time) > LIFETIME {
            *value = T::default();
        }
        value
    }

    /// Returns the aircraft's value unless it has expired.
    pub fn find(&mut self, time: i64, address: u32) -> Option<&mut T> {
        let (renewed, value) = self.entries.get_mut(&address)?;
        (time - *renewed <= LIFETIME).then_some(value)
    }
}
