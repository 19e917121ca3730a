//! The values of dropped attributes, which an object holds until this program first changes its state.
//!
//! Until then, the previous program may lead, and edit these values or the objects that they refer to. It may also
//! come back, for example after a failed migration, and read this replica's snapshot. So each class with a `drop`
//! has a field of type [`Dropped`].
//!
//! Invariants:
//! - Only snapshots contain these values. Hashes, dumps and methods never see them, because a replica may have
//!   discarded them under an earlier release.
//! - A value counts only while the latest definition of its class has the attribute.
//! - A snapshot gives a missing value the type `void`, so that the previous program refuses it instead of reading 0.

mod reference;
mod untyped;

use crate::definition::{Definitions, converted, default_value, skip_value};
use crate::{Damaged, Decoder, Encoder, Tracer};
use cmsl_base::schema::{DISCARDED, Declared, Type};
use cmsl_base::wire::Writer;
pub(crate) use reference::LateHandle;
use std::sync::Arc;
use untyped::Untyped;

/// A stored attribute that a `drop` discards.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DroppedAttribute {
    class: String,
    pub name: String,
    /// The type as the definition spells it.
    spelling: String,
    ty: Type,
}

impl DroppedAttribute {
    pub fn new(stored: Declared<'_>, ty: Type) -> Arc<Self> {
        Arc::new(Self {
            class: stored.class.to_owned(),
            name: stored.name.to_owned(),
            spelling: stored.is.to_owned(),
            ty,
        })
    }

    /// Returns the declaration for an object that has no value.
    pub fn missing(&self) -> Declared<'_> {
        Declared {
            is: DISCARDED,
            ..self.declared()
        }
    }

    pub fn declared(&self) -> Declared<'_> {
        Declared {
            class: &self.class,
            name: &self.name,
            is: &self.spelling,
        }
    }

    fn is(&self, other: &Self) -> bool {
        (&self.class, &self.name) == (&other.class, &other.name)
    }

    fn is_among(&self, others: &[Arc<Self>]) -> bool {
        others.iter().any(|it| it.is(self))
    }
}

/// The stored values of an object's dropped attributes.
#[derive(Clone, Default)]
pub struct Dropped(Vec<(Arc<DroppedAttribute>, Untyped)>);

impl Dropped {
    /// Decodes the value of an attribute, or an edit of it.
    pub(crate) fn decode(
        &mut self,
        attribute: &Arc<DroppedAttribute>,
        is_edit: bool,
        from: &mut Decoder<'_>,
    ) -> Result<(), Damaged> {
        let ty = &attribute.ty;
        // An incomplete copy writes no snapshots, and its references may name unknown classes.
        let is_complete = !from.skips();
        match self.0.iter_mut().find(|it| it.0.is(attribute)) {
            None if is_complete && !is_edit => {
                self.0.reserve_exact(1);
                self.0
                    .push((Arc::clone(attribute), Untyped::read(ty, from)?));
                Ok(())
            }
            Some((held, value)) if is_complete && held.ty == *ty => value.edit(ty, from),
            // A snapshot may have a wider type than the deltas that follow it.
            Some((held, value)) if is_complete && ty.becomes(&held.ty) => {
                let edit = converted(&(ty.clone(), held.ty.clone()), true, from)?;
                from.with_input(&edit, |from| value.edit(&held.ty, from))
            }
            Some(_) | None => {
                self.0.retain(|it| !it.0.is(attribute));
                skip_value(ty, is_edit, from)
            }
        }
    }

    /// Follows a change from one stored definition to another, given the dropped attributes of both.
    pub(crate) fn redefine(
        &mut self,
        before: &[Arc<DroppedAttribute>],
        after: &[Arc<DroppedAttribute>],
        from: &mut Decoder<'_>,
    ) -> Result<(), Damaged> {
        let mut old = std::mem::take(&mut self.0);
        for attribute in after {
            let ty = &attribute.ty;
            if !attribute.is_among(before) {
                // Definitions do not record a rename, so the value of an attribute that may be one is unknown.
                let mut gone = before.iter().filter(|it| !it.is_among(after));
                if !gone.any(|it| it.ty == *ty || it.ty.becomes(ty)) {
                    let mut zero = Writer::new();
                    default_value(ty, &mut zero);
                    let value = from.with_input(zero.as_slice(), |from| Untyped::read(ty, from))?;
                    self.0.push((Arc::clone(attribute), value));
                }
            } else if let Some(place) = old.iter().position(|it| it.0.is(attribute)) {
                let (held, value) = old.swap_remove(place);
                self.0.push(match held.ty != *ty && held.ty.becomes(ty) {
                    true => (Arc::clone(attribute), widened(&value, &held.ty, ty, from)?),
                    false => (held, value),
                });
            }
        }
        Ok(())
    }

    fn find(&self, stored: &DroppedAttribute) -> Option<&(Arc<DroppedAttribute>, Untyped)> {
        self.0.iter().find(|it| it.0.is(stored))
    }

    /// Returns the attribute with the type of the value that the object holds.
    pub(crate) fn held(&self, stored: &DroppedAttribute) -> Option<&Arc<DroppedAttribute>> {
        self.find(stored).map(|(attribute, _)| attribute)
    }

    /// Encodes the values that the object holds for these attributes.
    pub(crate) fn encode(&self, stored: &[Arc<DroppedAttribute>], out: &mut Encoder) {
        let held = stored.iter().filter_map(|it| self.find(it));
        held.for_each(|(_, value)| value.0.encode(out));
    }

    pub(crate) fn trace(&self, tracer: &mut Tracer<'_>) {
        self.0.iter().for_each(|(_, value)| value.0.trace(tracer));
    }
}

/// Converts a value through its encoding, which refers to a table of definitions of its own.
fn widened(
    value: &Untyped,
    was: &Type,
    is: &Type,
    from: &mut Decoder<'_>,
) -> Result<Untyped, Damaged> {
    let empty = Definitions::none(&from.heap().classes);
    let mut out = Encoder::state(u64::MAX, empty.clone());
    value.0.encode(&mut out);
    let definitions = std::mem::replace(&mut from.heap().definitions, empty);
    let types = (was.clone(), is.clone());
    let bytes = from.with_input(out.out().as_slice(), |from| converted(&types, false, from));
    let value = bytes.and_then(|bytes| from.with_input(&bytes, |from| Untyped::read(is, from)));
    from.heap().definitions = definitions;
    value
}
