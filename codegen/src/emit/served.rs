//! Generates the code that is specific to server classes: the dispatch of an incoming call to a
//! constructor or method, and the registration with the runtime. A call identifies its callee by a
//! *call number*, a hash of the signature.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::arguments::{types, values};
use super::literal::{number, string};
use super::print::marker;
use crate::ir::{Body, ClassId, MethodId, Type};

impl Emitter<'_> {
    /// Generates the implementation of `Served`.
    pub(super) fn served(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let name = self.table_path(id);
        let constructors: TokenStream = class
            .constructors
            .iter()
            .map(|&constructor| {
                let call = self.constructor_call(constructor);
                let (new, _) = &self.names.constructors[constructor.index()];
                let (take, arguments) = self.take(&self.program.constructor(constructor).body);
                quote! {
                    #name::#call => { #take #name::#new(#(#arguments,)* cx) }
                }
            })
            .collect();
        let methods: TokenStream = self
            .program
            .public_methods(id)
            .into_iter()
            .map(|method| {
                let declared = self.program.method(method);
                let path = self.table_path(declared.class);
                let call = self.method_call(method);
                let own = self.program.implementation(method, id);
                let (take, _) = self.take(&self.program.method(own).body);
                let answer = self.served_answer(own, id);
                quote! {
                    #path::#call => { #take #answer }
                }
            })
            .collect();
        let (constructor, method) = (chosen(constructors), chosen(methods));
        let timers = self.timer_dispatch(id);
        let (cells, store) = (self.cells(id), self.store_path());
        let position = marker(class.span);
        quote! {
            impl Served for #name {
                type Store = #store;

                fn construct_served(call: &Call<'_>, cx: &mut Context) -> Outcome<Ref<Self>> {
                    #position
                    #constructor
                }

                fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context) -> Outcome<Answer> {
                    #method
                }

                #timers
                #cells
            }
        }
    }

    /// Returns the statements that run a public method with the decoded arguments, or make the call wait.
    pub(super) fn served_answer(&self, method: MethodId, id: ClassId) -> TokenStream {
        let (run, wait) = (self.served_call(method, id), self.wait(method, id));
        match self.program.method(method).result {
            Type::Void => quote!(#wait #run?; answer(&(), cx)),
            _ => quote!(#wait let result = #run?; answer(&result, cx)),
        }
    }

    /// Returns the call that runs a method with the decoded arguments, on a server of class `id`.
    pub(super) fn served_call(&self, method: MethodId, id: ClassId) -> TokenStream {
        let run = self.body_function(method);
        let (path, this) = self.served_receiver(method, id);
        let (_, arguments) = self.take(&self.program.method(method).body);
        quote!(#path::#run(#this, #(#arguments,)* cx))
    }

    /// Returns the path of the class that declares a method, and `this` as a reference to that class.
    pub(super) fn served_receiver(
        &self,
        method: MethodId,
        id: ClassId,
    ) -> (TokenStream, TokenStream) {
        let owner = self.program.method(method).class;
        let path = self.table_path(owner);
        let this = if owner == id {
            quote!(this)
        } else {
            quote!(&this.upcast::<#path>())
        };
        (path, this)
    }

    /// Returns the statement that decodes the arguments of a call, and the variables that it binds.
    pub(super) fn take(&self, body: &Body) -> (TokenStream, Vec<Ident>) {
        self.take_first(body.parameters, body)
    }

    /// Like `take`, for a call that has only the first `count` arguments.
    pub(super) fn take_first(&self, count: usize, body: &Body) -> (TokenStream, Vec<Ident>) {
        let names: Vec<Ident> = (1..=count)
            .map(|number| super::name::ident(&format!("argument_{number}")))
            .collect();
        if names.is_empty() {
            return (TokenStream::new(), names);
        }
        let declared = body
            .parameter_ids()
            .take(count)
            .map(|id| self.table_ty(body.locals[id.index()].ty));
        let (pattern, types) = (values(&names), types(declared));
        let decode = match self.has_migrations {
            true => quote!(migrated_arguments),
            false => quote!(arguments),
        };
        (quote!(let #pattern: #types = call.#decode(cx)?;), names)
    }

    /// Generates the `ServerClass` that registers a server class with the runtime.
    pub(super) fn registration(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        if class.is_blob_store {
            return quote!(cmsl_runtime::object::BLOB_STORE);
        }
        let source = string(&self.source_name(&class.name, class.module));
        let path = &self.table_path(id);
        let calls_servers = class.calls_servers;
        let unreplicable = self.program.ancestry(id).any(|id| {
            self.program
                .class(id)
                .fields
                .iter()
                .any(|&field| self.holds_external(self.program.field(field).ty))
        });
        let calls_rust = class.calls_rust;
        let (code, was) = (number(class.code), self.former_names(id));
        let queries = self
            .program
            .public_methods(id)
            .into_iter()
            .filter(|&method| {
                let method = self.program.method(method);
                method.body.parameters == 0
                    && method.result == Type::String
                    && !method.effects.writes_state()
            })
            .map(|id| {
                let name = string(&self.program.method(id).name);
                let call = self.call_path(id);
                quote!((#name, #call))
            });
        let methods = self.program.public_methods(id).into_iter();
        let open = methods.filter(|&id| calls_servers && !self.program.method(id).reads_only());
        let first_calls = open.map(|id| {
            let (call, number) = (self.call_path(id), number(FIRST_METHOD_CALL + id.index()));
            quote!((#number, #call))
        });
        quote! {
            ServerClass {
                name: #source,
                was: &[#(#was),*],
                calls_servers: #calls_servers,
                calls_rust: #calls_rust,
                code: #code,
                unreplicable: #unreplicable,
                blank: || ServerObject::<#path>::boxed(&CODE),
                queries: &[#(#queries),*],
                calls: #path::INFO.calls,
                first_calls: &[#(#first_calls),*],
            }
        }
    }

    /// Returns the path, in the tables, of the constant that holds a method's call number.
    pub(super) fn call_path(&self, id: MethodId) -> TokenStream {
        let class = self.table_path(self.program.method(id).class);
        let call = self.method_call(id);
        quote!(#class::#call)
    }

    /// Whether values of a type can contain `extern` objects.
    fn holds_external(&self, ty: Type) -> bool {
        match ty {
            Type::Class(id) => self.is_external(id),
            _ => self
                .program
                .types
                .element(ty)
                .is_some_and(|inner| self.holds_external(inner)),
        }
    }
}

/// The call number of the first method in release 0.1.0, which numbered methods consecutively
/// instead of hashing their signatures. `first_calls` maps those numbers to the current ones.
const FIRST_METHOD_CALL: usize = 1000;

/// Generates a `match` on the call number that rejects unknown calls.
pub(super) fn chosen(arms: TokenStream) -> TokenStream {
    if arms.is_empty() {
        return quote!(Err(call.unknown()));
    }
    quote! {
        match call.number {
            #arms
            _ => Err(call.unknown()),
        }
    }
}
