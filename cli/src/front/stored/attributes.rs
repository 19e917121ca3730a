//! Compares the attributes of a class in the edited program with those in the deployed version:
//! their names, types, initial values and inverse relations.
//!
//! A change can affect stored objects, and also "running programs": clients that were built from
//! the deployed version and still exchange objects with the servers.

use super::deployed::{Compared, Deployed};
use cmsl_codegen::check::stored::{
    ATTRIBUTE_CHANGED, ATTRIBUTE_GONE, INITIAL_VALUE_UNUSED, INVERSE_NEW, MESSAGE_CHANGED,
    VALUE_GONE,
};
use cmsl_codegen::ir::{ClassId, Field, FieldId};
use cmsl_parser::Diagnostic;
use cmsl_runtime::schema::{Attribute, Misfit, Step, Type};

impl Compared<'_> {
    /// Returns the diagnostics for the attributes of the deployed class `old`, which corresponds to
    /// class `id` of the edited program.
    pub(super) fn attributes(&self, old: &Deployed<'_>, id: ClassId) -> Vec<Diagnostic> {
        let Ok(pending) = &old.pending else {
            return Vec::new();
        };
        let (fields, is_migrated) = (self.fields_with_old(id), !pending.is_empty());
        let (mut found, mut new) = (Vec::new(), Vec::new());
        for (place, field) in self.fields_of(id).into_iter().enumerate() {
            match old.attribute_at(place) {
                Some(before) => found.extend(self.new_inverse(old, before, field)),
                None => {
                    found.extend(self.initial_value(old, field).filter(|_| !is_migrated));
                    new.push(self.program.field(field));
                }
            }
        }
        for (before, step) in old.class.attributes.iter().zip(&old.steps) {
            let place = match step {
                Ok(step) => step.place(),
                Err(Misfit::Changed { place, .. }) => Some(*place),
                Err(Misfit::Gone { .. } | Misfit::Unknown { .. }) => None,
            };
            let field = place.and_then(|place| Some(self.program.field(*fields.get(place)?)));
            let owner = self.present.get(&before.class).copied();
            let owner = owner
                .filter(|owner| self.program.ancestry(id).any(|base| base == *owner))
                .unwrap_or(id);
            let change = Change {
                before,
                step,
                field,
                owner: field.map_or(owner, |field| field.class),
                new: &new,
            };
            let refused = self.stored(&change).filter(|_| old.class.is_stored);
            found.extend(refused.or_else(|| self.exchanged(old, &change).filter(|_| !is_migrated)));
        }
        found
    }

    /// Returns an error if hosts would reject the stored values of the attribute.
    fn stored(&self, change: &Change<'_>) -> Option<Diagnostic> {
        Some(match (change.step, change.field) {
            (Ok(Step::Converted(_, (was, is))), Some(field)) => {
                let value = *was.lost(is).first()?;
                let what = format!(
                    "class `{}` may have stored the value `{value}` in `{}`, but its enumeration \
                     no longer has that value",
                    self.program.class_name(field.class),
                    field.name
                );
                let said = Diagnostic::new(VALUE_GONE, field.span, what);
                said.help(format!("declare `{value}` again"))
            }
            (Ok(_), _) => return None,
            (Err(misfit), Some(field)) => {
                Diagnostic::new(ATTRIBUTE_CHANGED, field.span, misfit.what()).help(misfit.advice())
            }
            (Err(misfit), None) => {
                let span = self.program.class(change.owner).span;
                let help = self.advice_to_rename(change);
                let said = Diagnostic::new(ATTRIBUTE_GONE, span, misfit.what());
                said.help(help.unwrap_or_else(|| misfit.advice()))
            }
        })
    }

    /// Returns a warning if the change affects an attribute that running programs send or receive.
    fn exchanged(&self, old: &Deployed<'_>, change: &Change<'_>) -> Option<Diagnostic> {
        let Attribute { name, ty, .. } = change.before;
        let class = self.program.class_name(change.owner);
        let attribute = format!("`{name}` of class `{class}`");
        let mut help = "leave the attribute unchanged while such programs are running".to_owned();
        let what = match (change.step, change.field) {
            (_, field) if old.is_result && field.is_none_or(|field| field.name != *name) => {
                format!("running programs expect {attribute}, and will receive 0, empty or `null`")
            }
            (Err(Misfit::Changed { is, .. }), _) if old.is_argument || old.is_result => {
                format!("running programs expect {attribute} to be `{ty}`, but it is now `{is}`")
            }
            (Ok(Step::Converted(_, (was, is))), _) if old.is_argument => {
                let value = *was.lost(is).first()?;
                format!("running programs may send the removed value `{value}` in {attribute}")
            }
            (Err(Misfit::Gone { .. }), _) if old.is_argument && !change.new.is_empty() => {
                let advice = self.advice_to_rename(change);
                help = advice.unwrap_or_else(|| format!("write `was {name}` or `drop {name};`"));
                format!("running programs send {attribute}, which will be ignored")
            }
            _ => return None,
        };
        let owner = self.program.class(change.owner);
        let span = change.field.map_or(owner.span, |field| field.span);
        Some(Diagnostic::new(MESSAGE_CHANGED, span, what).help(help))
    }

    /// Suggests that a removed attribute was renamed and needs a `was` clause, if exactly one new
    /// attribute can hold its values.
    fn advice_to_rename(&self, change: &Change<'_>) -> Option<String> {
        let Err(Misfit::Gone { name, was, .. }) = change.step else {
            return None;
        };
        let was = Type::parse(was)?;
        let mut fitting = change.new.iter().filter(|field| {
            let is = Type::parse(&self.program.stored_type(field.ty, field.length));
            is.is_some_and(|is| was.becomes(&is))
        });
        let (Some(field), None) = (fitting.next(), fitting.next()) else {
            return None;
        };
        let (mut ty, mut length) = (self.program.show(field.ty), String::new());
        if let Some(count) = field.length {
            ty.truncate(ty.len().saturating_sub("[]".len()));
            length = format!("[{count}]");
        }
        let is = &field.name;
        Some(format!(
            "write `attribute {ty} {is}{length} was {name};` if it was renamed to `{is}`, or `drop \
             {name};` in the class to discard its values"
        ))
    }

    /// Returns a warning if a new attribute has an initial value that existing objects will not
    /// get.
    fn initial_value(&self, old: &Deployed<'_>, id: FieldId) -> Option<Diagnostic> {
        if !old.has_objects() || !self.program.has_initial_value(id) {
            return None;
        }
        let field = self.program.field(id);
        let what = format!(
            "existing objects of class `{}` do not get the initial value of the new attribute `{}`",
            self.program.class_name(field.class),
            field.name
        );
        let help = "it is 0, empty or `null` in those objects; set it in a `migration`";
        Some(Diagnostic::new(INITIAL_VALUE_UNUSED, field.span, what).help(help))
    }

    /// Returns a diagnostic if an existing relation has been given a new or different inverse. The
    /// relation and its inverse produce identical diagnostics, which are later merged into one.
    fn new_inverse(
        &self,
        old: &Deployed<'_>,
        before: &Attribute,
        id: FieldId,
    ) -> Option<Diagnostic> {
        let inverse = self.program.field(id).inverse?;
        let former = before.inverse.as_ref();
        let former = former.and_then(|name| self.fields.get(name));
        if !self.schema.is_complete || !old.has_objects() || former == Some(&inverse) {
            return None;
        }
        let sides = [id.min(inverse), id.max(inverse)].map(|id| self.program.field(id));
        let [one, other] =
            sides.map(|side| format!("{}::{}", self.program.class_name(side.class), side.name));
        let (code, objects) = match old.class.is_stored {
            true => (INVERSE_NEW, "stored objects"),
            false => (MESSAGE_CHANGED, "the objects that running programs send"),
        };
        let what = format!("`{one}` and `{other}` are now inverses, and may disagree in {objects}");
        let help = "declare two new relations as inverses, and fill them in a method";
        let [first, _] = sides;
        Some(Diagnostic::new(code, first.span, what).help(help))
    }
}

/// A deployed attribute and its counterpart in the edited program.
struct Change<'a> {
    before: &'a Attribute,
    step: &'a Result<Step, Misfit>,
    /// The attribute of the edited program that receives the stored values, if any.
    field: Option<&'a Field>,
    /// The class of the edited program that declares the attribute, or that declared it before its
    /// removal.
    owner: ClassId,
    /// The attributes that were added to the class.
    new: &'a [&'a Field],
}
