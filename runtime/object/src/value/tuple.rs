//! `tuple<A, B, …>`, which is a Rust tuple. It is encoded as its elements in order.

use super::edit::{self, SET, content::WITHIN};
use super::order::{Ascending, Order};
use super::{Described, Key, Printer, Value};
use crate::{Damaged, Decoder, Encoder, Tracer};
use std::cmp::Ordering;
use std::fmt;

/// Expands to the order of a key whose parts have these types.
macro_rules! order_of {
    () => { Ascending };
    ($first:ident $($rest:ident)*) => { <$first::Order as Order>::With<order_of!($($rest)*)> };
}

/// Returns the text before the element with this index.
fn before(index: u8) -> &'static str {
    if index == 0 { "(" } else { ", " }
}

macro_rules! tuples {
    ($(($($name:ident . $index:tt),*);)*) => {$(
        impl<$($name: Value),*> Value for ($($name,)*) {
            const REFERENCES: bool = $($name::REFERENCES)||*;
            const HAS_PARTS: bool = $($name::HAS_PARTS)||*;
            const NOMINAL_BYTES: usize = 0 $(+ $name::NOMINAL_BYTES)*;

            fn write(&self, out: &mut Encoder) {
                $(self.$index.write(out);)*
            }

            fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
                Ok(($($name::read(from)?,)*))
            }

            fn trace(&self, tracer: &mut Tracer<'_>) {
                $(self.$index.trace(tracer);)*
            }

            fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                $(write!(f, "{}{}", before($index), Described(&self.$index))?;)*
                f.write_str(")")
            }

            fn print(&self, out: &mut Printer<'_>) {
                $(
                    out.write(before($index));
                    self.$index.print(out);
                )*
                out.write(")");
            }

            fn is_identical(&self, other: &Self) -> bool {
                $(self.$index.is_identical(&other.$index))&&*
            }

            fn encoded_bytes(&self, budget: usize) -> usize {
                0_usize $(.saturating_add(self.$index.encoded_bytes(budget)))*
            }

            fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
                if !Self::HAS_PARTS {
                    return edit::write_if_changed(self, old, out);
                }
                edit::write_several(self, out, |out| {
                    $(edit::write_within(&old.$index, &self.$index, out, |out| {
                        out.out().raw(&[WITHIN, $index]);
                    });)*
                    true
                })
            }

            fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
                edit::read_each(from, &mut |tag, from| match tag {
                    SET => Self::read(from).map(|new| *self = new),
                    WITHIN => match from.reader().u8()? {
                        $($index => self.$index.perform_logged(from),)*
                        _ => Err(edit::unknown()),
                    },
                    _ => Err(edit::unknown()),
                })
            }
        }

        impl<$($name: Key),*> Key for ($($name,)*) {
            type Order = order_of!($($name)*);

            fn order(&self, other: &Self) -> Ordering {
                Ordering::Equal $(.then_with(|| self.$index.order(&other.$index)))*
            }
        }
    )*};
}

tuples! {
    (A.0, B.1);
    (A.0, B.1, C.2);
    (A.0, B.1, C.2, D.3);
    (A.0, B.1, C.2, D.3, E.4);
    (A.0, B.1, C.2, D.3, E.4, F.5);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6);
    (A.0, B.1, C.2, D.3, E.4, F.5, G.6, H.7);
}
