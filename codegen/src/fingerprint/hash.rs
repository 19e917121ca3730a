//! The hash function of all fingerprints. Its results are stored, so it must not change.

/// The state of a 64-bit FNV-1a hash.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hash(u64);

impl Default for Hash {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Hash {
    /// Adds a string and a terminator, so that `ab`, `c` differs from `a`, `bc`.
    pub fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
        self.bytes(&[0]);
    }

    pub fn number(&mut self, number: u64) {
        self.bytes(&number.to_le_bytes());
    }

    /// Adds numbers whose order and repetition do not matter.
    pub fn set(&mut self, mut numbers: Vec<u64>) {
        numbers.sort_unstable();
        numbers.dedup();
        numbers.into_iter().for_each(|number| self.number(number));
    }

    pub fn finish(self) -> u64 {
        self.0
    }

    fn bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}
