//! Lowers `list.sort_by (x => key, …)` to loops that compute the keys, and a stable sort for each
//! key from the last to the first.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, typed};
use crate::codes::types;
use crate::ir::{Block, Builtin, Expr, ExprKind, LocalId, Mutation, Rust, Stmt, StmtKind, Type};

impl<'a> Lower<'_, 'a> {
    pub fn sort_by(
        &mut self,
        mut list: Expr,
        selectors: &'a [ast::Expr],
        span: Span,
    ) -> Option<StmtKind> {
        let mut statements = Vec::new();
        self.evaluate_once(&mut list, &mut statements);
        let (ty, element) = (list.ty, self.checker.program.types.element(list.ty)?);
        let sorted = self.temporary("sorted", ty, Some(list.clone()), &mut statements, span);
        if selectors.is_empty() {
            self.report(not_a_selector(span));
        }
        for selector in selectors.iter().rev() {
            let ast::ExprKind::Selector { name, key } = &selector.kind else {
                self.report(not_a_selector(selector.span));
                return None;
            };
            let (local, key) =
                self.scoped(|lower| (lower.declare(name, element), lower.value(key)));
            if !self.is_ordered(key.ty) && !matches!(key.ty, Type::Boolean | Type::Poison) {
                let message = format!("values of type `{}` cannot be ordered", self.show(key.ty));
                let help = "use a number, string, enum, time or boolean as the key";
                self.report(Diagnostic::new(types::BAD_OPERANDS, key.span, message).help(help));
                return None;
            }
            let keys = self.keys_of(&sorted, local, key, &mut statements)?;
            let by_keys = Builtin::Method(Rust("sorted_by(&)"));
            let value = typed(
                ExprKind::Builtin(by_keys, vec![sorted.clone(), keys]),
                ty,
                span,
            );
            let place = self.place(sorted.clone())?;
            statements.push(Stmt::new(self.store(place, value), span));
        }
        let place = self.place(list)?;
        statements.push(Stmt::new(self.store(place, sorted), span));
        Some(StmtKind::Block(Block { statements, span }))
    }

    /// Appends a loop that collects `key` for each element, which it calls `local`. Returns the keys.
    fn keys_of(
        &mut self,
        list: &Expr,
        local: LocalId,
        key: Expr,
        out: &mut Vec<Stmt>,
    ) -> Option<Expr> {
        let (span, ty) = (key.span, self.checker.wrap(key.ty, Type::List));
        let keys = self.temporary("keys", ty, None, out, span);
        let kind = StmtKind::Mutate {
            place: self.place(keys.clone())?,
            mutation: Mutation::ListAppend,
            arguments: vec![key],
        };
        let kind = StmtKind::ForEach {
            label: self.label(),
            local,
            conversion: None,
            value: None,
            collection: list.clone(),
            body: Block {
                statements: vec![Stmt { kind, span }],
                span,
            },
        };
        out.push(Stmt { kind, span });
        Some(keys)
    }

    /// Moves the object, indices and keys of a place into variables, so that it can be used twice.
    fn evaluate_once(&mut self, place: &mut Expr, out: &mut Vec<Stmt>) {
        let operand = match &mut place.kind {
            ExprKind::Index(of, index) | ExprKind::MapGet(of, index) => {
                self.evaluate_once(of, out);
                index
            }
            ExprKind::Element(tuple, _) => return self.evaluate_once(tuple, out),
            ExprKind::Field(object, _) => object,
            _ => return,
        };
        if !matches!(
            operand.kind,
            ExprKind::This | ExprKind::Literal(_) | ExprKind::Local(_)
        ) {
            let value = Some((**operand).clone());
            **operand = self.temporary("operand", operand.ty, value, out, operand.span);
        }
    }
}

fn not_a_selector(span: Span) -> Diagnostic {
    Diagnostic::new(
        types::BAD_SELECTOR,
        span,
        "`sort_by` needs the key of an element",
    )
    .help("write `sort_by (x => x->name)`")
}
