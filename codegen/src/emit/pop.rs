//! Generates `pop` and `pop_first`, which change a list and also have a value.

use proc_macro2::TokenStream;
use quote::quote;

use super::body::BodyEmitter;
use super::code::{Code, Cx, Level};
use super::place::Prepared;
use crate::ir::{Place, PlaceRoot, StepKind};

impl BodyEmitter<'_> {
    /// Generates the removal of the element that the list's method `select` returns with its index.
    pub(super) fn pop(&mut self, select: TokenStream, place: &Place, prepared: Prepared) -> Code {
        let (root, object) = (&place.root, &prepared.object);
        let keys = place.steps.iter().zip(&prepared.steps);
        let keys: Vec<TokenStream> = keys
            .map(|(step, key)| match step.kind {
                StepKind::Key(_) => quote!(&#key),
                _ => key.clone(),
            })
            .collect();
        let constant = self.root_constant(root);
        let remove = |holder: TokenStream, keys: &[TokenStream]| quote!(#holder #(.at_mut(#keys)?)*.remove(part_2));
        let change = match (root, prepared.steps.first()) {
            (PlaceRoot::Local(_), _) => {
                let remove = remove(self.root_place(root, object), &keys);
                quote!(#remove?;)
            }
            (PlaceRoot::Field(_, field), None) => {
                self.edit_field(*field, &prepared, quote!(ListEdit::Remove(part_2)))
            }
            (PlaceRoot::Field(..), Some(first)) => {
                let remove = remove(quote!(part_1), &keys[1..]);
                quote!(#object.update_at(#constant, &#first, |part_1| #remove, cx)?;)
            }
            (PlaceRoot::Global(_), _) => {
                let remove = remove(quote!(whole), &keys);
                quote!(#object.update(#constant, |whole| #remove, cx)?;)
            }
        };
        let (before, list) = (&prepared.before, self.root_place(root, object));
        let tokens = quote!({
            #before
            let (part_2, value) = #list #(.at_ref(#keys)?)*.#select()?;
            #change
            value
        });
        Code::new(tokens, Level::Block, Cx::Writes)
    }
}
