//! Generates the code around the body of a function, method or constructor: the call to the base
//! constructor, and the checks of its *contract* (preconditions and postconditions) and of class
//! invariants.

use cmsl_parser::Span;
use proc_macro2::TokenStream;
use quote::quote;

use super::body::{Attempt, BodyEmitter, Scope};
use super::print::marker;
use crate::ir::{
    Class, ClassKind, Condition, Constructor, ConstructorId, Expr, Function, Method, Type,
};

/// Generates the body of a free function, including its contract.
pub(super) fn function_code(body: &mut BodyEmitter<'_>, function: &Function) -> TokenStream {
    let owner = format!("function {}", function.name);
    let pre = conditions(body, &function.pre, "precondition", &owner);
    let after = conditions(body, &function.post, "postcondition", &owner);
    let code = guarded(body, after);
    let descent = descent(body, function.span);
    quote!(#descent #pre #code)
}

/// Generates the stack depth check for a body that may recurse.
fn descent(body: &BodyEmitter<'_>, span: Span) -> Option<TokenStream> {
    let position = marker(span);
    body.body.recurses.then(|| quote!(#position cx.descend()?;))
}

/// Returns the description of a class in the messages of contract violations.
pub(super) fn of_class(class: &Class) -> String {
    format!("class {}", class.name)
}

/// Generates checks, in order, that each raise an exception if their condition is false.
pub(super) fn conditions(
    body: &mut BodyEmitter<'_>,
    conditions: &[Condition],
    kind: &str,
    owner: &str,
) -> TokenStream {
    conditions
        .iter()
        .map(|condition| {
            let position = marker(condition.span);
            let text = format!("{owner}: {}", condition.text);
            let check = body.check(kind, &condition.expr, &text, None);
            quote!(#position #check)
        })
        .collect()
}

fn base_call(body: &mut BodyEmitter<'_>, call: Option<&(ConstructorId, Vec<Expr>)>) -> TokenStream {
    let Some((id, arguments)) = call else {
        return TokenStream::new();
    };
    let constructor = body.program().constructor(*id);
    let class = body.program().class(constructor.class);
    let position = arguments.first().map(|first| marker(first.span));
    let path = body.emitter.class_path(constructor.class, body.here);
    if let ClassKind::Predefined(_) = class.kind {
        let Some(message) = arguments.first() else {
            return TokenStream::new();
        };
        let message = body.borrowed_from_outside(message).value();
        return quote!(#position #path::construct_with_message(&this.upcast::<#path>(), #message, cx)?;);
    }
    if constructor.is_implied && constructor.base_call.is_none() && arguments.is_empty() {
        return TokenStream::new();
    }
    let (_, construct) = &body.emitter.names.constructors[id.index()];
    let (arguments, _) = body.arguments(arguments);
    quote!(#position #path::#construct(&this.upcast::<#path>(), #(#arguments,)* cx).traced()?;)
}

pub(super) fn constructor_code(
    body: &mut BodyEmitter<'_>,
    class: &Class,
    constructor: &Constructor,
) -> TokenStream {
    let pre = conditions(body, &constructor.pre, "precondition", &of_class(class));
    let base = base_call(body, constructor.base_call.as_ref());
    let invariants = invariants_of(body, class);
    let after = after(body, class, &constructor.post, invariants);
    let code = guarded(body, after);
    let descent = descent(body, constructor.span);
    quote!(#descent #pre #base #code)
}

pub(super) fn method_code(
    body: &mut BodyEmitter<'_>,
    class: &Class,
    method: &Method,
) -> TokenStream {
    let pre = conditions(body, &method.pre, "precondition", &of_class(class));
    let invariants = if method.checks_invariants {
        invariants_of_object(body, class, method)
    } else {
        TokenStream::new()
    };
    let after = after(body, class, &method.post, invariants);
    let code = guarded(body, after);
    let descent = descent(body, method.span);
    quote!(#descent #pre #code)
}

/// Generates the checks that run after a body.
fn after(
    body: &mut BodyEmitter<'_>,
    class: &Class,
    post: &[Condition],
    invariants: TokenStream,
) -> TokenStream {
    let post = conditions(body, post, "postcondition", &of_class(class));
    quote!(#post #invariants)
}

/// Generates the check of the invariants of `class`.
fn invariants_of(body: &BodyEmitter<'_>, class: &Class) -> TokenStream {
    if !body.emitter.has_invariants(class) {
        return TokenStream::new();
    }
    let name = body.emitter.name_of(class);
    quote!(#name::check_invariants(this, cx)?;)
}

/// Generates the invariant check after a method, whose object may belong to a derived class.
fn invariants_of_object(body: &BodyEmitter<'_>, class: &Class, method: &Method) -> TokenStream {
    let own = invariants_of(body, class);
    let family = body.program().family(method.class);
    // The most derived class is tested first.
    let derived: Vec<TokenStream> = family
        .iter()
        .skip(1)
        .rev()
        .filter(|&&id| !body.program().class(id).invariants.is_empty())
        .map(|&id| {
            let path = body.emitter.class_path(id, body.here);
            quote! {
                if let Some(this) = this.as_class::<#path>(cx) {
                    #path::check_invariants(&this, cx)?;
                }
            }
        })
        .collect();
    if derived.is_empty() {
        return own;
    }
    let otherwise = (!own.is_empty()).then(|| quote!(else { #own }));
    quote!(#(#derived)else* #otherwise)
}

/// Generates a body followed by the checks in `after`. If anything follows it, the body runs in a
/// closure, so that every `return` reaches that code.
fn guarded(body: &mut BodyEmitter<'_>, after: TokenStream) -> TokenStream {
    let (collector, code) = body.with_collector(|body| {
        if after.is_empty() && !body.collects_at_the_end() {
            return body.whole();
        }
        body.scopes.push(Scope::Attempt(Attempt::Body));
        let code = body.whole();
        body.scopes.pop();
        let site = body.collects_at_the_end().then(|| body.site_at_the_end());
        let result = body.ty(body.result);
        if body.result == Type::Void {
            quote!(attempt(|| -> Outcome<()> { #code })?; #after #site Ok(()))
        } else {
            quote!(let result = attempt(|| -> Outcome<#result> { #code })?; #after #site Ok(result))
        }
    });
    quote!(#collector #code)
}
