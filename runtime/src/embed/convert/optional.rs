//! Conversions between `Option` and `optional`.

use super::{Copying, FromValue, ToValue};
use cmsl_object::value::Value;
use cmsl_object::{Context, Damaged, Decoder, Encoder, Outcome};

impl<V: Value, T: ToValue<V>> ToValue<Option<V>> for Option<T> {
    fn to_value(&self, cx: &mut Context) -> Outcome<Option<V>> {
        self.as_ref().map(|it| it.to_value(cx)).transpose()
    }

    fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
        out.out().bool(self.is_some());
        self.as_ref().map_or(Ok(()), |it| it.encode(out, cx))
    }
}

impl<V: Value, T: FromValue<V>> FromValue<Option<V>> for Option<T> {
    type Decoded = Option<T::Decoded>;

    fn from_value(value: &Option<V>, from: &mut Copying<'_>) -> Outcome<Self> {
        value.as_ref().map(|it| from.copy(it)).transpose()
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged> {
        from.reader().bool()?.then(|| T::decode(from)).transpose()
    }

    fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self> {
        decoded.map(|it| T::finish(it, from)).transpose()
    }
}
