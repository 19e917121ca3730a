//! The predefined server classes `turns` and `blob_store`.
//!
//! Each is declared in CMSL, and its file is added to a program that uses the name as a type without declaring it.
//! Other programs do not get the class, so they may use the name for anything.

use cmsl_parser::ast::{File, Item, ItemKind};
use cmsl_parser::words::is_keyword;
use std::sync::Arc;

/// A predefined class.
pub(crate) struct Supplied {
    pub name: &'static str,
    /// The name of the file in diagnostics.
    pub file: &'static str,
    pub source: &'static str,
}

pub(crate) const TURNS: Supplied = Supplied {
    name: "turns",
    file: "<turns>",
    source: include_str!("turns.cmsl"),
};

/// Only the signatures count: the runtime implements the class, and the compiler does not emit the bodies.
pub(crate) const BLOB_STORE: Supplied = Supplied {
    name: "blob_store",
    file: "<blob_store>",
    source: include_str!("blob_store.cmsl"),
};

pub(crate) const ALL: [Supplied; 2] = [TURNS, BLOB_STORE];

/// Whether source code uses the name where only a type can stand.
pub(crate) fn is_used_in(source: &[u8], name: &str) -> bool {
    let source = String::from_utf8_lossy(source);
    if !source.contains(name) {
        return false;
    }
    let is_variable = |word: &str| {
        word.starts_with(is_word) && !is_keyword(word) && !["in", "was", "inverse"].contains(&word)
    };
    let all: Vec<&str> = [""; 4].into_iter().chain(tokens(&source)).collect();
    all.windows(6).any(|window| match *window {
        [
            ..,
            "server" | "new" | "typedef" | "attribute" | "relation" | "public",
            word,
            _,
        ]
        | [
            ..,
            "find" | "list" | "set" | "bag" | "future" | "keyed",
            "<",
            word,
            ">",
        ]
        | ["map", "<", _, ",", word, ">"] => word == name,
        [
            ..,
            "" | ";" | "{" | "}" | "(" | "," | ":" | "const",
            word,
            next,
        ] => word == name && is_variable(next),
        _ => false,
    })
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Splits source code into words and single characters, without comments and literals in quotes.
fn tokens(mut rest: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = rest.chars().next() {
        let until = |end: &str| rest.get(2..)?.find(end).map(|at| at + 2 + end.len());
        let (length, is_token) = match first {
            '/' if rest.starts_with("//") => (until("\n"), false),
            '/' if rest.starts_with("/*") => (until("*/"), false),
            '"' | '\'' => (quoted(rest, first), false),
            _ if is_word(first) => (rest.find(|it| !is_word(it)), true),
            _ => (
                Some(first.len_utf8()),
                !first.is_whitespace() && first != '\u{feff}',
            ),
        };
        let token;
        (token, rest) = rest.split_at(length.unwrap_or(rest.len()));
        tokens.extend(is_token.then_some(token));
    }
    tokens
}

/// Returns the length of the literal at the start of `text`.
fn quoted(text: &str, quote: char) -> Option<usize> {
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            _ if character == quote || character == '\n' => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// Whether the program declares a type with the name in any module, or anything with it at the top.
pub(crate) fn is_declared_in(files: &[File], name: &str) -> bool {
    files.iter().any(|file| declares(&file.items, name, true))
}

fn declares(items: &[Arc<Item>], name: &str, is_top: bool) -> bool {
    items.iter().any(|item| match &item.kind {
        ItemKind::Class(it) => it.name.as_str() == name,
        ItemKind::Enum(it) => it.name.as_str() == name,
        ItemKind::Typedef(it) => it.name.as_str() == name,
        ItemKind::Module(it) => it.name.as_str() == name || declares(&it.items, name, false),
        ItemKind::Extern(it) => declares(&it.items, name, is_top),
        ItemKind::Function(it) => is_top && !it.is_test && it.name.to_string() == name,
        ItemKind::Variables(it) => {
            is_top && it.declarators.iter().any(|it| it.name.as_str() == name)
        }
        ItemKind::Import(_) | ItemKind::Using(_) | ItemKind::Error => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_use_as_a_type_asks_for_the_class() {
        let types = [
            "turns gate;",
            "\u{feff}turns gate;",
            "void f (int a, turns /* the */ gate) {}",
            "void f () { (server turns (1.0))->contend (); }",
            "void f () { find <turns> (\"gate\")->contend (); }",
            "list<turns> gates;",
            "typedef turns lock;",
            "class c { relation map<string, turns> gates; }",
            "class c { attribute turns gate; }",
        ];
        let others = [
            "// server turns\n/* turns gate; */",
            "string s = \"\\\"; turns gate\"; char c = '\"';",
            "void f (int turns) { turns = turns + 1; g (1, turns > 2); }",
            "void f () { for (turns in all) returns x; }",
            "class c { attribute int a, turns was rounds; }",
            "/* turns gate",
        ];
        for source in types.into_iter().chain(others) {
            assert_eq!(
                is_used_in(source.as_bytes(), "turns"),
                types.contains(&source),
                "{source}"
            );
        }
    }
}
