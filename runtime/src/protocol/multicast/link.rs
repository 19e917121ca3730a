//! The first layer: the messages of each source arrive whole, once, and in its order.
//!
//! A message travels in numbered fragments. Members report how many of each source they have
//! without a gap. A gap is asked for, of the source and then of others: all keep a fragment until
//! all have it. A source has no more than its window under way, which follows from the reports
//! alone. Members are named by their places in the epoch.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::clock::Time;
use crate::protocol::Bytes;
use crate::wire::FRAME_BYTES_MAX;

/// With its head, a fragment of this size fits a packet.
const FRAGMENT_BYTES: usize = 1368;
/// The window at first, at least and at most, in fragments.
const WINDOW_FIRST: u64 = 64;
const WINDOW_MIN: u64 = 16;
const WINDOW_MAX: u64 = 1024;
/// A gap is asked for after the first, then at doubled intervals up to the second.
const NAK_FIRST: Duration = Duration::from_millis(2);
const NAK_LAST: Duration = Duration::from_millis(100);
/// No more fragments are asked for at once: the question fits a packet.
const NAK_FRAGMENTS_MAX: usize = 128;
/// A fragment is asked for at once when one has come that was sent so many later.
const OVERTAKEN_BY: u64 = 3;
/// So many lost in a row show a full buffer; fewer do not shrink the window.
const OVERFLOW: usize = 4;

/// A part of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fragment {
    /// Whose message it is.
    pub source: usize,
    /// Counts the fragments of that source in the epoch, from 1.
    pub number: u64,
    /// Whether it ends its message.
    pub is_last: bool,
    /// The part.
    pub bytes: Bytes,
}

/// A negative acknowledgement: these fragments are missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nak {
    /// Whose.
    pub source: usize,
    /// Their numbers.
    pub numbers: Vec<u64>,
}

/// The layer at one member, for one epoch.
#[derive(Debug, Clone)]
pub(super) struct Link {
    me: usize,
    sources: Vec<Source>,
    /// Own fragments for which the window has no room yet.
    unsent: VecDeque<Fragment>,
    window: u64,
    window_max: u64,
    /// The window grows when all have this fragment.
    round_ends: u64,
    /// Losses up to this fragment have halved it already.
    halved_at: u64,
    /// How many fragments came since the last report.
    unreported: u64,
}

#[derive(Debug, Clone, Default)]
struct Source {
    /// How many of its fragments each member has without a gap.
    reported: Vec<u64>,
    /// How many are here without a gap.
    count: u64,
    /// The highest number that it is known to have sent.
    highest: u64,
    /// The last of those that are here: some member may lack them.
    kept: VecDeque<Fragment>,
    /// Those behind a gap.
    early: BTreeMap<u64, Fragment>,
    /// The beginning of the next message.
    message: Vec<u8>,
    /// Gaps up to this fragment were asked for because they were overtaken.
    overtaken: u64,
    /// When the gap is asked for, and how often it was.
    asking: Option<(Time, u32)>,
}

impl Source {
    /// Drops what all members have.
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
        assert!(me < members, "a member has a place");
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

    /// Takes a message for all others.
    pub(super) fn send(&mut self, message: &[u8]) {
        assert!(
            (1..=FRAME_BYTES_MAX).contains(&message.len()),
            "batches are bounded"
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

    /// Whether something waits for the window.
    pub(super) fn is_full(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// The next own fragment that may leave.
    pub(super) fn poll(&mut self) -> Option<Fragment> {
        let own = self.sources.get_mut(self.me)?;
        let fragment = self
            .unsent
            .pop_front_if(|_| (own.kept.len() as u64) < self.window)?;
        own.count += 1;
        assert_eq!(fragment.number, own.count, "fragments leave in order");
        own.kept.push_back(fragment.clone());
        Some(fragment)
    }

    /// A fragment came; gives the messages of its source that are whole by that.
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
            // One that is too long is cut, and is no batch then.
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

    /// Whether a source may be waiting for a report.
    pub(super) fn is_report_due(&self) -> bool {
        self.unreported >= WINDOW_MIN / 2
    }

    /// How many fragments of each source are here without a gap.
    pub(super) fn report(&mut self) -> Vec<u64> {
        self.unreported = 0;
        self.sources.iter().map(|source| source.count).collect()
    }

    /// The same of another member.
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

    /// The gaps that later fragments have shown since the last time, to be asked of their sources.
    pub(super) fn overtaken(&mut self) -> Vec<Nak> {
        let nak = |(place, source): (usize, &mut Source)| {
            let last = source
                .early
                .last_key_value()?
                .0
                .saturating_sub(OVERTAKEN_BY);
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

    /// The gaps that are to be asked for now, and of whom.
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

    /// What is here of the fragments that another member lacks.
    pub(super) fn repair(&mut self, nak: &Nak) -> Vec<Fragment> {
        let Some(source) = self.sources.get(nak.source) else {
            return Vec::new();
        };
        let is_overflow = |lost: &[u64]| matches!(lost, [first, .., last] if *first > self.halved_at && last.wrapping_sub(*first) < OVERFLOW as u64);
        if nak.source == self.me && nak.numbers.windows(OVERFLOW).any(is_overflow) {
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

    /// When [`Link::naks`] has something.
    pub(super) fn due(&self) -> Time {
        let asking = self.sources.iter().filter_map(|source| source.asking);
        asking.map(|(at, _)| at).min().unwrap_or(Time::NEVER)
    }

    /// Changes whenever a fragment has come to somebody.
    pub(super) fn progress(&self) -> u64 {
        let counts = self
            .sources
            .iter()
            .flat_map(|source| source.reported.iter().chain([&source.count]));
        counts.fold(0, |sum, count| sum.wrapping_add(*count))
    }
}
