//! Converts encoded values that another version of the program wrote, from the type that they had
//! there (`was`) to their type in the running version (`is`).
//!
//! The input is either a whole value or an *edit*: the encoded change to one attribute in a delta,
//! which replaces the value or changes a collection in place.

use crate::object::value::SET;
use crate::object::{Damaged, Decoder};
use crate::schema::{Kind, Type, place_of, whole};
use crate::wire::Writer;

/// Returns the default value of type `was`, encoded as type `is`. The two are the same attribute's
/// type in different versions of the program.
pub(super) fn start(was: &str, is: &str) -> Option<Vec<u8>> {
    let mut to = Writer::new();
    start_of(&Type::parse(was)?, &Type::parse(is)?, &mut to);
    Some(to.into_bytes())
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
        _ => zero(is, to),
    }
}

fn zero(ty: &Type, to: &mut Writer) {
    let bytes = match ty {
        Type::Plain(name) => match name.as_str() {
            "void" => 0,
            "boolean" | "octet" | "string" | "::bytes" | "::blob" => 1,
            "short" | "unsigned short" => 2,
            "host" => 3,
            "int" | "unsigned int" | "float" | "char" | "date" => 4,
            "error" => 5,
            _ => 8,
        },
        Type::Nothing => 0,
        Type::Reference(_) | Type::Enumeration(_) | Type::Collection(..) => 1,
    };
    to.raw([0; 8].get(..bytes).unwrap_or_default());
}

/// Reads a value of type `was` and appends it as type `is`.
pub(in crate::object) fn convert(
    was: &Type,
    is: &Type,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    match (was, is) {
        (Type::Plain(was), Type::Plain(is)) => plain(was, is, from, to),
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
            let count = from.reader().count(1)?;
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
        (Type::Reference(_), Type::Reference(_)) => from.copy_reference(to),
        _ => Ok(()),
    }
}

fn plain(was: &str, is: &str, from: &mut Decoder<'_>, to: &mut Writer) -> Result<(), Damaged> {
    let from = from.reader();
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

/// Returns the layout of a collection edit: whether it starts with an index, and how many values
/// follow.
fn parts(collection: Kind, edit: u8) -> Result<(bool, usize), Damaged> {
    use Kind::{Array, Bag, List, Map, Set};
    Ok(match (collection, edit) {
        (List | Array(_), 1) | (Set | Bag, 1 | 2) | (Map, 2) => (false, 1),
        (List | Array(_), 2 | 4) => (true, 1),
        (List | Array(_), 3) => (true, 0),
        (Map, 1) => (false, 2),
        (List | Array(_), 5) | (Set | Bag | Map, 3) => (false, 0),
        _ => return Err(Damaged::new("unknown edit of a collection")),
    })
}

/// Skips a value or an edit. The objects that it refers to are still decoded later, and become
/// garbage.
pub(in crate::object) fn skip_value(
    ty: &Type,
    is_edit: bool,
    from: &mut Decoder<'_>,
) -> Result<(), Damaged> {
    let edit = if is_edit { from.reader().u8()? } else { SET };
    let (count, of) = match ty {
        Type::Reference(_) => return from.skip_reference(),
        Type::Collection(_, of) if edit == SET => (from.reader().count(1)?, of.as_slice()),
        Type::Collection(kind, of) => {
            let (has_index, types) = parts(*kind, edit)?;
            if has_index {
                from.reader().i64()?;
            }
            (1, of.get(..types).unwrap_or(of))
        }
        _ => return convert(ty, ty, from, &mut Writer::new()),
    };
    for _ in 0..count {
        of.iter().try_for_each(|of| skip_value(of, false, from))?;
    }
    Ok(())
}

/// Like [`convert`], for an edit of a value.
pub(in crate::object) fn convert_edit(
    was: &Type,
    is: &Type,
    from: &mut Decoder<'_>,
    to: &mut Writer,
) -> Result<(), Damaged> {
    let edit = from.reader().u8()?;
    to.u8(edit);
    if edit == SET {
        return convert(was, is, from, to);
    }
    let (Type::Collection(kind, of), Type::Collection(_, others)) = (was, is) else {
        return Err(Damaged::new(
            "in-place edit of a value that is not a collection",
        ));
    };
    let (has_index, types) = parts(*kind, edit)?;
    if has_index {
        to.i64(from.reader().i64()?);
    }
    for (of, other) in of.iter().zip(others).take(types) {
        convert(of, other, from, to)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::heap::Heap;

    #[test]
    fn lengthened_array_is_padded_with_zeros() {
        let types = ["short[2]", "int[3]"].map(|text| Type::parse(text).unwrap());
        let stored = [SET, 2, 7, 0, 8, 0];
        let mut heap = Heap::new(&[]);
        let mut from = Decoder::copy(&stored, true, &mut heap);
        let mut to = Writer::new();
        convert_edit(&types[0], &types[1], &mut from, &mut to).unwrap();
        assert_eq!(
            to.into_bytes(),
            [SET, 3, 7, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0]
        );
    }
}
