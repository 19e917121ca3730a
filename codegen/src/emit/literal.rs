//! Literals and doc comments. Apart from identifiers, these are the only tokens that carry text
//! from the CMSL source into the generated Rust.

use std::fmt::Display;

use proc_macro2::TokenStream;
use quote::quote;

/// Returns a string literal with all special characters escaped.
pub(super) fn string(text: &str) -> TokenStream {
    quote!(#text)
}

/// Returns a numeric literal exactly as `value` is displayed. Interpolating a number into `quote!`
/// would add a type suffix.
pub(super) fn number(value: impl Display) -> TokenStream {
    let literal: proc_macro2::Literal = value
        .to_string()
        .parse()
        .expect("the emitter formats only valid numbers");
    quote!(#literal)
}

/// Returns a doc comment with one `///` line for each element of `lines`.
pub(super) fn documentation(lines: impl IntoIterator<Item = impl AsRef<str>>) -> TokenStream {
    let lines = lines.into_iter().map(|line| {
        let line = single_line(line.as_ref());
        let line = line.trim_end();
        if line.is_empty() || line.starts_with(' ') {
            line.to_owned()
        } else {
            format!(" {line}")
        }
    });
    quote!(#(#[doc = #lines])*)
}

/// Replaces control characters other than tabs with spaces, so that the text cannot end the line
/// comment that contains it.
pub(super) fn single_line(text: &str) -> String {
    text.replace(|char: char| char.is_control() && char != '\t', " ")
}
