//! Lowers `print`, `println`, `format` and `to_string`.

use cmsl_parser::{Diagnostic, Span, ast};

use super::{Lower, poison, typed};
use crate::checker::Nondeterminism;
use crate::codes::types;
use crate::ir::{Builtin, ClassKind, Expr, ExprKind, Layout, Template, TemplatePiece, Type};

/// Maximum width and precision in a placeholder.
const WIDTH_MAX: u16 = 1000;

/// An error message and its help text.
type Problem = (String, &'static str);

const BRACES: &str = "use `{}` for an argument, and `{{` and `}}` for literal braces";
const LAYOUTS: &str =
    "write a width or a precision, as in `{:8}`, `{:<8}`, `{:>8}`, `{:08}`, `{:.2}` or `{:8.2}`";

impl<'a> Lower<'_, 'a> {
    pub fn template(
        &mut self,
        template: Template,
        name: &str,
        arguments: &'a [ast::Expr],
        span: Span,
    ) -> Expr {
        // A log line is no effect: it may be repeated, and leaves a method read-only.
        if matches!(template, Template::Print | Template::Println) {
            self.facts.effects.output = true;
            self.facts.varying.push((Nondeterminism::Output, span));
        }
        let kind = match self.template_parts(template, name, arguments, span) {
            Some((pieces, values)) => ExprKind::Template(template, pieces, values),
            None => poison(span).kind,
        };
        let ty = if template == Template::Format {
            Type::String
        } else {
            Type::Void
        };
        typed(kind, ty, span)
    }

    fn template_parts(
        &mut self,
        template: Template,
        name: &str,
        arguments: &'a [ast::Expr],
        span: Span,
    ) -> Option<(Vec<TemplatePiece>, Vec<Expr>)> {
        let help = || format!("write `{name} (\"{{}}\", …)`");
        let Some((first, rest)) = arguments.split_first() else {
            if template == Template::Println {
                return Some((Vec::new(), Vec::new()));
            }
            let message = format!("`{name}` requires a template");
            self.report(Diagnostic::new(types::BAD_TEMPLATE, span, message).help(help()));
            return None;
        };
        let values: Vec<Expr> = rest.iter().map(|it| self.value(it)).collect();
        let ast::ExprKind::Literal(ast::Literal::String(text)) = &first.kind else {
            let ty = self.value(first).ty;
            let error = Diagnostic::new(
                types::BAD_TEMPLATE,
                first.span,
                "the template must be a literal",
            );
            let placeholders = vec!["{}"; arguments.len()].join(" ");
            let error = error.help(help());
            if ty != Type::Poison {
                self.report(match first.parenthesised {
                    true => error,
                    false => error.insert_before(first.span, format!("\"{placeholders}\", ")),
                });
            }
            return None;
        };
        let checked =
            pieces(text).and_then(|pieces| check_layouts(&pieces, &values).map(|()| pieces));
        let pieces = match checked {
            Ok(pieces) => pieces,
            Err((message, help)) => {
                self.report(Diagnostic::new(types::BAD_TEMPLATE, first.span, message).help(help));
                return None;
            }
        };
        let places = layouts(&pieces).count();
        if places != values.len() {
            let written = self.checker.sources.slice(first.span);
            self.report(types::placeholder_count(
                first.span,
                written,
                places,
                values.len(),
            ));
            return None;
        }
        let values = values
            .into_iter()
            .map(|value| match has_no_parts(value.ty) {
                true => value,
                false => self.as_string_in_place(value),
            });
        Some((pieces, values.collect()))
    }

    pub fn as_string_in_place(&mut self, value: Expr) -> Expr {
        let span = value.span;
        self.as_string(value, span)
    }

    /// Lowers `to_string (value)`.
    pub fn as_string(&mut self, value: Expr, span: Span) -> Expr {
        let program = &self.checker.program;
        if !self.is_printable(value.ty) {
            let message = format!("`{}` cannot be formatted as a string", self.show(value.ty));
            let help = match value.ty {
                Type::Future(_) => "print its `->result`",
                Type::Class(_) => "print the results of its methods",
                _ => "print something else",
            };
            self.report(Diagnostic::new(types::NOT_PRINTABLE, value.span, message).help(help));
            return typed(poison(span).kind, Type::String, span);
        }
        if program.holds_references(value.ty) {
            self.facts.effects.reads_state = true;
            self.facts.printed.push((value.ty, value.span));
        }
        let builtin = if has_no_parts(value.ty) {
            Builtin::ToString
        } else {
            Builtin::Printed
        };
        typed(ExprKind::Builtin(builtin, vec![value]), Type::String, span)
    }

    fn is_printable(&self, ty: Type) -> bool {
        let (program, types) = (&self.checker.program, &self.checker.program.types);
        match ty {
            Type::Class(id) => program.class(id).kind != ClassKind::External,
            Type::Keyed(_) => true,
            Type::List(_)
            | Type::Set(_)
            | Type::Bag(_)
            | Type::Array(_)
            | Type::Map(..)
            | Type::Optional(_)
            | Type::Tuple(_) => types.parts(ty).into_iter().all(|it| self.is_printable(it)),
            _ => has_no_parts(ty),
        }
    }
}

/// Whether values of this type are printable, and are neither collections nor objects.
pub(super) fn has_no_parts(ty: Type) -> bool {
    super::operator::is_ordered_scalar(ty)
        || matches!(
            ty,
            Type::Boolean | Type::Blob | Type::Timer | Type::Host | Type::Error | Type::Poison
        )
}

fn layouts(pieces: &[TemplatePiece]) -> impl Iterator<Item = &Layout> {
    pieces.iter().filter_map(|piece| match piece {
        TemplatePiece::Argument(layout) => Some(layout),
        TemplatePiece::Text(_) => None,
    })
}

/// Checks that each placeholder suits the type of its argument.
fn check_layouts(pieces: &[TemplatePiece], values: &[Expr]) -> Result<(), Problem> {
    for (number, (layout, value)) in (1..).zip(layouts(pieces).zip(values)) {
        let (what, help) = match value.ty {
            Type::Poison | Type::Float | Type::Double | Type::Decimal => continue,
            ty if ty.is_integer() && layout.precision.is_none() => continue,
            ty if ty.is_integer() => (
                "a precision",
                "remove it, or cast the integer: `(double) …`",
            ),
            Type::Optional(_) if layout.precision.is_some() => {
                ("a precision", "get its value first: `….value ()`")
            }
            _ if layout.precision.is_some() => {
                ("a precision", "remove it; `substring` shortens a string")
            }
            _ if layout.has_sign || layout.has_zeros => {
                ("a sign or zeros", "write only a width, as in `{:>8}`")
            }
            _ => continue,
        };
        return Err((
            format!("placeholder {number} has {what}, which its argument does not support"),
            help,
        ));
    }
    Ok(())
}

/// Parses a template (format string).
fn pieces(text: &str) -> Result<Vec<TemplatePiece>, Problem> {
    let mut pieces = Vec::new();
    let mut plain = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let rest = chars.as_str();
        match c {
            '{' | '}' if rest.starts_with(c) => plain.extend(chars.next()),
            '{' => {
                let inside = rest.split_once('}');
                let Some((inside, after)) =
                    inside.filter(|it| it.0.is_empty() || it.0.starts_with(':'))
                else {
                    let message = "a `{` in the template is not followed by `}`, `:` or `{`";
                    return Err((message.to_owned(), BRACES));
                };
                let layout = layout(inside.strip_prefix(':').unwrap_or(inside));
                let layout = layout
                    .ok_or_else(|| (format!("invalid placeholder `{{{inside}}}`"), LAYOUTS))?;
                if !plain.is_empty() {
                    pieces.push(TemplatePiece::Text(std::mem::take(&mut plain)));
                }
                pieces.push(TemplatePiece::Argument(layout));
                chars = after.chars();
            }
            '}' => return Err(("unmatched `}` in the template".to_owned(), BRACES)),
            c => plain.push(c),
        }
    }
    if !plain.is_empty() {
        pieces.push(TemplatePiece::Text(plain));
    }
    Ok(pieces)
}

/// Parses `[[fill]alignment][+][0][width][.precision]`.
fn layout(text: &str) -> Option<Layout> {
    let is_alignment = |c: &char| "<^>".contains(*c);
    let mut chars = text.chars();
    let mut layout = Layout::default();
    if text.chars().nth(1).as_ref().is_some_and(is_alignment) {
        layout.fill = Some(chars.next().filter(|fill| *fill != '{')?);
    }
    if chars.clone().next().as_ref().is_some_and(is_alignment) {
        layout.alignment = chars.next();
    }
    let mut rest = chars.as_str();
    let mut take = |flag| rest.strip_prefix(flag).map(|after| rest = after).is_some();
    (layout.has_sign, layout.has_zeros) = (take('+'), take('0'));
    let number = |digits: &str| {
        let number = digits.parse().ok().filter(|number| *number <= WIDTH_MAX);
        number.filter(|_| !digits.starts_with('+'))
    };
    // Python's and C's letters for the type add nothing, and are accepted.
    let width = match rest.split_once('.') {
        Some((width, precision)) => {
            layout.precision = Some(number(precision.strip_suffix('f').unwrap_or(precision))?);
            width
        }
        None => rest.strip_suffix(['d', 's']).unwrap_or(rest),
    };
    if !width.is_empty() {
        layout.width = Some(number(width)?);
    }
    Some(layout)
}
