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
use super::store::AnyStore;
use super::value::{Bag, BagEdit, Edit, List, ListEdit, SET, Set, SetEdit, Value};
use std::collections::BTreeMap;

/// One side of a relation: a reference, or a collection of references.
pub trait Related<D: Class>: Value {
    /// The edit that adds or removes a member.
    type Change: Edit<Self>;

    /// Whether the side holds at most one object, so that a new member replaces the old one.
    const ONE: bool;

    fn members(&self) -> List<Ref<D>>;

    fn has(&self, member: &Ref<D>) -> bool;

    /// Returns the edit that adds `member`, or `None` if it is already present.
    fn adding(&self, member: &Ref<D>) -> Option<Self::Change>;

    /// Returns the edit that removes `member`, or `None` if it is absent.
    fn removing(&self, member: &Ref<D>) -> Option<Self::Change>;

    /// Prepares for further calls of the methods above.
    fn expect_searches(&mut self) {}
}

/// An edit of one side of a relation.
pub trait Relating<A, D>: Edit<A> {
    /// Returns the member that the edit may remove from `side` and the one that it may add, or null for
    /// either. Returns `None` if it can affect any number of members.
    fn affected(&self, side: &A) -> Option<[Ref<D>; 2]>;
}

impl<A: Value, D> Relating<A, D> for Replace<A> {
    fn affected(&self, _: &A) -> Option<[Ref<D>; 2]> {
        None
    }
}

impl<D: Class> Relating<List<Ref<D>>, D> for ListEdit<Ref<D>> {
    fn affected(&self, side: &List<Ref<D>>) -> Option<[Ref<D>; 2]> {
        Some(match self {
            Self::Append(member) | Self::Insert(_, member) => [Ref::null(), member.clone()],
            Self::Remove(index) => [side.at(*index).ok()?, Ref::null()],
            Self::Put(index, member) => [side.at(*index).ok()?, member.clone()],
            Self::Clear => return None,
        })
    }
}

macro_rules! relating {
    ($($edit:ident for $side:ident),*) => {$(
        impl<D: Class> Relating<$side<Ref<D>>, D> for $edit<Ref<D>> {
            fn affected(&self, _: &$side<Ref<D>>) -> Option<[Ref<D>; 2]> {
                match self {
                    Self::Insert(member) => Some([Ref::null(), member.clone()]),
                    Self::Remove(member) => Some([member.clone(), Ref::null()]),
                    Self::Clear => None,
                }
            }
        }

        impl<D: Class> Related<D> for $side<Ref<D>> {
            type Change = $edit<Ref<D>>;
            const ONE: bool = false;

            fn members(&self) -> List<Ref<D>> {
                self.elements()
            }

            fn has(&self, member: &Ref<D>) -> bool {
                self.contains(member)
            }

            fn adding(&self, member: &Ref<D>) -> Option<$edit<Ref<D>>> {
                (!self.contains(member)).then(|| $edit::Insert(member.clone()))
            }

            fn removing(&self, member: &Ref<D>) -> Option<$edit<Ref<D>>> {
                self.contains(member)
                    .then(|| $edit::Remove(member.clone()))
            }
        }
    )*};
}

relating!(SetEdit for Set, BagEdit for Bag);

/// An edit that replaces the whole value.
#[derive(Clone)]
pub struct Replace<T>(T);

impl<T: Value> Edit<T> for Replace<T> {
    fn perform(self, value: &mut T) -> Outcome<()> {
        *value = self.0;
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
        self.elements().collect()
    }

    fn has(&self, member: &Ref<D>) -> bool {
        self == member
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

    fn has(&self, member: &Ref<D>) -> bool {
        let found = self.find(member, |other| other.first() == member.first());
        found.is_some()
    }

    fn adding(&self, member: &Ref<D>) -> Option<ListEdit<Ref<D>>> {
        (!self.contains(member)).then(|| ListEdit::Append(member.clone()))
    }

    fn removing(&self, member: &Ref<D>) -> Option<ListEdit<Ref<D>>> {
        let position = self.find(member, |other| other == member)?;
        i64::try_from(position).ok().map(ListEdit::Remove)
    }

    fn expect_searches(&mut self) {
        List::expect_searches(self);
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
            Item::Null | Item::Server(_) | Item::Key(_) => None,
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
        cx: &mut Context<impl AnyStore + ?Sized>,
    ) -> Outcome<()>
    where
        C: Class,
        D: Class,
        A: Related<D>,
        B: Related<C>,
    {
        self.relate_by(field, inverse, Replace(value), cx)
    }

    /// `remove_value` on one side of a relation.
    ///
    /// # Errors
    /// `null_reference`
    #[track_caller]
    pub fn unrelate<C: Class, D: Class, B: Related<C>>(
        &self,
        field: Field<C, List<Ref<D>>>,
        inverse: Field<D, B>,
        member: Ref<D>,
        cx: &mut Context<impl AnyStore + ?Sized>,
    ) -> Outcome<()> {
        let (this, cx) = (Ref::<C>::to(self.first()), AnyStore::erased_mut(cx));
        match (field.of)(this.read(cx)?).removing(&member) {
            Some(change) => this.relate_by(field, inverse, change, cx),
            None => Ok(()),
        }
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
        edit: impl Relating<A, D>,
        cx: &mut Context<impl AnyStore + ?Sized>,
    ) -> Outcome<()>
    where
        C: Class,
        D: Class,
        A: Related<D>,
        B: Related<C>,
    {
        let (this, cx) = (Ref::<C>::to(self.first()), AnyStore::erased_mut(cx));
        let affected = edit.affected((field.of)(this.read(cx)?));
        // Release 0.2.0 always compared all members, and counted the lists that it made of them.
        let is_plain = |all: &[Ref<D>; 2]| all.iter().all(|member| member.items().len() == 1);
        if let Some([removed, added]) = affected.filter(|it| is_plain(it) && !cx.is_legacy_call) {
            edit_side(&this, field, edit, cx)?;
            if matches!(removed.first(), Item::Local(_))
                && !(field.of)(this.read(cx)?).has(&removed)
            {
                leave(&this, &removed, inverse, cx)?;
            }
            if matches!(added.first(), Item::Local(_)) {
                join(&this, field, &added, inverse, cx)?;
            }
            return Ok(());
        }
        let before = local_members(&this, field, cx)?;
        this.edit(field, edit, cx)?;
        let after = local_members(&this, field, cx)?;
        for (identity, member) in &before {
            if !after.contains_key(identity) {
                leave(&this, member, inverse, cx)?;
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

/// Removes `this` from the inverse side of `member`, which was just removed from `this`.
#[track_caller]
fn leave<C: Class, D: Class, B: Related<C>>(
    this: &Ref<C>,
    member: &Ref<D>,
    inverse: Field<D, B>,
    cx: &mut Context,
) -> Outcome<()> {
    // Before cluster version 4, only the first occurrence in a list or bag was removed.
    let removes_all = cx.has_current_agenda || !cx.is_in_method();
    while let Some(change) = (inverse.of)(member.read(cx)?).removing(this) {
        edit_side(member, inverse, change, cx)?;
        if !removes_all {
            break;
        }
    }
    Ok(())
}

#[track_caller]
fn edit_side<C: Class, D: Class, A: Related<D>>(
    this: &Ref<C>,
    field: Field<C, A>,
    edit: impl Edit<A>,
    cx: &mut Context,
) -> Outcome<()> {
    this.edit(field, edit, cx)?;
    match A::ONE {
        true => Ok(()),
        false => this.with_attribute(field, A::expect_searches, cx),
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
    {
        leave(member, &former, field, cx)?;
    }
    if let Some(change) = change {
        edit_side(member, inverse, change, cx)?;
    }
    Ok(())
}
