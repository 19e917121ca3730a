//! Lowers the literals of tuples, the selection of their elements, and their hash.
//!
//! Like that of a [collection](super::collection), a literal is indefinite until its context gives it a type.

use cmsl_parser::{Diagnostic, Span, ast};

use super::convert::Fit;
use super::{Lower, poison, typed};
use crate::codes::types;
use crate::ir::{Expr, ExprKind, Literal, Shape, Type};

pub(super) fn is_tuple_literal(expr: &ast::Expr) -> bool {
    matches!(
        expr.kind,
        ast::ExprKind::Collection(ast::Collection::Tuple(_))
    )
}

impl<'a> Lower<'_, 'a> {
    /// Returns the type of a literal regardless of its context, if it has a valid one.
    pub fn own_tuple_type(&mut self, elements: &[Expr]) -> Option<Type> {
        let types = self.own_element_types(elements)?;
        if types.contains(&Type::Poison) {
            return Some(Type::Poison);
        }
        let is_valid = self.checker.tuple_problem(&types).is_none();
        is_valid.then(|| self.checker.program.types.tuple_of(types))
    }

    fn own_element_types(&mut self, elements: &[Expr]) -> Option<Vec<Type>> {
        elements.iter().map(|it| self.own_type(it)).collect()
    }

    /// Reports a literal that has no type of its own.
    pub fn report_untyped_tuple(&mut self, elements: &[Expr], span: Span) {
        if let Some(types) = self.own_element_types(elements) {
            self.checker.tuple_of(types, span);
            return;
        }
        let message = "the type of this tuple is not known";
        let help =
            "assign it to a variable first, as in `tuple<int, optional<int>> t = (1, null);`";
        self.report(Diagnostic::new(types::UNKNOWN_ELEMENTS, span, message).help(help));
    }

    /// Returns the types of the elements of `ty`, if it is a tuple with this many.
    pub fn elements_of(&self, ty: Type, count: usize) -> Option<Vec<Type>> {
        let Type::Tuple(id) = ty else {
            return None;
        };
        let elements = self.checker.program.types.tuple(id);
        (elements.len() == count).then(|| elements.to_vec())
    }

    pub fn tuple_fit(&mut self, elements: &[Expr], to: Type) -> Option<Fit> {
        let mut pairs = elements.iter().zip(self.elements_of(to, elements.len())?);
        pairs.try_fold(Fit::Exact, |worst, (it, ty)| {
            Some(worst.max(self.fit(it, ty)?))
        })
    }

    /// Converts an indefinite literal.
    pub fn tuple_as(&mut self, elements: Vec<Expr>, to: Type, span: Span, note: &str) -> Expr {
        let Some(types) = self.elements_of(to, elements.len()) else {
            let found = match self.own_tuple_type(&elements) {
                Some(Type::Poison) => return poison(span),
                Some(ty) => self.show(ty),
                None => "tuple<…>".to_owned(),
            };
            self.report(types::mismatch(span, &self.show(to), &found, note));
            return poison(span);
        };
        let pairs = elements.into_iter().zip(types);
        let elements = pairs.map(|(it, ty)| self.convert(it, ty, "an element of the tuple"));
        typed(
            ExprKind::Collection(Shape::Tuple, elements.collect()),
            to,
            span,
        )
    }

    /// `tuple[index]`
    pub fn tuple_element(&mut self, tuple: Expr, index: &'a ast::Expr, span: Span) -> Expr {
        let (elements, index) = (
            self.checker.program.types.parts(tuple.ty),
            self.value(index),
        );
        let message = match self.checker.evaluate(&index) {
            _ if index.ty == Type::Poison => return poison(span),
            Ok(Some(Literal::Integer(number))) => {
                let place = usize::try_from(number).unwrap_or(usize::MAX);
                if let Some(&ty) = elements.get(place) {
                    return typed(ExprKind::Element(Box::new(tuple), place), ty, span);
                }
                format!("`{}` has no element {number}", self.show(tuple.ty))
            }
            _ => "the index of a tuple must be a constant integer".to_owned(),
        };
        let help = format!(
            "write a number from 0 to {}",
            elements.len().saturating_sub(1)
        );
        self.report(Diagnostic::new(types::BAD_TUPLE_INDEX, index.span, message).help(help));
        poison(span)
    }

    /// Replaces a tuple that is the argument of `hash` with its printed form.
    pub fn hashed(&mut self, argument: Expr) -> Expr {
        let Some(ty @ Type::Tuple(_)) = self.own_type(&argument) else {
            return argument;
        };
        // Equal decimals can be printed differently, and an object changes what it prints.
        let varies = |it| {
            matches!(
                it,
                Type::Decimal | Type::Class(_) | Type::Keyed(_) | Type::Blob
            )
        };
        if self.checker.is_key(ty) && !self.checker.program.types.any(ty, &varies) {
            let tuple = self.definite(argument);
            return self.as_string_in_place(tuple);
        }
        let message = format!("`hash` cannot be applied to `{}`", self.show(ty));
        let help =
            "use only integers, booleans, chars, strings, bytes, enums, dates and times in it";
        self.report(Diagnostic::new(types::MISMATCH, argument.span, message).help(help));
        poison(argument.span)
    }
}
