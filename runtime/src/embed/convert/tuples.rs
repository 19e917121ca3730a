//! Conversions of tuples, element by element.

use super::{Copying, FromValue, ToValue};
use cmsl_object::value::Value;
use cmsl_object::{Context, Damaged, Decoder, Encoder, Outcome};

/// Each element has its index, its Rust type and its CMSL type.
macro_rules! tuples {
    ($(($($index:tt $rust:ident $value:ident),*);)*) => {$(
        impl<$($value: Value, $rust: ToValue<$value>),*> ToValue<($($value,)*)> for ($($rust,)*) {
            fn to_value(&self, cx: &mut Context) -> Outcome<($($value,)*)> {
                Ok(($(self.$index.to_value(cx)?,)*))
            }

            fn encode(&self, out: &mut Encoder, cx: &mut Context) -> Outcome<()> {
                $(self.$index.encode(out, cx)?;)*
                Ok(())
            }
        }

        impl<$($value, $rust: FromValue<$value>),*> FromValue<($($value,)*)> for ($($rust,)*) {
            type Decoded = ($($rust::Decoded,)*);

            fn from_value(value: &($($value,)*), from: &mut Copying<'_>) -> Outcome<Self> {
                Ok(($(from.copy(&value.$index)?,)*))
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self::Decoded, Damaged> {
                Ok(($($rust::decode(from)?,)*))
            }

            fn finish(decoded: Self::Decoded, from: &mut Copying<'_>) -> Outcome<Self> {
                Ok(($($rust::finish(decoded.$index, from)?,)*))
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
