//! Stored definitions that predate migrations of their class.

use super::Step;
use super::origin::text;
use crate::class::Object;
use crate::graph::Encoder;
use crate::migration::with_old;
use cmsl_base::schema::{Declared, Present};

/// The migrations that the objects of a stored definition still need, and the form in which a snapshot
/// stores these objects until then.
#[derive(Debug)]
pub(crate) struct Predating {
    /// Indices among the migrations of the class and its bases.
    pub pending: Vec<usize>,
    /// The stored definition, without dropped attributes and with widened types.
    pub text: String,
    /// For each attribute in `text`, its index among the attributes and old attributes of an object.
    places: Vec<usize>,
}

impl Predating {
    /// `class` includes the old attributes, and has a step for each stored attribute.
    pub(super) fn new(
        pending: Vec<usize>,
        class: &Present<'_>,
        (stored, applied): (&[Declared<'_>], &[(&str, &str)]),
        steps: &[Step],
    ) -> Self {
        let kept = stored.iter().zip(steps).filter_map(|(was, step)| {
            let place = step.place()?;
            let is = class.attributes.get(place)?.is;
            Some((place, Declared { is, ..*was }))
        });
        let (places, kept): (Vec<usize>, Vec<Declared<'_>>) = kept.unzip();
        let name = class.line.last().copied().unwrap_or_default();
        Self {
            pending,
            text: text(name, kept.into_iter(), applied),
            places,
        }
    }

    /// Encodes the attributes of an object as `text` lists them.
    pub fn encode(&self, object: &dyn Object, out: &mut Encoder) {
        let all = with_old(object);
        let kept = self.places.iter().filter_map(|place| all.get(*place));
        kept.for_each(|attribute| attribute.encode(out));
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
