//! Generates very long operator chains, such as `a + b + …`, as statements that update an
//! accumulator. A *link* is one operator with its right operand.
//!
//! rustc overflows its stack on an expression with thousands of operands, and is slow on a function
//! with thousands of statements. The links are therefore split into consecutive closures of bounded
//! size. A run of operands without side effects (literals and variables) becomes a loop over an
//! array.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::{Attempt, BodyEmitter, Scope};
use super::code::{Code, Cx, Level};
use super::in_place::compound_operator;
use super::literal::string;
use super::ty::is_copy;
use crate::ir::{Conversion, Expr, ExprKind, Link, LinkOp, Literal, Type};

/// Maximum number of statements in one closure.
const LINKS_MAX: usize = 128;
/// Minimum number of consecutive operands that are generated as a loop over an array.
const ARRAY_MIN: usize = 8;
/// Maximum number of operands in one array. It is limited because the array may be on the stack.
const ARRAY_MAX: usize = 4096;

/// Consecutive links that are generated together.
enum Part<'a> {
    /// Links with the same operator whose operands are literals or variables of one type.
    Array(&'a [Link]),
    /// Any other links that can go into a closure.
    Links(&'a [Link]),
    /// A link that cannot go into a closure, because its operand contains statements that may leave
    /// the function.
    Open(&'a Link),
}

impl BodyEmitter<'_> {
    /// Generates a block that evaluates a chain of type `ty`.
    pub(super) fn chain(&mut self, first: &Expr, links: &[Link], ty: Type) -> Code {
        let is_text = ty == Type::String;
        let start = self.owned(first);
        let mut cx = start.cx;
        let mut steps = TokenStream::new();
        for part in parts(links) {
            let code = match part {
                Part::Open(link) => {
                    let (code, open_cx) = self.link(link, ty);
                    cx = cx.max(open_cx);
                    steps.extend(code);
                    continue;
                }
                Part::Links(links) => {
                    self.scopes.push(Scope::Attempt(Attempt::Straight));
                    let code: TokenStream = links
                        .iter()
                        .map(|link| {
                            let (code, link_cx) = self.link(link, ty);
                            cx = cx.max(link_cx);
                            code
                        })
                        .collect();
                    self.scopes.pop();
                    code
                }
                Part::Array(links) => self.array(links, ty),
            };
            steps.extend(if is_text {
                quote!(attempt(|| { #code Ok(()) })?;)
            } else {
                quote! {
                    value = attempt(|| {
                        let mut value = value;
                        #code
                        Ok(value)
                    })?;
                }
            });
        }
        let code = if is_text {
            let start = start.receiver();
            quote!({ let mut value = #start.to_string(); #steps Text::from(value) })
        } else {
            let (name, start) = (self.ty(ty), start.value());
            quote!({ let mut value: #name = #start; #steps value })
        };
        Code::new(code, Level::Block, cx)
    }

    /// Generates the statement for one link.
    fn link(&mut self, link: &Link, ty: Type) -> (TokenStream, Cx) {
        if ty == Type::String {
            if let ExprKind::Literal(Literal::String(text)) = &link.operand.kind {
                let text = string(text);
                return (quote!(value.push_str(#text);), Cx::Unused);
            }
            let operand = self.borrowed(&link.operand);
            let (cx, operand) = (operand.cx, operand.value());
            return (quote!(Text::append(&mut value, #operand)?;), cx);
        }
        let operand = self.owned(&link.operand);
        let cx = operand.cx;
        (self.linked(link.op, ty, operand, link.operand.ty), cx)
    }

    /// Generates a loop over an array of the links' operands.
    fn array(&mut self, links: &[Link], ty: Type) -> TokenStream {
        let Some(first) = links.first() else {
            return TokenStream::new();
        };
        let operands: Vec<TokenStream> = links
            .iter()
            .map(|link| self.owned(&link.operand).value())
            .collect();
        let term = Code::atom(quote!(term), Cx::Unused);
        let step = self.linked(first.op, ty, term, first.operand.ty);
        if links.iter().all(|link| is_literal(&link.operand)) {
            // A borrowed array of literals is promoted to static data. Without the borrow, rustc
            // generates code to store each element.
            return quote!(for &term in &[#(#operands),*] { #step });
        }
        quote!(for term in [#(#operands),*] { #step })
    }

    /// Generates the statement that applies a link to the accumulator `value`.
    fn linked(&mut self, op: LinkOp, ty: Type, operand: Code, operand_ty: Type) -> TokenStream {
        let value = Code::atom(quote!(value), Cx::Unused);
        let value = match op {
            LinkOp::Compute(op) => {
                if let Some(sign) = compound_operator(op, ty).filter(|_| ty == operand_ty) {
                    let operand = operand.value();
                    return quote!(value #sign #operand;);
                }
                self.binary(op, (value, ty), (operand, operand_ty)).value()
            }
            LinkOp::Compare(comparison) => {
                let sign = super::expr::comparison_sign(comparison);
                let operand = operand.at_least(Level::BitOr);
                quote!(value #sign #operand)
            }
            LinkOp::And => {
                let operand = operand.at_least(Level::Compare);
                quote!(value && #operand)
            }
            LinkOp::Or => {
                let operand = operand.at_least(Level::Compare);
                quote!(value || #operand)
            }
        };
        quote!(value = #value;)
    }
}

fn parts(links: &[Link]) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut rest = links;
    while let Some(link) = rest.first() {
        let run = run(rest);
        let length = if has_block(&link.operand) {
            parts.push(Part::Open(link));
            1
        } else if run >= ARRAY_MIN {
            parts.push(Part::Array(rest.get(..run).unwrap_or(rest)));
            run
        } else {
            let most = rest.len().min(LINKS_MAX);
            let is_other = |&at: &usize| {
                let rest = rest.get(at..).unwrap_or_default();
                rest.first().is_some_and(|link| has_block(&link.operand))
                    || self::run(rest) >= ARRAY_MIN
            };
            let length = (1..most).find(is_other).unwrap_or(most);
            parts.push(Part::Links(rest.get(..length).unwrap_or(rest)));
            length
        };
        rest = rest.get(length..).unwrap_or_default();
    }
    parts
}

/// Counts the leading links that fit into one array, up to `ARRAY_MAX`.
fn run(links: &[Link]) -> usize {
    let Some(first) = links.first() else {
        return 0;
    };
    let is_alike = |link: &&Link| {
        link.op == first.op
            && link.operand.ty == first.operand.ty
            && is_simple(&link.operand)
            && is_literal(&link.operand) == is_literal(&first.operand)
    };
    let links = links.iter().take(ARRAY_MAX);
    links.take_while(is_alike).count()
}

/// Whether an operand has no side effects, cannot fail, and has the same value before and after its
/// neighbours are evaluated.
fn is_simple(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Literal(_) | ExprKind::Local(_) => is_copy(expr.ty),
        ExprKind::Convert(Conversion::Widen, inner) => is_simple(inner),
        _ => false,
    }
}

fn is_literal(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Literal(_) => true,
        ExprKind::Convert(Conversion::Widen, inner) => is_literal(inner),
        _ => false,
    }
}

/// Whether an expression contains statements, which it can only in the `timeout` block of an
/// `accept`.
fn has_block(expr: &Expr) -> bool {
    expr.any(&|expr| match &expr.kind {
        ExprKind::Accept(accept) => accept.timeout.as_ref().is_some_and(|t| t.block.is_some()),
        _ => false,
    })
}
