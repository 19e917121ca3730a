//! Converts encoded values that another version of the program wrote, from the type that they had
//! there (`was`) to their type in the running version (`is`).
//!
//! The input is either a whole value or an *edit*: the encoded change to one attribute in a delta,
//! which replaces the value or changes a collection in place.

use crate::value::edit::{self, APPEND, END, SET, SEVERAL, content, keyed, list};
use crate::{Damaged, Decoder};
use cmsl_base::schema::{Kind, Type, place_of, whole};
use cmsl_base::wire::{Reader, Writer};

/// Returns the default value of type `was`, encoded as type `is`. The two are the same attribute's
/// type in different versions of the program.
pub(super) fn start(was: &str, is: &str) -> Option<Vec<u8>> {
    let mut to = Writer::new();
    start_of(&Type::parse(was)?, &Type::parse(is)?, &mut to);
    Some(to.into_bytes())
}

/// Appends the value that an added attribute of this type has in stored objects.
pub(crate) fn default_value(ty: &Type, to: &mut Writer) {
    start_of(ty, ty, to);
}

fn start_of(was: &Type, is: &Type, to: &mut Writer) {
    match (was, is) {
        (Type::Enumeration(was), Type::Enumeration(is)) => {
            let same = was.first().and_then(|first| place_of(first, is));
            to.length(same.unwrap_or(0));
        }
        (Type::Collection(_, was), Type::Collection(Kind::Array(length), is)) => {
            to.length(*length);
            for _ in 0..*length {
                let elements = was.iter().zip(is);
                elements.for_each(|(was, is)| start_of(was, is, to));
            }
        }
        (Type::Tuple(was), Type::Tuple(is)) => {
            let elements = was.iter().zip(is);
            elements.for_each(|(was, is)| match is {
                Type::Plain(_) => zero_element(is, to),
                _ => start_of(was, is, to),
            });
        }
        _ => zero(is, to),
    }
}

fn zero(ty: &Type, to: &mut Writer) {
    let bytes = match ty {
        Type::Plain(name) => match name.as_str() {
            "void" => 0,
            "boolean" | "octet" | "string" | "::bytes" | "::blob" => 1,
            "::timer" => 1,
            "::decimal" => 3,
            "short" | "unsigned short" => 2,
            // All releases must store the same bytes. `Host::id` recognises this value by its empty name.
            "host" => 3,
            "int" | "unsigned int" | "float" | "char" | "date" => 4,
            "error" => 5,
            _ => 8,
        },
        Type::Nothing => 0,
        Type::Tuple(of) => return of.iter().for_each(|element| zero_element(element, to)),
        Type::Reference(_)
        | Type::Keyed(_)
        | Type::Enumeration(_)
        | Type::Collection(..)
        | Type::Optional(_) => 1,
    };
    to.raw([0; 8].get(..bytes).unwrap_or_default());
}

/// Release 0.3.0 has no tuples, so a host in a tuple can be the unassigned one.
fn zero_element(ty: &Type, to: &mut Writer) {
    match ty {
        Type::Plain(name) if name == "host" => to.raw(&[0xff, 0xff, 0]),
        _ => zero(ty, to),
    }
}

/// Reads a value of type `was` and appends it as type `is`.
pub(crate) fn convert(
    was: &Type,
    is: &Type,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    match (was, is) {
        (Type::Plain(was), Type::Plain(is)) => plain(was, is, from.reader(), to),
        (Type::Enumeration(was), Type::Enumeration(is)) => {
            let place = usize::try_from(from.reader().varint()?).ok();
            let name = place.and_then(|place| was.get(place));
            let name = name.ok_or_else(|| Damaged::new("a number that names nothing"))?;
            let Some(place) = place_of(name, is) else {
                return Err(Damaged::unfit(format!(
                    "the stored value `{name}` is gone from its enumeration: declare it again"
                )));
            };
            to.length(place);
            Ok(())
        }
        (Type::Collection(_, of), Type::Collection(kind, others)) => {
            let count = read_count(of, from)?;
            let new = match kind {
                Kind::Array(length) => length.checked_sub(count).ok_or_else(|| {
                    Damaged::unfit(format!("an array of {count} in place of {length}"))
                })?,
                _ => 0,
            };
            to.length(count + new);
            for _ in 0..count {
                for (of, other) in of.iter().zip(others) {
                    convert(of, other, from, to)?;
                }
            }
            for _ in 0..new {
                others.iter().for_each(|element| zero(element, to));
            }
            Ok(())
        }
        (Type::Optional(was), Type::Optional(is)) => {
            let has_value = from.reader().bool()?;
            to.bool(has_value);
            match has_value {
                true => convert(was, is, from, to),
                false => Ok(()),
            }
        }
        (Type::Tuple(was), Type::Tuple(is)) => {
            let mut elements = was.iter().zip(is);
            elements.try_for_each(|(was, is)| convert(was, is, from, to))
        }
        (Type::Reference(_), Type::Reference(_)) | (Type::Keyed(_), Type::Keyed(_)) => {
            from.copy_reference(to)
        }
        _ => Ok(()),
    }
}

/// Reads the number of elements of a collection with these type arguments.
fn read_count(of: &[Type], from: &mut Decoder<'_>) -> Result<usize, Damaged> {
    match of {
        [Type::Nothing] => from.count_of_omitted(),
        _ => Ok(from.reader().count(1)?),
    }
}

pub(super) fn plain(
    was: &str,
    is: &str,
    from: &mut Reader<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    if let Some((bits, signed)) = whole(was) {
        // Widen to 64 bits, then check that the value fits the target type.
        let value = match (bits, signed) {
            (8, _) => u64::from(from.u8()?),
            (16, false) => u64::from(from.u16()?),
            (16, true) => i64::from(from.i16()?).cast_unsigned(),
            (32, false) => u64::from(from.u32()?),
            (32, true) => i64::from(from.i32()?).cast_unsigned(),
            _ => from.u64()?,
        };
        let (bits, is_signed) = whole(is).unwrap_or((0, false));
        let kept = match (bits, is_signed) {
            (64, _) => value,
            (bits, false) => value & ((1 << bits) - 1),
            (bits, true) => (value.cast_signed() << (64 - bits) >> (64 - bits)).cast_unsigned(),
        };
        if kept != value {
            return Err(Damaged::unfit(format!("a `{was}` is too large for `{is}`")));
        }
        let bytes = value.to_le_bytes();
        to.raw(bytes.get(..bits as usize / 8).unwrap_or(&bytes));
        return Ok(());
    }
    match was {
        "boolean" => to.bool(from.bool()?),
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the target type has less precision"
        )]
        "double" if is == "float" => to.u32((f64::from_bits(from.u64()?) as f32).to_bits()),
        "float" if is == "double" => to.f64(f64::from(f32::from_bits(from.u32()?))),
        "float" | "char" | "date" => to.u32(from.u32()?),
        "double" | "time" | "timestamp" | "interval" => to.u64(from.u64()?),
        "string" => to.str(from.str()?),
        "::bytes" => to.bytes(from.bytes()?),
        "::timer" => to.varint(from.varint()?),
        "::decimal" => {
            to.u8(from.u8()?);
            to.varint(from.varint()?);
            to.varint(from.varint()?);
        }
        "::blob" => {
            let number = from.varint()?;
            to.varint(number);
            if number != 0 {
                to.varint(from.varint()?);
            }
        }
        "host" => {
            to.u16(from.u16()?);
            to.str(from.str()?);
        }
        "error" => {
            to.i32(from.i32()?);
            to.str(from.str()?);
        }
        _ => {}
    }
    Ok(())
}

/// The parts of an edit of a collection or a tuple that follow its tag.
#[derive(Clone, Copy)]
enum Part {
    /// An `i64`.
    Index,
    /// A varint.
    Number,
    /// A value of the collection's first or second type argument.
    Value(usize),
    /// A count, and that many elements.
    Run,
    /// An edit of a value of the first or second type argument.
    Edit(usize),
    /// The index of an element of a tuple, and an edit of that element.
    Element,
}

fn parts(collection: Kind, tag: u8) -> Result<&'static [Part], Damaged> {
    use Kind::{Array, Bag, List, Map, Set};
    use Part::{Edit, Index, Number, Run, Value};
    Ok(match (collection, tag) {
        (List | Array(_), list::APPEND) | (Set | Bag, keyed::INSERT) => &[Value(0)],
        (Set | Bag | Map, keyed::REMOVE) => &[Value(0)],
        (List | Array(_), list::INSERT | list::PUT) => &[Index, Value(0)],
        (List | Array(_), list::REMOVE) => &[Index],
        (List | Array(_), list::WITHIN) => &[Number, Edit(0)],
        (List | Array(_), list::PUT_RUN | list::INSERT_RUN) => &[Number, Run],
        (List | Array(_), list::REMOVE_RUN) => &[Number, Number],
        (Map, keyed::INSERT) => &[Value(0), Value(1)],
        (Map, keyed::WITHIN) => &[Value(0), Edit(1)],
        (List | Array(_), list::CLEAR) | (Set | Bag | Map, keyed::CLEAR) => &[],
        _ => return Err(edit::unknown()),
    })
}

/// Skips a value or an edit. The objects that it refers to are still decoded later, and become
/// garbage.
pub(crate) fn skip_value(ty: &Type, is_edit: bool, from: &mut Decoder<'_>) -> Result<(), Damaged> {
    let skip: Copier = |ty, _, from, _| skip_value(ty, false, from);
    match ty {
        _ if is_edit => copy_edit((ty, ty), skip, from, &mut Writer::new()),
        Type::Reference(_) | Type::Keyed(_) => from.skip_reference(),
        Type::Collection(_, of) => {
            for _ in 0..read_count(of, from)? {
                of.iter().try_for_each(|of| skip_value(of, false, from))?;
            }
            Ok(())
        }
        Type::Optional(content) => match from.reader().bool()? {
            true => skip_value(content, false, from),
            false => Ok(()),
        },
        Type::Tuple(of) => of.iter().try_for_each(|of| skip_value(of, false, from)),
        _ => convert(ty, ty, from, &mut Writer::new()),
    }
}

/// Like [`convert`], for an edit of a value.
pub(crate) fn convert_edit(
    was: &Type,
    is: &Type,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    copy_edit((was, is), convert, from, to)
}

type Copier = fn(&Type, &Type, &mut Decoder<'_>, &mut Writer) -> Result<(), Damaged>;

/// Copies an edit, and uses `copy` for the values in it.
fn copy_edit(
    (was, is): (&Type, &Type),
    copy: Copier,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    let (kind, of, others) = match (was, is) {
        (Type::Collection(kind, of), Type::Collection(_, others)) => (Some(*kind), of, others),
        (Type::Tuple(of), Type::Tuple(others)) => (None, of, others),
        _ => return copy_single_edit((was, is), copy, from, to),
    };
    let argument = |place: usize| {
        of.get(place)
            .zip(others.get(place))
            .ok_or_else(edit::unknown)
    };
    to.u8(SEVERAL);
    edit::read_each(from, &mut |tag, from| {
        to.u8(tag);
        if tag == SET {
            return copy(was, is, from, to);
        }
        let parts = match kind {
            Some(kind) => parts(kind, tag)?,
            None if tag == content::WITHIN => &[Part::Element],
            None => return Err(edit::unknown()),
        };
        for part in parts {
            match *part {
                Part::Index => to.i64(from.reader().i64()?),
                Part::Number => to.varint(from.reader().varint()?),
                Part::Value(place) => argument(place).and_then(|it| copy(it.0, it.1, from, to))?,
                Part::Edit(place) => copy_edit(argument(place)?, copy, from, to)?,
                Part::Element => {
                    let index = from.reader().u8()?;
                    to.u8(index);
                    copy_edit(argument(index.into())?, copy, from, to)?;
                }
                Part::Run => {
                    let ((was, is), count) = (argument(0)?, read_count(of, from)?);
                    to.length(count);
                    (0..count).try_for_each(|_| copy(was, is, from, to))?;
                }
            }
        }
        Ok(())
    })?;
    to.u8(END);
    Ok(())
}

/// Like [`copy_edit`], for a type whose edits are never a sequence.
fn copy_single_edit(
    (was, is): (&Type, &Type),
    copy: Copier,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    let tag = from.reader().u8()?;
    to.u8(tag);
    match (tag, was, is) {
        (SET, ..) => copy(was, is, from, to),
        (APPEND, Type::Plain(name), _) if name == "string" || name == "::bytes" => {
            copy(was, is, from, to)
        }
        (content::WITHIN, Type::Optional(was), Type::Optional(is)) => {
            copy_edit((was, is), copy, from, to)
        }
        _ => Err(edit::unknown()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::Classes;
    use crate::heap::Heap;

    #[test]
    fn lengthened_array_is_padded_with_zeros() {
        let types = ["short[2]", "int[3]"].map(|text| Type::parse(text).unwrap());
        let stored = [SET, 2, 7, 0, 8, 0];
        let mut heap = Heap::<()>::new(Classes::of(&[]));
        let mut from = Decoder::copy(&stored, true, &mut heap);
        let mut to = Writer::new();
        convert_edit(&types[0], &types[1], &mut from, &mut to).unwrap();
        assert_eq!(
            to.into_bytes(),
            [SEVERAL, SET, 3, 7, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, END]
        );
    }
}
