//! The members under which a dump lists the attributes of a class, and the types of a call's arguments.

use crate::definition::{Classes, Definition, Source, stored};
use cmsl_base::schema::{Signature, Type};

/// A class, as one of its definitions describes it.
pub(super) struct Layout {
    /// The name in this program, if it has the class.
    pub class: String,
    /// An attribute that another one hides is named `class::attribute`.
    pub attributes: Vec<(String, Type)>,
}

fn parsed(ty: &str) -> Result<Type, String> {
    Type::parse(ty).ok_or_else(|| format!("the type `{ty}` is unknown"))
}

impl Layout {
    pub fn of(definition: &str, classes: &Classes) -> Result<Self, String> {
        let mut lines = definition.split('\n');
        let class = lines.next().unwrap_or_default();
        let declared = stored(class, lines);
        let mut attributes = Vec::new();
        for (place, it) in declared.iter().enumerate() {
            let is_hidden = declared[place + 1..].iter().any(|own| own.name == it.name);
            let member = match is_hidden {
                true => format!("{}::{}", it.class, it.name),
                false => it.name.to_owned(),
            };
            attributes.push((member, parsed(it.is)?));
        }
        let present = classes.number(class).and_then(|number| classes.at(number));
        let mut class = present.map_or(class, |it| it.name).to_owned();
        // No load may take such an object as current. It is a stored argument, or its migration has failed.
        let stored = Definition::new(definition, classes, Source::Message);
        if !stored.pending().is_empty() {
            class.push_str(" (before a migration)");
        }
        Ok(Self { class, attributes })
    }
}

/// Returns the parameter types of a method or a constructor. An enumeration appears as a class, unless
/// `enumerations` has the type with its values.
pub(super) fn parameter_types(
    signature: &str,
    enumerations: &[(&str, &str)],
) -> Result<Vec<Type>, String> {
    // A constructor has no result.
    let with_result = format!("void {signature}");
    let parts = Signature::parse(&with_result);
    let parts = parts.ok_or_else(|| format!("`{signature}` is not a signature"))?;
    let with_values = |ty| {
        enumerations
            .iter()
            .find(|it| it.0 == ty)
            .map_or(ty, |it| it.1)
    };
    parts
        .parameters
        .into_iter()
        .map(with_values)
        .map(parsed)
        .collect()
}

/// Whether a map with such keys is a JSON object. Several NaNs, or hosts of one name, can be different keys.
pub(super) fn has_text_keys(key: &Type, classes: &Classes) -> bool {
    match key {
        Type::Plain(name) => !["float", "double", "host", "error", "::blob"].contains(&&**name),
        Type::Enumeration(_) => true,
        Type::Reference(name) => classes.number(name).is_none(),
        Type::Keyed(_)
        | Type::Collection(..)
        | Type::Optional(_)
        | Type::Tuple(_)
        | Type::Nothing => false,
    }
}
