//! Relations with an inverse: changing one side also updates the other.
//!
//! A *relation* is an attribute that refers to other objects, its *members*. Its *inverse* is the
//! attribute through which those objects refer back, such as a pet's `owner` for an owner's `pets`.
//! The two attributes are the *sides* of the relation.
//!
//! Invariant, maintained by [`Ref::relate`] and [`Ref::relate_by`]: for local objects a and b, b is
//! a member of a's side if and only if a is a member of b's side.

use super::class::{Class, Field};
use super::context::Context;
use super::exception::Outcome;
use super::graph::Encoder;
use super::reference::{Identity, Item, Ref};
use super::value::{Bag, BagEdit, Edit, List, ListEdit, SET, Set, SetEdit, Value};
use std::collections::BTreeMap;

/// One side of a relation: a reference, or a collection of references.
pub trait Related<D: Class>: Value {
    /// The edit that adds or removes a member.
    type Change: Edit<Self>;

    /// Whether the side holds at most one object, so that a new member replaces the old one.
    const ONE: bool;

    fn members(&self) -> List<Ref<D>>;

    /// Returns the edit that adds `member`, or `None` if it is already present.
    fn adding(&self, member: &Ref<D>) -> Option<Self::Change>;

    /// Returns the edit that removes `member`, or `None` if it is absent.
    fn removing(&self, member: &Ref<D>) -> Option<Self::Change>;
}

/// An edit that replaces the whole value.
pub struct Replace<T>(T);

impl<T: Value> Edit<T> for Replace<T> {
    fn perform(&self, value: &mut T) -> Outcome<()> {
        *value = self.0.clone();
        Ok(())
    }

    fn log(&self, out: &mut Encoder) {
        out.out().u8(SET);
        self.0.write(out);
    }
}

impl<D: Class> Related<D> for Ref<D> {
    type Change = Replace<Ref<D>>;
    const ONE: bool = true;

    fn members(&self) -> List<Ref<D>> {
        let alone = |item: &Item| Ref::group(vec![item.clone()]);
        self.items().iter().map(alone).collect()
    }

    fn adding(&self, member: &Ref<D>) -> Option<Replace<Ref<D>>> {
        (self != member).then(|| Replace(member.clone()))
    }

    fn removing(&self, member: &Ref<D>) -> Option<Replace<Ref<D>>> {
        (self == member).then(|| Replace(Ref::null()))
    }
}

impl<D: Class> Related<D> for List<Ref<D>> {
    type Change = ListEdit<Ref<D>>;
    const ONE: bool = false;

    fn members(&self) -> List<Ref<D>> {
        self.clone()
    }

    fn adding(&self, member: &Ref<D>) -> Option<ListEdit<Ref<D>>> {
        (!self.contains(member)).then(|| ListEdit::Append(member.clone()))
    }

    fn removing(&self, member: &Ref<D>) -> Option<ListEdit<Ref<D>>> {
        let position = self.iter().position(|other| other == member)?;
        i64::try_from(position).ok().map(ListEdit::Remove)
    }
}

impl<D: Class> Related<D> for Set<Ref<D>> {
    type Change = SetEdit<Ref<D>>;
    const ONE: bool = false;

    fn members(&self) -> List<Ref<D>> {
        self.elements()
    }

    fn adding(&self, member: &Ref<D>) -> Option<SetEdit<Ref<D>>> {
        (!self.contains(member)).then(|| SetEdit::Insert(member.clone()))
    }

    fn removing(&self, member: &Ref<D>) -> Option<SetEdit<Ref<D>>> {
        self.contains(member)
            .then(|| SetEdit::Remove(member.clone()))
    }
}

impl<D: Class> Related<D> for Bag<Ref<D>> {
    type Change = BagEdit<Ref<D>>;
    const ONE: bool = false;

    fn members(&self) -> List<Ref<D>> {
        self.elements()
    }

    fn adding(&self, member: &Ref<D>) -> Option<BagEdit<Ref<D>>> {
        (!self.contains(member)).then(|| BagEdit::Insert(member.clone()))
    }

    fn removing(&self, member: &Ref<D>) -> Option<BagEdit<Ref<D>>> {
        self.contains(member)
            .then(|| BagEdit::Remove(member.clone()))
    }
}

#[track_caller]
fn local_members<C, D, A>(this: &Ref<C>, field: Field<C, A>, cx: &Context) -> Outcome<Members<D>>
where
    C: Class,
    D: Class,
    A: Related<D>,
{
    let members = (field.of)(this.read(cx)?).members();
    let local = members
        .into_iter()
        .filter_map(|member| match member.first() {
            Item::Local(handle) => Some((Identity::Local(handle.id), member.clone())),
            Item::Null | Item::Server(_) => None,
        });
    Ok(local.collect())
}

type Members<D> = BTreeMap<Identity, Ref<D>>;

impl<T: Class> Ref<T> {
    /// Assigns a value to one side of a relation, and updates the inverse sides.
    ///
    /// # Errors
    /// `null_reference`
    #[track_caller]
    pub fn relate<C, D, A, B>(
        &self,
        field: Field<C, A>,
        inverse: Field<D, B>,
        value: A,
        cx: &mut Context,
    ) -> Outcome<()>
    where
        C: Class,
        D: Class,
        A: Related<D>,
        B: Related<C>,
    {
        self.relate_by(field, inverse, Replace(value), cx)
    }

    /// Edits one side of a relation in place, and updates the inverse sides.
    ///
    /// # Errors
    /// `null_reference`, or the exception that the edit raises.
    #[track_caller]
    pub fn relate_by<C, D, A, B>(
        &self,
        field: Field<C, A>,
        inverse: Field<D, B>,
        edit: impl Edit<A>,
        cx: &mut Context,
    ) -> Outcome<()>
    where
        C: Class,
        D: Class,
        A: Related<D>,
        B: Related<C>,
    {
        let this: Ref<C> = Ref::group(vec![self.first().clone()]);
        let before = local_members(&this, field, cx)?;
        this.edit(field, edit, cx)?;
        let after = local_members(&this, field, cx)?;
        for (identity, member) in &before {
            if !after.contains_key(identity)
                && let Some(change) = (inverse.of)(member.read(cx)?).removing(&this)
            {
                member.edit(inverse, change, cx)?;
            }
        }
        for (identity, member) in &after {
            if !before.contains_key(identity) {
                join(&this, field, member, inverse, cx)?;
            }
        }
        Ok(())
    }
}

/// Adds `this` to the inverse side of `member`, which was just added to `this`. If the inverse side
/// holds only one object, also removes `member` from its previous owner.
#[track_caller]
fn join<C, D, A, B>(
    this: &Ref<C>,
    field: Field<C, A>,
    member: &Ref<D>,
    inverse: Field<D, B>,
    cx: &mut Context,
) -> Outcome<()>
where
    C: Class,
    D: Class,
    A: Related<D>,
    B: Related<C>,
{
    let side = (inverse.of)(member.read(cx)?);
    let former = if B::ONE {
        side.members().first().ok()
    } else {
        None
    };
    let change = side.adding(this);
    if let Some(former) = former
        && former != *this
        && matches!(former.first(), Item::Local(_))
        && let Some(change) = (field.of)(former.read(cx)?).removing(member)
    {
        former.edit(field, change, cx)?;
    }
    if let Some(change) = change {
        member.edit(inverse, change, cx)?;
    }
    Ok(())
}
