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
    let lines = lines
        .into_iter()
        .map(|line| single_line(line.as_ref()).trim_end().to_owned());
    let lines = without_doctests(lines).into_iter().map(|line| {
        if line.is_empty() || line.starts_with(' ') {
            line
        } else {
            format!(" {line}")
        }
    });
    quote!(#(#[doc = #lines])*)
}

/// Marks the code blocks of Markdown as text, because rustdoc would run them as Rust.
fn without_doctests(lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    // The fence that closes the current block. An indented block has none.
    let (mut fence, mut is_indented, mut in_paragraph) = (None::<String>, false, false);
    for line in lines {
        let is_deep = line.starts_with("    ") || line.trim_start_matches(' ').starts_with('\t');
        let text = line
            .trim_start_matches(|char: char| " \t>-*+.)".contains(char) || char.is_ascii_digit());
        let marks = text.trim_start_matches(['`', '~']);
        let (marks, info) = text.split_at(text.len() - marks.len());
        if is_indented && !is_deep && !line.is_empty() {
            all.push("````".to_owned());
            is_indented = false;
        }
        match &fence {
            Some(open) if marks.starts_with(open) && info.is_empty() => fence = None,
            Some(_) => {}
            None if is_indented => {}
            None if is_deep && !in_paragraph => {
                all.push("````text".to_owned());
                is_indented = true;
            }
            None if marks.len() >= 3 && !info.contains('`') => {
                fence = Some(marks.to_owned());
                let start = line.strip_suffix(info).filter(|_| info != "ignore");
                all.push(start.map_or(line.clone(), |start| format!("{start}text")));
                continue;
            }
            None => {}
        }
        in_paragraph = !info.is_empty() && !line.starts_with('#');
        all.push(line);
    }
    all.extend(is_indented.then(|| "````".to_owned()));
    all
}

/// Replaces control characters other than tabs with spaces, so that the text cannot end the line
/// comment that contains it.
pub(super) fn single_line(text: &str) -> String {
    text.replace(|char: char| char.is_control() && char != '\t', " ")
}

#[cfg(test)]
mod tests {
    use super::without_doctests;

    #[test]
    fn code_blocks_in_comments_become_text() {
        for (written, emitted) in [
            ("a\n```\nf ();\n```\nb", "a\n```text\nf ();\n```\nb"),
            ("- ~~~rust\n  ```\n  ~~~", "- ~~~text\n  ```\n  ~~~"),
            ("a\n\n    f ();\nb", "a\n\n````text\n    f ();\n````\nb"),
            ("a\n    b ```c```", "a\n    b ```c```"),
            ("```ignore\nf()\n```", "```ignore\nf()\n```"),
        ] {
            assert_eq!(
                without_doctests(written.lines().map(str::to_owned)).join("\n"),
                emitted
            );
        }
    }
}
