//! Formats values as `print` does.

use cmsl_parser::ast::{Expr, ExprKind, Literal};

use super::value::{Item, Value};
use super::{Frame, Interpreter, Step, abandon, number};

impl<'a> Interpreter<'a> {
    /// Evaluates a format string, replacing each `{}` with the next argument.
    pub(super) fn template(
        &mut self,
        arguments: &'a [Expr],
        frame: &mut Frame<'a>,
    ) -> Step<String> {
        let Some((template, values)) = arguments.split_first() else {
            return abandon("missing format string");
        };
        let ExprKind::Literal(Literal::String(template)) = &template.kind else {
            return abandon("format string is not a literal");
        };
        // An object is printed as it is when its argument is evaluated.
        let mut values = values.iter();
        let mut text = String::new();
        let mut chars = template.chars().peekable();
        while let Some(char) = chars.next() {
            match (char, chars.peek()) {
                ('{', Some('{')) | ('}', Some('}')) => {
                    text.push(char);
                    chars.next();
                }
                ('{', Some('}' | ':')) => {
                    let options: String = chars.by_ref().take_while(|&it| it != '}').collect();
                    if let Some(value) = values.next() {
                        let value = self.eval(value, frame)?;
                        text += &self.padded(&value, options.trim_start_matches(':'))?;
                    }
                }
                _ => text.push(char),
            }
        }
        Ok(text)
    }

    /// Formats a value with options such as `>8.2`.
    fn padded(&mut self, value: &Value, options: &str) -> Step<String> {
        let is_number = value.ty().is_number() || matches!(value, Value::Decimal(_));
        let align = options.chars().next().filter(|it| "<^>".contains(*it));
        let options = options
            .trim_start_matches(['<', '^', '>'])
            .trim_end_matches(['f', 'd', 's']);
        let (width, digits) = options.split_once('.').unwrap_or((options, ""));
        let mut text = match (value, digits.parse::<usize>()) {
            (Value::Double(x), Ok(digits)) if x.is_finite() => format!("{x:.digits$}"),
            (Value::Float(x), Ok(digits)) if x.is_finite() => format!("{x:.digits$}"),
            (Value::Decimal(x), Ok(digits)) => match x.rounded("round", digits as u32) {
                Some(rounded) => rounded.to_string(),
                None => return abandon("decimal has too many digits"),
            },
            _ => self.show(value)?,
        };
        if width.starts_with('+') && !text.starts_with('-') {
            text.insert(0, '+');
        }
        let missing = width
            .parse()
            .unwrap_or(0_usize)
            .saturating_sub(text.chars().count());
        if width.trim_start_matches('+').starts_with('0') {
            text.insert_str(
                usize::from(text.starts_with(['+', '-'])),
                &"0".repeat(missing),
            );
            return Ok(text);
        }
        let before = match align.unwrap_or(if is_number { '>' } else { '<' }) {
            '>' => missing,
            '^' => missing / 2,
            _ => 0,
        };
        Ok(" ".repeat(before) + &text + &" ".repeat(missing - before))
    }

    /// Formats a value as `{}` does.
    pub(super) fn show(&mut self, value: &Value) -> Step<String> {
        Ok(match value {
            Value::Char(c) => c.to_string(),
            Value::Text(text) => text.to_string(),
            _ => {
                let value = self.settled(value.clone())?;
                self.part_of(&value, &[])?
            }
        })
    }

    /// Formats a value inside a collection or inside the objects `around`.
    fn part_of(&self, value: &Value, around: &[usize]) -> Step<String> {
        let parts = |all: &[Value]| {
            let parts = all.iter().map(|one| self.part_of(one, around));
            Ok(parts.collect::<Step<Vec<_>>>()?.join(", "))
        };
        Ok(match value {
            Value::Boolean(b) => b.to_string(),
            Value::Char(c) => quoted('\'', &c.to_string()),
            Value::Integer(_, n) => n.to_string(),
            Value::Float(x) => show_float(f64::from(*x), &format!("{x:e}")),
            Value::Double(x) => show_float(*x, &format!("{x:e}")),
            Value::Decimal(x) => x.to_string(),
            Value::Text(text) => quoted('"', text),
            Value::Enum(id, number) => {
                let values = &self.world.enums[*id].values;
                let named = values.iter().find(|(_, known)| known == number);
                named.map_or("", |(name, _)| *name).to_owned()
            }
            Value::List(all) | Value::Array(all) => format!("[{}]", parts(all)?),
            Value::Set(all) | Value::Bag(all) => format!("{{{}}}", parts(all)?),
            Value::Optional(None) => "null".to_owned(),
            Value::Optional(Some(content)) => self.part_of(content, around)?,
            Value::Tuple(all) => format!("({})", parts(all)?),
            Value::Map(all) => {
                let entries = all.iter().map(|(key, value)| {
                    Ok(format!(
                        "{}: {}",
                        self.part_of(key, around)?,
                        self.part_of(value, around)?
                    ))
                });
                format!("{{{}}}", entries.collect::<Step<Vec<_>>>()?.join(", "))
            }
            Value::Reference(items) => match **items {
                [Item::Null] => "null".to_owned(),
                [Item::Server(id)] => format!("server {}", self.class_name(id)),
                [Item::Object(id)] => self.show_object(id, around)?,
                _ => format!(
                    "[{}]",
                    parts(&Vec::from_iter(items.iter().copied().map(Value::one)))?
                ),
            },
            _ => return abandon("value cannot be printed"),
        })
    }

    fn show_object(&self, id: usize, around: &[usize]) -> Step<String> {
        let (name, object) = (self.class_name(id), &self.heap[id]);
        if around.contains(&id) || around.len() == 32 {
            return Ok(format!("{name} {{…}}"));
        }
        let around = [around, &[id]].concat();
        let attributes = self.world.classes[object.class].attributes.iter();
        let parts = attributes.zip(&object.fields).map(|(attribute, value)| {
            Ok(format!(
                " {} = {}",
                attribute.name,
                self.part_of(value, &around)?
            ))
        });
        let parts = parts.collect::<Step<Vec<_>>>()?.join(",");
        Ok(format!(
            "{name} {{{parts}{}}}",
            if parts.is_empty() { "" } else { " " }
        ))
    }
}

fn quoted(quote: char, text: &str) -> String {
    let escaped = text.chars().map(|char| match char {
        '\n' | '\r' | '\t' | '\\' => char.escape_default().to_string(),
        _ if char == quote => format!("\\{quote}"),
        _ if char.is_ascii_control() => format!("\\u{{{:x}}}", u32::from(char)),
        _ => char.to_string(),
    });
    format!("{quote}{}{quote}", escaped.collect::<String>())
}

fn show_float(x: f64, digits: &str) -> String {
    match x {
        _ if x.is_nan() => "nan".to_owned(),
        f64::INFINITY => "inf".to_owned(),
        f64::NEG_INFINITY => "-inf".to_owned(),
        _ => number::show_real(digits),
    }
}
