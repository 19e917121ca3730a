//! The form in which the previous program has stored the objects of a class, for a snapshot that it must read.

use super::Step;
use super::narrowing::narrowed;
use super::origin::text;
use crate::class::Object;
use crate::graph::Encoder;
use crate::migration::with_old;
use cmsl_base::schema::{Declared, Present, Type};

/// A stored definition, without its dropped attributes.
#[derive(Debug)]
pub(crate) struct Form {
    name: String,
    /// The class, the name and the type of each attribute.
    attributes: Vec<[String; 3]>,
    applied: Vec<(String, String)>,
    /// For each of `attributes`, its index among the attributes and old attributes of an object, and its stored
    /// and current type if they differ.
    places: Vec<(usize, Option<(Type, Type)>)>,
}

impl Form {
    /// `class` includes the old attributes, and has a step for each stored attribute.
    pub(super) fn new(class: &Present<'_>, stored: &super::Stored<'_>, steps: &[Step]) -> Self {
        let kept = stored
            .attributes
            .iter()
            .zip(steps)
            .filter_map(|(was, step)| {
                let place = step.place()?;
                let types = match step {
                    Step::Converted(_, types) => Some(types.clone()),
                    Step::Taken(_) | Step::Dropped(_) => None,
                };
                Some((
                    (place, types),
                    [was.class, was.name, was.is].map(str::to_owned),
                ))
            });
        let (places, attributes) = kept.unzip();
        let applied = stored.applied.iter();
        Self {
            name: class.line.last().copied().unwrap_or_default().to_owned(),
            attributes,
            applied: applied.map(|it| (it.0.into(), it.1.into())).collect(),
            places,
        }
    }

    /// Returns the definition of objects in this form, whose last attributes are `dropped`.
    pub fn text<'a>(&'a self, dropped: impl Iterator<Item = Declared<'a>>) -> String {
        let kept = self.attributes.iter();
        let kept = kept.map(|[class, name, is]| Declared { class, name, is });
        let applied = Vec::from_iter(self.applied.iter().map(|it| (&*it.0, &*it.1)));
        text(&self.name, kept.chain(dropped), &applied)
    }

    /// Encodes the attributes of an object, except the dropped ones.
    pub fn encode(&self, object: &dyn Object, out: &mut Encoder) {
        let all = with_old(object);
        for (place, types) in &self.places {
            let start = out.out().len();
            all[*place].encode(out);
            // A full encoder has left out the rest of the value, and its output is discarded.
            if let Some((was, is)) = types.as_ref().filter(|_| !out.is_full()) {
                let stored = narrowed(is, was, &out.out().as_slice()[start..]);
                out.out().truncate(start);
                out.out().raw(
                    &stored.expect("a value that no method has changed should fit its stored type"),
                );
            }
        }
    }
}

/// Returns a warning for each parameter of the first pending migration that gets no stored value. A later
/// migration may get its values from an earlier one.
pub(super) fn unfed(class: &Present<'_>, first: &str, steps: &[Step]) -> Vec<String> {
    let all = (0..).zip(&class.attributes);
    let unfed = all.filter(|(place, _)| steps.iter().all(|step| step.place() != Some(*place)));
    let warnings = unfed.filter_map(|(_, it)| {
        let (migration, name) = cmsl_base::schema::migration::old_attribute(it.name)?;
        (migration == first).then(|| {
            format!(
                "the migration `{migration}` gets 0, empty or null for `{name}`, because class `{}` was \
                 stored without it",
                it.class
            )
        })
    });
    warnings.collect()
}
