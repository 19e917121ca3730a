//! Parses the dates and times found in recordings. Times without a zone are UTC.

use super::frame::Stamp;

const SECOND: i64 = 1_000_000;

/// Parses a date and time, a number of seconds, or a Unix time in milli-, micro- or nanoseconds.
pub fn moment(text: &str) -> Option<Stamp> {
    if text.contains(':') {
        let (date, time) = text.split_once(['T', ' ']).unwrap_or(("", text));
        return stamp(date, time.trim());
    }
    let (whole, fraction) = decimal(text)?;
    Some(Stamp::Micros(match whole.checked_ilog10().unwrap_or(0) {
        ..=10 => whole * SECOND + fraction,
        11..=13 => whole * 1000 + fraction / 1000,
        14..=16 => whole,
        _ => whole / 1000,
    }))
}

/// Parses a date, which may be empty, and a time of day.
pub fn stamp(date: &str, time: &str) -> Option<Stamp> {
    let time = time_of_day(time)?;
    if date.is_empty() {
        return Some(Stamp::Micros(time));
    }
    let parts: Option<Vec<i64>> = date.split(['/', '-', '.']).map(digits).collect();
    let &[first, second, third] = parts?.as_slice() else {
        return None;
    };
    let year = if third < 100 { third + 2000 } else { third };
    let days = match (days(year, second, first), days(year, first, second)) {
        _ if first > 31 => days(first, second, third)?,
        (european, _) if date.contains('.') => european?,
        (Some(european), Some(us)) if european != us => return Some(Stamp::Ambiguous(time)),
        (european, us) => european.or(us)?,
    };
    Some(Stamp::Micros(days * 86_400 * SECOND + time))
}

/// Parses `23:59:30.250`, `11:59:30 PM` or `23:59:30+02:00` into microseconds since midnight.
fn time_of_day(text: &str) -> Option<i64> {
    let (clock, rest) = text.split_at(
        text.find(|char| !matches!(char, '0'..='9' | ':' | '.' | ','))
            .unwrap_or(text.len()),
    );
    let mut parts = clock.splitn(3, ':');
    let (hour, minute) = (digits(parts.next()?)?, digits(parts.next()?)?);
    let (second, fraction) = decimal(parts.next()?)?;
    if hour >= 24 || minute >= 60 || second > 60 {
        return None;
    }
    let minutes = match rest.trim().to_ascii_uppercase().as_str() {
        "" | "Z" | "UTC" => hour * 60,
        "AM" => hour % 12 * 60,
        "PM" => (hour % 12 + 12) * 60,
        zone => {
            let ahead = i64::from(
                format!("{:0<5}", zone.replace(':', ""))
                    .parse::<i16>()
                    .ok()?,
            );
            hour * 60 - (ahead / 100 * 60 + ahead % 100)
        }
    };
    Some(((minutes + minute) * 60 + second) * SECOND + fraction)
}

fn digits(text: &str) -> Option<i64> {
    text.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| text.parse().ok())?
}

/// Parses a decimal number into its integer part and its millionths.
fn decimal(text: &str) -> Option<(i64, i64)> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let is_plain = fraction.bytes().all(|byte| byte.is_ascii_digit());
    Some((
        digits(whole)?,
        digits(&format!("{fraction:0<6.6}")).filter(|_| is_plain)?,
    ))
}

/// Returns the days since 1970 in the Gregorian calendar.
fn days(year: i64, month: i64, day: i64) -> Option<i64> {
    if !((1970..=9999).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day)) {
        return None;
    }
    // Count years from March, so that a leap day is the last day of its year.
    let (year, month) = if month > 2 {
        (year, month - 3)
    } else {
        (year - 1, month + 9)
    };
    Some(365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 719_469)
}
