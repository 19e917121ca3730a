//! Which numbers of datagrams were taken, so that none is taken twice.

/// With 64 numbers in each. A sender counts what it sends to others too, and one socket of a
/// receiver may be a full buffer behind the other.
const WORDS: u32 = 512;

/// The latest numbers; all before them count as taken.
pub(super) struct Window {
    first: u32,
    /// A ring: which 64 numbers a place stands for, and a bit for each that was taken.
    words: Vec<(u32, u64)>,
    highest_word: u32,
}

impl Window {
    /// All before `first` count as taken.
    pub(super) fn new(first: u32) -> Self {
        Self {
            first,
            words: vec![(0, 0); WORDS as usize],
            highest_word: 0,
        }
    }

    /// Whether the number was still to be taken.
    pub(super) fn take(&mut self, number: u32) -> bool {
        let (word, bit) = (number / u64::BITS, 1 << (number % u64::BITS));
        if number < self.first || word + WORDS <= self.highest_word {
            return false;
        }
        self.highest_word = self.highest_word.max(word);
        let place = self.words.get_mut((word % WORDS) as usize);
        let (known, taken) = place.expect("there are so many words");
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
    fn each_number_is_taken_once_in_any_order() {
        let mut window = Window::new(0);
        for number in (0..200_000).map(|number| number ^ 0x2aa5) {
            assert!(window.take(number) && !window.take(number), "{number}");
        }
    }

    #[test]
    fn what_lies_before_the_window_is_refused() {
        let mut window = Window::new(5);
        let around = 5 + WORDS * u64::BITS;
        let taken = [4, 5, around, 5, 6, 64, u32::MAX, around + 1].map(|one| window.take(one));
        assert_eq!(taken, [false, true, true, false, false, true, true, false]);
    }
}
