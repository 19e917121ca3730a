//! Generates a change to a nested part that cannot be borrowed.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::{Prepared, edit_of_part, is_logged};
use crate::emit::body::BodyEmitter;
use crate::emit::composite::element;
use crate::ir::{Place, PlaceRoot, StepKind};

impl BodyEmitter<'_> {
    /// Generates a change to a nested part of a variable. Each level is taken out, changed and put
    /// back.
    pub(super) fn change(
        &mut self,
        place: &Place,
        prepared: &Prepared,
        change: Change,
    ) -> TokenStream {
        let depth = match &change {
            Change::Part(_) => place.steps.len(),
            Change::Call(_) => place.steps.len() + 1,
        };
        // The variable that holds the value at each level; level 0 is the root.
        let holder = |level: usize| match (level, &place.root) {
            (0, PlaceRoot::Local(id)) => self.locals[id.index()].clone(),
            (0, _) => crate::emit::name::ident("whole"),
            (level, _) => crate::emit::name::ident(&format!("part_{level}")),
        };
        let mut tokens = TokenStream::new();
        if !matches!(place.root, PlaceRoot::Local(_)) {
            let (whole, value) = (holder(0), self.read_steps(place, prepared, 0));
            // A collection attribute is updated through `edit` below, so this copy of it need not
            // be mutable.
            let is_logged_here = matches!(place.root, PlaceRoot::Field(..))
                && place.steps.first().is_some_and(is_logged);
            let mutable = (!is_logged_here).then(|| quote!(mut));
            tokens.extend(quote!(let #mutable #whole = #value;));
        }
        for level in 1..depth {
            let (outer, inner) = (holder(level - 1), holder(level));
            let (step, key) = (&place.steps[level - 1], &prepared.steps[level - 1]);
            let part = taken(&step.kind, &outer, key);
            tokens.extend(quote!(let mut #inner = #part;));
        }
        let mut new = match change {
            Change::Part(new) => new,
            Change::Call(call) => {
                let inner = &holder(depth - 1);
                tokens.extend(quote!(#inner.#call;));
                quote!(#inner)
            }
        };
        let puts = place.steps.len();
        for level in (0..puts).rev() {
            let outer = &holder(level);
            let (step, key) = (&place.steps[level], &prepared.steps[level]);
            if let (0, PlaceRoot::Field(_, field)) = (level, &place.root)
                && is_logged(step)
            {
                let edit = edit_of_part(step, prepared, new);
                tokens.extend(self.edit_field(*field, prepared, edit));
                return quote!({ #tokens });
            }
            tokens.extend(put_back(&step.kind, outer, key, new));
            new = quote!(#outer);
        }
        match &place.root {
            PlaceRoot::Local(_) => {
                if depth > 1 {
                    quote!({ #tokens })
                } else {
                    tokens
                }
            }
            PlaceRoot::Global(id) => {
                let set = self.set_global(*id, quote!(whole));
                quote!({ #tokens #set })
            }
            PlaceRoot::Field(_, field) => {
                let set = self.set_field(*field, prepared, quote!(whole));
                quote!({ #tokens #set })
            }
        }
    }
}

/// The change to the innermost part of a place.
pub(super) enum Change {
    /// Replaces the part with this value.
    Part(TokenStream),
    /// Calls this method on the part. The tokens include a `?` if the call needs one.
    Call(TokenStream),
}

/// Generates a copy of one part of `holder`.
fn taken(kind: &StepKind, holder: &Ident, key: &TokenStream) -> TokenStream {
    match kind {
        StepKind::Index(_) => quote!(#holder.at(#key)?),
        StepKind::Key(_) => quote!(#holder.get(&#key)?),
        StepKind::ErrorCode => quote!(#holder.code),
        StepKind::ErrorMessage => quote!(#holder.message.clone()),
        StepKind::Element(index) => {
            let element = element(holder, *index);
            quote!(#element.clone())
        }
    }
}

/// Generates the statement that stores a part back in `holder`.
fn put_back(kind: &StepKind, holder: &Ident, key: &TokenStream, part: TokenStream) -> TokenStream {
    match kind {
        StepKind::Index(_) => quote!(#holder.put(#key, #part)?;),
        StepKind::Key(_) => quote!(#holder.set(#key, #part);),
        StepKind::ErrorCode => quote!(#holder.code = #part;),
        StepKind::ErrorMessage => quote!(#holder.message = #part;),
        StepKind::Element(index) => {
            let element = element(holder, *index);
            quote!(#element = #part;)
        }
    }
}
