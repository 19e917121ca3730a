//! Warns of indentation that suggests another nesting than the program has.
//!
//! The checks read only the whitespace directly before a statement, so they take constant time for
//! each statement, even in a file that consists of one line.

use cmsl_parser::{Diagnostic, Span, ast};

use super::Lower;
use crate::codes::types;

/// The widths that editors commonly give a tab. A line counts as indented further only if it is
/// under all of them.
const TAB_WIDTHS: [usize; 3] = [2, 4, 8];

/// The spaces and tabs that a line begins with.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Indentation<'t>(&'t str);

impl<'t> Indentation<'t> {
    /// Returns the indentation at the end of `text`, or `None` if its last line has other text.
    fn ending(text: &'t str) -> Option<Self> {
        let rest = text.trim_end_matches([' ', '\t']);
        let blanks = text.get(rest.len()..)?;
        rest.ends_with('\n').then_some(Self(blanks))
    }

    fn columns(self, tab: usize) -> usize {
        self.0.bytes().fold(0, |column, blank| match blank {
            b'\t' => (column / tab + 1) * tab,
            _ => column + 1,
        })
    }

    fn exceeds(self, other: Self) -> bool {
        (TAB_WIDTHS.iter()).all(|&tab| self.columns(tab) > other.columns(tab))
    }
}

/// The last statement that an `if`, an `else` or a loop controls, if it has no braces.
#[derive(Clone, Copy)]
struct BareBody<'a> {
    keyword: &'static str,
    stmt: &'a ast::Stmt,
}

impl<'a> BareBody<'a> {
    fn of(stmt: &'a ast::Stmt) -> Option<Self> {
        let (keyword, stmt) = match &stmt.kind {
            ast::StmtKind::If { arms, otherwise } => match otherwise {
                Some(otherwise) => ("else", &**otherwise),
                None => ("if", &arms.last()?.body),
            },
            ast::StmtKind::While { body, .. } => ("while", &**body),
            ast::StmtKind::For(item) => ("for", &item.body),
            ast::StmtKind::ForIn(item) => ("for", &item.body),
            ast::StmtKind::ForUnpack(item) => ("for", &item.body),
            ast::StmtKind::ForEvery(item) => ("for every", &item.body),
            _ => return None,
        };
        let is_bare = !matches!(stmt.kind, ast::StmtKind::Block(_) | ast::StmtKind::Error);
        is_bare.then_some(Self { keyword, stmt })
    }

    fn is_empty(self) -> bool {
        matches!(self.stmt.kind, ast::StmtKind::Empty)
    }

    /// Whether control never reaches a statement that is added to the body.
    fn jumps(self) -> bool {
        use ast::StmtKind::{Break, Continue, Return, Throw};
        matches!(self.stmt.kind, Break | Continue | Return(_) | Throw(_))
    }
}

impl Lower<'_, '_> {
    /// Checks the layout of `stmt`, which `next` follows in the same block.
    pub fn check_indentation(&mut self, stmt: &ast::Stmt, next: Option<&ast::Stmt>) {
        let Some(body) = BareBody::of(stmt) else {
            return;
        };
        let text = self.checker.sources.source(stmt.span.file).text();
        let outside = next.filter(|next| seems_inside(text, stmt, body, next));
        let warnings = [
            outside.map(|next| outside_warning(body, next)),
            dangling_else(text, stmt, body),
        ];
        warnings
            .into_iter()
            .flatten()
            .for_each(|it| self.report(it));
    }
}

fn indentation_at(text: &str, offset: u32) -> Option<Indentation<'_>> {
    Indentation::ending(text.get(..offset as usize)?)
}

/// Whether `next` is laid out as if it belonged to the body of `stmt`.
fn seems_inside(text: &str, stmt: &ast::Stmt, body: BareBody<'_>, next: &ast::Stmt) -> bool {
    if matches!(next.kind, ast::StmtKind::Empty | ast::StmtKind::Error) {
        return false;
    }
    if body.is_empty() && matches!(next.kind, ast::StmtKind::Block(_)) {
        return true;
    }
    let [header, inside, after] =
        [stmt, body.stmt, next].map(|it| indentation_at(text, it.span.start));
    match (header, after) {
        (Some(header), Some(after)) => after.exceeds(header),
        (None, Some(_)) => after == inside,
        (Some(_), None) => {
            let between = text.get(stmt.span.end as usize..next.span.start as usize);
            !body.jumps() && between.is_some_and(|between| !between.contains('\n'))
        }
        (None, None) => false,
    }
}

fn outside_warning(body: BareBody<'_>, next: &ast::Stmt) -> Diagnostic {
    let keyword = body.keyword;
    let message = format!("this statement looks like part of the `{keyword}`, but is outside it");
    let warning = Diagnostic::new(types::MISLEADING_INDENTATION, next.span, message);
    if body.is_empty() {
        return warning
            .label(body.stmt.span, format!("this `;` ends the `{keyword}`"))
            .help("remove the `;`, or write `{}` for an empty body");
    }
    let label = format!("the `{keyword}` controls only this statement");
    warning.label(body.stmt.span, label).help(format!(
        "put `{{ … }}` around the statements that the `{keyword}` should control; \
         `cmsl fmt` shows the present nesting"
    ))
}

/// Returns a warning if an `else` is aligned with the `if` in `stmt`, but belongs to an inner one.
fn dangling_else(text: &str, stmt: &ast::Stmt, body: BareBody<'_>) -> Option<Diagnostic> {
    let outer = indentation_at(text, stmt.span.start).filter(|_| body.keyword == "if")?;
    let mut inner = body.stmt;
    loop {
        if let ast::StmtKind::If { arms, otherwise } = &inner.kind {
            if arms.len() > 1 || otherwise.is_some() {
                let (keyword, indentation) = else_after(text, arms.first()?.body.span)?;
                return (!indentation.exceeds(outer)).then(|| else_warning(keyword, stmt, inner));
            }
            // Such an `if` is checked by itself.
            if indentation_at(text, inner.span.start).is_some() {
                return None;
            }
        }
        inner = BareBody::of(inner)?.stmt;
    }
}

/// Returns the `else` after the body of an `if`, if it begins a line or follows a `}` that does.
fn else_after(text: &str, body: Span) -> Option<(Span, Indentation<'_>)> {
    let mut rest = text
        .get(body.end as usize..)?
        .trim_start_matches(';')
        .trim_start();
    while let Some(comment) = rest.strip_prefix("//") {
        rest = comment.split_once('\n')?.1.trim_start();
    }
    let before = text.get(..text.len() - rest.len())?;
    let before_brace = || before.trim_end_matches([' ', '\t']).strip_suffix('}');
    let indentation =
        Indentation::ending(before).or_else(|| Indentation::ending(before_brace()?))?;
    let start = u32::try_from(before.len()).ok()?;
    (rest.starts_with("else")).then(|| (Span::new(body.file, start, start + 4), indentation))
}

fn else_warning(keyword: Span, outer: &ast::Stmt, inner: &ast::Stmt) -> Diagnostic {
    let word_if =
        |stmt: &ast::Stmt| Span::new(stmt.span.file, stmt.span.start, stmt.span.start + 2);
    let message = "this `else` is aligned with one `if`, but belongs to another";
    Diagnostic::new(types::MISLEADING_INDENTATION, keyword, message)
        .label(word_if(outer), "it is aligned with this `if`")
        .label(word_if(inner), "it belongs to this `if`")
        .help("put `{ … }` around the body of the outer `if`")
}
