//! Lowers the initialiser list of a constructor, and the implicit constructors of a record.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, typed};
use crate::checker::Symbol;
use crate::codes::{classes, names};
use crate::ir::{ClassId, Expr, ExprKind, LocalId, Stmt, Type};
use crate::resolve::Found;

impl<'a> Lower<'_, 'a> {
    /// Splits an initialiser list into the call of the base class constructor, if it starts with
    /// one, and the values of attributes.
    pub fn split_initialisers(
        &mut self,
        class: ClassId,
        all: &'a [ast::Initialiser],
    ) -> (Option<&'a ast::Initialiser>, &'a [ast::Initialiser]) {
        let Some((first, rest)) = all.split_first() else {
            return (None, all);
        };
        let attribute = first
            .name
            .single()
            .and_then(|name| self.checker.find_field(class, name.as_str()));
        let base = self.checker.program.class(class).base;
        let names_attribute = match self.checker.find_path(&first.name, self.scope) {
            Found::Symbol(Symbol::Class(named)) => attribute.is_some() && base != Some(named),
            Found::Symbol(Symbol::Typedef(_)) => attribute.is_some() && base.is_none(),
            Found::Symbol(_) | Found::Reported => attribute.is_some(),
            Found::Nothing => attribute.is_some() || base.is_none(),
        };
        if names_attribute {
            (None, all)
        } else {
            (Some(first), rest)
        }
    }

    /// Lowers `x (value)` to `this->x = value;`.
    pub fn initialise(
        &mut self,
        class: ClassId,
        initialiser: &'a ast::Initialiser,
    ) -> Option<Stmt> {
        let (name, span) = (&initialiser.name.name, initialiser.span);
        let field = self.checker.find_field(class, name.as_str());
        let Some(field) = field.filter(|_| initialiser.name.qualifiers.is_empty()) else {
            let (owner, members) = (
                self.checker.class_name(class).to_owned(),
                self.checker.member_names(class),
            );
            let unknown = names::unknown_member(&owner, name.as_str(), name.span, members);
            let base = self.checker.program.class(class).base;
            self.report(
                match base.is_some_and(|base| self.checker.class_name(base) == name.as_str()) {
                    true => unknown.help("call the base class constructor first in the list"),
                    false => unknown,
                },
            );
            return None;
        };
        let [value] = initialiser.arguments.as_slice() else {
            let message = format!("the attribute `{name}` needs exactly one value");
            let error = Diagnostic::new(classes::BAD_MEMBER, span, message);
            self.report(error.help(format!("write `{name} (value)`")));
            return None;
        };
        let this = self.this(name.span);
        let target = self.field_of(this, field, name);
        let value = self.expect(value, target.ty, &format!("the value of `{name}`"));
        self.assignment(target, value, span)
    }

    /// Returns the statements that copy each parameter to the attribute at the same position.
    pub fn initialise_record(&mut self, class: ClassId, span: Span) -> Vec<Stmt> {
        let fields = self.checker.record_fields(class);
        let types: Vec<Type> = self.locals.iter().map(|local| local.ty).collect();
        let assign = |(position, (field, ty))| {
            let this = typed(ExprKind::This, Type::Class(class), span);
            let owner = Type::Class(self.checker.program.field(field).class);
            let this = Box::new(self.convert(this, owner, ""));
            let value = typed(ExprKind::Local(LocalId::at(position)), ty, span);
            self.assignment(typed(ExprKind::Field(this, field), ty, span), value, span)
        };
        fields
            .into_iter()
            .zip(types)
            .enumerate()
            .filter_map(assign)
            .collect()
    }

    fn assignment(&mut self, target: Expr, value: Expr, span: Span) -> Option<Stmt> {
        let place = self.place(target)?;
        Some(Stmt::new(self.store(place, value), span))
    }
}
