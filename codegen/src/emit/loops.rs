//! Loops, `switch`, `break` and `continue`.

use super::body::{BodyEmitter, Scope};
use super::code::{Cx, Level};
use crate::format::{Token, Tokens, lifetime, rust, separated, string};
use crate::ir::{
    Block, Conversion, Expr, ExprKind, Label, Literal, LocalId, Stmt, StmtKind, SwitchCase, Type,
};

/// Maximum number of cases in a `switch` with fall-through before the entry case is hidden from the
/// optimiser with `black_box`. The optimiser follows each entry through all later cases, which
/// takes minutes for a large `switch`.
const PLAIN_CASES_MAX: usize = 64;

impl BodyEmitter<'_> {
    pub(super) fn repetition(&mut self, stmt: &Stmt) -> Tokens {
        match &stmt.kind {
            StmtKind::While {
                label,
                condition,
                body,
            } => {
                let head = self.head(Some(condition));
                self.repeated(*label, head, |this| this.block(body))
            }
            StmtKind::DoWhile {
                label,
                body,
                condition,
            } => {
                let ends = self.negated(condition);
                let position = self.position(condition.span);
                self.rounds(
                    *label,
                    rust!(loop),
                    body,
                    |_| rust!(#position if #ends { break; }),
                )
            }
            StmtKind::For {
                label,
                init,
                condition,
                step,
                body,
            } => self.for_steps(*label, init, condition.as_ref(), step, body),
            StmtKind::ForEach {
                label,
                local,
                conversion,
                collection,
                body,
            } => self.for_each(*label, (*local, *conversion), collection, body),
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
                    rust!(#low..=#high)
                } else {
                    rust!(#low..#high)
                };
                let range = if *low_exclusive {
                    rust!((#range).skip(1))
                } else {
                    range
                };
                let pattern = self.pattern(*local);
                self.repeated(*label, rust!(for #pattern in #range), |this| {
                    this.block(body)
                })
            }
            _ => rust!(),
        }
    }

    /// Generates `for (init; condition; step)`.
    fn for_steps(
        &mut self,
        label: Label,
        init: &[Stmt],
        condition: Option<&Expr>,
        step: &[Stmt],
        body: &Block,
    ) -> Tokens {
        let init: Tokens = init.iter().map(|stmt| self.stmt(stmt)).collect();
        let head = self.head(condition);
        let repeated = self.rounds(label, head, body, |this| {
            step.iter().map(|stmt| this.stmt(stmt)).collect()
        });
        if init.is_empty() {
            return repeated;
        }
        let position = condition.map(|it| self.position(it.span));
        rust!({ #init #position #repeated })
    }

    fn for_each(
        &mut self,
        label: Label,
        (local, conversion): (LocalId, Option<Conversion>),
        collection: &Expr,
        body: &Block,
    ) -> Tokens {
        let is_group = matches!(collection.ty, Type::Class(_));
        let collection = if is_group {
            let group = match collection.kind {
                ExprKind::This => rust!(this),
                _ => self.place(collection).receiver(),
            };
            rust!(#group.each()?)
        } else {
            let collection = self.owned(collection).value();
            rust!(each(#collection))
        };
        let pattern = self.pattern(local);
        let Some(conversion) = conversion else {
            return self.repeated(label, rust!(for #pattern in #collection), |this| {
                this.block(body)
            });
        };
        let name = &self.locals[local.index()].clone();
        let ty = self.body.locals[local.index()].ty;
        let converted = if conversion == Conversion::Upcast {
            let base = self.class_of(ty);
            rust!(#name.upcast::<#base>())
        } else {
            let target = self.ty(ty);
            rust!(cast::<#target>(#name)?)
        };
        self.repeated(label, rust!(for #name in #collection), |this| {
            let body = this.block(body);
            rust!(let #pattern = #converted; #body)
        })
    }

    /// Generates a loop from its head and body.
    fn repeated(
        &mut self,
        label: Label,
        head: Tokens,
        body: impl FnOnce(&mut Self) -> Tokens,
    ) -> Tokens {
        self.scopes.push(Scope::Loop {
            label,
            has_rounds: false,
            is_named: false,
        });
        let body = body(self);
        let name = self.leave_scope();
        rust!(#name #head { in_time(); #body })
    }

    /// Generates a loop that runs `after` at the end of each iteration, also after a `continue`.
    fn rounds(
        &mut self,
        label: Label,
        head: Tokens,
        body: &Block,
        after: impl FnOnce(&mut Self) -> Tokens,
    ) -> Tokens {
        let has_rounds = continues(body, label);
        self.scopes.push(Scope::Loop {
            label,
            has_rounds,
            is_named: false,
        });
        let body = self.block(body);
        let name = self.leave_scope();
        let after = after(self);
        if has_rounds {
            let round = round(label);
            rust!(#name #head { in_time(); #round: { #body } #after })
        } else {
            rust!(#name #head { in_time(); #body #after })
        }
    }

    /// Pops the innermost loop or switch, and returns its label declaration if a jump refers to it.
    fn leave_scope(&mut self) -> Tokens {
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
                rust!(#name:)
            }
            _ => rust!(),
        }
    }

    /// Generates a `break` out of the loop or switch with this label.
    pub(super) fn break_out(&mut self, label: Label) -> Tokens {
        let name = leave(label);
        let mut innermost = true;
        for scope in self.scopes.iter_mut().rev() {
            match scope {
                Scope::Attempt(_) => {
                    let number = label.0;
                    return rust!(return Ok(Flow::Break(#number)););
                }
                Scope::Loop {
                    label: target,
                    has_rounds,
                    is_named,
                } if *target == label => {
                    if innermost && !*has_rounds {
                        return rust!(break;);
                    }
                    *is_named = true;
                    return rust!(break #name;);
                }
                Scope::Switch {
                    label: target,
                    is_named,
                } if *target == label => {
                    *is_named = true;
                    return rust!(break #name;);
                }
                Scope::Loop { .. } | Scope::Switch { .. } => innermost = false,
            }
        }
        rust!()
    }

    /// Generates a `continue` of the loop with this label.
    pub(super) fn continue_with(&mut self, label: Label) -> Tokens {
        let mut innermost = true;
        for scope in self.scopes.iter_mut().rev() {
            match scope {
                Scope::Attempt(_) => {
                    let number = label.0;
                    return rust!(return Ok(Flow::Continue(#number)););
                }
                Scope::Loop {
                    label: target,
                    has_rounds,
                    is_named,
                } if *target == label => {
                    if *has_rounds {
                        let round = round(label);
                        return rust!(break #round;);
                    }
                    if innermost {
                        return rust!(continue;);
                    }
                    *is_named = true;
                    let name = leave(label);
                    return rust!(continue #name;);
                }
                Scope::Loop { .. } | Scope::Switch { .. } => innermost = false,
            }
        }
        rust!()
    }

    /// Generates the pattern that declares a local.
    pub(super) fn pattern(&self, local: LocalId) -> Tokens {
        let declared = &self.body.locals[local.index()];
        let name = &self.locals[local.index()];
        if declared.is_mutable && declared.is_used {
            rust!(mut #name)
        } else {
            rust!(#name)
        }
    }

    /// Generates `while condition`, or `loop` if the condition is absent or `true`.
    fn head(&mut self, condition: Option<&Expr>) -> Tokens {
        match condition {
            None => rust!(loop),
            Some(condition)
                if matches!(condition.kind, ExprKind::Literal(Literal::Boolean(true))) =>
            {
                rust!(loop)
            }
            Some(condition) => {
                let condition = self.owned(condition).value();
                rust!(while #condition)
            }
        }
    }

    pub(super) fn switch(&mut self, label: Label, value: &Expr, cases: &[SwitchCase]) -> Tokens {
        self.switch_with(label, value, cases, Self::block)
    }

    /// Generates a `switch`, using `print` for the body of each case.
    pub(super) fn switch_with(
        &mut self,
        label: Label,
        value: &Expr,
        cases: &[SwitchCase],
        mut print: impl FnMut(&mut Self, &Block) -> Tokens,
    ) -> Tokens {
        let (before, selected) = self.selector(value);
        self.scopes.push(Scope::Switch {
            label,
            is_named: false,
        });
        let mut bodies: Vec<Tokens> = cases.iter().map(|case| print(self, &case.body)).collect();
        let name = self.leave_scope();
        if cases.iter().any(|case| case.falls_through) {
            let entry = self.selection(value.ty, selected, cases, |number| rust!(#number,));
            let entry = if cases.len() > PLAIN_CASES_MAX {
                rust!(std::hint::black_box(#entry))
            } else {
                entry
            };
            let steps = steps(label, cases, bodies);
            let label = leave(label);
            return rust!({
                #before
                let entry = #entry;
                #label: { #steps }
            });
        }
        let tokens = self.selection(value.ty, selected, cases, |number| {
            let body = bodies.get_mut(number).map(std::mem::take);
            rust!({ #body })
        });
        let tokens = if name.is_empty() {
            tokens
        } else {
            rust!(#name { #tokens })
        };
        if before.is_empty() {
            tokens
        } else {
            rust!({ #before #tokens })
        }
    }

    /// Generates the `match` that selects a case. `arm` generates the arm for a case index, and is
    /// called with `cases.len()` for values that match no case.
    fn selection(
        &self,
        ty: Type,
        value: Tokens,
        cases: &[SwitchCase],
        mut arm: impl FnMut(usize) -> Tokens,
    ) -> Tokens {
        // `_` matches everything, so the default goes last. It is omitted if the other cases are
        // exhaustive.
        let takes_all = self.takes_all(ty, cases);
        let default = cases.iter().position(|case| case.is_default);
        let others = (0..cases.len()).filter(|&number| Some(number) != default);
        let arms: Tokens = others
            .chain(default.filter(|_| !takes_all))
            .map(|number| {
                let (pattern, arm) = (self.case_pattern(&cases[number]), arm(number));
                rust!(#pattern => #arm)
            })
            .collect();
        let none = (default.is_none() && !takes_all).then(|| {
            let arm = arm(cases.len());
            rust!(_ => #arm)
        });
        rust!(match #value { #arms #none })
    }

    /// Whether the cases other than the default cover every value of an enumeration.
    pub(super) fn takes_all(&self, ty: Type, cases: &[SwitchCase]) -> bool {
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

    /// Returns the statements that must precede the `match`, and its scrutinee.
    fn selector(&mut self, value: &Expr) -> (Tokens, Tokens) {
        if value.ty != Type::String {
            return (rust!(), self.owned(value).value());
        }
        let code = self.owned(value);
        if code.cx == Cx::Unused {
            let place = self.place(value).at_least(Level::Unary);
            return (rust!(), rust!(&*#place));
        }
        // A place in the heap must not stay borrowed while the arms run.
        let tokens = code.value();
        (rust!(let value = #tokens;), rust!(&*value))
    }

    fn case_pattern(&self, case: &SwitchCase) -> Tokens {
        if case.is_default {
            return rust!(_);
        }
        let values = case.values.iter().map(|value| match value {
            Literal::String(text) => string(text),
            Literal::Integer(number) => super::expr::integer(*number, Type::Int).value(),
            other => self.literal(other, Type::Void).value(),
        });
        separated(values, const { &Token::sign("|") })
    }
}

/// Generates the cases of a `switch` with fall-through. A case runs if its index is at least
/// `entry`.
fn steps(label: Label, cases: &[SwitchCase], bodies: Vec<Tokens>) -> Tokens {
    let cases = cases.iter().zip(bodies).zip(0_usize..);
    cases
        .map(|((case, body), number)| {
            let label = leave(label);
            let leave = (!case.falls_through).then(|| rust!(break #label;));
            let reached = const { &Token::sign("<=") };
            rust!(if entry #reached #number { #body #leave })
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
fn leave(label: Label) -> Tokens {
    lifetime(&format!("leave_{}", label.0))
}

/// Returns the Rust label of the block that holds one iteration of a loop.
fn round(label: Label) -> Tokens {
    lifetime(&format!("round_{}", label.0))
}
