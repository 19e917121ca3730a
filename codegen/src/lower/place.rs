//! Lowers *places*: the targets of assignments and of mutating methods. A place is a root variable
//! or attribute, followed by *steps* that each select a part, as in `tracks[i]`.

use cmsl_parser::Diagnostic;

use super::Lower;
use crate::checker::{Receiver, Write};
use crate::codes::types;
use crate::ir::{Expr, ExprKind, Literal, LocalId, Place, PlaceRoot, PlaceStep, StepKind, Type};

impl Lower<'_, '_> {
    /// Converts an expression to a place and records the write. Reports an error if the expression
    /// is not assignable.
    pub fn place(&mut self, expr: Expr) -> Option<Place> {
        if expr.ty == Type::Poison {
            return None;
        }
        let span = expr.span;
        let mut steps = Vec::new();
        let root = self.unwind(expr, &mut steps)?;
        steps.reverse();
        let (root, root_ty) = root;
        let ty = steps.last().map_or(root_ty, |step: &PlaceStep| step.ty);
        self.note_write(&root, span);
        Some(Place {
            root,
            steps,
            root_ty,
            ty,
            span,
        })
    }

    /// Walks from an expression down to its root variable, collecting the steps in reverse order.
    fn unwind(&mut self, expr: Expr, steps: &mut Vec<PlaceStep>) -> Option<(PlaceRoot, Type)> {
        let (ty, span) = (expr.ty, expr.span);
        let (inner, kind) = match expr.kind {
            ExprKind::Local(id) => {
                if self.constants.contains(&id) {
                    self.constant_local(id, span);
                    return None;
                }
                return Some((PlaceRoot::Local(id), ty));
            }
            ExprKind::Global(id) => {
                let global = self.checker.program.global(id);
                if global.is_const {
                    let message = format!("cannot modify constant `{}`", global.name);
                    let declared = global.span;
                    self.report(
                        Diagnostic::new(types::NOT_ASSIGNABLE, span, message)
                            .label(declared, "declared `const` here"),
                    );
                    return None;
                }
                return Some((PlaceRoot::Global(id), ty));
            }
            ExprKind::Field(object, field) => return Some((PlaceRoot::Field(object, field), ty)),
            ExprKind::ErrorCode(error) => (error, StepKind::ErrorCode),
            ExprKind::ErrorMessage(error) => (error, StepKind::ErrorMessage),
            ExprKind::Element(tuple, index) => (tuple, StepKind::Element(index)),
            ExprKind::MapGet(map, key) => (map, StepKind::Key(*key)),
            ExprKind::Index(object, index) => match object.ty {
                Type::List(_) | Type::Array(_) => (object, StepKind::Index(*index)),
                Type::Class(_) => {
                    let message = "cannot assign to an element of a group of objects";
                    self.report(
                        Diagnostic::new(types::GROUP_ELEMENT, span, message)
                            .help("declare an array variable, `C x[n];`, or use a `list<C>`"),
                    );
                    return None;
                }
                ty => {
                    let (message, help) = match ty {
                        Type::Bytes => (
                            "cannot modify the octets of a `bytes` value",
                            "build a new value with `+` or `slice` instead",
                        ),
                        _ => (
                            "cannot modify the characters of a string",
                            "build a new string with `+` or `substring` instead",
                        ),
                    };
                    self.report(Diagnostic::new(types::NOT_ASSIGNABLE, span, message).help(help));
                    return None;
                }
            },
            ExprKind::Builtin(crate::ir::Builtin::KeyOf, _) => {
                self.report(
                    Diagnostic::new(types::NOT_ASSIGNABLE, span, "cannot assign to a key")
                        .help("call a method of the key, which exists from its first change; `delete` resets it"),
                );
                return None;
            }
            _ => {
                let message = "cannot modify this expression, because it is not a variable";
                self.report(
                    Diagnostic::new(types::NOT_ASSIGNABLE, span, message)
                        .help("store it in a variable first"),
                );
                return None;
            }
        };
        steps.push(PlaceStep { kind, ty });
        self.unwind(*inner, steps)
    }

    fn constant_local(&mut self, id: LocalId, span: cmsl_parser::Span) {
        let Some(local) = self.locals.get(id.index()) else {
            return;
        };
        let message = format!("cannot modify constant `{}`", local.name);
        let declared = local.span;
        self.report(
            Diagnostic::new(types::NOT_ASSIGNABLE, span, message)
                .label(declared, "declared `const` here"),
        );
    }

    fn note_write(&mut self, root: &PlaceRoot, span: cmsl_parser::Span) {
        match root {
            PlaceRoot::Local(id) => {
                self.changed_locals.push(*id);
                if let Some(local) = self.locals.get_mut(id.index()) {
                    local.is_mutable = true;
                    local.is_used = true;
                }
            }
            PlaceRoot::Global(_) => self.facts.writes.push(Write {
                receiver: Receiver::Nobody,
                span,
            }),
            PlaceRoot::Field(object, field) => {
                let receiver = match self.checker.program.field(*field).inverse {
                    Some(_) => Receiver::Other,
                    None => receiver(object),
                };
                self.facts.writes.push(Write { receiver, span });
                self.facts.fields.push(crate::checker::FieldUse {
                    field: *field,
                    is_own: matches!(object.kind, ExprKind::This),
                    is_write: true,
                    span,
                });
            }
        }
    }

    /// Records an assignment to a local. A local is *fresh* if it has only ever held `null` or the
    /// result of `new`. Writes through a fresh local cannot change objects that existed before the
    /// body ran.
    pub fn note_assigned(&mut self, local: LocalId, value: Option<&Expr>) {
        if let Some(value) = value {
            self.locality.assign(local, value);
        }
        let is_new = match value.map(|value| &value.kind) {
            None => true,
            Some(ExprKind::New { .. }) => true,
            Some(ExprKind::Literal(Literal::Null)) => true,
            Some(_) => false,
        };
        if !is_new && let Some(fresh) = self.fresh.get_mut(local.index()) {
            *fresh = false;
        }
    }
}

/// Classifies the object that a write or call applies to.
pub(super) fn receiver(object: &Expr) -> Receiver {
    match &object.kind {
        ExprKind::This => Receiver::This,
        ExprKind::Local(id) => Receiver::Local(*id),
        ExprKind::New { .. } => Receiver::Fresh,
        ExprKind::Convert(_, inner) => receiver(inner),
        ExprKind::Index(group, _) if matches!(group.ty, Type::Class(_)) => receiver(group),
        _ => Receiver::Other,
    }
}
