//! Support for states that contain *surplus* attributes: those that a newer version of the program
//! has stored, and that the running version (*this program*) does not declare.
//!
//! A replica can still apply deltas to such a state. It skips the surplus values, and any objects
//! of unknown classes that only those values refer to. Its copy is then incomplete, so it must
//! neither execute methods nor write snapshots.
//!
//! This lasts until an operator rolls the upgrade back with `kernel rollback`. That commits a
//! command which makes this program's class *definitions* (the attribute names and types stored
//! with the objects) the current ones. Every replica, whatever version it runs, resets the surplus
//! attributes when it applies that command.

use super::Damaged;
use super::class::{Class, ClassInfo, Object};
use super::definition::Definition;
use super::heap::Heap;
use cmsl_base::sorted::Sort;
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
pub(crate) struct Skipped {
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

    /// Records the surplus attributes of `definition`, if it has any. Call this before decoding an
    /// object, or a change to an object, that was stored with this definition. Fails if there is a
    /// surplus and skipping is not allowed.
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
pub(crate) struct UnknownObject(pub Option<Arc<Definition>>);

impl Class for UnknownObject {
    const INFO: ClassInfo = ClassInfo::of::<UnknownObject>("(unknown)");
}

impl UnknownObject {
    /// If `object` is a placeholder, returns the error to report when an attribute that is not
    /// surplus refers to it.
    pub fn refusal(object: &dyn Object) -> Option<Damaged> {
        let foreign: &Self = object.part(TypeId::of::<Self>())?.downcast_ref()?;
        foreign.0.as_ref()?.number().err()
    }
}

impl Heap {
    /// Returns the surplus of the committed state and of the uncommitted commands.
    pub(crate) fn surplus(&self) -> Option<Surplus> {
        let mut found: Vec<&Surplus> = Vec::new();
        for (class, first) in &self.skipped.classes {
            let current = self.current_definitions(*class);
            // Release 0.1.0 stored no definitions in the state, so the class may have none. In that
            // case, use the surplus that was recorded when its objects were decoded.
            found.extend(current.is_empty().then_some(first));
            found.extend(current.iter().filter_map(|it| match it.reading() {
                Ok(reading) => reading?.surplus.as_ref(),
                Err(_) => Some(first),
            }));
        }
        let reason = found.first()?.reason.clone();
        let attributes = found.iter().flat_map(|it| &it.attributes).cloned();
        let mut attributes: Vec<String> = attributes.collect();
        attributes.order();
        attributes.dedup();
        Some(Surplus { reason, attributes })
    }
}
