//! Finds the objects that another program has stored: those that need [migrations](crate::migration), and those that
//! hold [dropped](crate::dropped) values.

use super::command::{CLASS, Writes};
use super::{Heap, Marks};
use crate::class::ClassInfo;
use crate::definition::Definition;
use crate::disposal;
use crate::migration::Migration;
use crate::reference::Handle;
use crate::tracer::trace_visible;
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

/// Stored definitions that differ from this program's, by class number.
pub(crate) type Outdated = BTreeMap<u32, Arc<Definition>>;

impl Heap {
    /// Returns the classes that need migrations in the live state. They need not have objects.
    pub(crate) fn unmigrated(&self) -> Outdated {
        self.unmigrated_at(usize::MAX)
    }

    /// Like `unmigrated`, for the state that had this many definitions.
    pub(super) fn unmigrated_at(&self, defined: usize) -> Outdated {
        let latest = self.classes.with_migrations().iter().filter_map(|&class| {
            let stored = self.definitions.latest(class, defined);
            Some((class, stored.or_else(|| self.undefined.get(&class))?))
        });
        let pending = latest.filter(|(_, it)| !it.pending().is_empty());
        pending.map(|(class, it)| (class, Arc::clone(it))).collect()
    }

    /// Returns all classes that another program has stored, in the state that had this many definitions.
    pub(super) fn outdated_at(&self, defined: usize) -> Outdated {
        let mut latest = self.undefined.clone();
        latest.extend(self.definitions.classes().filter_map(|class| {
            Some((class, Arc::clone(self.definitions.latest(class, defined)?)))
        }));
        latest.retain(|_, it| it.conversion().is_some());
        latest
    }

    /// Frees the values of dropped attributes that neither the committed state nor a later one has.
    pub(super) fn release_dropped(&mut self) {
        for class in self.holding_dropped.clone() {
            let current = self.current_definitions(class);
            if current.is_empty() || current.iter().any(|it| !it.dropped().is_empty()) {
                continue;
            }
            self.holding_dropped.remove(&class);
            let mut released = Vec::new();
            for handle in self.objects_of(class) {
                let table = self.table_mut(handle.table);
                let object = table.set_writable(handle, false);
                released.extend(object.and_then(|it| it.dropped_values_mut().map(take)));
            }
            disposal::limit(&mut released, usize::MAX);
            self.collect_soon();
        }
    }

    /// Whether the committed state needs a migration.
    pub(crate) fn is_unmigrated_when_committed(&self) -> bool {
        let defined = self.undo.front().map_or(usize::MAX, |it| it.defined);
        !self.unmigrated_at(defined).is_empty()
    }

    /// Returns the migrations that objects with this definition need, each with the class that declares it.
    pub(crate) fn pending_migrations(
        &self,
        definition: &Definition,
    ) -> Vec<(ClassInfo, &'static Migration)> {
        let class = definition.number().ok().and_then(|it| self.class_at(it));
        let all = class.map_or_else(Vec::new, ClassInfo::all_migrations);
        let pending = definition.pending().iter();
        pending
            .filter_map(|index| all.get(*index).copied())
            .collect()
    }

    /// Notes the definition of a decoded object that another program has stored.
    pub(crate) fn note_outdated(&mut self, class: u32, definition: &Arc<Definition>) {
        (self.undefined.entry(class)).or_insert_with(|| Arc::clone(definition));
    }

    /// Returns the objects of these classes that `start` leads to, oldest first, each with its class.
    pub(crate) fn reachable_of(&self, start: Handle, classes: &Outdated) -> Vec<(Handle, u32)> {
        let (mut met, mut open, mut found) = (Marks::default(), vec![start], Vec::new());
        met.insert(start);
        while let Some(handle) = open.pop() {
            let Some(object) = self.object(handle) else {
                continue;
            };
            trace_visible(object, &mut |next| {
                open.extend(met.insert(next).then_some(next));
            });
            let class = self.class_number(object.class_name());
            found.extend(
                class
                    .filter(|it| classes.contains_key(it))
                    .map(|it| (handle, it)),
            );
        }
        found.sort_unstable_by_key(|(handle, _)| handle.id);
        found
    }

    /// Starts the command that runs the migrations. It always has a delta, which may have any size.
    pub(crate) fn start_migration(&mut self, rules: &str, classes: &Outdated) {
        self.start(Some(rules), Writes::Compared);
        self.note_change();
        if let Some(recording) = &mut self.recording {
            recording.is_migration = true;
            recording.edits.stop_at(usize::MAX);
            (recording.edits).undefined_classes(CLASS, classes.keys().copied().collect());
        }
    }
}
