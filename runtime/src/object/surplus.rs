//! States in which a later program has stored attributes that this one lacks: the *surplus*.
//!
//! A replica follows such a state by skipping the surplus values, and the objects of unknown
//! classes that only they refer to. Its copy is then incomplete, so it must neither execute methods
//! nor write snapshots. That ends with a command that records this program's classes as the current
//! ones: every replica, whatever its program, resets the surplus attributes when it applies the
//! command.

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
    /// The message for a program that is refused because of them.
    pub reason: String,
    /// Each as `type class::name`.
    pub attributes: Vec<String>,
}

/// The surplus that a heap has skipped.
#[derive(Default)]
pub(super) struct Skipped {
    /// If not, a surplus makes the state unfit.
    pub is_allowed: bool,
    /// The first surplus that was met in each class.
    classes: BTreeMap<u32, Surplus>,
}

impl Skipped {
    /// Whether objects may have been met that only surplus attributes refer to.
    pub fn has_any(&self) -> bool {
        !self.classes.is_empty()
    }

    pub fn classes(&self) -> Vec<u32> {
        self.classes.keys().copied().collect()
    }

    /// Notes that an object or an edit with this definition is about to be read.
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
    /// The error for an attribute of this program that refers to `object`, if that is a
    /// placeholder.
    pub fn refusal(object: &dyn Object) -> Option<Damaged> {
        let foreign: &Self = object.part(TypeId::of::<Self>())?.downcast_ref()?;
        foreign.0.as_ref()?.number().err()
    }
}

impl Heap {
    /// The surplus of the settled state and of the commands after it.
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
