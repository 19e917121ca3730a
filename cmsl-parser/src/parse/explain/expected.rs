//! Interprets the tokens that the grammar expected at the position of a syntax error, which is the
//! furthest position that the parser reached.

use pest::error::Error;

use crate::parse::grammar::Rule;

/// The expected tokens, in pest's notation. A character range is written like `A..Z`.
pub(super) struct Expected {
    tokens: Vec<String>,
}

/// Punctuation, in the order in which messages list it.
const PUNCTUATION: [&str; 10] = [";", ">", ",", ")", "]", "}", "{", "(", ":", "="];

/// The keywords that start a declaration, as listed in the grammar rule `begin_word`.
const BEGINNINGS: [&str; 25] = [
    "attribute",
    "boolean",
    "char",
    "class",
    "const",
    "double",
    "enum",
    "extern",
    "float",
    "import",
    "int",
    "invariant",
    "long",
    "module",
    "octet",
    "private",
    "public",
    "relation",
    "server",
    "short",
    "string",
    "typedef",
    "unsigned",
    "using",
    "void",
];

impl Expected {
    pub fn of(error: Option<&Error<Rule>>) -> Self {
        let attempts = error.and_then(Error::parse_attempts);
        let tokens = attempts
            .map(|attempts| attempts.expected_tokens())
            .unwrap_or_default();
        Self {
            tokens: tokens.iter().map(ToString::to_string).collect(),
        }
    }

    pub fn has(&self, token: &str) -> bool {
        self.tokens.iter().any(|expected| expected == token)
    }

    /// Whether an operand could start here.
    pub fn expression(&self) -> bool {
        self.has("this") && self.has("\"")
    }

    /// Whether an operand has just ended, so that an operator could follow.
    pub fn operator(&self) -> bool {
        self.has("?") || self.has("(..(")
    }

    pub fn name(&self) -> bool {
        self.has("_.._") && self.has("A..Z") && !self.expression() && !self.has("unsigned")
    }

    /// Whether the expected letters could merely be a continuation of the previous word.
    pub fn continues(&self) -> bool {
        self.has("0..9") && !self.expression()
    }

    /// Whether only further identifier characters were expected. This means that the previous word
    /// is a keyword in a position that requires a name.
    pub fn only_more_letters(&self) -> bool {
        self.has("_.._")
            && self
                .tokens
                .iter()
                .all(|token| matches!(token.as_str(), "_.._" | "0..9" | "A..Z" | "a..z"))
    }

    /// Describes the expected tokens for a message, most helpful first.
    pub fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        if self.expression() {
            words.push("an expression".to_owned());
        } else if self.has("unsigned") {
            words.push("a type".to_owned());
        } else if self.has("_.._") && self.has("A..Z") {
            words.push("a name".to_owned());
        }
        let begins_more = self.expression() || self.operator() || self.has(",");
        let in_expression = self.expression() || self.operator();
        let punctuation = PUNCTUATION.iter().filter(|token| match **token {
            "(" | "=" | "[" => self.has(token) && !begins_more,
            ">" => self.has(token) && !in_expression,
            _ => self.has(token),
        });
        words.extend(punctuation.map(|token| format!("`{token}`")));
        if !self.expression() && !self.has("unsigned") {
            // If `;` is expected, omit the keywords that would start the next declaration.
            let is_next = |token: &String| self.has(";") && BEGINNINGS.contains(&token.as_str());
            let is_word = |token: &String| {
                let is_lower = token.bytes().all(|byte| byte.is_ascii_lowercase());
                let is_rare = matches!(token.as_str(), "keyed" | "optional" | "tuple");
                token.len() > 1 && is_lower && !is_next(token) && !is_rare
            };
            words.extend(
                self.tokens
                    .iter()
                    .filter(|t| is_word(t))
                    .map(|t| format!("`{t}`")),
            );
        }
        if !self.expression() && self.has("\"") {
            words.push("a string".to_owned());
        }
        words
    }
}
