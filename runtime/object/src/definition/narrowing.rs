//! Takes back the [conversion](super::convert) of a stored value that this program has not changed.

use crate::graph::tag;
use cmsl_base::schema::{Kind, Type, place_of};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_client::call::keyed::Partitions;

/// Re-encodes a value of type `is` as the type `was` from which it was converted.
pub(super) fn narrowed(is: &Type, was: &Type, bytes: &[u8]) -> Result<Vec<u8>, WireError> {
    let mut to = Writer::new();
    narrow(is, was, &mut Reader::new(bytes), &mut to).map(|()| to.into_bytes())
}

fn narrow(is: &Type, was: &Type, from: &mut Reader<'_>, to: &mut Writer) -> Result<(), WireError> {
    match (is, was) {
        (Type::Plain(is), Type::Plain(was)) => {
            super::types::plain(is, was, from, to).map_err(|_| WireError::TooLong)?;
        }
        (Type::Enumeration(is), Type::Enumeration(was)) => {
            let name = is.get(from.varint()? as usize);
            // An element that enlarges an array may have a new value, but is left out.
            to.length(name.and_then(|name| place_of(name, was)).unwrap_or(0));
        }
        (Type::Collection(_, is), Type::Collection(kind, was)) => {
            let count = from.varint()? as usize;
            let kept = match kind {
                Kind::Array(length) => count.min(*length),
                Kind::List | Kind::Set | Kind::Bag | Kind::Map => count,
            };
            to.length(kept);
            for index in 0..count {
                let mut ignored = Writer::new();
                let to = if index < kept { &mut *to } else { &mut ignored };
                (is.iter().zip(was)).try_for_each(|(is, was)| narrow(is, was, from, to))?;
            }
        }
        (Type::Optional(is), Type::Optional(was)) => {
            let has_value = from.bool()?;
            to.bool(has_value);
            if has_value {
                narrow(is, was, from, to)?;
            }
        }
        (Type::Tuple(is), Type::Tuple(was)) => {
            (is.iter().zip(was)).try_for_each(|(is, was)| narrow(is, was, from, to))?;
        }
        (Type::Reference(_) | Type::Keyed(_), _) => copy_reference(from, to)?,
        _ => {}
    }
    Ok(())
}

/// Unlike the decoder's method, this leaves a class definition where it is, because the bytes stay in their snapshot.
fn copy_reference(from: &mut Reader<'_>, to: &mut Writer) -> Result<(), WireError> {
    let kind = from.u8()?;
    to.u8(kind);
    match kind {
        tag::GROUP => {
            let count = from.count(1)?;
            to.length(count);
            return (0..count).try_for_each(|_| copy_reference(from, to));
        }
        tag::OBJECT => {
            to.varint(from.varint()?);
            return Ok(());
        }
        tag::SERVER | tag::KEY => to.u64(from.u64()?),
        tag::KEYED => Partitions::read(from)?.write(to),
        _ => return Ok(()),
    }
    if kind == tag::KEY {
        to.str(from.str()?);
    }
    // The class of the server is a reference to a definition, or 0 and the definition.
    let class = from.varint()?;
    to.varint(class);
    if class == 0 {
        to.str(from.str()?);
    }
    Ok(())
}
