//! Generates the code for timers and waiting methods.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::arguments::values;
use super::body::BodyEmitter;
use super::code::{Code, Cx, cx_of, this_of};
use super::contract::{conditions, of_class};
use super::literal::string;
use super::name::ident;
use super::print::marker;
use super::ty::is_copy;
use crate::ir::{ClassId, MethodId, Timer, Type};

impl BodyEmitter<'_> {
    pub(super) fn timer(&mut self, timer: &Timer) -> Code {
        let function = if timer.repeats {
            quote!(every)
        } else {
            quote!(after)
        };
        let delay = self.owned(&timer.delay).value();
        let arguments = values(&self.arguments(&timer.arguments).0);
        let signature = string(&self.emitter.method_signature(timer.method).0);
        let call =
            quote!(cmsl_runtime::object::#function(this, #delay, #signature, #arguments, cx));
        Code::fallible(call, Cx::Writes)
    }
}

impl Emitter<'_> {
    /// Generates the dispatch of timers to the private methods of a server class. It covers every method
    /// that a timer could call, because an earlier version of the program may have set the timer.
    pub(super) fn timer_dispatch(&self, id: ClassId) -> Option<TokenStream> {
        let (program, class) = (self.program, self.program.class(id));
        let public = program.public_methods(id).into_iter();
        let mut signatures: BTreeSet<String> =
            public.map(|it| self.method_signature(it).0).collect();
        let methods = program
            .ancestry(id)
            .flat_map(|id| &program.class(id).methods);
        let arms = methods.filter_map(|&method| {
            let (declared, (signature, _)) =
                (program.method(method), self.method_signature(method));
            let mut parameters = declared.body.locals.iter().take(declared.body.parameters);
            let is_callable = parameters.all(|local| program.is_timer_argument(local.ty));
            if !is_callable || !signatures.insert(signature.clone()) {
                return None;
            }
            let (signature, (take, run)) = (string(&signature), self.served_call(method, id));
            Some(quote!(number if number == const { method(#signature) } => { #take #run?; }))
        });
        let arms: TokenStream = arms.collect();
        let name = self.names.class(id);
        let invariants = self
            .has_invariants(class)
            .then(|| quote!(#name::check_invariants(this, cx)?;));
        (!arms.is_empty()).then(|| {
            quote! {
                fn serve_timer(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context) -> Outcome<Answer> {
                    match call.number {
                        #arms
                        _ => return Self::serve(this, call, cx),
                    }
                    #invariants
                    answer(&(), cx)
                }
            }
        })
    }

    /// Generates the function that tests the conditions of a waiting method.
    pub(super) fn readiness(&self, id: MethodId) -> Option<TokenStream> {
        let method = self.program.method(id);
        let (when, pre) = method.pre.split_last().filter(|_| method.waits)?;
        let class = self.program.class(method.class);
        let mut body = BodyEmitter::new(self, class.module, &method.body, Type::Boolean);
        let pre = conditions(&mut body, pre, "precondition", &of_class(class));
        let (position, holds) = (marker(when.span), body.owned(&when.expr).outcome());
        let code = quote!(#pre #position #holds);
        let parameters = body.parameters_read_by(&code);
        let (this, cx) = (this_of(&code), cx_of(&code));
        let (name, class) = (self.readiness_name(id), self.names.class(method.class));
        Some(quote! {
            /// Whether a call of the waiting method can run now.
            pub fn #name(#this: &Ref<#class>, #parameters #cx: &mut Context) -> Outcome<bool> {
                #code
            }
        })
    }

    /// The number keeps the name apart from those of methods.
    fn readiness_name(&self, id: MethodId) -> proc_macro2::Ident {
        let name = self.names.method(id).to_string();
        ident(&format!(
            "{}_may_run_{}",
            name.trim_start_matches("r#"),
            id.index()
        ))
    }

    /// Generates the statement that makes a call of `method` wait, on a server of class `id`.
    pub(super) fn wait(&self, method: MethodId, id: ClassId) -> Option<TokenStream> {
        let declared = Some(self.program.method(method)).filter(|method| method.waits)?;
        let parameters = declared.body.locals.iter().take(declared.body.parameters);
        let arguments = parameters.zip(1..).map(|(local, number)| {
            let name = ident(&format!("argument_{number}"));
            if is_copy(local.ty) {
                quote!(#name)
            } else {
                quote!(#name.clone())
            }
        });
        let (path, this) = self.served_receiver(method, id);
        let name = self.readiness_name(method);
        Some(quote! {
            if let Some(waits) = call.wait_unless(#path::#name(#this, #(#arguments,)* cx)?) {
                return Ok(waits);
            }
        })
    }
}
