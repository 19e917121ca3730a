//! Generates `pop` and `pop_first`, which change a list and also have a value.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx, Level};
use super::composite::element;
use super::place::{Prepared, is_logged};
use crate::ir::{Place, PlaceRoot, StepKind};

impl BodyEmitter<'_> {
    /// Generates the removal of the element that the list's method `select` returns with its index.
    pub(super) fn pop(&mut self, select: TokenStream, place: &Place, prepared: Prepared) -> Code {
        let (root, object) = (&place.root, &prepared.object);
        // Follows the steps after the first `skipped` ones, and borrows each element with the method `at`.
        let path = |holder: TokenStream, at: TokenStream, skipped: usize| {
            let steps = place.steps.iter().zip(&prepared.steps).skip(skipped);
            steps.fold(holder, |holder, (step, key)| match step.kind {
                StepKind::Key(_) => quote!(#holder.#at(&#key)?),
                StepKind::Element(index) => element(&holder, index),
                _ => quote!(#holder.#at(#key)?),
            })
        };
        let remove = |holder: TokenStream, skipped: usize| {
            let list = path(holder, quote!(at_mut), skipped);
            quote!(#list.remove(part_2))
        };
        let constant = self.root_constant(root);
        let change = match (root, place.steps.first().zip(prepared.steps.first())) {
            (PlaceRoot::Local(_), _) => {
                let remove = remove(self.root_place(root, object), 0);
                quote!(#remove?;)
            }
            (PlaceRoot::Field(_, field), None) => {
                self.edit_field(*field, &prepared, quote!(ListEdit::Remove(part_2)))
            }
            (PlaceRoot::Field(..), Some((step, first))) if is_logged(step) => {
                let remove = remove(quote!(part_1), 1);
                quote!(#object.update_at(#constant, &#first, |part_1| #remove, cx)?;)
            }
            (PlaceRoot::Field(..) | PlaceRoot::Global(_), _) => {
                let remove = remove(quote!(whole), 0);
                quote!(#object.update(#constant, |whole| #remove, cx)?;)
            }
        };
        let (before, list) = (
            &prepared.before,
            path(self.root_place(root, object), quote!(at_ref), 0),
        );
        let tokens = quote!({
            #before
            let (part_2, value) = #list.#select()?;
            #change
            value
        });
        Code::new(tokens, Level::Block, Cx::Writes)
    }
}
