//! Overload resolution by the number and types of the arguments. An exact match is preferred to a
//! widening conversion, and a tie is an error.

use cmsl_parser::{Diagnostic, Span};

use super::Lower;
use super::convert::Fit;
use crate::codes::types;
use crate::ir::{CallTarget, Expr, Type};

impl Lower<'_, '_> {
    /// Selects an overload and converts the arguments to its parameter types. A sole candidate is
    /// always selected, so that mismatches are reported for the individual arguments.
    pub fn choose(
        &mut self,
        name: &str,
        candidates: &[CallTarget],
        mut arguments: Vec<Expr>,
        span: Span,
    ) -> Option<(CallTarget, Vec<Expr>)> {
        let target = match candidates {
            [] => return None,
            [only] => *only,
            several => self.best(name, several, &arguments, span)?,
        };
        let parameters = self.parameter_types(target);
        let omitted = self.omitted(target, arguments.len()).unwrap_or_default();
        arguments.extend(omitted.iter().map(|value| Expr {
            span,
            ..value.clone()
        }));
        if parameters.len() != arguments.len() {
            let declared = self.declared_at(target);
            let callee = format!("`{name}`");
            let (expected, found) = (parameters.len(), arguments.len());
            let error = types::argument_count(span, &callee, expected, found, Some(declared));
            self.report(match found < expected && self.takes_initialised(target) {
                true => error.help(
                    "pass the others too; only the last attributes of a record can be omitted, if they \
                     have initial values",
                ),
                false => error,
            });
            return None;
        }
        let arguments = arguments
            .into_iter()
            .zip(parameters)
            .enumerate()
            .map(|(position, (argument, ty))| {
                let note = format!("argument {} of `{name}`", position + 1);
                self.convert(argument, ty, &note)
            })
            .collect();
        Some((target, arguments))
    }

    /// Whether `target` is a constructor with a parameter for an attribute that has an initial value.
    fn takes_initialised(&self, target: CallTarget) -> bool {
        let (CallTarget::Constructor(id), program) = (target, &self.checker.program) else {
            return false;
        };
        let class = program.class(program.constructor(id).class);
        let has_initial = class
            .fields
            .iter()
            .any(|it| program.field(*it).init.is_some());
        has_initial && program.constructor(id).is_implied
    }

    fn best(
        &mut self,
        name: &str,
        candidates: &[CallTarget],
        arguments: &[Expr],
        span: Span,
    ) -> Option<CallTarget> {
        let mut fitting: Vec<(CallTarget, Vec<Fit>)> = Vec::new();
        for &target in candidates {
            let parameters = self.parameter_types(target);
            let Some(omitted) = self.omitted(target, arguments.len()).map(<[Expr]>::len) else {
                continue;
            };
            let fits: Option<Vec<Fit>> = arguments
                .iter()
                .zip(&parameters)
                .map(|(argument, &ty)| self.fit(argument, ty))
                .collect();
            if let Some(mut fits) = fits {
                // An overload that needs no default value is preferred.
                fits.push(if omitted == 0 {
                    Fit::Exact
                } else {
                    Fit::Widening
                });
                fitting.push((target, fits));
            }
        }
        let is_last_resort = |fits: &[Fit]| fits.contains(&Fit::DecimalArithmetic);
        if !fitting.iter().all(|(_, fits)| is_last_resort(fits)) {
            fitting.retain(|(_, fits)| !is_last_resort(fits));
        }
        let poisoned = arguments.iter().any(|argument| argument.ty == Type::Poison);
        let best = fitting.iter().find(|(_, fits)| {
            fitting
                .iter()
                .all(|(_, other)| fits.iter().zip(other).all(|(a, b)| a <= b))
        });
        match best {
            // The call is ambiguous if another candidate matches every argument equally well.
            Some((target, fits)) => {
                let twins = fitting.iter().filter(|(_, other)| other == fits).count();
                if twins == 1 {
                    return Some(*target);
                }
            }
            None if fitting.is_empty() => {
                if !poisoned {
                    self.no_overload(name, candidates, arguments, span);
                }
                return None;
            }
            None => {}
        }
        if !poisoned {
            let message = format!("the call to `{name}` is ambiguous");
            let mut diagnostic = Diagnostic::new(types::OVERLOAD_TIE, span, message)
                .help("cast an argument to select one overload");
            for (target, _) in &fitting {
                diagnostic = diagnostic.label(self.declared_at(*target), "matching overload");
            }
            self.report(diagnostic);
        }
        None
    }

    fn no_overload(
        &mut self,
        name: &str,
        candidates: &[CallTarget],
        arguments: &[Expr],
        span: Span,
    ) {
        let list = |lower: &Self, types: &mut dyn Iterator<Item = Type>| {
            types
                .map(|ty| lower.show(ty))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let types: Vec<Type> = arguments
            .iter()
            .map(|it| self.own_type(it).unwrap_or(it.ty))
            .collect();
        let found = list(self, &mut types.into_iter());
        let message = format!("no overload of `{name}` takes ({found})");
        let mut diagnostic = Diagnostic::new(types::NO_OVERLOAD, span, message);
        for &target in candidates {
            let declared = self.declared_at(target);
            let parameters = list(self, &mut self.parameter_types(target).into_iter());
            if declared != Span::default() {
                diagnostic = diagnostic.label(declared, format!("takes ({parameters})"));
            }
        }
        self.report(diagnostic);
    }

    /// Returns the default values that complete `count` arguments, or `None` if that number is wrong.
    fn omitted(&self, target: CallTarget, count: usize) -> Option<&[Expr]> {
        let missing = self
            .checker
            .program
            .body_of(target)
            .parameters
            .checked_sub(count)?;
        let defaults = self.checker.defaults_of(target);
        defaults.get(defaults.len().checked_sub(missing)?..)
    }

    pub(super) fn parameter_types(&self, target: CallTarget) -> Vec<Type> {
        let body = self.checker.program.body_of(target);
        body.locals
            .iter()
            .take(body.parameters)
            .map(|local| local.ty)
            .collect()
    }

    fn declared_at(&self, target: CallTarget) -> Span {
        let program = &self.checker.program;
        match target {
            CallTarget::Function(id) => program.function(id).span,
            CallTarget::Method(id) => program.method(id).span,
            CallTarget::Constructor(id) => program.constructor(id).span,
        }
    }
}
