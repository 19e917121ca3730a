//! Encodes objects as the previous program has stored them, if they have [dropped](crate::dropped) attributes or
//! their state needs a [migration](crate::migration).

use super::Encoder;
use crate::class::Object;
use crate::dropped::DroppedAttribute;
use crate::heap::Outdated;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct OldForms {
    classes: Outdated,
    has_dropped: bool,
    /// The references to the definitions that have been written for each class, with their dropped attributes.
    written: BTreeMap<u32, Vec<(Held, usize)>>,
}

/// For each dropped attribute of a class, the type with which an object holds it.
type Held = Vec<Option<Arc<DroppedAttribute>>>;

impl OldForms {
    /// Only a snapshot has the dropped values, and the old form of the classes that need no migration.
    pub fn new(outdated: &Outdated, is_snapshot: bool) -> Self {
        let mut classes = outdated.clone();
        let is_unmigrated = classes.values().any(|it| !it.pending().is_empty());
        classes.retain(|_, it| match is_snapshot {
            true => is_unmigrated || !it.dropped().is_empty(),
            false => !it.pending().is_empty(),
        });
        Self {
            classes,
            has_dropped: is_snapshot,
            written: BTreeMap::new(),
        }
    }
}

impl Encoder {
    /// Appends the class and the attributes of an object, and returns true, if its class has an old form.
    #[inline]
    pub(super) fn write_old_form(&mut self, class: u32, object: &dyn Object) -> bool {
        let definition = self.old_forms.classes.get(&class).cloned();
        let Some(conversion) = definition.as_ref().and_then(|it| it.conversion()) else {
            return false;
        };
        let values = (object.dropped_values()).filter(|_| self.old_forms.has_dropped);
        let dropped = values.map_or(&[][..], |_| &conversion.dropped);
        let held = dropped.iter().map(|stored| values?.held(stored));
        let written = self.old_forms.written.entry(class).or_default();
        match (written.iter()).find(|it| it.0.iter().map(Option::as_ref).eq(held.clone())) {
            Some((_, place)) => self.out.length(*place),
            None => {
                let declared = (held.clone().zip(dropped)).map(|(held, stored)| {
                    held.map_or_else(|| stored.missing(), |it| it.declared())
                });
                let text = conversion.form.text(declared);
                let held = held.map(Option::<&_>::cloned).collect();
                self.out.length(0);
                self.out.str(&text);
                written.push((held, self.definitions.define_next(&text)));
            }
        }
        conversion.form.encode(object, self);
        if let Some(values) = values {
            values.encode(&conversion.dropped, self);
        }
        true
    }
}
