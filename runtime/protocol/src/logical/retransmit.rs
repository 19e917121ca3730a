//! Limits the retransmissions of one source's fragments to one receiver.
//!
//! A receiver repeats its NAK within milliseconds, long before a slow link has delivered the answer.
//! Answering each in full would fill that link with duplicates. So a fragment is retransmitted once as a
//! datagram, and once more over the connection too. After that, only the first of a gap is repeated.

use cmsl_base::clock::Time;
use std::time::Duration;

/// If a gap begins at the same fragment for this long, the connection may have lost its copies.
const STUCK_AFTER: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Datagram,
    /// As a datagram, and over the connection.
    Both,
    Skip,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Retransmissions {
    /// The highest fragment that has been retransmitted.
    highest: u64,
    /// The highest fragment that has been sent over the connection.
    highest_reliable: u64,
    /// The first fragment of the latest repeated NAK, and the time since which it has been the first.
    gap: Option<(u64, Time)>,
}

impl Retransmissions {
    /// Records a NAK for fragments from `first` to `last`, and returns the route for each of their numbers.
    pub(super) fn answer(
        &mut self,
        first: u64,
        last: u64,
        now: Time,
    ) -> impl Fn(u64) -> Route + use<> {
        let is_repeated = first <= self.highest;
        self.highest = self.highest.max(last);
        let mut sent = self.highest_reliable;
        if is_repeated {
            match self.gap.filter(|(number, _)| *number == first) {
                Some((_, since)) if now.since(since) < STUCK_AFTER => {}
                Some(_) => (self.gap, sent) = (Some((first, now)), 0),
                None => self.gap = Some((first, now)),
            }
            self.highest_reliable = sent.max(last);
        }
        move |number| match is_repeated {
            true if number > sent => Route::Both,
            true if number > first => Route::Skip,
            true | false => Route::Datagram,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Route::{Both, Datagram, Skip};
    use super::*;

    #[test]
    fn gap_is_sent_over_the_connection_once_unless_it_stays() {
        let mut sent = Retransmissions::default();
        for (millis, first, expected) in [
            (0, 1, [Datagram; 3]),
            (2, 1, [Both; 3]),
            (6, 1, [Datagram, Skip, Skip]),
            (200, 2, [Datagram, Skip, Both]),
            (400, 2, [Datagram, Skip, Skip]),
            (450, 2, [Both; 3]),
            (451, 2, [Datagram, Skip, Skip]),
        ] {
            let route = sent.answer(first, first + 2, Time::ZERO + Duration::from_millis(millis));
            assert_eq!(
                [first, first + 1, first + 2].map(route),
                expected,
                "{millis}"
            );
        }
    }
}
