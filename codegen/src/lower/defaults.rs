//! Lowers the default values of parameters. A call that omits an argument gets a copy of the value.

use cmsl_parser::{Diagnostic, ast};

use crate::checker::{Checker, Source};
use crate::codes::types;
use crate::ir::{CallTarget, Effects, Expr, ExprKind, Type};

impl<'a> Checker<'a> {
    pub(super) fn lower_defaults(&mut self, target: CallTarget, source: &Source<'a>) {
        let has_defaults =
            |it: &&ast::Function| it.parameters.iter().any(|it| it.default.is_some());
        let declared = source
            .declaration
            .filter(has_defaults)
            .map(|it| (it, source.scope));
        let defined = source
            .definition
            .filter(has_defaults)
            .map(|it| (it, source.body_scope));
        let Some((function, scope)) = declared.or(defined) else {
            return;
        };
        if let (Some(_), Some((second, _))) = (declared, defined) {
            let error = Diagnostic::new(
                types::BAD_DEFAULT,
                second.head,
                "default values are given twice",
            );
            let error = error.label(function.head, "first given here");
            self.report(error.help("remove them from the definition"));
        }
        let locals = self.program.body_of(target).locals.iter();
        let types: Vec<Type> = locals.map(|local| local.ty).collect();
        let mut defaults: Vec<Expr> = Vec::new();
        for (parameter, ty) in function.parameters.iter().zip(types) {
            let Some(default) = &parameter.default else {
                if !defaults.is_empty() {
                    let message = "this parameter has no default value, but an earlier one has";
                    let error = Diagnostic::new(types::BAD_DEFAULT, parameter.span, message);
                    self.report(error.help("give it one, or move it before those that have one"));
                    defaults.push(super::poison(parameter.span));
                }
                continue;
            };
            let (value, _, facts) = self.lower_initialiser(default, ty, scope, "the default value");
            let is_pure = facts.effects == Effects::default()
                && facts.globals.is_empty()
                && facts.calls.is_empty();
            if !is_pure {
                let error = Diagnostic::new(
                    types::BAD_DEFAULT,
                    value.span,
                    "a default value must be constant",
                );
                self.report(
                    error.help("use literals, constants and operators, or write an overload"),
                );
            }
            defaults.push(value);
        }
        let mut folded = defaults.clone();
        match target {
            CallTarget::Method(id) => {
                folded.iter_mut().for_each(|value| self.fold_default(value));
                self.program.methods[id.index()].defaults = folded;
            }
            CallTarget::Function(id) => {
                folded.iter_mut().for_each(|value| self.fold_default(value));
                self.program.functions[id.index()].defaults = folded;
            }
            CallTarget::Constructor(_) => {}
        }
        self.defaults.insert(target, defaults);
    }

    pub(super) fn fold_default(&mut self, value: &mut Expr) {
        match (self.evaluate(value), &mut value.kind) {
            (Ok(Some(literal)), kind) => *kind = ExprKind::Literal(literal),
            (_, ExprKind::Collection(_, parts) | ExprKind::Builtin(_, parts)) => {
                parts.iter_mut().for_each(|part| self.fold_default(part));
            }
            (_, ExprKind::Convert(_, part) | ExprKind::Unary(_, part)) => self.fold_default(part),
            _ => {}
        }
    }

    /// Returns the default values of the last parameters. An override without any inherits them.
    pub(super) fn defaults_of(&self, target: CallTarget) -> &[Expr] {
        let mut declarations = std::iter::successors(Some(target), |target| match target {
            CallTarget::Method(id) => self.program.method(*id).overrides.map(CallTarget::Method),
            CallTarget::Function(_) | CallTarget::Constructor(_) => None,
        });
        declarations
            .find_map(|it| self.defaults.get(&it))
            .map_or(&[], Vec::as_slice)
    }
}
