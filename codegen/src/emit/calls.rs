//! Generates the caller's side of calls that need dispatch.
//!
//! A method needs dispatch if a derived class overrides it or if the object may be a running
//! server. Such a method becomes two functions: the *entry*, which has the method's name and
//! dispatches the call, and the *exact* function, which runs the body. A method that the program calls
//! with `invoke` has a third function for that.
//!
//! A call to a server identifies the constructor or method by its *call number*, a hash of its
//! signature.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::arguments::values;
use super::literal::string;
use super::print::marker;
use crate::ir::{Body, Class, ClassId, ConstructorId, MethodId};

impl Emitter<'_> {
    /// Generates the call numbers of a class, and the functions that dispatch calls of its methods.
    pub(super) fn calls(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let mut items = self.call_numbers(class);
        for &method in class.methods.iter().filter(|&&it| self.has_entry(it)) {
            items.extend(self.entry(method));
            items.extend(self.invocation(method));
        }
        if items.is_empty() {
            return items;
        }
        let path = self.table_path(id);
        quote!(impl #path { #items })
    }

    fn call_numbers(&self, class: &Class) -> TokenStream {
        if !class.may_be_server {
            return TokenStream::new();
        }
        let constructors: TokenStream = class
            .constructors
            .iter()
            .map(|&id| {
                let name = self.constructor_call(id);
                let signature = string(&self.constructor_signature(id));
                quote!(pub const #name: u64 = method(#signature);)
            })
            .collect();
        let methods: TokenStream = class
            .methods
            .iter()
            .filter(|&&id| self.program.method(id).is_public)
            .map(|&id| {
                let name = self.method_call(id);
                let (signature, reads_only) = self.method_signature(id);
                let signature = string(&signature);
                match reads_only {
                    true => quote!(pub const #name: u64 = read_only(method(#signature));),
                    false => quote!(pub const #name: u64 = method(#signature);),
                }
            })
            .collect();
        quote!(#constructors #methods)
    }

    /// Returns the signature that identifies a constructor in remote calls.
    pub(super) fn constructor_signature(&self, id: ConstructorId) -> String {
        let constructor = self.program.constructor(id);
        let class = self.program.stored_class_name(constructor.class);
        let name = class.rsplit("::").next().unwrap_or_default();
        // A host recognises a blob store by this signature, which a program's own class cannot have.
        let prefix = if self.program.class(constructor.class).is_blob_store {
            "predefined "
        } else {
            ""
        };
        format!(
            "{prefix}{name}({})",
            self.parameter_types(&constructor.body)
        )
    }

    /// Returns the signature that identifies a method in remote calls, and whether the method and
    /// all its overrides are read-only. An override has the signature of the original declaration.
    /// The signature is unique among the public methods of the class.
    pub(super) fn method_signature(&self, id: MethodId) -> (String, bool) {
        let declared = std::iter::successors(Some(id), |&id| self.program.method(id).overrides);
        let first = self.program.method(declared.last().unwrap_or(id));
        if self.program.class(first.class).is_turns && first.name == "contend" {
            return ("void turns::contend()".to_owned(), false);
        }
        let signature = self.program.called_signature(id, first.body.parameters);
        match self.program.class(first.class).is_blob_store {
            true => (signature, first.is_const),
            false => (signature, first.reads_only()),
        }
    }

    fn parameter_types(&self, body: &Body) -> String {
        let declared = body.parameter_ids();
        let declared = declared.filter_map(|id| body.locals.get(id.index()));
        let types: Vec<String> = declared
            .map(|local| self.program.called_type(local.ty))
            .collect();
        types.join(", ")
    }

    /// Returns the name of the constant that holds a constructor's call number.
    pub(super) fn constructor_call(&self, id: ConstructorId) -> Ident {
        let (new, _) = &self.names.constructors[id.index()];
        constant("CALL", new)
    }

    /// Returns the name of the constant that holds a method's call number.
    pub(super) fn method_call(&self, id: MethodId) -> Ident {
        constant("CALL", self.names.method(id))
    }

    /// Whether a method needs an entry function in addition to its exact function.
    pub(super) fn has_entry(&self, id: MethodId) -> bool {
        let method = self.program.method(id);
        method.is_overridden || (method.is_public && self.program.class(method.class).may_be_server)
    }

    /// Returns the name of the function that contains the body of a method.
    pub(super) fn body_function(&self, id: MethodId) -> Ident {
        match self.has_entry(id) {
            true => self.names.exact(id),
            false => self.names.method(id).clone(),
        }
    }

    /// Returns the names and the declarations of the parameters of a function that passes on a call.
    fn forwarded(&self, body: &Body) -> (Vec<Ident>, TokenStream) {
        let locals = super::name::locals(self.program, body);
        let names: Vec<Ident> = locals.iter().take(body.parameters).map(argument).collect();
        let types = body.locals.iter().map(|local| self.table_ty(local.ty));
        let declared = quote!(#(#names: #types,)*);
        (names, declared)
    }

    /// Generates the function that `invoke` calls, if the program needs it.
    fn invocation(&self, id: MethodId) -> Option<TokenStream> {
        if !self.invoked.borrow().contains(&id) {
            return None;
        }
        let method = self.program.method(id);
        let (names, parameters) = self.forwarded(&method.body);
        let (name, entry) = (self.names.invocation(id), self.names.method(id));
        let (call, arguments) = (self.method_call(id), values(&names));
        let result = self.table_ty(method.result);
        Some(quote! {
            #[track_caller]
            pub fn #name(this: &Ref<Self>, #parameters cx: &mut Context) -> Outcome<Future<#result>> {
                invoke(
                    this,
                    Self::#call,
                    #arguments,
                    |this, #arguments, cx| Self::#entry(this, #(#names,)* cx),
                    cx
                )
            }
        })
    }

    /// Generates the entry function, which dispatches to a server, to a derived class, or to the
    /// exact function.
    fn entry(&self, id: MethodId) -> TokenStream {
        let method = self.program.method(id);
        let class = self.program.class(method.class);
        let (names, parameters) = self.forwarded(&method.body);
        let served = (method.is_public && class.may_be_server).then(|| {
            let pattern = values(&names);
            let constant = self.method_call(id);
            let guard = (method.is_called_by_blocks)
                .then(|| quote!(cmsl_runtime::object::atomic::refuse_local_object(cx)?;));
            quote! {
                if let Some(server) = this.server()? {
                    return call(server, Self::#constant, #pattern, cx);
                }
                #guard
            }
        });
        let derived = self
            .next_overriders(method.class, id)
            .into_iter()
            .map(|(derived, own)| {
                let path = self.table_path(derived);
                // If a further subclass overrides the method again, call this override's entry
                // function, which continues the dispatch.
                let target = if self.has_entry(own) && !self.program.method(own).is_overridden {
                    self.names.exact(own)
                } else {
                    self.names.method(own).clone()
                };
                quote! {
                    if let Some(this) = this.as_class::<#path>(cx) {
                        return #path::#target(&this, #(#names,)* cx);
                    }
                }
            });
        let derived: TokenStream = derived.collect();
        let (name, exact) = (self.names.method(id), self.names.exact(id));
        let (position, result) = (marker(method.span), self.table_ty(method.result));
        quote! {
            pub fn #name(this: &Ref<Self>, #parameters cx: &mut Context) -> Outcome<#result> {
                #position
                #served
                #derived
                Self::#exact(this, #(#names,)* cx)
            }
        }
    }

    /// Returns the nearest derived class that overrides `method` on each branch of the hierarchy,
    /// with the override.
    fn next_overriders(&self, class: ClassId, method: MethodId) -> Vec<(ClassId, MethodId)> {
        let mut found = Vec::new();
        let mut below: Vec<ClassId> = self.program.class(class).derived.clone();
        while let Some(derived) = below.pop() {
            let item = self.program.class(derived);
            let mut methods = item.methods.iter().copied();
            match methods.find(|&own| self.program.method(own).overrides == Some(method)) {
                Some(own) => found.push((derived, own)),
                None => below.extend(&item.derived),
            }
        }
        found
    }
}

fn constant(prefix: &str, name: &Ident) -> Ident {
    let name = name.to_string().to_ascii_uppercase();
    super::name::ident(&format!("{prefix}_{}", name.trim_start_matches("R#")))
}

/// Returns the name of a parameter in the entry function. The entry uses every parameter, so the
/// underscore that marks an unused one is removed.
fn argument(name: &Ident) -> Ident {
    match name.to_string().strip_prefix('_') {
        Some(plain) if plain.starts_with(|first: char| !first.is_ascii_digit()) => {
            super::name::ident(plain)
        }
        _ => name.clone(),
    }
}
