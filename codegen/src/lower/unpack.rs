//! Lowers the statements that unpack a tuple into variables. The tuple is kept in a temporary, from which
//! each variable takes its element.

use cmsl_parser::{Diagnostic, Span, ast};

use super::collection::indefinite;
use super::{Lower, poison, typed};
use crate::codes::types;
use crate::ir::{Block, Expr, ExprKind, Shape, Stmt, StmtKind, Type};

impl<'a> Lower<'_, 'a> {
    /// `(int q, int r) = value;`
    pub fn unpack(
        &mut self,
        bindings: &'a ast::Bindings,
        value: &'a ast::Expr,
        out: &mut Vec<Stmt>,
    ) {
        let types = self.binding_types(bindings);
        let value = self.flexible(value);
        let tuple = self.kept_tuple(value, &types, bindings.span, out);
        self.bind(bindings, types, &tuple, out);
    }

    /// `(q, r) = value;` evaluates the value, and then assigns to the targets from left to right.
    pub fn assign_each(
        &mut self,
        targets: &'a [ast::Expr],
        value: &'a ast::Expr,
        span: Span,
    ) -> StmtKind {
        let mut statements = Vec::new();
        let value = self.flexible(value);
        let lower = |target| self.overwriting(target, |_, target| target);
        let targets: Vec<Expr> = targets.iter().map(lower).collect();
        let types = Vec::from_iter(targets.iter().map(|it| it.ty));
        let tuple = self.kept_tuple(value, &types, span, &mut statements);
        for (index, target) in targets.into_iter().enumerate() {
            let element = self.element_as(&tuple, index, target.ty, target.span);
            if let Some(place) = self.place(target) {
                statements.push(Stmt::new(self.store(place, element), span));
            }
        }
        StmtKind::Block(Block { statements, span })
    }

    /// `for ((A a, B b) : collection) body`
    pub fn for_unpack(&mut self, item: &'a ast::ForUnpack) -> StmtKind {
        let (types, span) = (self.binding_types(&item.bindings), item.bindings.span);
        let collection = match &item.collection.kind {
            ast::ExprKind::Collection(ast::Collection::List(_)) => {
                let declared = self.checker.tuple_of(types.clone(), span);
                let list = self.checker.wrap(declared, Type::List);
                self.expect(&item.collection, list, "")
            }
            _ => self.value(&item.collection),
        };
        let element = self.iterated_type(&collection);
        let ty = match collection.ty {
            Type::Map(..) if !matches!(element, Type::Tuple(_)) => {
                let help = "for the keys and values of a map, write `for (K key, V value : m)`";
                self.report(self.bad_unpacking(element, types.len(), span).help(help));
                Type::Poison
            }
            _ => self.unpacked_type(element, types.len(), span),
        };
        self.scoped(|lower| {
            let local = lower.add_temporary("tuple", ty);
            let (tuple, mut statements) = (typed(ExprKind::Local(local), ty, span), Vec::new());
            lower.bind(&item.bindings, types, &tuple, &mut statements);
            let (label, (mut body, _), _) = lower.inside(true, |lower| lower.body(&item.body));
            body.statements.splice(..0, statements);
            StmtKind::ForEach {
                label,
                local,
                conversion: None,
                value: None,
                collection,
                body,
            }
        })
    }

    fn binding_types(&mut self, bindings: &ast::Bindings) -> Vec<Type> {
        let written = bindings.variables.iter();
        written
            .map(|(ty, _)| self.checker.value_type(ty, self.scope))
            .collect()
    }

    /// Stores a tuple in a temporary, and returns that. A literal takes the types of the variables.
    fn kept_tuple(
        &mut self,
        value: Expr,
        variables: &[Type],
        span: Span,
        out: &mut Vec<Stmt>,
    ) -> Expr {
        let value = match indefinite(&value) {
            Some((Shape::Tuple, elements)) if elements.len() == variables.len() => {
                let ty = self.checker.tuple_of(variables.to_vec(), span);
                self.convert(value, ty, "")
            }
            _ => self.definite(value),
        };
        let ty = self.unpacked_type(value.ty, variables.len(), value.span);
        self.temporary("tuple", ty, Some(value), out, span)
    }

    /// Returns `ty` if it is a tuple with this many elements, and reports it otherwise.
    fn unpacked_type(&mut self, ty: Type, count: usize, span: Span) -> Type {
        if ty == Type::Poison || self.elements_of(ty, count).is_some() {
            return ty;
        }
        self.report(self.bad_unpacking(ty, count, span).help(match ty {
            Type::Tuple(_) => "write one variable for each element",
            Type::Optional(_) => "get its value first: `….value ()`",
            _ => "only a tuple can be unpacked",
        }));
        Type::Poison
    }

    fn bad_unpacking(&self, ty: Type, count: usize, span: Span) -> Diagnostic {
        let message = format!(
            "`{}` cannot be unpacked into {count} variables",
            self.show(ty)
        );
        Diagnostic::new(types::BAD_UNPACKING, span, message)
    }

    fn bind(
        &mut self,
        bindings: &'a ast::Bindings,
        types: Vec<Type>,
        tuple: &Expr,
        out: &mut Vec<Stmt>,
    ) {
        for (index, ((written, name), ty)) in bindings.variables.iter().zip(types).enumerate() {
            let span = written.span.to(name.span);
            let init = Some(self.element_as(tuple, index, ty, span));
            if name.as_str() == "_" {
                continue;
            }
            let local = self.declare_variable(name, ty, init.as_ref());
            let length = None;
            out.push(Stmt::new(
                StmtKind::Declare {
                    local,
                    length,
                    init,
                },
                span,
            ));
        }
    }

    fn element_as(&mut self, tuple: &Expr, index: usize, to: Type, span: Span) -> Expr {
        let Some(&ty) = self.checker.program.types.parts(tuple.ty).get(index) else {
            return poison(span);
        };
        let element = typed(ExprKind::Element(Box::new(tuple.clone()), index), ty, span);
        self.convert(element, to, &format!("takes element {index} of the tuple"))
    }
}
