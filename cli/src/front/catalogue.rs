//! The catalogue of diagnostic codes and their explanation pages.
//!
//! Each page is generated from the doc comment of its rule, so that the rule, its message and its
//! page stay consistent.

use crate::failure::Failure;
use cmsl_parser::diagnostic::{self, Code, Severity};
use std::fmt::Write as _;

/// The prefix and title of each family of codes.
const FAMILIES: [(&str, &str); 9] = [
    ("E01", "Syntax"),
    ("E02", "Names"),
    ("E03", "Types"),
    ("E04", "Classes"),
    ("E05", "Servers and communication"),
    ("E06", "Not supported yet"),
    ("E07", "Rust code behind extern"),
    ("E08", "Stored data"),
    ("W", "Warnings"),
];

/// Returns all codes, sorted.
fn catalogue() -> Vec<Code> {
    let mut codes: Vec<Code> = diagnostic::SYNTAX.to_vec();
    codes.extend(cmsl_codegen::RULES.iter().copied().flatten());
    codes.sort();
    codes
}

/// Returns the page for `code`, which is case-insensitive.
pub fn explanation(code: &str) -> Result<String, Failure> {
    let wanted = code.trim().to_ascii_uppercase();
    let codes = catalogue();
    if let Some(code) = codes.iter().find(|code| code.as_str() == wanted) {
        return Ok(page(*code));
    }
    let advice = match diagnostic::nearest(&wanted, codes.iter().map(|code| code.as_str())) {
        Some(nearest) => format!("; did you mean {nearest}?"),
        None => "; `cmsl explain` lists all codes".to_owned(),
    };
    Err(Failure::Usage(format!(
        "there is no diagnostic `{code}`{advice}"
    )))
}

/// Returns the list of all codes and their titles, grouped by family.
pub fn codes() -> String {
    let codes = catalogue();
    let mut text = String::new();
    for (prefix, title) in FAMILIES {
        let family: Vec<&Code> = codes
            .iter()
            .filter(|code| code.as_str().starts_with(prefix))
            .collect();
        if !family.is_empty() {
            let _ = writeln!(text, "{title}");
        }
        for code in family {
            let _ = writeln!(text, "  {code}  {}", code.title());
        }
    }
    text
}

fn page(code: Code) -> String {
    let note = match code.severity() {
        Severity::Error => "",
        Severity::Warning => "This is a warning: the program still compiles.\n\n",
    };
    format!("# {code}: {}\n\n{note}{}", code.title(), code.explanation())
}

/// Returns the pages of `docs/diagnostics` as pairs of file name and contents, with the index
/// first.
pub fn pages() -> Vec<(String, String)> {
    let codes = catalogue();
    let mut list = String::from(
        "# Diagnostics\n\nEach code has a page, which `cmsl explain CODE` also prints. The pages are generated from the \
         doc\ncomments of the rules, and a test checks that they are up to date.\n",
    );
    for (prefix, title) in FAMILIES {
        let family = codes
            .iter()
            .filter(|code| code.as_str().starts_with(prefix));
        for (index, code) in family.enumerate() {
            if index == 0 {
                let _ = write!(list, "\n## {title}\n\n");
            }
            let _ = writeln!(list, "- [{code}]({code}.md): {}", code.title());
        }
    }
    let mut pages = vec![("README.md".to_owned(), list)];
    pages.extend(codes.iter().map(|code| (format!("{code}.md"), page(*code))));
    pages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_and_belong_to_one_family() {
        let codes = catalogue();
        for pair in codes.windows(2) {
            assert_ne!(pair[0], pair[1]);
        }
        for code in codes {
            let families = FAMILIES
                .iter()
                .filter(|(prefix, _)| code.as_str().starts_with(prefix));
            assert_eq!(families.count(), 1, "{code}");
            assert!(!code.explanation().trim().is_empty(), "{code} has no page");
        }
    }

    #[test]
    fn lookup_ignores_case_and_suggests_a_similar_code() {
        assert!(explanation("e0101").unwrap().starts_with("# E0101: "));
        let message = explanation("E0100").unwrap_err().to_string();
        assert!(
            message.contains("there is no diagnostic `E0100`; did you mean E01"),
            "{message}"
        );
    }
}
