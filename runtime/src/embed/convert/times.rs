//! Conversions of `Duration` and `SystemTime`. An out-of-range value raises an exception, and is
//! never clamped or wrapped.

use super::{Copying, FromValue, ToValue, decoded_as};
use cmsl_object::value::{Date, Interval, Time, Timestamp, Value};
use cmsl_object::{Context, Damaged, Decoder, Outcome, Raised};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const DAY: Duration = Duration::from_secs(86_400);

fn nanos(duration: Duration, limit: &str) -> Outcome<i64> {
    i64::try_from(duration.as_nanos()).map_err(|_| Raised::arithmetic(limit))
}

fn duration(nanos: i64) -> Outcome<Duration> {
    let negative = |_| Raised::arithmetic("a `Duration` cannot be negative");
    u64::try_from(nanos)
        .map(Duration::from_nanos)
        .map_err(negative)
}

impl ToValue<Interval> for Duration {
    fn to_value(&self, _: &mut Context) -> Outcome<Interval> {
        nanos(*self, "an interval must not exceed 292 years").map(Interval)
    }
}

impl FromValue<Interval> for Duration {
    decoded_as!(Interval);

    fn from_value(value: &Interval, _: &mut Copying<'_>) -> Outcome<Self> {
        duration(value.0)
    }
}

impl ToValue<Time> for Duration {
    fn to_value(&self, _: &mut Context) -> Outcome<Time> {
        let limit = "a time of day must be less than 24 hours";
        if *self >= DAY {
            return Err(Raised::arithmetic(limit));
        }
        nanos(*self, limit).map(Time)
    }
}

impl FromValue<Time> for Duration {
    decoded_as!(Time);

    fn from_value(value: &Time, _: &mut Copying<'_>) -> Outcome<Self> {
        duration(value.0)
    }
}

impl ToValue<Timestamp> for SystemTime {
    fn to_value(&self, _: &mut Context) -> Outcome<Timestamp> {
        let limit = "a timestamp must be between the years 1678 and 2262";
        Ok(Timestamp(match self.duration_since(UNIX_EPOCH) {
            Ok(after) => nanos(after, limit)?,
            Err(before) => -nanos(before.duration(), limit)?,
        }))
    }
}

impl FromValue<Timestamp> for SystemTime {
    decoded_as!(Timestamp);

    fn from_value(value: &Timestamp, _: &mut Copying<'_>) -> Outcome<Self> {
        let distance = Duration::from_nanos(value.0.unsigned_abs());
        Ok(if value.0 < 0 {
            UNIX_EPOCH - distance
        } else {
            UNIX_EPOCH + distance
        })
    }
}

impl ToValue<Date> for i32 {
    fn to_value(&self, _: &mut Context) -> Outcome<Date> {
        Ok(Date(*self))
    }
}

impl FromValue<Date> for i32 {
    decoded_as!(Date);

    fn from_value(value: &Date, _: &mut Copying<'_>) -> Outcome<Self> {
        Ok(value.0)
    }
}
