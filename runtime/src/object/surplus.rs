//! Support for states that contain *surplus* attributes: those that a later program has stored and
//! this program lacks.
//!
//! A replica can still follow such a state. It skips the surplus values, and any objects of unknown
//! classes that only those values refer to. Its copy is then incomplete, so it must neither execute
//! methods nor write snapshots. This lasts until a rollback command records this program's classes
//! as the current ones. Every replica, whatever program it runs, resets the surplus attributes when
//! it applies that command.

use super::Damaged;
use super::class::{Class, ClassInfo, Object};
use super::definition::Definition;
use super::heap::Heap;
use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The stored attributes that a program lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surplus {
    /// The message to report when the program is rejected because of these attributes.
    pub reason: String,
    /// The attributes, each formatted as `type class::name`.
    pub attributes: Vec<String>,
}

/// The surplus that a heap has skipped.
#[derive(Default)]
pub(super) struct Skipped {
    /// Whether skipping is allowed. Otherwise a surplus makes the state incompatible.
    pub is_allowed: bool,
    /// The first surplus found in each class, by class number.
    classes: BTreeMap<u32, Surplus>,
}

impl Skipped {
    /// Whether any surplus was skipped. If so, the state may contain objects that only surplus
    /// attributes refer to.
    pub fn has_any(&self) -> bool {
        !self.classes.is_empty()
    }

    pub fn classes(&self) -> Vec<u32> {
        self.classes.keys().copied().collect()
    }

    /// Records the surplus of `definition`, if any, before an object or an edit that uses it is
    /// decoded. Fails if skipping is not allowed.
    pub fn note(&mut self, definition: &Definition) -> Result<(), Damaged> {
        let Some(surplus) = definition.reading()?.and_then(|it| it.surplus.as_ref()) else {
            return Ok(());
        };
        if !self.is_allowed {
            return Err(Damaged::unfit(surplus.reason.as_str()));
        }
        let first = self.classes.entry(definition.number()?);
        first.or_insert_with(|| surplus.clone());
        Ok(())
    }
}

/// The placeholder for an object of a class that this program lacks.
#[derive(Clone, Default)]
pub(super) struct Foreign(pub Option<Arc<Definition>>);

impl Class for Foreign {
    const INFO: ClassInfo = ClassInfo::of::<Foreign>("(unknown)");
}

impl Foreign {
    /// If `object` is a placeholder, returns the error for an attribute of this program that refers
    /// to it.
    pub fn refusal(object: &dyn Object) -> Option<Damaged> {
        let foreign: &Self = object.part(TypeId::of::<Self>())?.downcast_ref()?;
        foreign.0.as_ref()?.number().err()
    }
}

impl Heap {
    /// Returns the surplus of the committed state and of the uncommitted commands.
    pub(super) fn surplus(&self) -> Option<Surplus> {
        let committed = self.undo.front().map_or(usize::MAX, |undo| undo.defined);
        let mut found: Vec<&Surplus> = Vec::new();
        for (class, first) in &self.skipped.classes {
            let current = self.definitions.current(*class, committed);
            // Release 0.1.0 stored objects without a definition.
            found.extend(current.is_empty().then_some(first));
            found.extend(current.iter().filter_map(|it| match it.reading() {
                Ok(reading) => reading?.surplus.as_ref(),
                Err(_) => Some(first),
            }));
        }
        let reason = found.first()?.reason.clone();
        let attributes = found.iter().flat_map(|it| &it.attributes).cloned();
        let mut attributes: Vec<String> = attributes.collect();
        attributes.sort();
        attributes.dedup();
        Some(Surplus { reason, attributes })
    }
}
