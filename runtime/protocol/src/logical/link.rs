//! Layer 1 of `protocol logical`: the messages of each *source* (sending member) arrive complete,
//! exactly once, and in the order sent.
//!
//! A message is split into numbered fragments. Members report how many fragments of each source
//! they have received without a gap. A missing fragment is requested first from its source and then
//! from other members, so every member keeps a fragment until all members have it. A source has at
//! most one window of fragments in flight; this flow control relies only on the reports. Members
//! are identified by their index (`place`) in the epoch's member list.

use cmsl_base::sorted::SortedMap;
use std::collections::VecDeque;
use std::time::Duration;

use crate::Bytes;
use cmsl_base::clock::Time;
use cmsl_base::wire::FRAME_BYTES_MAX;

/// Maximum payload of a fragment, chosen so that payload and header fit in one packet.
const FRAGMENT_BYTES: usize = 1368;
/// Initial window size, in fragments.
const WINDOW_FIRST: u64 = 64;
/// Minimum window size, in fragments.
const WINDOW_MIN: u64 = 16;
/// Maximum window size, in fragments.
const WINDOW_MAX: u64 = 1024;
/// Delay before a missing fragment is first requested. The delay doubles with each retry.
const NAK_FIRST: Duration = Duration::from_millis(2);
/// Maximum delay between requests for a missing fragment.
const NAK_LAST: Duration = Duration::from_millis(100);
/// Maximum number of fragments in one NAK, chosen so that the NAK fits in one packet.
const NAK_FRAGMENTS_MAX: usize = 128;
/// Reordering threshold. A missing fragment is requested immediately when a fragment arrives whose
/// number is at least this much higher.
const REORDER_THRESHOLD: u64 = 3;
/// Number of consecutive losses that indicate a full receive buffer. Shorter runs do not shrink the
/// window.
const BURST_LOSS_MIN: usize = 4;

/// A part of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fragment {
    /// Index of the member that sent the message.
    pub source: usize,
    /// Sequence number among the source's fragments in this epoch, starting at 1.
    pub number: u64,
    /// Whether this is the last fragment of its message.
    pub is_last: bool,
    pub bytes: Bytes,
}

/// A negative acknowledgement, which requests missing fragments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nak {
    /// Index of the member that originally sent the fragments.
    pub source: usize,
    /// Sequence numbers of the missing fragments.
    pub numbers: Vec<u64>,
}

/// The link state of one member for one epoch.
#[derive(Debug, Clone)]
pub(super) struct Link {
    me: usize,
    sources: Vec<Source>,
    /// This member's fragments that are waiting for room in the window.
    unsent: VecDeque<Fragment>,
    window: u64,
    window_max: u64,
    /// The window grows once all members have the fragment with this number.
    round_ends: u64,
    /// The last fragment sent when the window was last halved. Losses up to it do not halve the
    /// window again.
    halved_at: u64,
    /// Number of fragments received since the last report.
    unreported: u64,
}

#[derive(Debug, Clone, Default)]
struct Source {
    /// For each member, the number of this source's fragments that it has received without a gap.
    reported: Vec<u64>,
    /// Number of fragments received here without a gap.
    count: u64,
    /// The highest fragment number that the source is known to have sent.
    highest: u64,
    /// The most recent of the first `count` fragments, kept because some member may still lack
    /// them.
    kept: VecDeque<Fragment>,
    /// Fragments received after a gap.
    early: SortedMap<u64, Fragment>,
    /// The partly reassembled next message.
    message: Vec<u8>,
    /// Gaps up to this fragment have already been requested because of `REORDER_THRESHOLD`.
    overtaken: u64,
    /// Time of the next NAK for the gap, and the number of NAKs sent so far.
    asking: Option<(Time, u32)>,
}

impl Source {
    /// Drops the fragments that all members have.
    fn trim(&mut self, me: usize) {
        let others = self
            .reported
            .iter()
            .enumerate()
            .filter(|(place, _)| *place != me);
        let everywhere = others.map(|(_, count)| *count).min().unwrap_or(self.count);
        while self
            .kept
            .pop_front_if(|kept| kept.number <= everywhere)
            .is_some()
        {}
    }

    fn has_sent(&mut self, number: u64, now: Time) {
        self.highest = self.highest.max(number.min(self.count + WINDOW_MAX));
        if self.highest > self.count {
            self.asking.get_or_insert((now + NAK_FIRST, 0));
        }
    }
}

impl Link {
    pub(super) fn new(me: usize, members: usize, receive_packets: usize) -> Self {
        assert!(me < members, "own index must be in the member list");
        let source = Source {
            reported: vec![0; members],
            ..Source::default()
        };
        let window_max = ((receive_packets / members) as u64).clamp(WINDOW_MIN, WINDOW_MAX);
        Self {
            me,
            sources: vec![source; members],
            unsent: VecDeque::new(),
            window: WINDOW_FIRST.min(window_max),
            window_max,
            round_ends: 1,
            halved_at: 0,
            unreported: 0,
        }
    }

    /// Queues a message for all other members.
    pub(super) fn send(&mut self, message: &[u8]) {
        assert!(
            (1..=FRAME_BYTES_MAX).contains(&message.len()),
            "a message must not be empty or exceed the frame limit"
        );
        let before =
            self.sources.get(self.me).map_or(0, |own| own.count) + self.unsent.len() as u64;
        let last = before + message.len().div_ceil(FRAGMENT_BYTES) as u64;
        for (bytes, number) in message.chunks(FRAGMENT_BYTES).zip(before + 1..) {
            self.unsent.push_back(Fragment {
                source: self.me,
                number,
                is_last: number == last,
                bytes: bytes.into(),
            });
        }
    }

    /// Whether fragments are waiting for room in the window.
    pub(super) fn is_full(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Returns the next fragment to send, if the window has room for it.
    pub(super) fn poll(&mut self) -> Option<Fragment> {
        let own = self.sources.get_mut(self.me)?;
        let fragment = self
            .unsent
            .pop_front_if(|_| (own.kept.len() as u64) < self.window)?;
        own.count += 1;
        assert_eq!(
            fragment.number, own.count,
            "fragments must be sent in order"
        );
        own.kept.push_back(fragment.clone());
        Some(fragment)
    }

    /// Handles a received fragment, and returns the messages that it completes.
    pub(super) fn receive(&mut self, fragment: Fragment, now: Time) -> Vec<Vec<u8>> {
        let (mut whole, number) = (Vec::new(), fragment.number);
        let source = self
            .sources
            .get_mut(fragment.source)
            .filter(|_| fragment.source != self.me);
        let Some(source) = source
            .filter(|source| (source.count + 1..=source.count + WINDOW_MAX).contains(&number))
        else {
            return whole;
        };
        source.early.insert(number, fragment);
        while let Some(next) = source.early.remove(&(source.count + 1)) {
            source.count += 1;
            source.asking = None;
            self.unreported += 1;
            // An oversized message is truncated, and then fails to decode as a batch.
            if source.message.len() < FRAME_BYTES_MAX {
                source.message.extend_from_slice(&next.bytes);
            }
            if next.is_last {
                whole.push(std::mem::take(&mut source.message));
            }
            source.kept.push_back(next);
        }
        source.has_sent(number, now);
        whole
    }

    /// Whether so many fragments have arrived since the last report that a source's window may soon
    /// be full.
    pub(super) fn is_report_due(&self) -> bool {
        self.unreported >= WINDOW_MIN / 2
    }

    /// Returns, for each source, the number of fragments received without a gap.
    pub(super) fn report(&mut self) -> Vec<u64> {
        self.unreported = 0;
        self.sources.iter().map(|source| source.count).collect()
    }

    /// Handles another member's report.
    pub(super) fn reported(&mut self, from: usize, counts: &[u64], now: Time) {
        for (place, (source, count)) in self.sources.iter_mut().zip(counts).enumerate() {
            if let Some(known) = source.reported.get_mut(from) {
                *known = (*known).max(*count);
            }
            source.trim(self.me);
            if place == from {
                source.has_sent(*count, now);
            }
            if place == self.me && source.count - source.kept.len() as u64 >= self.round_ends {
                self.window = (self.window + 1).min(self.window_max);
                self.round_ends = source.count + 1;
            }
        }
    }

    /// Returns NAKs for the gaps that later fragments have revealed since the last call. Each NAK
    /// is to be sent to the source of the fragments.
    pub(super) fn overtaken(&mut self) -> Vec<Nak> {
        let nak = |(place, source): (usize, &mut Source)| {
            let last = source
                .early
                .last_key_value()?
                .0
                .saturating_sub(REORDER_THRESHOLD);
            let missing = (source.count.max(source.overtaken) + 1..=last)
                .filter(|number| !source.early.contains_key(number));
            let numbers: Vec<u64> = missing.take(NAK_FRAGMENTS_MAX).collect();
            source.overtaken = *numbers.last()?;
            Some(Nak {
                source: place,
                numbers,
            })
        };
        self.sources
            .iter_mut()
            .enumerate()
            .filter_map(nak)
            .collect()
    }

    /// Returns the NAKs whose timers have expired, each with the index of the member to send it to.
    pub(super) fn naks(&mut self, now: Time) -> Vec<(usize, Nak)> {
        let mut naks = Vec::new();
        for (place, source) in self.sources.iter_mut().enumerate() {
            let Some((_, tries)) = source.asking.filter(|(at, _)| *at <= now) else {
                continue;
            };
            let pause = (NAK_FIRST * (2 << tries.min(8))).min(NAK_LAST);
            source.asking = Some((now + pause, tries.wrapping_add(1)));
            let holders = source.reported.iter().enumerate();
            let holders =
                holders.filter(|(other, count)| *other != place && **count > source.count);
            let holders: Vec<usize> = [place]
                .into_iter()
                .chain(holders.map(|(other, _)| other))
                .collect();
            let missing = (source.count + 1..=source.highest)
                .filter(|number| !source.early.contains_key(number));
            let nak = Nak {
                source: place,
                numbers: missing.take(NAK_FRAGMENTS_MAX).collect(),
            };
            naks.extend(
                holders
                    .get(tries as usize % holders.len())
                    .map(|asked| (*asked, nak)),
            );
        }
        naks
    }

    /// Returns those of the requested fragments that are available here. If the NAK shows a burst
    /// of losses among this member's own fragments, the window is halved.
    pub(super) fn repair(&mut self, nak: &Nak) -> Vec<Fragment> {
        let Some(source) = self.sources.get(nak.source) else {
            return Vec::new();
        };
        let is_overflow = |lost: &[u64]| matches!(lost, [first, .., last] if *first > self.halved_at && last.wrapping_sub(*first) < BURST_LOSS_MIN as u64);
        if nak.source == self.me && nak.numbers.windows(BURST_LOSS_MIN).any(is_overflow) {
            self.window = (self.window / 2).max(WINDOW_MIN);
            self.halved_at = source.count;
        }
        let first = source.count + 1 - source.kept.len() as u64;
        let kept = |number: &u64| {
            source
                .kept
                .get(usize::try_from(number.checked_sub(first)?).ok()?)
        };
        nak.numbers
            .iter()
            .take(NAK_FRAGMENTS_MAX)
            .filter_map(kept)
            .cloned()
            .collect()
    }

    /// Returns the time at which [`Link::naks`] next has a NAK to send.
    pub(super) fn due(&self) -> Time {
        let asking = self.sources.iter().filter_map(|source| source.asking);
        asking.map(|(at, _)| at).min().unwrap_or(Time::NEVER)
    }

    /// Returns a value that changes whenever any member is known to have received another fragment.
    pub(super) fn progress(&self) -> u64 {
        let counts = self
            .sources
            .iter()
            .flat_map(|source| source.reported.iter().chain([&source.count]));
        counts.fold(0, |sum, count| sum.wrapping_add(*count))
    }
}
