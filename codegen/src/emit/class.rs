//! Generates classes: the struct of attributes, its `Class` implementation, constructors and
//! methods.
//!
//! A method needs dispatch if a derived class overrides it or if the object may be a running
//! server. Such a method becomes two functions: the *entry*, which has the method's name and
//! dispatches the call, and the *exact* function, which runs the body.
//!
//! A call to a server identifies the constructor or method by its *call number*, a hash of its
//! signature.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::arguments::values;
use super::body::BodyEmitter;
use super::code::{cx_of, may_raise, this_of};
use super::contract::{conditions, constructor_code, method_code, of_class};
use super::literal::{documentation, number, string};
use super::print::marker;
use crate::ir::{
    Body, Class, ClassId, ClassKind, ConstructorId, FieldId, MethodId, ModuleId, Type,
};

impl Emitter<'_> {
    pub(super) fn class(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let here = class.module;
        let name = self.names.class(id);
        let docs = documentation(&class.documentation);
        let base_path = class.base.map(|base| self.class_path(base, here));
        let base_field = base_path.map(|path| {
            quote! {
                /// The state of the base class.
                pub base: #path,
            }
        });
        let fields: TokenStream = class
            .fields
            .iter()
            .map(|&id| {
                let field = self.program.field(id);
                let (name, ty) = (&self.names.fields[id.index()], self.ty(field.ty, here));
                let docs = documentation(&field.documentation);
                quote!(#docs pub #name: #ty,)
            })
            .collect();
        let description = self.description(id);
        let constants = self.constants(class, name);
        let initial = self.initial(id, here);
        let constructors: TokenStream = class
            .constructors
            .iter()
            .map(|&id| self.constructor(class, id))
            .collect();
        let methods: TokenStream = class
            .methods
            .iter()
            .flat_map(|&id| [Some(self.method(class, id)), self.readiness(id)])
            .flatten()
            .collect();
        let invariants = self.invariants(class);
        let served =
            (class.kind == ClassKind::Server && !class.is_blob_store).then(|| self.served(id));
        quote! {
            #docs
            #[derive(Clone, Default)]
            pub struct #name { #base_field #fields }

            impl Class for #name { #description }

            impl #name {
                #constants
                #initial
                #constructors
                #methods
                #invariants
            }

            #served
        }
    }

    /// Generates the items of the `Class` implementation, through which the runtime accesses the
    /// attributes of objects.
    fn description(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let base = class.base.map(|_| {
            quote! {
                fn base(&self) -> Option<&dyn Object> { Some(&self.base) }
                fn base_mut(&mut self) -> Option<&mut dyn Object> { Some(&mut self.base) }
            }
        });
        let names = || class.fields.iter().map(|id| &self.names.fields[id.index()]);
        let each: TokenStream = names().map(|name| quote!(each(&self.#name);)).collect();
        let each_mut: TokenStream = names().map(|name| quote!(each(&mut self.#name);)).collect();
        let inherited = class.base.map(|_| quote!(self.base.attributes(each);));
        let inherited_mut = class.base.map(|_| quote!(self.base.attributes_mut(each);));
        let attributes = (!class.fields.is_empty() || class.base.is_some()).then(|| {
            quote! {
                fn attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                    #inherited
                    #each
                }
                fn attributes_mut<'a>(&'a mut self, each: &mut dyn FnMut(&'a mut dyn Attribute)) {
                    #inherited_mut
                    #each_mut
                }
            }
        });
        let info = self.info(id);
        quote! {
            const INFO: ClassInfo = #info;
            #base
            #attributes
        }
    }

    /// Generates a `Field` constant for each attribute, and a constant with the call number of each
    /// constructor and public method if the class may be a server.
    fn constants(&self, class: &Class, name: &Ident) -> TokenStream {
        let inherited: usize = class.base.map_or(0, |base| {
            self.program
                .ancestry(base)
                .map(|id| match self.program.class(id).kind {
                    ClassKind::Predefined(_) => usize::from(self.program.class(id).base.is_none()),
                    _ => self.program.class(id).fields.len(),
                })
                .sum()
        });
        let fields: TokenStream = class
            .fields
            .iter()
            .zip(inherited..)
            .map(|(&id, index)| {
                let index = number(index);
                let ty = self.ty(self.program.field(id).ty, class.module);
                let (field, constant) = (
                    &self.names.fields[id.index()],
                    &self.names.field_constants[id.index()],
                );
                quote! {
                    pub const #constant: Field<#name, #ty> =
                        Field::new(#index, |this| &this.#field, |this| &mut this.#field);
                }
            })
            .collect();
        let calls = self.calls(class);
        quote!(#fields #calls)
    }

    fn calls(&self, class: &Class) -> TokenStream {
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

    /// Whether any attribute of the class, inherited ones included, has an initial value or an
    /// array length.
    fn has_initial(&self, id: ClassId) -> bool {
        self.program.ancestry(id).any(|id| {
            self.program.class(id).fields.iter().any(|&id| {
                let field = self.program.field(id);
                field.init.is_some() || field.length.is_some()
            })
        })
    }

    /// Generates the value of an object before its constructor runs.
    fn blank(&self, id: ClassId, here: ModuleId) -> TokenStream {
        let path = self.class_path(id, here);
        if self.has_initial(id) {
            quote!(#path::initial(cx)?)
        } else {
            quote!(#path::default())
        }
    }

    fn initial(&self, id: ClassId, here: ModuleId) -> TokenStream {
        if !self.has_initial(id) {
            return TokenStream::new();
        }
        let class = self.program.class(id);
        let mut first = TokenStream::new();
        let mut fields = Vec::new();
        for (&id, number) in class.fields.iter().zip(1..) {
            let name = &self.names.fields[id.index()];
            let value = self.initial_value(id, here);
            let init = self.program.field(id).init.as_ref();
            match init.filter(|_| may_raise(&value)) {
                // An initialiser that can raise gets its own statement, so that the source map can
                // point to it.
                Some(init) => {
                    let position = marker(init.span);
                    let local = super::name::ident(&format!("initial_{number}"));
                    first.extend(quote!(#position let #local = #value;));
                    fields.push(quote!(#name: #local));
                }
                None => fields.push(quote!(#name: #value)),
            }
        }
        let base = class.base.map(|base| self.blank(base, here));
        let base = match base {
            // The initialisers of the base class must run first, so that an exception from them
            // takes precedence.
            Some(blank) if !first.is_empty() && may_raise(&blank) => {
                first = quote!(let initial_base = #blank; #first);
                Some(quote!(base: initial_base))
            }
            base => base.map(|blank| quote!(base: #blank)),
        };
        let fields = base.into_iter().chain(fields);
        let code = quote!(#first Ok(Self { #(#fields),* }));
        let cx = cx_of(&code);
        quote! {
            /// Returns the object as it is before its constructor runs.
            fn initial(#cx: &mut Context) -> Outcome<Self> {
                #code
            }
        }
    }

    fn initial_value(&self, id: FieldId, here: ModuleId) -> TokenStream {
        let field = self.program.field(id);
        let body = crate::ir::Body::default();
        let init = field.init.as_ref().map(|init| {
            BodyEmitter::new(self, here, &body, Type::Void)
                .owned(init)
                .value()
        });
        match (field.length, init) {
            (Some(length), init) => {
                let assigned = init.map(|init| quote!(.assigned(#init)?));
                let length = number(length);
                quote!(Array::new(#length)? #assigned)
            }
            (None, Some(init)) => init,
            (None, None) => self.zero(field.ty),
        }
    }

    fn constructor(&self, class: &Class, id: ConstructorId) -> TokenStream {
        let constructor = self.program.constructor(id);
        let mut body = BodyEmitter::new(self, class.module, &constructor.body, Type::Void);
        let parameters = body.parameters();
        let names = body.locals[..constructor.body.parameters].to_vec();
        let docs = documentation(&constructor.documentation);
        let (new, construct) = &self.names.constructors[id.index()];
        let class_name = self.names.class(constructor.class);
        let blank = self.blank(constructor.class, class.module);
        let create = if self.has_initial(constructor.class) {
            quote!(let object = #blank; let this = cx.create(object);)
        } else {
            quote!(let this = cx.create(#blank);)
        };
        let plain: TokenStream = constructor
            .body
            .parameter_ids()
            .map(|id| {
                let (name, ty) = (
                    &body.locals[id.index()],
                    body.ty(constructor.body.locals[id.index()].ty),
                );
                quote!(#name: #ty,)
            })
            .collect();
        let code = constructor_code(&mut body, class, constructor);
        let (this, cx) = (this_of(&code), cx_of(&code));
        quote! {
            #docs
            pub fn #new(#plain cx: &mut Context) -> Outcome<Ref<#class_name>> {
                #create
                #class_name::#construct(&this, #(#names,)* cx)?;
                Ok(this)
            }

            /// Runs the constructor on an object of this class or of a derived class.
            pub fn #construct(#this: &Ref<#class_name>, #parameters #cx: &mut Context) -> Outcome<()> {
                #code
            }
        }
    }

    /// Whether a method needs an entry function in addition to its exact function.
    pub(super) fn has_entry(&self, id: MethodId) -> bool {
        let method = self.program.method(id);
        method.is_overridden || (method.is_public && self.program.class(method.class).may_be_server)
    }

    fn method(&self, class: &Class, id: MethodId) -> TokenStream {
        let method = self.program.method(id);
        let mut body = BodyEmitter::new(self, class.module, &method.body, method.result);
        let parameters = body.parameters();
        let docs = documentation(&method.documentation);
        let name = self.names.method(id);
        let class_name = self.names.class(method.class);
        let result = &body.ty(method.result);
        let code = match class.is_blob_store {
            // The object is always a server, whose methods the runtime implements.
            true => quote!(Err(Raised::unreachable())),
            false => method_code(&mut body, class, method),
        };
        let (this, cx) = (this_of(&code), cx_of(&code));
        if !self.has_entry(id) {
            return quote! {
                #docs
                pub fn #name(#this: &Ref<#class_name>, #parameters #cx: &mut Context) -> Outcome<#result> {
                    #code
                }
            };
        }
        let exact = self.names.exact(id);
        let entry = self.entry(class, id, &body);
        let plain: TokenStream = method
            .body
            .parameter_ids()
            .map(|id| {
                let (name, ty) = (
                    argument(&body.locals[id.index()]),
                    body.ty(method.body.locals[id.index()].ty),
                );
                quote!(#name: #ty,)
            })
            .collect();
        let note = format!(
            "Runs this class's own `{}` locally, without dispatch.",
            method.name
        );
        let note = documentation([note]);
        quote! {
            #docs
            pub fn #name(this: &Ref<#class_name>, #plain cx: &mut Context) -> Outcome<#result> {
                #entry
            }

            #note
            pub fn #exact(#this: &Ref<#class_name>, #parameters #cx: &mut Context) -> Outcome<#result> {
                #code
            }
        }
    }

    /// Generates the body of the entry function, which dispatches to a server, to a derived class,
    /// or to the exact function.
    fn entry(&self, class: &Class, id: MethodId, body: &BodyEmitter<'_>) -> TokenStream {
        let method = self.program.method(id);
        let names: Vec<Ident> = method
            .body
            .parameter_ids()
            .map(|id| argument(&body.locals[id.index()]))
            .collect();
        let class_name = self.names.class(method.class);
        let served = (method.is_public && class.may_be_server).then(|| {
            let pattern = values(&names);
            let constant = self.method_call(id);
            quote! {
                if let Some(server) = this.server()? {
                    return call(server, #class_name::#constant, #pattern, cx);
                }
            }
        });
        let derived = self
            .next_overriders(method.class, id)
            .into_iter()
            .map(|(derived, own)| {
                let path = self.class_path(derived, class.module);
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
        let exact = self.names.exact(id);
        quote! {
            #served
            #derived
            #class_name::#exact(this, #(#names,)* cx)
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

    fn invariants(&self, class: &Class) -> TokenStream {
        if !self.has_invariants(class) {
            return TokenStream::new();
        }
        let base = class
            .base
            .filter(|&base| self.has_invariants(self.program.class(base)))
            .map(|base| {
                let path = self.class_path(base, class.module);
                quote!(#path::check_invariants(&this.upcast::<#path>(), cx)?;)
            });
        let body = crate::ir::Body::default();
        let mut emitter = BodyEmitter::new(self, class.module, &body, Type::Void);
        let owner = of_class(class);
        let checks = conditions(&mut emitter, &class.invariants, "invariant", &owner);
        let name = self.name_of(class);
        let code = quote!(#base #checks);
        let (this, cx) = (this_of(&code), cx_of(&code));
        quote! {
            /// Checks the invariants of the class, which must hold between method calls.
            pub fn check_invariants(#this: &Ref<#name>, #cx: &mut Context) -> Outcome<()> {
                #code
                Ok(())
            }
        }
    }

    /// Returns the name of the struct for a class.
    pub(super) fn name_of(&self, class: &Class) -> &Ident {
        let position = self
            .program
            .classes
            .iter()
            .position(|other| std::ptr::eq(other, class));
        self.names.class(ClassId::at(position.unwrap_or(0)))
    }

    pub(super) fn has_invariants(&self, class: &Class) -> bool {
        !class.invariants.is_empty()
            || class
                .base
                .is_some_and(|base| self.has_invariants(self.program.class(base)))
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
