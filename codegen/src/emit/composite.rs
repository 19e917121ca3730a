//! Generates the expressions that make, convert and select from optionals and tuples.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};

use super::body::BodyEmitter;
use super::code::{Code, Level};
use super::communication::needs_type;
use super::literal::number;
use super::name::ident;
use super::ty::is_copy;
use crate::ir::{Expr, Type};

/// Generates the place of an element of a tuple.
pub(super) fn element(tuple: &impl ToTokens, index: usize) -> TokenStream {
    let index = number(index);
    quote!(#tuple.#index)
}

impl BodyEmitter<'_> {
    /// Generates the literal of a tuple.
    pub(super) fn tuple(&mut self, elements: &[Expr]) -> Code {
        let (values, cx) = self.arguments(elements);
        let values = values.into_iter().zip(elements).map(|(value, element)| {
            let ty = self.ty(element.ty);
            match needs_type(element) && !matches!(element.ty, Type::Optional(_)) {
                true => quote!(std::convert::identity::<#ty>(#value)),
                false => value,
            }
        });
        Code::atom(quote!((#(#values),*)), cx)
    }

    /// Generates a copy of an element of a tuple.
    pub(super) fn tuple_element(&mut self, tuple: &Expr, index: usize, ty: Type) -> Code {
        let tuple = self.place(tuple);
        let (cx, element) = (tuple.cx, element(&tuple.receiver(), index));
        let clone = (!is_copy(ty)).then(|| quote!(.clone()));
        Code::atom(quote!(#element #clone), cx)
    }

    /// Generates [`Conversion::Contents`](crate::ir::Conversion::Contents) of an owned value.
    pub(super) fn converted_contents(&self, code: Code, from: Type, to: Type) -> Code {
        let level = match (from, to) {
            (Type::Optional(_), _) | (_, Type::Tuple(_)) => Level::Block,
            _ => Level::Atom,
        };
        let cx = code.cx;
        Code::new(self.converted_part(code.value(), from, to), level, cx)
    }

    /// Converts an owned value. If it is a reference, `value` must be a name.
    pub(super) fn converted_part(&self, value: TokenStream, from: Type, to: Type) -> TokenStream {
        let types = &self.program().types;
        match (from, to) {
            _ if from == to => value,
            (Type::Optional(from), Type::Optional(to)) => {
                let (from, to) = (types.at(from), types.at(to));
                if from.is_number() {
                    let target = self.ty(to);
                    return quote!(Option::map(#value, #target::from));
                }
                let content = self.converted_part(quote!(part_1), from, to);
                quote!(Option::map(#value, |part_1| #content))
            }
            (_, Type::Optional(to)) => {
                let content = self.converted_part(value, from, types.at(to));
                quote!(Some(#content))
            }
            (Type::Tuple(from), Type::Tuple(to)) => {
                let (from, to) = (types.tuple(from), types.tuple(to));
                let names = Vec::from_iter((1..=from.len()).map(|it| ident(&format!("part_{it}"))));
                let elements = names.iter().zip(from).zip(to);
                let elements = elements
                    .map(|((name, from), to)| self.converted_part(quote!(#name), *from, *to));
                quote!({
                    let (#(#names),*) = #value;
                    (#(#elements),*)
                })
            }
            (Type::Class(_) | Type::Keyed(_), _) => {
                let base = self.class_of(to);
                quote!(#value.upcast::<#base>())
            }
            _ => {
                let target = self.ty(to);
                quote!(#target::from(#value))
            }
        }
    }
}
