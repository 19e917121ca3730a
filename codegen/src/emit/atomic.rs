//! Generates atomic blocks and functions. Their code becomes a closure, which the runtime calls once for
//! each attempt.

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::arguments::{types, values};
use super::attempt::Jumps;
use super::body::{Attempt, BodyEmitter, Scope};
use super::code::{Code, cx_of};
use super::literal::string;
use super::name::ident;
use super::ty::is_copy;
use crate::ir::{Block, Dispatch, Expr, ExprKind, Function, FunctionId, Type};

impl BodyEmitter<'_> {
    pub(super) fn atomic(&mut self, restore: &Block, body: &Block) -> TokenStream {
        let (jumps, restores) = (Jumps::of(body), !restore.statements.is_empty());
        self.scopes.push(Scope::Attempt(Attempt::Crossed));
        let restore = self.block(restore);
        let proceed = restores.then(|| quote!(cmsl_runtime::object::atomic::proceed(cx)?;));
        let outer = self.atomic.replace(self.scopes.len());
        let code = self.ending(&body.statements);
        self.atomic = outer;
        self.scopes.pop();
        let code = quote!(#restore #proceed #code);
        let cx = cx_of(&code);
        let result = self.ty(if jumps.returns {
            self.result
        } else {
            Type::Void
        });
        let run = quote!(cmsl_runtime::object::atomic::block::<#result, _>(cx, #restores, |#cx| { #code })?);
        let arms = self.jump_arms(&jumps, |pattern| pattern);
        match arms.is_empty() {
            true => quote!(#run;),
            false => quote!(match #run { #arms _ => {} }),
        }
    }

    /// Generates the body of an atomic function. Each attempt gets copies of the arguments.
    pub(super) fn atomic_function(&mut self, function: &Function) -> TokenStream {
        self.atomic = Some(0);
        let code = super::contract::function_code(self, function);
        let (mut copies, mut home) = (TokenStream::new(), None);
        for id in self.body.parameter_ids() {
            let (local, name) = (&self.body.locals[id.index()], &self.locals[id.index()]);
            let mutable = local.is_mutable.then(|| quote!(mut));
            if !super::code::mentions(&code, &name.to_string()) {
                // The function may not use its home.
            } else if !is_copy(local.ty) {
                copies.extend(quote!(let #mutable #name = #name.clone();));
            } else if local.is_mutable {
                copies.extend(quote!(let mut #name = #name;));
            }
            home = home.or(match local.ty {
                Type::Keyed(_) => Some(quote!(among(&#name))),
                Type::Class(id) if self.program().class(id).may_be_server => {
                    Some(quote!(of(&#name)))
                }
                _ => None,
            });
        }
        let (cx, position) = (cx_of(&code), super::print::marker(function.span));
        quote! {
            #position
            cmsl_runtime::object::atomic::function(
                cmsl_runtime::object::atomic::Home::#home,
                cx,
                |#cx| { #copies #code },
            )
        }
    }

    /// Generates a call to a server that a block ignores or returns, so that it may need no trial.
    pub(super) fn call_without_trial(&mut self, expr: &Expr, is_returned: bool) -> Option<Code> {
        let ExprKind::CallMethod {
            object,
            method,
            arguments,
            dispatch: Dispatch::MaybeServer,
        } = &expr.kind
        else {
            return None;
        };
        let mut scopes = self.scopes[self.atomic?..].iter();
        let declared = self.program().method(*method);
        let reply = match is_returned {
            _ if !declared.is_public => return None,
            true if scopes.any(|it| matches!(it, Scope::Attempt(_))) => return None,
            true => quote!(Returned),
            false
                if scopes.any(|it| {
                    matches!(it, Scope::Attempt(Attempt::Crossed | Attempt::Straight))
                }) =>
            {
                quote!(IgnoredInTry)
            }
            false => quote!(Ignored),
        };
        let class = self.emitter.class_path(declared.class, self.here);
        let (call, result) = (self.emitter.method_call(*method), self.ty(declared.result));
        let parameters = declared.body.locals.iter().take(declared.body.parameters);
        let parameters = types(parameters.map(|it| self.ty(it.ty)));
        let object = self.object_for(object, declared.class).value();
        let arguments = values(&self.arguments(arguments).0);
        let code = quote! {
            cmsl_runtime::object::atomic::call::<#result, #parameters>(
                #object, #class::#call, #arguments, cmsl_runtime::object::atomic::Reply::#reply, cx
            )
        };
        Some(Code::traced(code))
    }
}

impl Emitter<'_> {
    /// Generates a reference to the description through which Rust and HTTP callers run an atomic function.
    pub(super) fn atomic_description(&self, id: FunctionId) -> TokenStream {
        let (program, function) = (self.program, self.program.function(id));
        let name = string(&program.qualified(&function.name, function.module));
        let result = string(&program.called_type(function.result));
        let places = 0..function.body.parameters;
        let names = Vec::from_iter(places.map(|it| ident(&format!("argument_{it}"))));
        let pattern = values(&names);
        let (module, own) = (self.module_path(function.module), self.names.function(id));
        quote! {
            &cmsl_runtime::object::atomic::AtomicFunction {
                name: #name,
                result: #result,
                plan: |invocation, cx| {
                    cmsl_runtime::object::atomic::plan(invocation, cx, |call, cx| {
                        let #pattern = call.arguments(cx)?;
                        #module #own(#(#names,)* cx).map(std::mem::drop)
                    })
                },
            }
        }
    }
}
