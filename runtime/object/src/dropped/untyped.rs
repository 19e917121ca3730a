//! Values whose type is known only at run time.
//!
//! Each value has a Rust type with the same encoding, edits and equality as the type in the program that wrote it.
//! The elements of a collection learn their type from the decoder.

use super::reference::{AnyKeyed, AnyReference};
use crate::class::Attribute;
use crate::value::edit::{self, SET, content};
use crate::value::order::Insertion;
use crate::value::{Bag, Blob, Bytes, Decimal, Error, Key, List, Map, Set, Text, Timer, Value};
use crate::{Damaged, Decoder, Encoder, Future, Host, Tracer};
use cmsl_base::schema::{Kind, Type, whole};
use std::any::Any;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

pub(super) trait AnyValue: Attribute + Sync {
    fn copied(&self) -> Box<dyn AnyValue>;
    fn equals(&self, other: &dyn Any) -> bool;
    fn compare(&self, other: &dyn Any) -> Ordering;
}

impl<T: Key> AnyValue for T {
    fn copied(&self) -> Box<dyn AnyValue> {
        Box::new(self.clone())
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn compare(&self, other: &dyn Any) -> Ordering {
        (other.downcast_ref()).map_or(Ordering::Less, |other| self.order(other))
    }
}

pub(super) struct Untyped(pub Box<dyn AnyValue>);

fn boxed<T: Key>() -> Box<dyn AnyValue> {
    Box::new(T::default())
}

fn blank(ty: &Type) -> Box<dyn AnyValue> {
    match ty {
        Type::Plain(name) => blank_plain(name),
        Type::Reference(_) => boxed::<AnyReference>(),
        Type::Keyed(_) => boxed::<AnyKeyed>(),
        Type::Enumeration(_) => boxed::<Enumerator>(),
        Type::Collection(Kind::Map, _) => boxed::<Map<Part<0>, Part<1>>>(),
        Type::Collection(kind, of) if of == &[Type::Nothing] => {
            blank_collection::<Future<()>>(*kind)
        }
        Type::Collection(kind, _) => blank_collection::<Part<0>>(*kind),
        Type::Optional(_) => boxed::<Option<Part<0>>>(),
        Type::Tuple(_) => boxed::<Tuple>(),
        Type::Nothing => boxed::<Future<()>>(),
    }
}

fn blank_collection<T: Key>(kind: Kind) -> Box<dyn AnyValue> {
    match kind {
        Kind::Set => boxed::<Set<T>>(),
        Kind::Bag => boxed::<Bag<T>>(),
        Kind::List | Kind::Array(_) | Kind::Map => boxed::<List<T>>(),
    }
}

fn blank_plain(name: &str) -> Box<dyn AnyValue> {
    match (name, whole(name).map(|(bits, _)| bits)) {
        ("boolean", _) | (_, Some(8)) => boxed::<u8>(),
        (_, Some(16)) => boxed::<u16>(),
        ("char" | "date", _) | (_, Some(32)) => boxed::<u32>(),
        ("time" | "timestamp" | "interval", _) | (_, Some(_)) => boxed::<u64>(),
        ("float", _) => boxed::<f32>(),
        ("double", _) => boxed::<f64>(),
        ("string", _) => boxed::<Text>(),
        ("host", _) => boxed::<Host>(),
        ("error", _) => boxed::<Error>(),
        ("::bytes", _) => boxed::<Bytes>(),
        ("::blob", _) => boxed::<Blob>(),
        ("::decimal", _) => boxed::<Decimal>(),
        ("::timer", _) => boxed::<Timer>(),
        _ => boxed::<()>(),
    }
}

/// Runs `read` while the decoder knows the type arguments of `ty`.
fn within(
    ty: &Type,
    from: &mut Decoder<'_>,
    read: impl FnOnce(&mut Decoder<'_>) -> Result<(), Damaged>,
) -> Result<(), Damaged> {
    let arguments = match ty {
        Type::Collection(_, of) | Type::Tuple(of) => of.as_slice(),
        Type::Optional(content) => std::slice::from_ref(&**content),
        Type::Plain(_)
        | Type::Reference(_)
        | Type::Keyed(_)
        | Type::Enumeration(_)
        | Type::Nothing => return read(from),
    };
    let outer = from.type_arguments.replace(arguments.into());
    let result = read(from);
    from.type_arguments = outer;
    result
}

fn type_arguments(from: &Decoder<'_>) -> Arc<[Type]> {
    let arguments = from.type_arguments.clone();
    arguments.expect("only an untyped value should have untyped parts")
}

impl Untyped {
    pub fn read(ty: &Type, from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        let mut value = blank(ty);
        within(ty, from, |from| value.decode(from))?;
        Ok(Self(value))
    }

    pub fn edit(&mut self, ty: &Type, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        within(ty, from, |from| self.0.edit(from))
    }

    fn order(&self, other: &Self) -> Ordering {
        self.0.compare(&*other.0)
    }
}

impl Clone for Untyped {
    fn clone(&self) -> Self {
        Self(self.0.copied())
    }
}

impl Default for Untyped {
    fn default() -> Self {
        Self(boxed::<()>())
    }
}

impl PartialEq for Untyped {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(&*other.0)
    }
}

/// A value of type argument `N` of the enclosing type.
#[derive(Clone, Default, PartialEq)]
struct Part<const N: usize>(Untyped);

impl<const N: usize> Value for Part<N> {
    const REFERENCES: bool = true;

    fn write(&self, out: &mut Encoder) {
        self.0.0.encode(out);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        let types = type_arguments(from);
        Untyped::read(types.get(N).ok_or_else(edit::unknown)?, from).map(Self)
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        self.0.0.trace(tracer);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.0.describe(f)
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        let types = type_arguments(from);
        self.0.edit(types.get(N).ok_or_else(edit::unknown)?, from)
    }
}

/// A reader sorts the keys that have an order, and needs all others in the order of their insertion.
impl<const N: usize> Key for Part<N> {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        self.0.order(&other.0)
    }
}

#[derive(Clone, Default, PartialEq)]
struct Tuple(Vec<Untyped>);

impl Value for Tuple {
    const REFERENCES: bool = true;

    fn write(&self, out: &mut Encoder) {
        self.0.iter().for_each(|it| it.0.encode(out));
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        let types = type_arguments(from);
        let elements = types.iter().map(|ty| Untyped::read(ty, from));
        elements.collect::<Result<_, _>>().map(Self)
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        self.0.iter().for_each(|it| it.0.trace(tracer));
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a tuple of {} values", self.0.len())
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        let types = type_arguments(from);
        edit::read_each(from, &mut |tag, from| match tag {
            SET => Self::read(from).map(|new| *self = new),
            content::WITHIN => {
                let index = usize::from(from.reader().u8()?);
                let element = self.0.get_mut(index).zip(types.get(index));
                let (value, ty) = element.ok_or_else(edit::unknown)?;
                value.edit(ty, from)
            }
            _ => Err(edit::unknown()),
        })
    }
}

impl Key for Tuple {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        crate::value::collection::lexicographic(&self.0, &other.0, Untyped::order)
    }
}

/// The index of a value in its stored enumeration.
#[derive(Clone, Default, PartialEq)]
struct Enumerator(u64);

impl Value for Enumerator {
    fn write(&self, out: &mut Encoder) {
        out.out().varint(self.0);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        Ok(Self(from.reader().varint()?))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "enumerator {}", self.0)
    }
}

impl Key for Enumerator {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}
