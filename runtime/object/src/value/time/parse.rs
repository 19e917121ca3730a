//! Parses dates and times in the extended format of ISO 8601.
//!
//! Replicas must agree on every result, also across releases, so this uses no library whose accepted
//! forms could change.

use super::{DAY, Date, Interval, SECOND, Time, Timestamp};
use crate::describe::brief;
use crate::value::Text;
use crate::{Outcome, Raised};

/// The units of an interval, each before any that is a prefix of it.
const UNITS: [(&str, i64); 7] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("h", 3600 * SECOND),
    ("d", DAY),
];

/// The part of a text that has not been read.
struct Rest<'a>(&'a str);

impl Rest<'_> {
    /// Skips one of the characters, and returns whether there was one.
    fn skip(&mut self, characters: &[char]) -> bool {
        let rest = self.0.strip_prefix(characters);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn expect(&mut self, characters: &[char]) -> Option<()> {
        self.skip(characters).then_some(())
    }

    fn sign(&mut self) -> i64 {
        if self.skip(&['-']) {
            return -1;
        }
        self.skip(&['+']);
        1
    }

    fn digits(&mut self, most: usize) -> &str {
        let count = self.0.bytes().take(most).take_while(u8::is_ascii_digit);
        let digits;
        (digits, self.0) = self.0.split_at(count.count());
        digits
    }

    fn number(&mut self, least: usize, most: usize) -> Option<i32> {
        let digits = self.digits(most);
        digits.parse().ok().filter(|_| digits.len() >= least)
    }

    /// Reads an optional fraction in billionths. Further digits are ignored.
    fn fraction(&mut self) -> Option<i64> {
        if !self.skip(&['.', ',']) {
            return Some(0);
        }
        let digits = self.digits(9);
        let billionths = digits.parse::<i64>().ok()? * 10_i64.pow(9 - digits.len() as u32);
        self.digits(usize::MAX);
        Some(billionths)
    }

    fn date(&mut self) -> Option<Date> {
        // A negative year is printed with at least three digits.
        let year = match self.skip(&['-']) {
            true => -self.number(3, 4)?,
            false => self.number(4, 4)?,
        };
        self.expect(&['-'])?;
        let month = self.number(1, 2)?;
        self.expect(&['-'])?;
        Date::new(year, month, self.number(1, 2)?).ok()
    }

    fn time(&mut self) -> Option<Time> {
        let hour = self.number(1, 2).filter(|hour| *hour < 24)?;
        self.expect(&[':'])?;
        let minute = self.number(2, 2).filter(|minute| *minute < 60)?;
        let (second, fraction) = match self.skip(&[':']) {
            true => (self.number(2, 2).filter(|it| *it <= 60)?, self.fraction()?),
            false => (0, 0),
        };
        // CMSL has no leap seconds.
        let seconds = hour * 3600 + minute * 60 + second.min(59);
        Some(Time(i64::from(seconds) * SECOND + fraction))
    }

    /// Reads the offset from UTC, in nanoseconds.
    fn offset(&mut self) -> Option<i64> {
        self.skip(&[' ']);
        if self.skip(&['Z', 'z']) {
            return Some(0);
        }
        if let Some(rest) = self.0.strip_prefix("UTC") {
            self.0 = rest;
            return Some(0);
        }
        let sign = self.0.starts_with(['+', '-']).then(|| self.sign())?;
        let hours = self.number(2, 2).filter(|hours| *hours < 24)?;
        let minutes = match self.skip(&[':']) || !self.0.is_empty() {
            true => self.number(2, 2).filter(|minutes| *minutes < 60)?,
            false => 0,
        };
        Some(sign * i64::from(hours * 60 + minutes) * 60 * SECOND)
    }

    fn timestamp(&mut self) -> Option<Timestamp> {
        let date = self.date()?;
        self.expect(&['T', 't', ' '])?;
        let since_midnight = self.time()?.0 - self.offset()?;
        let nanoseconds = i128::from(date.0) * i128::from(DAY) + i128::from(since_midnight);
        nanoseconds.try_into().ok().map(Timestamp)
    }

    fn interval(&mut self) -> Option<Interval> {
        let (sign, mut total) = (self.sign(), 0_i128);
        loop {
            let whole: u64 = self.digits(usize::MAX).parse().ok()?;
            let billionths = i128::from(whole) * i128::from(SECOND) + i128::from(self.fraction()?);
            self.skip(&[' ']);
            let with_unit = |(name, unit): &(&str, i64)| Some((self.0.strip_prefix(name)?, *unit));
            let unit;
            (self.0, unit) = UNITS.iter().find_map(with_unit)?;
            total = total.checked_add(billionths.checked_mul(unit.into())? / i128::from(SECOND))?;
            self.skip(&[' ']);
            if self.0.is_empty() {
                return (i128::from(sign) * total).try_into().ok().map(Interval);
            }
        }
    }
}

#[track_caller]
fn parse<'a, T>(text: &'a str, read: fn(&mut Rest<'a>) -> Option<T>, expected: &str) -> Outcome<T> {
    let mut rest = Rest(text.trim());
    match read(&mut rest).filter(|_| rest.0.is_empty()) {
        Some(value) => Ok(value),
        None => {
            let text = brief(&|f| f.write_str(text));
            Err(Raised::arithmetic(format!("\"{text}\" is not {expected}")))
        }
    }
}

macro_rules! parsers {
    ($($name:ident: $ty:ident, $read:ident, $expected:literal;)*) => {
        impl Text {$(
            #[doc = concat!("Parses ", $expected, ", ignoring surrounding white space.")]
            ///
            /// # Errors
            /// `arithmetic_error` if the text has another form, or the value does not exist.
            #[track_caller]
            pub fn $name(&self) -> Outcome<$ty> {
                parse(self, Rest::$read, $expected)
            }
        )*}
    };
}

parsers! {
    to_date: Date, date, "a date such as 2030-01-31";
    to_time: Time, time, "a time of day such as 08:30:00";
    to_timestamp: Timestamp, timestamp,
        "a timestamp from 1678 to 2261 with an offset from UTC, such as 2030-01-31T08:30:00Z";
    to_interval: Interval, interval, "an interval of at most 292 years, such as 1.5s or 2h30m";
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::random::Random;

    #[test]
    fn printed_values_are_parsed_back() {
        let mut random = Random::new(1);
        let extremes = [i64::MIN, -1, 0, i64::MAX];
        let numbers = (0..2000).map(|_| random.bits().cast_signed() >> random.below(64));
        for number in numbers.chain(extremes) {
            let text = |value: &dyn std::fmt::Display| Text::from(value.to_string());
            let (at, length) = (Timestamp(number), Interval(number));
            assert_eq!(text(&at).to_timestamp().unwrap(), at);
            assert_eq!(text(&at.time()).to_time().unwrap(), at.time());
            assert_eq!(text(&length).to_interval().unwrap(), length);
            let date = Date((number % 2_900_000) as i32 - 20_000);
            assert_eq!(text(&date).to_date().unwrap(), date);
        }
    }

    #[test]
    fn other_spellings_give_the_same_timestamp() {
        for text in [
            " 2030-01-31T08:30:00Z\r\n",
            "2030-01-31t08:30z",
            "2030-1-31 8:30 UTC",
            "2030-01-31 09:30:00+01",
            "2030-01-31 14:00:00,0000000009 +0530",
            "2030-01-30T23:30:00.000-09:00",
        ] {
            let parsed = Text::from(text).to_timestamp().unwrap();
            assert_eq!(parsed.to_string(), "2030-01-31T08:30:00Z", "{text}");
        }
    }

    #[test]
    fn ambiguous_and_impossible_values_are_refused() {
        let refused = |text: &str| {
            let text = Text::from(text);
            text.to_date().is_err()
                && text.to_time().is_err()
                && text.to_timestamp().is_err()
                && text.to_interval().is_err()
        };
        let texts = "|01/02/2030|30-01-31|2030-02-30|2030-01-311|24:00|8:3|08:30:|08:30:00.|08:30 pm|\
            2030-01-31T08:30:00|2030-01-31T08:30+1|2030-01-31T08:30+01:|2263-01-01T00:00Z|\
            15|s|1 month|1.s|106752d|1h-5m|99999999999999999999s|２０３０-01-31";
        texts.split('|').for_each(|it| assert!(refused(it), "{it}"));
    }
}
