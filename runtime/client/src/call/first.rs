//! Translates calls of the first release (0.1.0), which had different method numbers, and which
//! encoded the classes and enumerators in arguments by number instead of by name.
//!
//! A data folder of that release can hold such a call, for a method that was interrupted after it
//! had called other servers. The method must be replayed from its journal after the upgrade.

use super::{BY_NAME, Call};

/// Maps the method numbers of the first release to the current ones.
#[derive(Clone, Copy, Debug)]
pub struct FirstCalls {
    /// The names and current numbers of the constructors and methods, constructors first. A
    /// constructor's old number is its index here.
    pub calls: &'static [(&'static str, u64)],
    /// The old and the current number of each method.
    pub methods: &'static [(u32, u64)],
}

impl FirstCalls {
    /// Translates a call of the first release. Returns `None` if the call is not from that release,
    /// and `Some(None)` if this program has no such method.
    pub fn translated(&self, call: &[u8]) -> Option<Option<Vec<u8>>> {
        let parts = Call::decode(call).ok()?;
        let (number, arguments) = parts.body.split_first_chunk()?;
        let number = u32::from_le_bytes(*number);
        if u64::from(number) & BY_NAME != 0 {
            return None;
        }
        let method = self.methods.iter().find(|(first, _)| *first == number);
        let constructor = || self.calls.get(usize::try_from(number).ok()?);
        let now = method
            .map(|(_, now)| *now)
            .or_else(|| constructor().map(|(_, now)| *now));
        Some(now.map(|now| {
            let number = (now & !BY_NAME).to_le_bytes();
            Call::encode(&parts.chain, &[&number, arguments])
        }))
    }
}
