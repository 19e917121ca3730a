//! Human-readable forms of a value, of a server's state, and of the changes to that state.
//!
//! A state is shown as the attributes of its root object (the one that its constructor created),
//! then the objects reachable from them. A reference is shown as `#` and the id of its object.

use super::class::{Attribute, Object};
use super::heap::Heap;
use super::reference::Handle;
use super::tracer::trace_value;
use super::value::Text;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::{self, Write as _};

/// Maximum number of objects shown of a state.
const OBJECTS_MAX: usize = 50;
/// Maximum number of objects that are spelled out in a value.
const VALUE_OBJECTS_MAX: usize = 4;
/// Maximum length of an abridged text, in bytes.
const ABRIDGED_BYTES_MAX: usize = 160;
/// Maximum combined length of an old and a new value that are shown in full, in bytes.
const CHANGE_BYTES_MAX: usize = 60;
/// Maximum number of changes listed for one method.
const CHANGES_MAX: usize = 6;

/// An object with the names and values of its attributes.
pub(crate) struct DescribedObject {
    id: u64,
    class: &'static str,
    attributes: Vec<(&'static str, String)>,
}

impl fmt::Display for DescribedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (place, (name, value)) in self.attributes.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
            write!(f, "{comma} {name} = {value}")?;
        }
        f.write_str(" }")
    }
}

impl Heap {
    /// Formats the state with one object per line. The root comes first, without id or class.
    pub(crate) fn describe(&self) -> String {
        let objects = self.describe_from(self.root(), OBJECTS_MAX + 1);
        let Some(root) = objects.first() else {
            return "no state yet".to_owned();
        };
        let mut text = root.to_string();
        for object in objects.iter().take(OBJECTS_MAX).skip(1) {
            let _ = write!(text, "\n#{} {} {object}", object.id, object.class);
        }
        if objects.len() > OBJECTS_MAX {
            text.push_str("\n… and more objects");
        }
        text
    }

    /// Describes the first objects that the running method can reach, starting with the server's own.
    pub(crate) fn describe_own(&self) -> Vec<DescribedObject> {
        self.describe_from(self.own(), OBJECTS_MAX)
    }

    /// Describes the first objects of the state, or of one key.
    pub(crate) fn describe_state(&self, key: Option<&Text>) -> Vec<DescribedObject> {
        let first = key.map_or(self.root(), |key| self.partition()?.object(key));
        self.describe_from(first, OBJECTS_MAX)
    }

    /// Formats a value on one line, with its first few objects in place of the references to them.
    pub(crate) fn describe_value(&self, value: &dyn Attribute) -> String {
        let mut text = text_of(value);
        for object in self.describe_from(handles_in(value), VALUE_OBJECTS_MAX) {
            let reference = format!("#{}", object.id);
            let is_whole = |at: &usize| {
                let rest = text.get(at + reference.len()..).unwrap_or_default();
                !rest.starts_with(|c: char| c.is_ascii_digit())
            };
            let found = text
                .match_indices(&reference)
                .map(|(at, _)| at)
                .find(is_whole);
            if let Some(at) = found {
                let spelled = format!("{} {object}", object.class);
                text.replace_range(at..at + reference.len(), &spelled);
            }
        }
        abridged(text)
    }

    /// Describes up to `most` objects that are reachable from `roots`, breadth first.
    fn describe_from(
        &self,
        roots: impl IntoIterator<Item = Handle>,
        most: usize,
    ) -> Vec<DescribedObject> {
        let mut waiting: VecDeque<Handle> = roots.into_iter().collect();
        let mut met = BTreeSet::new();
        let mut described = Vec::new();
        while described.len() < most
            && let Some(handle) = waiting.pop_front()
        {
            if let Some(object) = self.object(handle).filter(|_| met.insert(handle.id)) {
                described.push(self.describe_object(handle.id, object));
                object.all(&mut |attribute| waiting.extend(handles_in(attribute)));
            }
        }
        described
    }

    pub(crate) fn attribute_names(
        &self,
        object: &dyn Object,
    ) -> impl Iterator<Item = &'static str> + use<> {
        let info = self
            .class_number(object.class_name())
            .and_then(|at| self.class_at(at));
        info.into_iter()
            .flat_map(|info| info.attributes)
            .map(|(name, _)| *name)
    }

    fn describe_object(&self, id: u64, object: &dyn Object) -> DescribedObject {
        let class = object.class_name();
        let mut names = self.attribute_names(object);
        let mut attributes = Vec::new();
        object.all(&mut |attribute| {
            let name = names.next().unwrap_or("?");
            attributes.push((name, text_of(attribute)));
        });
        DescribedObject {
            id,
            class,
            attributes,
        }
    }
}

fn text_of(value: &dyn Attribute) -> String {
    fmt::from_fn(|f| value.describe(f)).to_string()
}

fn handles_in(value: &dyn Attribute) -> Vec<Handle> {
    let mut handles = Vec::new();
    trace_value(value, &mut |handle| handles.push(handle));
    handles
}

/// Shortens a long text by leaving out its middle.
pub(crate) fn abridged(mut text: String) -> String {
    if text.len() > ABRIDGED_BYTES_MAX {
        let from = text.floor_char_boundary(ABRIDGED_BYTES_MAX * 2 / 3);
        let to = text.ceil_char_boundary(text.len() - ABRIDGED_BYTES_MAX / 3);
        text.replace_range(from..to, " … ");
        text.shrink_to_fit();
    }
    text
}

/// Returns the beginning of a description, without formatting all of a large value.
pub(crate) fn brief(describe: &dyn Fn(&mut fmt::Formatter<'_>) -> fmt::Result) -> String {
    struct Limited(String);

    impl fmt::Write for Limited {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            let end = text.floor_char_boundary(ABRIDGED_BYTES_MAX - self.0.len());
            self.0.push_str(text.get(..end).unwrap_or_default());
            (end == text.len()).then_some(()).ok_or(fmt::Error)
        }
    }

    let mut text = Limited(String::new());
    if write!(text, "{}", fmt::from_fn(describe)).is_err() {
        text.0.push('…');
    }
    text.0
}

/// Lists the differences between two states. Returns nothing if `before` is empty, because the
/// state of a new server is not a change.
pub(crate) fn changes(before: &[DescribedObject], after: &[DescribedObject]) -> Vec<String> {
    let mut changes = Vec::new();
    for (place, object) in after.iter().enumerate().filter(|_| !before.is_empty()) {
        let DescribedObject { id, class, .. } = object;
        let Some(old) = before.iter().find(|old| old.id == *id) else {
            // In a large state, an old object can move into the part that is described.
            if before.len() < OBJECTS_MAX {
                changes.push(abridged(format!("#{id} = new {class} {object}")));
            }
            continue;
        };
        for ((name, new), (_, old)) in object.attributes.iter().zip(&old.attributes) {
            if new != old {
                let owner = (place > 0).then(|| format!("{class} #{id}->"));
                let (new, old) = differing_parts(new, old);
                let owner = owner.unwrap_or_default();
                changes.push(format!("{owner}{name} = {new} (was {old})"));
            }
        }
    }
    if changes.len() > CHANGES_MAX {
        let more = changes.split_off(CHANGES_MAX - 1).len();
        changes.push(format!("{more} more changes"));
    }
    changes
}

/// Abridges the texts of two long collections to the elements that differ, and one on each side.
fn differing_parts(new: &str, old: &str) -> (String, String) {
    if new.len() + old.len() <= CHANGE_BYTES_MAX {
        return (new.to_owned(), old.to_owned());
    }
    let (new, old): (Vec<&str>, Vec<&str>) = (new.split(", ").collect(), old.split(", ").collect());
    let is_same = |(one, other): &(&&str, &&str)| one == other;
    let front = new.iter().zip(&old).take_while(is_same).count();
    let back = (new.iter().skip(front).rev()).zip(old.iter().skip(front).rev());
    let back = back.take_while(is_same).count().saturating_sub(1);
    let front = front.saturating_sub(1);
    let middle = |parts: &[&str]| {
        let (open, close) = (parts.first().copied(), parts.last().copied());
        let open = open
            .and_then(|part| part.chars().next())
            .filter(|_| front > 0);
        let close = close
            .and_then(|part| part.chars().next_back())
            .filter(|_| back > 0);
        let kept = parts.get(front..parts.len() - back).unwrap_or_default();
        let open = open.map_or(String::new(), |bracket| format!("{bracket}…, "));
        let close = close.map_or(String::new(), |bracket| format!(", …{bracket}"));
        abridged(format!("{open}{}{close}", kept.join(", ")))
    };
    (middle(&new), middle(&old))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_collections_are_abridged_to_the_elements_that_differ() {
        let list = |numbers: &[u32]| format!("{numbers:?}");
        let old: Vec<u32> = (100..120).collect();
        let appended = [old.as_slice(), &[7]].concat();
        let (new, was) = differing_parts(&list(&appended), &list(&old));
        assert_eq!((&*new, &*was), ("[…, 118, 119, 7]", "[…, 118, 119]"));
        let mut changed = old.clone();
        changed[10] = 7;
        let (new, was) = differing_parts(&list(&changed), &list(&old));
        assert_eq!(new, "[…, 109, 7, 111, …]");
        assert_eq!(was, "[…, 109, 110, 111, …]");
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        let text = abridged("€".repeat(200));
        assert!(text.len() < 200 && text.contains("€ … €"), "{text}");
    }
}
