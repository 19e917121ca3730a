//! Generates the code through which the runtime accesses the attributes of a class: the implementation
//! of `Class`, and a `Field` constant for each attribute.

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::literal::number;
use crate::ir::{Class, ClassId, ClassKind};

impl Emitter<'_> {
    pub(super) fn description(&self, id: ClassId) -> TokenStream {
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
        let (old_attributes, dropped) = (self.old_attributes(id), self.dropped_accessors(id));
        let (path, info) = (self.table_path(id), self.info(id));
        let constants = self.field_constants(class);
        let constants = (!constants.is_empty()).then(|| quote!(impl #path { #constants }));
        quote! {
            impl Class for #path {
                const INFO: ClassInfo = #info;
                #base
                #attributes
                #old_attributes
                #dropped
            }

            #constants
        }
    }

    fn field_constants(&self, class: &Class) -> TokenStream {
        let inherited: usize = class.base.map_or(0, |base| {
            self.program
                .ancestry(base)
                .map(|id| match self.program.class(id).kind {
                    ClassKind::Predefined(_) => usize::from(self.program.class(id).base.is_none()),
                    _ => self.program.class(id).fields.len(),
                })
                .sum()
        });
        class
            .fields
            .iter()
            .copied()
            .chain(class.old_fields())
            .zip(inherited..)
            .map(|(id, index)| {
                let index = number(index);
                let ty = self.table_ty(self.program.field(id).ty);
                let (field, constant) = (
                    &self.names.fields[id.index()],
                    &self.names.field_constants[id.index()],
                );
                quote! {
                    pub const #constant: Field<Self, #ty> =
                        Field::new(#index, |this| &this.#field, |this| &mut this.#field);
                }
            })
            .collect()
    }
}
