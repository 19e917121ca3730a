//! A set of aircraft addresses, for counting the distinct aircraft of a feed that never ends. It
//! stores one bit per address, so it stays below 5 MiB even if every address occurs.

use std::collections::BTreeMap;

const WORD_BITS: u32 = u64::BITS;
const PAGE_WORDS: u32 = 64;

/// A bitmap whose pages are allocated on first use.
#[derive(Debug, Clone, Default)]
pub struct Addresses {
    pages: BTreeMap<u32, Box<[u64; PAGE_WORDS as usize]>>,
    count: i64,
}

impl Addresses {
    pub fn insert(&mut self, address: u32) {
        let (index, bit) = (address / WORD_BITS, 1 << (address % WORD_BITS));
        let page = self.pages.entry(index / PAGE_WORDS);
        let page = page.or_insert_with(|| Box::new([0; PAGE_WORDS as usize]));
        if let Some(word) = page.get_mut((index % PAGE_WORDS) as usize) {
            self.count += i64::from(*word & bit == 0);
            *word |= bit;
        }
    }

    /// Returns the number of distinct addresses.
    pub fn count(&self) -> i64 {
        self.count
    }
}
