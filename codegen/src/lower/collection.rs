//! Lowers the literals of collections.
//!
//! A literal takes its type from its context, so it starts out *indefinite*: it has `Type::Null`, and
//! its elements are not converted yet. `convert` gives it the expected type, and `definite` gives it
//! the type of its elements. Only `flexible` returns an indefinite expression.

use cmsl_parser::{Diagnostic, Span, ast};

use super::contents::is_composite;
use super::convert::{Fit, common_numeric_type};
use super::{Lower, poison, typed};
use crate::codes::types;
use crate::ir::{Expr, ExprKind, Shape, Type};

/// Returns the shape and the elements of an indefinite literal.
pub(super) fn indefinite(expr: &Expr) -> Option<(Shape, &[Expr])> {
    match &expr.kind {
        ExprKind::Collection(shape, elements) if expr.ty == Type::Null => Some((*shape, elements)),
        _ => None,
    }
}

impl<'a> Lower<'_, 'a> {
    /// Like `value`, but leaves a literal indefinite. The caller must convert the result.
    pub fn flexible(&mut self, expr: &'a ast::Expr) -> Expr {
        let (shape, elements): (_, Vec<&ast::Expr>) = match &expr.kind {
            ast::ExprKind::Collection(ast::Collection::List(all)) => {
                (Shape::List, all.iter().collect())
            }
            ast::ExprKind::Collection(ast::Collection::Set(all)) => {
                (Shape::Set, all.iter().collect())
            }
            ast::ExprKind::Collection(ast::Collection::Tuple(all)) => {
                (Shape::Tuple, all.iter().collect())
            }
            ast::ExprKind::Collection(ast::Collection::Map(all)) => (
                Shape::Map,
                all.iter().flat_map(|(key, value)| [key, value]).collect(),
            ),
            _ => return self.value(expr),
        };
        let elements = elements.into_iter().map(|it| self.flexible(it)).collect();
        typed(ExprKind::Collection(shape, elements), Type::Null, expr.span)
    }

    /// Gives an indefinite literal the type that its elements suggest.
    pub fn definite(&mut self, expr: Expr) -> Expr {
        if indefinite(&expr).is_none() {
            return expr;
        }
        if let Some(ty) = self.own_type(&expr) {
            return self.convert(expr, ty, "");
        }
        if let Some((Shape::Tuple, elements)) = indefinite(&expr) {
            self.report_untyped_tuple(elements, expr.span);
            return poison(expr.span);
        }
        self.report(
            Diagnostic::new(
                types::UNKNOWN_ELEMENTS,
                expr.span,
                "the type of this collection is not known",
            )
            .help("assign it to a variable first, as in `list<int> numbers = [];`"),
        );
        poison(expr.span)
    }

    /// Returns the type of an expression regardless of its context, if it has one.
    pub fn own_type(&mut self, expr: &Expr) -> Option<Type> {
        let Some((shape, elements)) = indefinite(expr) else {
            return Some(expr.ty).filter(|ty| *ty != Type::Null);
        };
        let step = match shape {
            Shape::Tuple => return self.own_tuple_type(elements),
            Shape::Map => 2,
            Shape::List | Shape::Set => 1,
        };
        let first = self.common_type(elements.iter().step_by(step))?;
        match shape {
            Shape::List => Some(self.checker.wrap(first, Type::List)),
            _ if !self.checker.is_key(first) => None,
            Shape::Set => Some(self.checker.wrap(first, Type::Set)),
            _ if first == Type::Poison => Some(first),
            _ => {
                let value = self.common_type(elements.iter().skip(1).step_by(2))?;
                let key = self.checker.program.types.intern(first);
                Some(self.checker.wrap(value, |value| Type::Map(key, value)))
            }
        }
    }

    /// Returns the type to which all elements convert, or else that of the first one.
    fn common_type<'e>(&mut self, elements: impl Iterator<Item = &'e Expr>) -> Option<Type> {
        let mut common: Option<Type> = None;
        for element in elements {
            let Some(ty) = self.own_type(element) else {
                continue;
            };
            common = Some(match common {
                Some(known) if ty != Type::Poison && (is_composite(known) || is_composite(ty)) => {
                    self.joined_type(known, ty).unwrap_or(known)
                }
                Some(known)
                    if ty != Type::Poison && ty != Type::Decimal && !self.converts(known, ty) =>
                {
                    common_numeric_type(known, ty).unwrap_or(known)
                }
                _ => ty,
            });
        }
        common.filter(|ty| !matches!(ty, Type::Array(_)))
    }

    /// Returns the types that the elements of a literal must have in turn, if it can be a `to`.
    fn element_types(&self, (shape, elements): (Shape, &[Expr]), to: Type) -> Option<[Type; 2]> {
        let types = &self.checker.program.types;
        match to {
            Type::Map(key, value) if shape == Shape::Map || elements.is_empty() => {
                Some([types.at(key), types.at(value)])
            }
            Type::List(id) | Type::Set(id) | Type::Bag(id) | Type::Array(id)
                if shape != Shape::Map =>
            {
                Some([types.at(id); 2])
            }
            _ => None,
        }
    }

    pub fn literal_fit(&mut self, literal: (Shape, &[Expr]), to: Type) -> Option<Fit> {
        if let (Shape::Tuple, elements) = literal {
            return self.tuple_fit(elements, to);
        }
        let types = self.element_types(literal, to)?;
        let mut worst = match (literal.0, to) {
            (Shape::List, Type::List(_)) | (Shape::Set, Type::Set(_)) | (Shape::Map, _) => {
                Fit::Exact
            }
            _ => Fit::Widening,
        };
        for (element, ty) in literal.1.iter().zip(types.into_iter().cycle()) {
            worst = worst.max(self.fit(element, ty)?);
        }
        Some(worst)
    }

    /// Converts an indefinite literal.
    pub fn literal_as(&mut self, expr: Expr, to: Type, note: &str) -> Expr {
        let span: Span = expr.span;
        let types = indefinite(&expr).and_then(|literal| self.element_types(literal, to));
        let ExprKind::Collection(shape, elements) = expr.kind else {
            return expr;
        };
        if shape == Shape::Tuple {
            return self.tuple_as(elements, to, span, note);
        }
        let Some(types) = types else {
            let found = if shape == Shape::Map {
                "map<…>"
            } else {
                "list<…>"
            };
            self.report(types::mismatch(span, &self.show(to), found, note));
            return poison(span);
        };
        let pairs = elements.into_iter().zip(types.into_iter().cycle());
        let elements =
            pairs.map(|(element, ty)| self.convert(element, ty, "an element of the collection"));
        typed(ExprKind::Collection(shape, elements.collect()), to, span)
    }
}
