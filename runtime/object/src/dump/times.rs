//! Parses dates and times as they are displayed. Unlike RFC 3339, that includes negative years and intervals.

use crate::value::Date;

const SECOND: i128 = 1_000_000_000;

fn digits(text: &str, count_max: usize) -> Option<i128> {
    let is_plain = text.len() <= count_max && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_plain)
}

fn signed(text: &str) -> (i128, &str) {
    text.strip_prefix('-').map_or((1, text), |rest| (-1, rest))
}

/// Converts `12.5` to nanoseconds.
fn seconds(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let nanoseconds = digits(fraction, 9)? * 10_i128.pow(9 - fraction.len() as u32);
    Some(digits(whole, 12)? * SECOND + nanoseconds)
}

/// Converts `08:30` to nanoseconds.
fn hours_and_minutes(text: &str) -> Option<i128> {
    let (hour, minute) = text.split_once(':')?;
    let (hour, minute) = (digits(hour, 2)?, digits(minute, 2)?);
    (hour < 24 && minute < 60).then_some((hour * 60 + minute) * 60 * SECOND)
}

pub(super) fn date(text: &str) -> Option<i32> {
    let (sign, text) = signed(text);
    let (year, rest) = text.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let [year, month, day] = [sign * digits(year, 4)?, digits(month, 2)?, digits(day, 2)?];
    Some(Date::new(year as i32, month as i32, day as i32).ok()?.0)
}

pub(super) fn time(text: &str) -> Option<i64> {
    let (start, second) = text.rsplit_once(':')?;
    let second = seconds(second).filter(|it| *it < 60 * SECOND)?;
    (hours_and_minutes(start)? + second).try_into().ok()
}

pub(super) fn timestamp(text: &str) -> Option<i64> {
    let (day, rest) = text.split_once('T')?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let offset = match zone.split_at(1) {
        ("Z", "") => 0,
        ("+", offset) => hours_and_minutes(offset)?,
        ("-", offset) => -hours_and_minutes(offset)?,
        _ => return None,
    };
    let local = i128::from(date(day)?) * 86_400 * SECOND + i128::from(time(clock)?);
    (local - offset).try_into().ok()
}

pub(super) fn interval(text: &str) -> Option<i64> {
    let (sign, length) = signed(text.strip_suffix('s')?);
    (sign * seconds(length)?).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{Interval, Timestamp};

    #[test]
    fn extreme_values_are_read_as_they_are_displayed() {
        for value in [i64::MIN, -1_500_000_000, -1, 0, 1, i64::MAX] {
            assert_eq!(timestamp(&Timestamp(value).to_string()), Some(value));
            assert_eq!(interval(&Interval(value).to_string()), Some(value));
        }
        for year in [-9999, -1, 0, 9999] {
            let day = Date::new(year, 2, 28).ok().unwrap();
            assert_eq!(date(&day.to_string()), Some(day.0));
        }
    }

    #[test]
    fn offsets_are_applied_and_impossible_times_are_refused() {
        assert_eq!(timestamp("1970-01-01T01:30:00+01:30"), Some(0));
        assert_eq!(timestamp("1969-12-31T23:00:00-01:00"), Some(0));
        for wrong in [
            "2263-01-01T00:00:00Z",
            "2030-02-30T00:00:00Z",
            "2030-01-01T24:00:00Z",
            "2030-01-01T00:00:60Z",
            "2030-01-01T00:00:00.1234567891Z",
            "2030-01-01T00:00:00",
        ] {
            assert_eq!(timestamp(wrong), None, "{wrong}");
        }
    }
}
