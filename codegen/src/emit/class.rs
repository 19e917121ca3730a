//! Generates classes: the struct of attributes, and the constructors and methods in source order.
//!
//! If a method needs dispatch, its body becomes the *exact* function. The `calls` module generates the
//! function that has the method's name.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::body::BodyEmitter;
use super::code::{cx_of, may_raise, this_of};
use super::contract::{conditions, constructor_code, method_code, of_class};
use super::literal::{documentation, number};
use super::print::marker;
use crate::ir::{Class, ClassId, ConstructorId, FieldId, MethodId, ModuleId, Type};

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
        let old_fields = self.old_fields(id);
        let initial = self.initial(id, here);
        let constructors = class.constructors.iter();
        let constructors = constructors.map(|&id| {
            (
                self.program.constructor(id).span,
                self.constructor(class, id),
            )
        });
        let methods = class
            .methods
            .iter()
            .copied()
            .chain(class.migration_methods());
        let methods = methods.map(|id| {
            let (method, readiness) = (self.method(class, id), self.readiness(id));
            (self.program.method(id).span, quote!(#method #readiness))
        });
        let mut members: Vec<_> = constructors.chain(methods).collect();
        members.sort_by_key(|(span, _)| *span);
        let members = members.into_iter().map(|(_, code)| code);
        let invariants = self.invariants(class);
        quote! {
            #docs
            #[derive(Clone, Default)]
            pub struct #name { #base_field #fields #old_fields }

            impl #name {
                #initial
                #(#members)*
                #invariants
            }
        }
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
        let old = class.old_fields().map(|id| &self.names.fields[id.index()]);
        let old = old.chain(self.dropped_field(id));
        let old = old.map(|name| quote!(#name: Default::default()));
        let fields = base.into_iter().chain(fields).chain(old);
        let code = quote!(#first Ok(Self { #(#fields),* }));
        let cx = cx_of(&code);
        quote! {
            /// Returns the object as it is before its constructor runs.
            pub(crate) fn initial(#cx: &mut Context) -> Outcome<Self> {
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

    fn method(&self, class: &Class, id: MethodId) -> TokenStream {
        let method = self.program.method(id);
        let mut body = BodyEmitter::new(self, class.module, &method.body, method.result);
        let parameters = body.parameters();
        let docs = documentation(&method.documentation);
        let name = self.body_function(id);
        let class_name = self.names.class(method.class);
        let result = &body.ty(method.result);
        let code = match class.is_blob_store {
            // The object is always a server, whose methods the runtime implements.
            true => quote!(Err(Raised::unreachable())),
            false => method_code(&mut body, class, method),
        };
        let (this, cx) = (this_of(&code), cx_of(&code));
        quote! {
            #docs
            pub fn #name(#this: &Ref<#class_name>, #parameters #cx: &mut Context) -> Outcome<#result> {
                #code
            }
        }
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
