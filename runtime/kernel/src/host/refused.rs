//! Reporting of rejected connections between hosts, for example because they were started with
//! different peers, or belong to different clusters or programs.

use super::Host;
use crate::effect::Effect;
use cmsl_base::clock::Time;
use cmsl_base::sorted::SortedMap;
use std::time::Duration;

/// Hosts reconnect continually, so a reason that has not recurred for this long no longer applies.
const CURRENT: Duration = Duration::from_secs(3);
/// A reason that recurs within this time is not logged again.
const REMEMBERED: Duration = Duration::from_secs(600);
/// Maximum number of stored reasons. A remote process can send arbitrary ones.
const REASONS_MAX: usize = 32;

/// The reasons for rejected connections, each with the time of its last occurrence.
#[derive(Debug, Default)]
pub(super) struct Refusals(SortedMap<String, Time>);

impl Refusals {
    /// Records a reason. Returns whether to log it, which happens once and not at every attempt.
    fn is_news(&mut self, why: &str, now: Time) -> bool {
        self.0.retain(|_, at| now.since(*at) < REMEMBERED);
        if let Some(at) = self.0.get_mut(why) {
            *at = now;
            return false;
        }
        if self.0.len() >= REASONS_MAX {
            return false;
        }
        self.0.insert(why.to_owned(), now);
        true
    }

    fn current(&self, now: Time) -> Vec<&str> {
        let current = self.0.iter().filter(|(_, at)| now.since(**at) < CURRENT);
        current.map(|(why, _)| why.as_str()).collect()
    }
}

impl Host {
    /// Handles a connection that this host or the remote end rejected.
    pub(super) fn refused(&mut self, why: &str, now: Time, effects: &mut Vec<Effect>) {
        // Treat a reason as the same one regardless of which end reports it.
        let why = why.strip_prefix("turned away: ").unwrap_or(why);
        if self.seen.refusals.is_news(why, now) {
            effects.push(Effect::Note(format!("connection rejected: {why}")));
        }
    }

    /// Returns the current reasons for rejected connections if no other host is reachable.
    pub(super) fn isolation(&self) -> Option<String> {
        let me = self.options.me;
        let mut others = self.peers.keys().filter(|host| **host != me);
        if others.any(|host| self.detector.is_alive(*host)) {
            return None;
        }
        let reasons = self.seen.refusals.current(self.seen.now);
        (!reasons.is_empty()).then(|| format!("takes no part: {}", reasons.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_is_logged_once_and_stays_current_while_it_recurs() {
        let mut refusals = Refusals::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        assert!(refusals.is_news("other peers", at(0)));
        assert!(!refusals.is_news("other peers", at(2)));
        assert_eq!(refusals.current(at(4)), ["other peers"]);
        assert!(refusals.current(at(6)).is_empty());
        assert!(!refusals.is_news("other peers", at(600)));
        assert!(refusals.is_news("other peers", at(1300)));
    }
}
