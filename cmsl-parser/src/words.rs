//! The reserved words of the language. A test checks these lists against the grammar.

/// Keywords other than type names, sorted for binary search.
pub const KEYWORDS: [&str; 37] = [
    "accept",
    "assert",
    "attribute",
    "break",
    "case",
    "catch",
    "class",
    "const",
    "continue",
    "default",
    "delete",
    "do",
    "else",
    "enum",
    "extern",
    "false",
    "for",
    "if",
    "import",
    "invariant",
    "invoke",
    "module",
    "new",
    "null",
    "private",
    "public",
    "relation",
    "return",
    "server",
    "switch",
    "this",
    "throw",
    "true",
    "try",
    "typedef",
    "using",
    "while",
];

/// Keywords that name types, sorted for binary search.
pub const TYPES: [&str; 11] = [
    "boolean", "char", "double", "float", "int", "long", "octet", "short", "string", "unsigned",
    "void",
];

/// Names of the generic types. They are ordinary identifiers unless `<` follows.
pub const GENERIC_TYPES: [&str; 8] = [
    "bag", "future", "keyed", "list", "map", "optional", "set", "tuple",
];

/// The [`KEYWORDS`] that can start an item, a declaration at the top level of a file or module.
pub(crate) const ITEMS: [&str; 9] = [
    "class", "const", "enum", "extern", "import", "module", "server", "typedef", "using",
];

/// Whether `word` is reserved and so cannot be used as a name.
#[must_use]
pub fn is_keyword(word: &str) -> bool {
    is_non_type_keyword(word) || is_type(word)
}

/// Whether `word` is one of [`KEYWORDS`].
#[must_use]
pub fn is_non_type_keyword(word: &str) -> bool {
    KEYWORDS.binary_search(&word).is_ok()
}

/// Whether `word` is one of [`TYPES`].
#[must_use]
pub fn is_type(word: &str) -> bool {
    TYPES.binary_search(&word).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Returns the quoted words in the grammar rules whose names start with one of `prefixes`.
    fn of_rules(prefixes: &[&str]) -> BTreeSet<&'static str> {
        include_str!("cmsl.pest")
            .lines()
            .filter(|line| {
                prefixes.iter().any(|prefix| line.starts_with(prefix)) && line.contains("= ")
            })
            .flat_map(|line| line.split('"').skip(1).step_by(2))
            .filter(|word| word.starts_with(|c: char| c.is_ascii_lowercase()))
            .collect()
    }

    #[test]
    fn word_lists_match_the_grammar() {
        let rules = [
            "keyword_a ",
            "keyword_d ",
            "keyword_i ",
            "keyword_r ",
            "type_",
        ];
        let words = KEYWORDS.iter().chain(&TYPES).copied().collect();
        assert_eq!(of_rules(&rules), words);
        let generic = GENERIC_TYPES.iter().copied().collect();
        assert_eq!(of_rules(&["generic_word "]), generic);
    }

    #[test]
    fn word_lists_are_sorted() {
        assert!(KEYWORDS.is_sorted() && TYPES.is_sorted());
    }

    #[test]
    fn items_begin_with_keywords() {
        assert!(ITEMS.iter().all(|word| KEYWORDS.contains(word)));
    }
}
