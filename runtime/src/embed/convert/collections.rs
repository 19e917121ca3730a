//! Conversions of slices, vectors, sets and maps. Each is encoded as its length, followed by its
//! elements.

use super::{Copying, FromValue, ToValue};
use cmsl_object::value::{Bag, Key, List, Map, Set, Value};
use cmsl_object::{Context, Damaged, Decoder, Encoder, Outcome};
use std::collections::{BTreeMap, BTreeSet};

macro_rules! to_value {
    ($($rust:ty => $value:ident<$bound:ident>;)*) => {$(
        impl<V: $bound, T: ToValue<V>> ToValue<$value<V>> for $rust {
            fn to_value(&self, cx: &mut Context) -> Outcome<$value<V>> {
                self.iter().map(|item| item.to_value(cx)).collect()
            }

            fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
                out.out().length(self.len());
                self.iter().try_for_each(|item| item.encode(out, cx))
            }
        }
    )*};
}

to_value! {
    [T] => List<Value>;
    Vec<T> => List<Value>;
    [T] => Bag<Key>;
    Vec<T> => Bag<Key>;
    BTreeSet<T> => Set<Key>;
}

macro_rules! from_value {
    ($($value:ident<$bound:ident>.$elements:ident() => $rust:ident<$item:ident>;)*) => {$(
        impl<V: $bound, T: FromValue<V> + $item> FromValue<$value<V>> for $rust<T> {
            type Decoded = Vec<T::Decoded>;

            fn from_value(value: &$value<V>, from: &mut Copying<'_>) -> Outcome<Self> {
                value.$elements().iter().map(|item| from.copy(item)).collect()
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged> {
                (0..from.reader().count(1)?).map(|_| T::decode(from)).collect()
            }

            fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self> {
                decoded.into_iter().map(|item| T::finish(item, from)).collect()
            }
        }
    )*};
}

from_value! {
    List<Value>.clone() => Vec<Sized>;
    Bag<Key>.elements() => Vec<Sized>;
    Set<Key>.elements() => BTreeSet<Ord>;
}

impl<K: Key, V: Value, A: ToValue<K>, B: ToValue<V>> ToValue<Map<K, V>> for BTreeMap<A, B> {
    fn to_value(&self, cx: &mut Context) -> Outcome<Map<K, V>> {
        let mut map = Map::new();
        for (key, value) in self {
            map.set(key.to_value(cx)?, value.to_value(cx)?);
        }
        Ok(map)
    }

    fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
        out.out().length(self.len());
        self.iter().try_for_each(|(key, value)| {
            key.encode(out, cx)?;
            value.encode(out, cx)
        })
    }
}

impl<K: Key, V: Value, A: FromValue<K> + Ord, B: FromValue<V>> FromValue<Map<K, V>>
    for BTreeMap<A, B>
{
    type Decoded = Vec<(A::Decoded, B::Decoded)>;

    fn from_value(map: &Map<K, V>, from: &mut Copying<'_>) -> Outcome<Self> {
        map.iter()
            .map(|(key, value)| Ok((from.copy(key)?, from.copy(value)?)))
            .collect()
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged> {
        (0..from.reader().count(1)?)
            .map(|_| Ok((A::decode(from)?, B::decode(from)?)))
            .collect()
    }

    fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self> {
        let entry = |(key, value)| Ok((A::finish(key, from)?, B::finish(value, from)?));
        decoded.into_iter().map(entry).collect()
    }
}
