//! Generates the parts of a class through which the runtime runs its migrations.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::literal::{number, string};
use crate::ir::{ClassId, Migration};

impl Emitter<'_> {
    /// Returns the field in which a class holds its dropped values until this program changes the state.
    /// In a hierarchy, the topmost class with a `drop` has it.
    pub(super) fn dropped_field(&self, id: ClassId) -> Option<&Ident> {
        (self.holder_of_dropped(id) == Some(id)).then(|| &self.names.dropped[id.index()])
    }

    fn holder_of_dropped(&self, id: ClassId) -> Option<ClassId> {
        let program = self.program;
        let drops = |id: &ClassId| program.class(*id).former.iter().any(|it| it.1.is_none());
        program.ancestry(id).filter(drops).last()
    }

    /// Generates the methods of `Class` that return this field.
    pub(super) fn dropped_accessors(&self, id: ClassId) -> TokenStream {
        let (shared, exclusive) = match (self.dropped_field(id), self.holder_of_dropped(id)) {
            (Some(name), _) => (quote!(Some(&self.#name)), quote!(Some(&mut self.#name))),
            (None, Some(_)) => (
                quote!(Class::dropped(&self.base)),
                quote!(Class::dropped_mut(&mut self.base)),
            ),
            (None, None) => return TokenStream::new(),
        };
        quote! {
            fn dropped(&self) -> Option<&cmsl_runtime::object::Dropped> { #shared }
            fn dropped_mut(&mut self) -> Option<&mut cmsl_runtime::object::Dropped> { #exclusive }
        }
    }

    /// Generates the fields of a struct that hold the arguments of its migrations and its dropped values.
    pub(super) fn old_fields(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let dropped = self.dropped_field(id).map(|name| {
            quote! {
                /// The stored values of the dropped attributes, until this program changes the state.
                pub #name: cmsl_runtime::object::Dropped,
            }
        });
        let fields = class.migrations.iter().flat_map(|migration| {
            migration.old.iter().map(|&id| {
                let field = self.program.field(id);
                let (name, ty) = (
                    &self.names.fields[id.index()],
                    self.ty(field.ty, class.module),
                );
                let docs = format!(
                    " The stored `{}`, until the migration `{}` has run.",
                    field.name, migration.name
                );
                quote!(#[doc = #docs] pub #name: #ty,)
            })
        });
        fields.chain(dropped).collect()
    }

    /// Generates the methods of `Class` that visit these fields.
    pub(super) fn old_attributes(&self, id: ClassId) -> TokenStream {
        let (program, class) = (self.program, self.program.class(id));
        if (program.ancestry(id)).all(|it| program.class(it).old_fields().next().is_none()) {
            return TokenStream::new();
        }
        let own = class.fields.iter().map(|id| &self.names.fields[id.index()]);
        let old = Vec::from_iter(class.old_fields().map(|id| &self.names.fields[id.index()]));
        let inherited = class.base.map(|_| quote!(self.base.old_attributes(each);));
        let inherited_mut = class
            .base
            .map(|_| quote!(self.base.attributes_and_old_mut(each, each_old);));
        let each = match class.base.is_none() && class.fields.is_empty() {
            true => quote!(_),
            false => quote!(each),
        };
        quote! {
            fn old_attributes<'a>(&'a self, each: &mut dyn FnMut(&'a dyn Attribute)) {
                #inherited
                #(each(&self.#old);)*
            }
            fn attributes_and_old_mut<'a>(
                &'a mut self,
                #each: &mut dyn FnMut(&'a mut dyn Attribute),
                each_old: &mut dyn FnMut(&'a mut dyn Attribute),
            ) {
                #inherited_mut
                #(each(&mut self.#own);)*
                #(each_old(&mut self.#old);)*
            }
        }
    }

    /// Generates the entry of a migration in the `ClassInfo` of its class.
    pub(super) fn migration_info(&self, migration: &Migration) -> TokenStream {
        let name = string(&migration.name);
        let Some(method) = migration.method else {
            return quote!(cmsl_runtime::object::Migration::retired(#name));
        };
        let old = self
            .program
            .old_attributes(migration)
            .into_iter()
            .map(|(name, ty)| {
                let (name, ty) = (string(&name), string(&ty));
                quote!((#name, #ty))
            });
        let constants = migration
            .old
            .iter()
            .map(|id| &self.names.field_constants[id.index()]);
        let (rank, method, store) = (
            number(migration.rank),
            self.names.method(method),
            self.store_path(),
        );
        let run = match migration.old.is_empty() {
            true => quote!(Self::#method),
            false => quote! {
                |this: &Ref<Self>, cx: &mut cmsl_runtime::object::Context<#store>| {
                    Self::#method(this, #(this.take_old(Self::#constants, cx)?,)* cx)
                }
            },
        };
        quote!(cmsl_runtime::object::Migration::new(#name, #rank, &[#(#old),*], |object| object.check(#run)))
    }
}
