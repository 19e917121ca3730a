//! The serde forms of `Options::serde_for_api`, in which times and bytes are text.
//!
//! Generated structs select the form of a field with an attribute such as
//! `#[serde(with = "As::<Each<Timestamp>>")]`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cmsl_object::value;
use serde_core::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use toml_datetime::{Datetime, Offset};

/// A representation of the Rust type `T` by another type.
pub trait Form<T> {
    /// The type that serde sees.
    type Shown;

    /// Returns `None` if the value is out of the range of its CMSL type.
    fn show(value: &T) -> Option<Self::Shown>;

    /// Returns a message for the sender if the value is invalid.
    fn read(shown: Self::Shown) -> Result<T, String>;
}

/// The functions that serde's attribute `with` calls.
pub struct As<F>(PhantomData<F>);

impl<F> As<F> {
    /// Writes a value in the form `F`.
    pub fn serialize<T, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error>
    where
        F: Form<T, Shown: Serialize>,
    {
        let shown = F::show(value).ok_or_else(|| ser::Error::custom("a time is out of range"));
        shown?.serialize(to)
    }

    /// Reads a value in the form `F`.
    pub fn deserialize<'de, T, D: Deserializer<'de>>(from: D) -> Result<T, D::Error>
    where
        F: Form<T, Shown: Deserialize<'de>>,
    {
        F::read(F::Shown::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// Serde's own form.
pub struct Same;

impl<T: Clone> Form<T> for Same {
    type Shown = T;

    fn show(value: &T) -> Option<T> {
        Some(value.clone())
    }

    fn read(shown: T) -> Result<T, String> {
        Ok(shown)
    }
}

/// A sequence whose elements have the form `F`.
pub struct Each<F>(PhantomData<F>);

macro_rules! sequences {
    ($($collection:ident<$bound:ident>),*) => {$(
        impl<T: $bound, F: Form<T>> Form<$collection<T>> for Each<F> {
            type Shown = Vec<F::Shown>;

            fn show(all: &$collection<T>) -> Option<Self::Shown> {
                all.iter().map(F::show).collect()
            }

            fn read(shown: Self::Shown) -> Result<$collection<T>, String> {
                shown.into_iter().map(F::read).collect()
            }
        }
    )*};
}

sequences!(Vec<Sized>, BTreeSet<Ord>);

/// A map whose keys have the form `F`, and whose values have the form `G`.
pub struct Entries<F, G>(PhantomData<(F, G)>);

impl<K: Ord, V, F: Form<K, Shown: Ord>, G: Form<V>> Form<BTreeMap<K, V>> for Entries<F, G> {
    type Shown = BTreeMap<F::Shown, G::Shown>;

    fn show(all: &BTreeMap<K, V>) -> Option<Self::Shown> {
        all.iter()
            .map(|(key, value)| F::show(key).zip(G::show(value)))
            .collect()
    }

    fn read(shown: Self::Shown) -> Result<BTreeMap<K, V>, String> {
        shown
            .into_iter()
            .map(|(key, value)| Ok((F::read(key)?, G::read(value)?)))
            .collect()
    }
}

/// An option whose value has the form `F`.
impl<T, F: Form<T>> Form<Option<T>> for Option<F> {
    type Shown = Option<F::Shown>;

    fn show(value: &Option<T>) -> Option<Self::Shown> {
        value
            .as_ref()
            .map_or(Some(None), |it| F::show(it).map(Some))
    }

    fn read(shown: Self::Shown) -> Result<Option<T>, String> {
        shown.map(F::read).transpose()
    }
}

/// The form of a tuple is the tuple of the forms of its elements.
macro_rules! tuples {
    ($(($($index:tt $form:ident $ty:ident),*);)*) => {$(
        impl<$($ty, $form: Form<$ty>),*> Form<($($ty,)*)> for ($($form,)*) {
            type Shown = ($($form::Shown,)*);

            fn show(value: &($($ty,)*)) -> Option<Self::Shown> {
                Some(($($form::show(&value.$index)?,)*))
            }

            fn read(shown: Self::Shown) -> Result<($($ty,)*), String> {
                Ok(($($form::read(shown.$index)?,)*))
            }
        }
    )*};
}

tuples! {
    (0 A S, 1 B T);
    (0 A S, 1 B T, 2 C U);
    (0 A S, 1 B T, 2 C U, 3 D V);
    (0 A S, 1 B T, 2 C U, 3 D V, 4 E W);
    (0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X);
    (0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X, 6 G Y);
    (0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X, 6 G Y, 7 H Z);
}

macro_rules! texts {
    ($($form:ident: $ty:ty, $example:literal, $show:expr, $read:expr;)*) => {$(
        #[doc = concat!("Text such as `", $example, "`.")]
        pub struct $form;

        impl Form<$ty> for $form {
            type Shown = String;

            fn show(value: &$ty) -> Option<String> {
                let show: fn(&$ty) -> Option<String> = $show;
                show(value)
            }

            fn read(text: String) -> Result<$ty, String> {
                let read: fn(&str) -> Option<$ty> = $read;
                read(&text).ok_or_else(|| format!("expected a value such as \"{}\", found {text:.40?}", $example))
            }
        }
    )*};
}

texts! {
    Timestamp: SystemTime, "2030-01-31T08:30:00Z", show_timestamp, read_timestamp;
    Date: i32, "2030-01-31", |days| Some(value::Date(*days).to_string()), read_date;
    Time: Duration, "08:30:00", show_time, read_time;
    Interval: Duration, "1.5s", |it| Some(value::Interval(nanos(*it)?).to_string()), read_interval;
    Base64: Vec<u8>, "Q01TTA==", |it| Some(STANDARD.encode(it)), |it| STANDARD.decode(it).ok();
}

fn nanos(duration: Duration) -> Option<i64> {
    duration.as_nanos().try_into().ok()
}

fn show_timestamp(time: &SystemTime) -> Option<String> {
    let since = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => nanos(after)?,
        Err(before) => -nanos(before.duration())?,
    };
    Some(value::Timestamp(since).to_string())
}

fn show_time(time: &Duration) -> Option<String> {
    let since = nanos(*time).filter(|_| time.as_secs() < 86_400)?;
    Some(value::Time(since).to_string())
}

/// Returns the date in days, the time of day, and the offset from UTC in minutes.
fn parts(text: &str) -> Option<(Option<i32>, Option<Duration>, Option<i64>)> {
    let Datetime { date, time, offset } = text.parse().ok()?;
    let date = date.map(|it| value::Date::new(it.year.into(), it.month.into(), it.day.into()));
    let time = time.map(|it| {
        // CMSL has no leap seconds.
        let second = u64::from(it.second.unwrap_or(0).min(59));
        Duration::new(
            u64::from(it.hour) * 3600 + u64::from(it.minute) * 60 + second,
            it.nanosecond.unwrap_or(0),
        )
    });
    let offset = offset.map(|it| match it {
        Offset::Z => 0,
        Offset::Custom { minutes } => minutes.into(),
    });
    Some((date.transpose().ok()?.map(|date| date.0), time, offset))
}

fn read_timestamp(text: &str) -> Option<SystemTime> {
    let (days, time, offset) = parts(text)?;
    let start = i64::from(days?) * 86_400 - offset? * 60;
    let distance = Duration::from_secs(start.unsigned_abs());
    let start = if start < 0 {
        UNIX_EPOCH - distance
    } else {
        UNIX_EPOCH + distance
    };
    Some(start + time?)
}

fn read_date(text: &str) -> Option<i32> {
    let (days, time, _) = parts(text)?;
    days.filter(|_| time.is_none())
}

fn read_time(text: &str) -> Option<Duration> {
    let (days, time, _) = parts(text)?;
    time.filter(|_| days.is_none())
}

fn read_interval(text: &str) -> Option<Duration> {
    let seconds: value::Decimal = text.strip_suffix('s')?.parse().ok()?;
    let nanos = seconds.times(1_000_000_000.into()).ok()?;
    value::cast(nanos).ok().map(Duration::from_nanos)
}
