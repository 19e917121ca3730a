//! Decides which semantic diagnostics to report for a program that has syntax errors.
//!
//! A syntax error inside a body leaves all declarations intact, so only that body's diagnostics are
//! suppressed. An error anywhere else damages a declaration. Diagnostics inside that declaration,
//! or about a name that it may have declared, are treated as follow-on errors and suppressed. If an
//! `import` or `using` is damaged, or a declaration has lost its name, any name may be missing, so
//! no unresolved names are reported.

mod lost;

use std::collections::BTreeSet;
use std::sync::Arc;

use cmsl_parser::diagnostic::{FIELD_KEYWORD, RESULT_MISSING, UNBALANCED};
use cmsl_parser::{Code, Diagnostic, Sources, Span, ast};

use crate::codes::{classes, names, types};
use crate::predefined::PREDEFINED_TYPES;
use lost::{Declares, Names, quoted, words};

/// Maximum number of syntax errors for which semantic diagnostics are still reported. Beyond it,
/// the parser's list of errors may be incomplete, so the damage is unknown.
const SYNTAX_ERRORS_MAX: usize = 100;

/// Maximum number of bytes at the start of a diagnostic's span that are searched for the names of
/// damaged declarations.
const SEARCHED_BYTES_MAX: usize = 4 << 10;

/// Codes for a name that is missing or unusable. Their span covers the name.
const NOT_FOUND: [Code; 5] = [
    names::UNKNOWN_NAME,
    names::WRONG_KIND,
    names::UNKNOWN_MEMBER,
    names::UNDEFINED,
    classes::NOT_DECLARED,
];

/// Codes for a call that matches none of the declarations with its name.
const NONE_FITS: [Code; 3] = [
    types::NO_OVERLOAD,
    types::ARGUMENT_COUNT,
    classes::MISSING_BASE_CALL,
];

/// Codes that can appear when a call resolves to the wrong overload because the intended one is
/// damaged.
const ANOTHER_IS_CALLED: [Code; 2] = [types::MISMATCH, types::NARROWING];

/// Codes that are suppressed while any declaration is damaged. The damaged code may contain what
/// the checker is missing: the `invoke` that determines a future's type, or a base class that
/// decides between two overloads.
const UNSURE: [Code; 2] = [types::UNKNOWN_FUTURE, types::OVERLOAD_TIE];

/// The syntax errors of a program and the declarations that they damage.
#[derive(Debug, Default)]
pub(crate) struct SyntaxDamage {
    /// The spans of the syntax errors, sorted.
    syntax_errors: Vec<Span>,
    /// The spans of the damaged declarations.
    damaged: Vec<Span>,
    /// The names that occur in the damaged declarations.
    names: Names,
    /// The names of the classes that have an unknown base.
    baseless: BTreeSet<String>,
    /// The spans of the members of those classes.
    baseless_text: Vec<Span>,
    /// The class headers whose base clause could not be parsed.
    heads: Vec<Span>,
    /// Whether any name may be missing, because an import, a module or the name of a declaration is
    /// damaged.
    any_name_may_be_missing: bool,
    /// Whether the name of a damaged declaration is missing or could not be identified.
    is_nameless: bool,
    /// Whether some function lacks a return type. It may be the definition of any undefined
    /// function.
    defines_any: bool,
    /// Whether there are so many syntax errors that the list may be incomplete.
    has_too_many_errors: bool,
}

impl SyntaxDamage {
    /// Determines the damage from the syntax and import diagnostics of a program.
    pub fn new(sources: &Sources, files: &[ast::File], diagnostics: &[Diagnostic]) -> Self {
        let errors: Vec<&Diagnostic> = diagnostics.iter().filter(|d| d.is_error()).collect();
        if errors.is_empty() {
            return Self::default();
        }
        let mut form = Self {
            syntax_errors: errors.iter().map(|error| error.span).collect(),
            has_too_many_errors: errors.len() > SYNTAX_ERRORS_MAX,
            ..Self::default()
        };
        form.syntax_errors.sort_unstable();
        if form.has_too_many_errors {
            return form;
        }
        let mut bodies = Vec::new();
        for file in files {
            form.collect(&file.items, &mut bodies);
        }
        bodies.sort_unstable();
        let is_outside_bodies =
            |error: &&&Diagnostic| error.code != FIELD_KEYWORD && !contains(&bodies, error.span);
        for error in errors.iter().filter(is_outside_bodies) {
            form.record_damage(sources, files, error.span);
        }
        let is_of_no_module =
            |error: &&Diagnostic| error.code == UNBALANCED && leaves_modules(sources, files, error);
        form.any_name_may_be_missing |= errors.iter().any(is_of_no_module);
        form.defines_any = errors.iter().any(|error| error.code == RESULT_MISSING);
        form.read_names(sources, files);
        form
    }

    /// Records the damage done by a syntax error outside any body.
    fn record_damage(&mut self, sources: &Sources, files: &[ast::File], error_span: Span) {
        if self.damaged.iter().any(|&span| holds(span, error_span)) {
            return;
        }
        let mut files = files.iter();
        match files.find_map(|file| damaged(&file.items, error_span)) {
            Some(Damage::Text(span)) => self.damaged.push(span),
            Some(Damage::Class(span)) => {
                self.damaged.push(span);
                if !sources.slice(span).contains('{') {
                    self.heads.push(span);
                }
            }
            Some(Damage::Names) | None => self.any_name_may_be_missing = true,
        }
    }

    /// Collects the names in the damaged declarations.
    fn read_names(&mut self, sources: &Sources, files: &[ast::File]) {
        let mut types = Vec::new();
        for file in files {
            type_names(&file.items, &mut types);
        }
        let predefined = PREDEFINED_TYPES.iter().map(|(name, _)| *name);
        let of_types: BTreeSet<&str> = types
            .iter()
            .map(|(name, _)| *name)
            .chain(predefined)
            .collect();
        for &span in &self.damaged {
            let around = types
                .iter()
                .filter(|(_, whole)| *whole != span && holds(*whole, span));
            // Inside a class, the class's own name starts a constructor and is not a type.
            let owner = around.map(|(name, _)| *name).next_back();
            let is_type = |word: &str| of_types.contains(word) && owner != Some(word);
            match self.names.read(sources.slice(span), is_type) {
                Declares::These => {}
                Declares::Another => self.is_nameless = true,
                Declares::Imports => self.any_name_may_be_missing = true,
            }
        }
        self.any_name_may_be_missing |= self.is_nameless;
    }

    /// Whether there are too many syntax errors to report any semantic diagnostics.
    pub fn has_too_many_errors(&self) -> bool {
        self.has_too_many_errors
    }

    /// Whether the program has no syntax or import errors.
    pub fn is_error_free(&self) -> bool {
        self.syntax_errors.is_empty()
    }

    /// Whether a body contains a syntax error.
    pub fn is_broken(&self, body: Span) -> bool {
        let first = self
            .syntax_errors
            .partition_point(|error_span| error_span < &body);
        let error_span = self.syntax_errors.get(first);
        error_span
            .is_some_and(|error_span| error_span.file == body.file && error_span.start < body.end)
    }

    /// Whether the base clause of a class could not be parsed. `class` is the span of its name.
    pub fn hides_base(&self, class: Span) -> bool {
        self.heads.iter().any(|&head| holds(head, class))
    }

    /// Records a class that has an unknown base, with the spans of its members.
    pub fn lacks_base(&mut self, class: &str, members: impl Iterator<Item = Span>) {
        self.baseless.insert(class.to_owned());
        self.baseless_text.extend(members);
    }

    /// Whether a semantic diagnostic may merely follow from a syntax error or from a base class
    /// that could not be resolved. While any declaration is damaged, every warning is treated as a
    /// follow-on error.
    pub fn is_follow_on_error(&self, sources: &Sources, wrong: &Diagnostic) -> bool {
        if self.is_error_free() && self.baseless.is_empty() {
            return false;
        }
        let is_inside = |&span: &Span| holds(span, wrong.span);
        if self.damaged.iter().any(is_inside) || (!self.damaged.is_empty() && !wrong.is_error()) {
            return true;
        }
        let text = |span: Span| {
            let text = sources.slice(span).as_bytes();
            text.get(..SEARCHED_BYTES_MAX).unwrap_or(text)
        };
        let is_of_base = [classes::BAD_BASE, classes::INHERITANCE_CYCLE].contains(&wrong.code);
        if !is_of_base && quoted(&wrong.message).any(|word| self.baseless.contains(word)) {
            return true;
        }
        let mut is_said = quoted(&wrong.message).chain(quoted(&wrong.note));
        if is_said.any(|word| self.names.declares(word)) {
            return true;
        }
        if self.defines_any && wrong.code == names::UNDEFINED {
            return true;
        }
        if UNSURE.contains(&wrong.code) && !self.damaged.is_empty() {
            return true;
        }
        if NOT_FOUND.contains(&wrong.code) {
            let may_inherit = self.baseless_text.iter().any(is_inside);
            return self.any_name_may_be_missing
                || may_inherit
                || words(text(wrong.span)).any(|word| self.names.mentions(word));
        }
        let labels = wrong.labels.iter().map(|label| label.span);
        let is_of_several = NONE_FITS.contains(&wrong.code);
        let mut underlined = labels
            .chain([wrong.span])
            .flat_map(|span| words(text(span)));
        (self.any_name_may_be_missing && is_of_several)
            || (self.is_nameless && ANOTHER_IS_CALLED.contains(&wrong.code))
            || underlined.any(|word| {
                self.names.declares(word) || (is_of_several && self.names.mentions(word))
            })
    }

    /// Collects the spans of all bodies, and marks items and members that failed to parse as
    /// damaged.
    fn collect(&mut self, items: &[Arc<ast::Item>], bodies: &mut Vec<Span>) {
        let body = |function: &ast::Function| function.body.as_ref().map(|body| body.span);
        for item in items {
            match &item.kind {
                ast::ItemKind::Error => self.damaged.push(item.span),
                ast::ItemKind::Function(function) => bodies.extend(body(function)),
                ast::ItemKind::Class(class) => {
                    for member in class.members.iter().flatten() {
                        bodies.extend(member.kind.function().and_then(body));
                        if matches!(member.kind, ast::MemberKind::Error) {
                            self.damaged.push(member.span);
                        }
                    }
                }
                ast::ItemKind::Module(module) => self.collect(&module.items, bodies),
                ast::ItemKind::Extern(item) => self.collect(&item.items, bodies),
                _ => {}
            }
        }
    }
}

/// Collects the names and spans of the classes, enumerations and typedefs in `items`, including
/// those in nested modules and `extern` blocks.
fn type_names<'a>(items: &'a [Arc<ast::Item>], found: &mut Vec<(&'a str, Span)>) {
    for item in items {
        let name = match &item.kind {
            ast::ItemKind::Class(class) => &class.name,
            ast::ItemKind::Enum(item) => &item.name,
            ast::ItemKind::Typedef(item) => &item.name,
            ast::ItemKind::Module(module) => {
                type_names(&module.items, found);
                continue;
            }
            ast::ItemKind::Extern(item) => {
                type_names(&item.items, found);
                continue;
            }
            _ => continue,
        };
        found.push((name.as_str(), item.span));
    }
}

/// Whether an unbalanced brace is in a file that has modules. It is then uncertain which items
/// belong to which module.
fn leaves_modules(sources: &Sources, files: &[ast::File], brace: &Diagnostic) -> bool {
    let has_modules = |file: &ast::File| {
        let mut items = file.items.iter();
        file.file == brace.span.file
            && items.any(|item| matches!(item.kind, ast::ItemKind::Module(_)))
    };
    matches!(sources.slice(brace.span), "{" | "}") && files.iter().any(has_modules)
}

/// The extent of the damage done by a syntax error outside any body.
enum Damage {
    /// A declaration.
    Text(Span),
    /// A class, from its start to the error.
    Class(Span),
    /// All names that an `import` or `using` would have made visible.
    Names,
}

/// Returns the damage done by a syntax error, if it lies in one of `items` or in an item of a
/// nested module.
fn damaged(items: &[Arc<ast::Item>], error_span: Span) -> Option<Damage> {
    items.iter().find_map(|item| match &item.kind {
        ast::ItemKind::Module(module) => damaged(&module.items, error_span),
        _ => holds(item.span, error_span).then(|| damage_in(item, error_span)),
    })
}

fn damage_in(item: &ast::Item, error_span: Span) -> Damage {
    let whole = |function: &ast::Function| {
        let end = function.body.as_ref().map_or(error_span, |body| body.span);
        Damage::Text(function.head.to(end))
    };
    match &item.kind {
        ast::ItemKind::Import(_) | ast::ItemKind::Using(_) => Damage::Names,
        ast::ItemKind::Extern(inner) => {
            damaged(&inner.items, error_span).unwrap_or(Damage::Text(item.span))
        }
        ast::ItemKind::Class(class) => {
            let mut members = class.members.iter().flatten();
            match members.find(|member| holds(member.span, error_span)) {
                Some(member) => member
                    .kind
                    .function()
                    .map_or(Damage::Text(member.span), whole),
                None => Damage::Class(Span {
                    end: error_span.end,
                    ..item.span
                }),
            }
        }
        ast::ItemKind::Function(function) => whole(function),
        _ => Damage::Text(item.span),
    }
}

/// Whether one of `spans`, which must be sorted and disjoint, contains `inner`.
fn contains(spans: &[Span], inner: Span) -> bool {
    let after = spans.partition_point(|span| (span.file, span.start) <= (inner.file, inner.start));
    let last = after.checked_sub(1).and_then(|last| spans.get(last));
    last.is_some_and(|&span| holds(span, inner))
}

fn holds(outer: Span, inner: Span) -> bool {
    outer.file == inner.file && outer.start <= inner.start && inner.end <= outer.end
}
