//! Packs the arguments of a remote call into a tuple. The runtime implements its traits for tuples
//! of up to twelve elements, so longer lists become nested `Many` pairs of tuples.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};

/// Maximum number of elements in one tuple.
const TUPLE_MAX: usize = 12;

/// Packs expressions, or the patterns that bind them.
pub(super) fn values(items: &[impl ToTokens]) -> TokenStream {
    grouped(items, &|some, others| quote!(Many(#some, #others)))
}

/// Packs types in the same shape as `values`.
pub(super) fn types(items: impl IntoIterator<Item = TokenStream>) -> TokenStream {
    let items: Vec<TokenStream> = items.into_iter().collect();
    grouped(&items, &|some, others| quote!(Many<#some, #others>))
}

/// Splits the list in halves, so that the depth of the type grows only logarithmically.
fn grouped(
    items: &[impl ToTokens],
    both: &impl Fn(TokenStream, TokenStream) -> TokenStream,
) -> TokenStream {
    match items {
        [only] => quote!((#only,)),
        _ if items.len() <= TUPLE_MAX => quote!((#(#items),*)),
        _ => {
            let (some, others) = items.split_at(items.len() / 2);
            both(grouped(some, both), grouped(others, both))
        }
    }
}
