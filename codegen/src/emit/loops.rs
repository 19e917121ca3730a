//! Generates loops, `switch`, `break` and `continue`.

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::Lifetime;

use super::body::{BodyEmitter, Scope};
use super::code::{Cx, Level};
use super::literal::{number, string};
use super::print::marker;
use crate::ir::{
    Allocation, Block, Builtin, Conversion, Expr, ExprKind, Label, Literal, LocalId, Rust, Stmt,
    StmtKind, SwitchCase, Type,
};

/// Maximum number of cases in a `switch` with fall-through that is generated without `black_box`.
/// In a larger `switch`, `black_box` hides the index of the selected case from LLVM, which would
/// otherwise spend minutes tracing each case through all later cases.
const PLAIN_CASES_MAX: usize = 64;

/// A loop statement and its label.
type Loop<'a> = (&'a Stmt, Label);

impl BodyEmitter<'_> {
    pub(super) fn repetition(&mut self, stmt: &Stmt) -> TokenStream {
        let code = self.in_scope(|this| this.with_views(stmt, Self::loop_of));
        self.fall_behind(self.program().allocation_in([stmt]) != Allocation::None);
        code
    }

    fn loop_of(&mut self, stmt: &Stmt) -> TokenStream {
        match &stmt.kind {
            StmtKind::While {
                label,
                condition,
                body,
            } => {
                let head = self.head(Some(condition));
                self.repeated((stmt, *label), head, |this| this.block(body))
            }
            StmtKind::DoWhile {
                label,
                body,
                condition,
            } => {
                let ends = self.negated(condition);
                let position = marker(condition.span);
                self.rounds(
                    (stmt, *label),
                    quote!(loop),
                    body,
                    |_| quote!(#position if #ends { break; }),
                )
            }
            StmtKind::For {
                label,
                init,
                condition,
                step,
                body,
            } => self.for_steps((stmt, *label), init, condition.as_ref(), step, body),
            StmtKind::ForEach {
                label,
                local,
                conversion,
                value,
                collection,
                body,
            } => {
                let variables: Vec<_> = [(*local, *conversion)].into_iter().chain(*value).collect();
                self.for_each((stmt, *label), &variables, collection, body)
            }
            StmtKind::ForEvery {
                label,
                local,
                low,
                low_exclusive,
                high,
                high_inclusive,
                body,
            } => {
                let low = self.owned(low).at_least(Level::BitOr);
                let high = self.owned(high).at_least(Level::BitOr);
                let range = if *high_inclusive {
                    quote!(#low..=#high)
                } else {
                    quote!(#low..#high)
                };
                let range = if *low_exclusive {
                    quote!((#range).skip(1))
                } else {
                    range
                };
                let pattern = self.pattern(*local);
                self.repeated((stmt, *label), quote!(for #pattern in #range), |this| {
                    this.block(body)
                })
            }
            _ => TokenStream::new(),
        }
    }

    /// Generates `for (init; condition; step)`.
    fn for_steps(
        &mut self,
        label: Loop<'_>,
        init: &[Stmt],
        condition: Option<&Expr>,
        step: &[Stmt],
        body: &Block,
    ) -> TokenStream {
        let init: TokenStream = init.iter().map(|stmt| self.stmt(stmt)).collect();
        let head = self.head(condition);
        let repeated = self.rounds(label, head, body, |this| {
            step.iter().map(|stmt| this.stmt(stmt)).collect()
        });
        if init.is_empty() {
            return repeated;
        }
        let position = condition.map(|it| marker(it.span));
        quote!({ #init #position #repeated })
    }

    fn for_each(
        &mut self,
        label: Loop<'_>,
        variable: &[(LocalId, Option<Conversion>)],
        collection: &Expr,
        body: &Block,
    ) -> TokenStream {
        let is_group = matches!(collection.ty, Type::Class(_));
        let items = if is_group {
            let group = match collection.kind {
                ExprKind::This => quote!(this),
                _ => self.place(collection).receiver(),
            };
            quote!(#group.each()?)
        } else if let Some(range) = self.range_view(collection) {
            match variable {
                [_] => quote!(each(#range)),
                _ => quote!(#range.into_entries()),
            }
        } else {
            let collection = self.owned(collection).value();
            match variable {
                [_] => quote!(each(#collection)),
                _ => quote!(cmsl_runtime::value::Map::into_entries(#collection)),
            }
        };
        let program = self.program();
        if !program.holds_references(collection.ty)
            || program.allocation_in([label.0]) == Allocation::None
        {
            return self.for_items(label, variable, collection.ty, items, body);
        }
        // Only the iterator may hold the elements, so they must be older than the loop's collector.
        let (collector, code) = self.with_collector(|this| {
            this.for_items(label, variable, collection.ty, quote!(items_1), body)
        });
        quote!({ let items_1 = #items; #collector #code })
    }

    /// Returns a view of the map, if `collection` is a range of one. A loop then builds no map of its own.
    fn range_view(&mut self, collection: &Expr) -> Option<TokenStream> {
        let ExprKind::Builtin(Builtin::Method(rust), arguments) = &collection.kind else {
            return None;
        };
        let view = Rust(match rust.path() {
            "range" => "view_range(&)",
            "range_from" => "view_range_from(&)",
            "range_before" => "view_range_before(&)",
            "with_prefix" => "view_with_prefix(&)",
            _ => return None,
        });
        Some(self.builtin(Builtin::Method(view), arguments).receiver())
    }

    fn for_items(
        &mut self,
        label: Loop<'_>,
        variables: &[(LocalId, Option<Conversion>)],
        collection_ty: Type,
        collection: TokenStream,
        body: &Block,
    ) -> TokenStream {
        let visited = match collection_ty {
            Type::String => vec![Type::Char],
            Type::Bytes => vec![Type::Octet],
            ty => self.program().types.parts(ty),
        };
        let (mut patterns, mut conversions) = (Vec::new(), TokenStream::new());
        for (place, &(local, conversion)) in variables.iter().enumerate() {
            let (pattern, name) = (self.pattern(local), &self.locals[local.index()]);
            let ty = self.body.locals[local.index()].ty;
            let converted = match conversion {
                None => {
                    patterns.push(pattern);
                    continue;
                }
                Some(Conversion::Upcast) => {
                    let base = self.class_of(ty);
                    quote!(#name.upcast::<#base>())
                }
                Some(Conversion::Contents) => {
                    self.converted_part(quote!(#name), visited[place], ty)
                }
                Some(_) => {
                    let target = self.ty(ty);
                    quote!(cast::<#target>(#name)?)
                }
            };
            patterns.push(quote!(#name));
            conversions.extend(quote!(let #pattern = #converted;));
        }
        let pattern = match patterns.as_slice() {
            [only] => only.clone(),
            both => quote!((#(#both),*)),
        };
        self.repeated(label, quote!(for #pattern in #collection), |this| {
            variables
                .iter()
                .for_each(|&(local, _)| this.declared(local));
            let narrowings = variables.iter().map(|&(local, _)| this.narrowing(local));
            let narrowings: TokenStream = narrowings.flatten().collect();
            let body = this.block(body);
            quote!(#conversions #narrowings #body)
        })
    }

    /// Generates a loop from its head and body.
    fn repeated(
        &mut self,
        (stmt, label): Loop<'_>,
        head: TokenStream,
        body: impl FnOnce(&mut Self) -> TokenStream,
    ) -> TokenStream {
        self.scopes.push(Scope::Loop {
            label,
            has_rounds: false,
            is_named: false,
        });
        let (site, body) = (self.site_of_loop(stmt), body(self));
        let name = self.leave_scope();
        quote!(#name #head { in_time(); #site #body })
    }

    /// Generates a loop that runs `after` at the end of each iteration, also after a `continue`.
    fn rounds(
        &mut self,
        (stmt, label): Loop<'_>,
        head: TokenStream,
        body: &Block,
        after: impl FnOnce(&mut Self) -> TokenStream,
    ) -> TokenStream {
        let has_rounds = continues(body, label);
        self.scopes.push(Scope::Loop {
            label,
            has_rounds,
            is_named: false,
        });
        let (site, body) = (self.site_of_loop(stmt), self.block(body));
        let name = self.leave_scope();
        let after = after(self);
        if has_rounds {
            let round = round(label);
            quote!(#name #head { in_time(); #site #round: { #body } #after })
        } else {
            quote!(#name #head { in_time(); #site #body #after })
        }
    }

    /// Pops the innermost loop or switch, and returns its label declaration if a jump refers to it.
    fn leave_scope(&mut self) -> TokenStream {
        match self.scopes.pop() {
            Some(
                Scope::Loop {
                    label,
                    is_named: true,
                    ..
                }
                | Scope::Switch {
                    label,
                    is_named: true,
                },
            ) => {
                let name = leave(label);
                quote!(#name:)
            }
            _ => TokenStream::new(),
        }
    }

    /// Generates a `break` out of the loop or switch with this label.
    pub(super) fn break_out(&mut self, label: Label) -> TokenStream {
        let name = leave(label);
        let mut innermost = true;
        for scope in self.scopes.iter_mut().rev() {
            match scope {
                Scope::Attempt(_) => {
                    let number = number(label.0);
                    return quote!(return Ok(Flow::Break(#number)););
                }
                Scope::Loop {
                    label: target,
                    has_rounds,
                    is_named,
                } if *target == label => {
                    if innermost && !*has_rounds {
                        return quote!(break;);
                    }
                    *is_named = true;
                    return quote!(break #name;);
                }
                Scope::Switch {
                    label: target,
                    is_named,
                } if *target == label => {
                    *is_named = true;
                    return quote!(break #name;);
                }
                Scope::Loop { .. } | Scope::Switch { .. } => innermost = false,
            }
        }
        TokenStream::new()
    }

    /// Generates a `continue` of the loop with this label.
    pub(super) fn continue_with(&mut self, label: Label) -> TokenStream {
        let mut innermost = true;
        for scope in self.scopes.iter_mut().rev() {
            match scope {
                Scope::Attempt(_) => {
                    let number = number(label.0);
                    return quote!(return Ok(Flow::Continue(#number)););
                }
                Scope::Loop {
                    label: target,
                    has_rounds,
                    is_named,
                } if *target == label => {
                    if *has_rounds {
                        let round = round(label);
                        return quote!(break #round;);
                    }
                    if innermost {
                        return quote!(continue;);
                    }
                    *is_named = true;
                    let name = leave(label);
                    return quote!(continue #name;);
                }
                Scope::Loop { .. } | Scope::Switch { .. } => innermost = false,
            }
        }
        TokenStream::new()
    }

    /// Generates the pattern that declares a local.
    pub(super) fn pattern(&self, local: LocalId) -> TokenStream {
        let declared = &self.body.locals[local.index()];
        let name = &self.locals[local.index()];
        if declared.is_mutable && declared.is_used {
            quote!(mut #name)
        } else {
            quote!(#name)
        }
    }

    /// Generates `while condition`, or `loop` if the condition is absent or `true`.
    fn head(&mut self, condition: Option<&Expr>) -> TokenStream {
        match condition {
            None => quote!(loop),
            Some(condition)
                if matches!(condition.kind, ExprKind::Literal(Literal::Boolean(true))) =>
            {
                quote!(loop)
            }
            Some(condition) => {
                let condition = self.owned(condition).value();
                quote!(while #condition)
            }
        }
    }

    pub(super) fn switch(
        &mut self,
        label: Label,
        value: &Expr,
        cases: &[SwitchCase],
    ) -> TokenStream {
        self.switch_with(label, value, cases, Self::block)
    }

    /// Generates a `switch`, using `print` for the body of each case.
    pub(super) fn switch_with(
        &mut self,
        label: Label,
        value: &Expr,
        cases: &[SwitchCase],
        mut print: impl FnMut(&mut Self, &Block) -> TokenStream,
    ) -> TokenStream {
        let (before, selected) = self.selector(value);
        self.scopes.push(Scope::Switch {
            label,
            is_named: false,
        });
        let mut bodies: Vec<TokenStream> =
            cases.iter().map(|case| print(self, &case.body)).collect();
        let name = self.leave_scope();
        if cases.iter().any(|case| case.falls_through) {
            let entry = self.selection(value.ty, selected, cases, |index| {
                let index = number(index);
                quote!(#index,)
            });
            let entry = if cases.len() > PLAIN_CASES_MAX {
                quote!(std::hint::black_box(#entry))
            } else {
                entry
            };
            let steps = steps(label, cases, bodies);
            let label = leave(label);
            return quote!({
                #before
                let entry = #entry;
                #label: { #steps }
            });
        }
        let tokens = self.selection(value.ty, selected, cases, |number| {
            let body = bodies.get_mut(number).map(std::mem::take);
            quote!({ #body })
        });
        let tokens = if name.is_empty() {
            tokens
        } else {
            quote!(#name { #tokens })
        };
        if before.is_empty() {
            tokens
        } else {
            quote!({ #before #tokens })
        }
    }

    /// Generates the `match` that selects a case. `arm` generates the arm for a case index, and is
    /// called with `cases.len()` for values that match no case.
    fn selection(
        &self,
        ty: Type,
        value: TokenStream,
        cases: &[SwitchCase],
        mut arm: impl FnMut(usize) -> TokenStream,
    ) -> TokenStream {
        // `_` matches everything, so the default goes last. It is omitted if the other cases are
        // exhaustive.
        let is_exhaustive = self.is_exhaustive(ty, cases);
        let default = cases.iter().position(|case| case.is_default);
        let others = (0..cases.len()).filter(|&number| Some(number) != default);
        let arms: TokenStream = others
            .chain(default.filter(|_| !is_exhaustive))
            .map(|number| {
                let (pattern, arm) = (self.case_pattern(&cases[number]), arm(number));
                quote!(#pattern => #arm)
            })
            .collect();
        let none = (default.is_none() && !is_exhaustive).then(|| {
            let arm = arm(cases.len());
            quote!(_ => #arm)
        });
        quote!(match #value { #arms #none })
    }

    /// Whether the cases other than the default cover every value of an enumeration.
    pub(super) fn is_exhaustive(&self, ty: Type, cases: &[SwitchCase]) -> bool {
        let Type::Enum(id) = ty else {
            return false;
        };
        let named: usize = cases
            .iter()
            .filter(|case| !case.is_default)
            .map(|case| case.values.len())
            .sum();
        named == self.program().enums[id.index()].variants.len()
    }

    /// Returns the statements that must precede the `match`, and the expression that it matches on.
    fn selector(&mut self, value: &Expr) -> (TokenStream, TokenStream) {
        if value.ty != Type::String {
            return (TokenStream::new(), self.owned(value).value());
        }
        let code = self.owned(value);
        if code.cx == Cx::Unused {
            let place = self.place(value).at_least(Level::Unary);
            return (TokenStream::new(), quote!(&*#place));
        }
        // The string may be an attribute, which is borrowed from the runtime's heap. It is copied,
        // because the arms may modify the heap.
        let tokens = code.value();
        (quote!(let value = #tokens;), quote!(&*value))
    }

    fn case_pattern(&self, case: &SwitchCase) -> TokenStream {
        if case.is_default {
            return quote!(_);
        }
        let values = case.values.iter().map(|value| match value {
            Literal::String(text) => string(text),
            Literal::Integer(number) => super::expr::integer(*number, Type::Int).value(),
            other => self.literal(other, Type::Void).value(),
        });
        quote!(#(#values)|*)
    }
}

/// Generates the cases of a `switch` with fall-through. The generated variable `entry` holds the
/// index of the selected case. That case and the later ones run in order, until one does not fall
/// through.
fn steps(label: Label, cases: &[SwitchCase], bodies: Vec<TokenStream>) -> TokenStream {
    let cases = cases.iter().zip(bodies).zip(0_usize..);
    cases
        .map(|((case, body), index)| {
            let label = leave(label);
            let leave = (!case.falls_through).then(|| quote!(break #label;));
            let index = number(index);
            quote!(if entry <= #index { #body #leave })
        })
        .collect()
}

/// Whether a block contains a `continue` of the loop with this label.
fn continues(block: &Block, label: Label) -> bool {
    block.statements.iter().any(|stmt| {
        let mut found = matches!(stmt.kind, StmtKind::Continue(target) if target == label);
        super::attempt::for_each_block(stmt, &mut |_, block| {
            found |= continues(block, label);
        });
        found
    })
}

/// Returns the Rust label of a loop or switch.
fn leave(label: Label) -> Lifetime {
    Lifetime::new(&format!("'leave_{}", label.0), Span::call_site())
}

/// Returns the Rust label of the block that holds one iteration of a loop.
fn round(label: Label) -> Lifetime {
    Lifetime::new(&format!("'round_{}", label.0), Span::call_site())
}
