//! The Rust method and the recorded edit of each change of a collection.

use proc_macro2::TokenStream;
use quote::quote;

use crate::emit::code::Code;
use crate::ir::Mutation;

/// Returns the recorded edit that performs a mutation, if there is one.
pub(super) fn edit_name(mutation: Mutation) -> Option<TokenStream> {
    Some(match mutation {
        Mutation::Whole(_) => return None,
        Mutation::ListAppend => quote!(ListEdit::Append),
        Mutation::ListInsert => quote!(ListEdit::Insert),
        Mutation::ListRemove => quote!(ListEdit::Remove),
        Mutation::ListClear => quote!(ListEdit::Clear),
        Mutation::SetInsert => quote!(SetEdit::Insert),
        Mutation::SetRemove => quote!(SetEdit::Remove),
        Mutation::SetClear => quote!(SetEdit::Clear),
        Mutation::BagInsert => quote!(BagEdit::Insert),
        Mutation::BagRemove => quote!(BagEdit::Remove),
        Mutation::BagClear => quote!(BagEdit::Clear),
        Mutation::MapSet => quote!(MapEdit::Set),
        Mutation::MapRemove => quote!(MapEdit::Remove),
        Mutation::MapClear => quote!(MapEdit::Clear),
    })
}

/// Generates a mutation as a method call on the collection.
pub(in crate::emit) fn method_call(mutation: Mutation, arguments: Vec<Code>) -> TokenStream {
    let by_reference = matches!(
        mutation,
        Mutation::SetRemove | Mutation::BagRemove | Mutation::MapRemove
    ) || matches!(mutation, Mutation::Whole(rust) if rust.borrows());
    let arguments = arguments.into_iter().map(|argument| {
        if by_reference {
            argument.reference()
        } else {
            argument.value()
        }
    });
    match mutation {
        Mutation::Whole(rust) => {
            let (name, raises) = (
                crate::emit::name::ident(rust.path()),
                rust.raises().then(|| quote!(?)),
            );
            quote!(#name(#(#arguments),*) #raises)
        }
        Mutation::ListAppend => quote!(append(#(#arguments),*)),
        Mutation::ListInsert => quote!(insert(#(#arguments),*)?),
        Mutation::ListRemove => quote!(remove(#(#arguments),*)?),
        Mutation::SetInsert | Mutation::BagInsert => quote!(insert(#(#arguments),*)),
        Mutation::SetRemove | Mutation::BagRemove | Mutation::MapRemove => {
            quote!(remove(#(#arguments),*))
        }
        Mutation::MapSet => quote!(set(#(#arguments),*)),
        Mutation::ListClear | Mutation::SetClear | Mutation::BagClear | Mutation::MapClear => {
            quote!(clear())
        }
    }
}
