//! The replay window, which records datagram numbers so that none is accepted twice.

/// Window size in 64-bit words. It is large for two reasons. A sender uses one sequence of numbers
/// for all receivers, so each receiver sees gaps. Also, a receiver reads separate multicast and
/// unicast sockets, and one may lag behind the other by a full receive buffer.
const WORDS: u32 = 512;

/// A bitmap of the most recent numbers. All older numbers count as already seen.
pub(super) struct Window {
    first: u32,
    /// Ring buffer. Each slot holds a word index (the number divided by 64) and a bit for each
    /// number seen in that word.
    words: Vec<(u32, u64)>,
    highest_word: u32,
}

impl Window {
    /// Creates a window in which all numbers below `first` count as already seen.
    pub(super) fn new(first: u32) -> Self {
        Self {
            first,
            words: vec![(0, 0); WORDS as usize],
            highest_word: 0,
        }
    }

    /// Marks a number as seen, and returns whether it was new.
    pub(super) fn take(&mut self, number: u32) -> bool {
        let (word, bit) = (number / u64::BITS, 1 << (number % u64::BITS));
        if number < self.first || word + WORDS <= self.highest_word {
            return false;
        }
        self.highest_word = self.highest_word.max(word);
        let place = self.words.get_mut((word % WORDS) as usize);
        let (known, taken) = place.expect("the ring has WORDS slots");
        if *known != word {
            (*known, *taken) = (word, 0);
        }
        let is_new = *taken & bit == 0;
        *taken |= bit;
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_accepted_once_in_any_order() {
        let mut window = Window::new(0);
        for number in (0..200_000).map(|number| number ^ 0x2aa5) {
            assert!(window.take(number) && !window.take(number), "{number}");
        }
    }

    #[test]
    fn numbers_below_the_window_are_rejected() {
        let mut window = Window::new(5);
        let around = 5 + WORDS * u64::BITS;
        let taken = [4, 5, around, 5, 6, 64, u32::MAX, around + 1].map(|one| window.take(one));
        assert_eq!(taken, [false, true, true, false, false, true, true, false]);
    }
}
