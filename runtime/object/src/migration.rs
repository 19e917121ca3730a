//! The migrations of a class, and the objects of a heap that still need them.
//!
//! A class [definition](crate::definition) lists the migrations that its objects have had. An object with an
//! earlier definition is decoded into its *old attributes*: fields for the parameters of the migrations, which
//! are not among its attributes, and are neither encoded nor compared.
//!
//! Invariants:
//! - All objects of a class in one state have had the same migrations: those in the latest definition.
//! - While a migration is pending, no delta of this program changes a definition, except the one that runs
//!   all pending migrations.
//! - A snapshot of a state that needs a migration has all objects in their stored form, with their old and
//!   [dropped](crate::dropped) attributes, so that both the previous program and a corrected one can read it.

use crate::class::{Attribute, ClassInfo, Object};
use crate::context::Context;
use crate::definition::Definition;
use crate::exception::Outcome;
use crate::reference::Handle;
use crate::served::{Check, Subject};
use crate::store::{AnyStore as _, Store};
use cmsl_base::schema::migration as schema;
use std::sync::Arc;

/// A migration that a class declares.
#[derive(Clone, Copy)]
pub struct Migration {
    pub(crate) name: &'static str,
    /// The name and the type of each old attribute.
    old: &'static [(&'static str, &'static str)],
    /// The position among all migrations of the program, and the function that runs it on one object.
    body: Option<(u32, Check)>,
}

impl Migration {
    #[must_use]
    pub const fn new(
        name: &'static str,
        rank: u32,
        old: &'static [(&'static str, &'static str)],
        run: Check,
    ) -> Self {
        let body = Some((rank, run));
        Self { name, old, body }
    }

    /// Describes a migration without a body.
    #[must_use]
    pub const fn retired(name: &'static str) -> Self {
        let (old, body) = (&[], None);
        Self { name, old, body }
    }

    /// Returns the rank and the code of a pending migration.
    pub(crate) fn body(&self) -> (u32, Check) {
        (self.body).expect("an object that needs a retired migration cannot be decoded")
    }
}

/// Migrates the objects that a call has brought from an earlier program.
pub(crate) fn migrate_copies<S: Store>(
    objects: &[(Handle, Arc<Definition>)],
    cx: &mut Context<S>,
) -> Outcome<()> {
    let mut runs = Vec::new();
    // A message has few definitions, but may have many objects.
    for same in objects.chunk_by(|one, other| Arc::ptr_eq(&one.1, &other.1)) {
        let pending = S::erased(cx).heap().pending_migrations(&same[0].1);
        runs.extend(pending.into_iter().map(|(_, it)| (it.body(), same)));
    }
    runs.sort_by_key(|((rank, _), _)| *rank);
    for ((_, run), same) in runs {
        same.iter()
            .try_for_each(|(object, _)| run(Subject::new(*object, cx)))?;
    }
    Ok(())
}

impl ClassInfo {
    /// Returns the migrations of the bases and of this class, each with the class that declares it.
    pub(crate) fn all_migrations(&self) -> Vec<(ClassInfo, &'static Migration)> {
        let line = (self.blank)().line().into_iter();
        line.flat_map(|class| class.migrations.iter().map(move |it| (class, it)))
            .collect()
    }

    /// Returns `all_migrations` in the form that the rules for stored data take.
    pub(crate) fn declared_migrations(&self) -> Vec<schema::Migration<'static>> {
        let declared = |(class, it): (ClassInfo, &Migration)| schema::Migration {
            class: class.stored_name(),
            name: it.name,
            old: it.old.to_vec(),
            is_retired: it.body.is_none(),
        };
        self.all_migrations().into_iter().map(declared).collect()
    }
}

/// Returns the attributes of an object, followed by its old attributes.
pub(crate) fn with_old(object: &dyn Object) -> Vec<&dyn Attribute> {
    let mut all = Vec::new();
    object.all(&mut |attribute| all.push(attribute));
    object.all_old(&mut |attribute| all.push(attribute));
    all
}

pub(crate) fn with_old_mut(object: &mut dyn Object) -> Vec<&mut dyn Attribute> {
    let (mut all, mut old) = (Vec::new(), Vec::new());
    object.all_with_old_mut(&mut |it| all.push(it), &mut |it| old.push(it));
    all.append(&mut old);
    all
}
