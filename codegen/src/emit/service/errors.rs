//! Generates the error enum that the Rust client of a server class returns. It has a variant for
//! each of the program's exception classes that the methods can raise, and four variants that every
//! such enum has.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Service;
use crate::emit::client::unique;
use crate::emit::literal::{documentation, string};
use crate::emit::name::ident;
use crate::ir::ClassId;

impl Service<'_> {
    /// Returns the program's exception classes that the methods of a class can raise, with their
    /// variant names. Derived classes come before their bases.
    pub(super) fn variants(&self, class: ClassId) -> Vec<(ClassId, Ident)> {
        let methods = self.methods(class).into_iter();
        self.variants_of(methods.flat_map(|id| self.raises.by(id)).collect())
    }

    pub(super) fn variants_of(&self, raised: BTreeSet<ClassId>) -> Vec<(ClassId, Ident)> {
        // Of the four fixed variants, only `Other` can clash with a class. The other three are
        // named after predefined classes, so no class of the program gets their names.
        let mut taken = vec!["Other".to_owned()];
        let named = |id: ClassId| {
            (
                id,
                ident(&unique(&self.classes[id.index()].to_string(), &mut taken)),
            )
        };
        let mut variants: Vec<_> = raised.into_iter().map(named).collect();
        variants.sort_by_key(|(id, _)| Reverse(self.program.ancestry(*id).count()));
        variants
    }

    pub(super) fn error_enum(&self, class: ClassId) -> TokenStream {
        let about = format!(
            "The error of a call through a [`{}`].",
            self.classes[class.index()]
        );
        self.errors_with(&self.errors[&class], &about, &self.variants(class))
    }

    pub(super) fn errors_with(
        &self,
        name: &Ident,
        about: &str,
        variants: &[(ClassId, Ident)],
    ) -> TokenStream {
        let about = documentation([about]);
        let (mut declared, mut caught, mut shown) =
            (TokenStream::new(), TokenStream::new(), TokenStream::new());
        for (id, variant) in variants {
            let (class, data) = (self.program.class(*id), &self.classes[id.index()]);
            let (docs, source) = (documentation(&class.documentation), string(&class.name));
            declared.extend(quote!(#docs #variant(#data),));
            caught.extend(quote! {
                if let Some(exception) = from.caught(raised) {
                    return Some(Self::#variant(exception));
                }
            });
            shown.extend(quote!(Self::#variant(exception) => generated::describe(#source, &exception.message, f),));
        }
        let traits = traits(name, shown);
        quote! {
            #about
            #[derive(Clone, Debug, PartialEq)]
            pub enum #name {
                #declared
                /// A precondition does not hold, or the request id was already used for a different
                /// call.
                PreconditionFailed(embed::Failure),
                /// The server is unavailable or no longer exists. This call was not executed and
                /// never will be, but an earlier call with the same request id may have been.
                ServerFailed(embed::Failure),
                /// The call may have been executed, or may still be executed later. Retry it with
                /// the same request id, or call `settle` on the cluster.
                OutcomeUnknown(embed::Failure),
                /// Any other exception, such as `arithmetic_error`.
                Other(embed::Failure),
            }

            impl generated::Exceptions for #name {
                fn caught(raised: &Raised, from: &mut generated::Copying<'_>) -> Option<Self> {
                    #caught
                    None
                }

                fn other(failure: embed::Failure) -> Self {
                    Self::Other(failure)
                }
            }

            #traits
        }
    }
}

/// Generates the `From`, `Display` and `Error` implementations. `shown` holds the `Display` arms
/// for the program's own exceptions.
fn traits(name: &Ident, shown: TokenStream) -> TokenStream {
    quote! {
        impl std::convert::From<embed::Failure> for #name {
            fn from(failure: embed::Failure) -> Self {
                match generated::Kind::of(&failure) {
                    generated::Kind::PreconditionFailed => Self::PreconditionFailed(failure),
                    generated::Kind::ServerFailed => Self::ServerFailed(failure),
                    generated::Kind::OutcomeUnknown => Self::OutcomeUnknown(failure),
                    generated::Kind::Other => Self::Other(failure),
                }
            }
        }

        impl std::fmt::Display for #name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    #shown
                    Self::PreconditionFailed(failure) => failure.fmt(f),
                    Self::ServerFailed(failure) => failure.fmt(f),
                    Self::OutcomeUnknown(failure) => generated::describe("outcome_unknown", &failure.message, f),
                    Self::Other(failure) => failure.fmt(f),
                }
            }
        }

        impl std::error::Error for #name {}
    }
}
