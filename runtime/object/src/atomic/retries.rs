//! The pauses between the attempts of a block, and their random values.

use crate::exception::{Predefined, Raised};
use cmsl_client::call::atomic::Age;
use std::time::Duration;

/// Time after which a block that has had only conflicts fails.
const PATIENCE: Duration = Duration::from_secs(10);
/// The limit of the first pause. It doubles with each conflict.
const PAUSE_MIN: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The start of the message of a block that has had only conflicts.
pub const CONFLICTS: &str = "an atomic block has had only conflicts";

/// Returns random bits from which `seed` cannot be guessed.
pub(crate) fn derived(seed: u128, index: u64) -> u128 {
    let (mut bits, mut hasher) = ([0; 16], blake3::Hasher::new());
    hasher
        .update(&seed.to_le_bytes())
        .update(&index.to_le_bytes());
    hasher.finalize_xof().fill(&mut bits);
    u128::from_le_bytes(bits)
}

#[derive(Clone, Copy, Debug)]
pub struct Retries {
    began: i64,
    secret: u128,
    conflicts: u32,
    /// The latest time, and the time that has passed. A step of the clock counts only as a long attempt.
    clock: (i64, Duration),
}

impl Retries {
    /// `secret` must be unguessable, because the tokens of the block's methods follow from it.
    #[must_use]
    pub fn new(now: i64, secret: u128) -> Self {
        Self {
            began: now,
            secret,
            conflicts: 0,
            clock: (now, Duration::ZERO),
        }
    }

    /// Like `new`, with a secret from the operating system or the simulator.
    ///
    /// # Errors
    /// `server_failed` if there are no random numbers.
    pub fn starting_at(now: i64) -> Result<Self, Raised> {
        Ok(Self::new(now, crate::token::random_bits()?))
    }

    pub(super) fn age(&self) -> Age {
        (self.began, derived(self.secret, u64::MAX) as u64)
    }

    pub(super) fn seed(&self) -> u128 {
        derived(self.secret, self.conflicts.into())
    }

    pub(super) fn conflicts(&self) -> u32 {
        self.conflicts
    }

    /// Returns the pause before the next attempt, or `None` if the block must fail.
    pub fn after_conflict(&mut self, now: i64) -> Option<Duration> {
        let took = Duration::from_nanos(now.saturating_sub(self.clock.0).try_into().unwrap_or(0));
        self.clock = (now, self.clock.1 + took.min(PATIENCE / 2));
        // The first conflict is often an exception of a call that had no trial.
        let limit = match self.conflicts {
            0 => Duration::ZERO,
            count => PAUSE_MAX.min(PAUSE_MIN * (1 << count.min(16))),
        };
        self.conflicts = self.conflicts.saturating_add(1);
        let fraction = f64::from(derived(self.seed(), 0) as u32) / f64::from(u32::MAX);
        (self.clock.1 < PATIENCE).then(|| limit.mul_f64(fraction))
    }

    #[track_caller]
    pub(super) fn timeout() -> Raised {
        Raised::predefined(Predefined::TimeoutExpired, Self::timeout_message())
    }

    /// Encodes the exception of a block that must fail.
    #[must_use]
    pub fn timeout_reply() -> Vec<u8> {
        crate::call::described(Predefined::TimeoutExpired, &Self::timeout_message())
    }

    fn timeout_message() -> String {
        let seconds = PATIENCE.as_secs();
        format!(
            "{CONFLICTS} for {seconds} s, and has changed nothing: its keys are busy, or one of its \
             servers is unavailable"
        )
    }
}
