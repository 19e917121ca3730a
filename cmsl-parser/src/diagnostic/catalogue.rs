//! Diagnostic codes and the language rules that they identify.
//!
//! [`rules!`](crate::rules) declares a family of rules: one constant per code, and a table of the
//! whole family. The prefix of a code gives its family: E01 syntax, E02 names, E03 types, E04
//! classes, E05 servers and communication, E06 features that are not supported yet, E07 the Rust
//! code behind `extern`, E08 stored data, and W warnings.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Whether a diagnostic makes the compilation fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The program is invalid.
    Error,
    /// The program is valid but may not do what its author intended.
    Warning,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Error => "error",
            Self::Warning => "warning",
        })
    }
}

/// A rule of the language that the compiler enforces.
#[derive(Debug)]
pub struct Rule {
    /// A letter followed by four digits, such as `E0101`.
    pub code: &'static str,
    /// The severity of every diagnostic with this code.
    pub severity: Severity,
    /// A short summary of the problem.
    pub title: &'static str,
    /// The explanation in Markdown. Each line keeps the leading space of its doc comment.
    pub page: &'static str,
}

/// A reference to a rule. Codes are compared, ordered and hashed by their code string.
#[derive(Clone, Copy)]
pub struct Code(pub &'static Rule);

impl Code {
    /// Returns the code string, such as `E0101`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        self.0.code
    }

    /// Returns the severity of diagnostics with this code.
    #[must_use]
    pub fn severity(self) -> Severity {
        self.0.severity
    }

    /// Returns a short summary of the problem.
    #[must_use]
    pub fn title(self) -> &'static str {
        self.0.title
    }

    /// Returns the page that explains the rule, in Markdown and without a heading.
    #[must_use]
    pub fn explanation(self) -> String {
        let mut page = String::with_capacity(self.0.page.len());
        for line in self.0.page.lines() {
            page.push_str(line.strip_prefix(' ').unwrap_or(line).trim_end());
            page.push('\n');
        }
        page
    }
}

impl PartialEq for Code {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Code {}

impl PartialOrd for Code {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Code {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl Hash for Code {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Declares a family of rules: one constant per rule, and a table that lists them all. The doc
/// comment of each rule becomes its explanation page.
///
/// ```
/// cmsl_parser::rules! {
///     /// The rules about names.
///     pub static NAMES;
///
///     /// A name is used but never declared.
///     UNKNOWN_NAME = "E0201" Error "unknown name";
/// }
/// assert_eq!(UNKNOWN_NAME.as_str(), "E0201");
/// assert_eq!(NAMES.len(), 1);
/// ```
#[macro_export]
macro_rules! rules {
    (
        $(#[$table_doc:meta])*
        pub static $table:ident;
        $($(#[doc = $line:literal])+ $name:ident = $code:literal $severity:ident $title:literal;)+
    ) => {
        $(
            $(#[doc = $line])+
            pub const $name: $crate::diagnostic::Code = $crate::diagnostic::Code(&$crate::diagnostic::Rule {
                code: $code,
                severity: $crate::diagnostic::Severity::$severity,
                title: $title,
                page: concat!($($line, "\n"),+),
            });
        )+
        $(#[$table_doc])*
        pub static $table: &[$crate::diagnostic::Code] = &[$($name),+];
    };
}
