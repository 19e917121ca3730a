//! JSON values whose members keep their order, and the JSON form of constants.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

use crate::ir::{Expr, ExprKind, FieldId, Literal, Program, Type, UnaryOp};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Json {
    /// A number, a boolean or `null`.
    Word(String),
    Text(String),
    Array(Vec<Json>),
    Object(Vec<(String, Json)>),
}

/// Builds a [`Json::Object`] from `key => value` pairs.
macro_rules! object {
    ($($key:expr => $value:expr),* $(,)?) => {
        Json::Object(vec![$(($key.to_string(), Json::from($value))),*])
    };
}
pub(super) use object;

impl Json {
    pub fn word(value: impl fmt::Display) -> Self {
        Self::Word(value.to_string())
    }

    pub fn array<T: Into<Json>>(items: impl IntoIterator<Item = T>) -> Self {
        Self::Array(items.into_iter().map(Into::into).collect())
    }

    /// Adds a member to an object, or replaces it. Does nothing if there is no value.
    pub fn with(mut self, key: &str, value: Option<impl Into<Json>>) -> Self {
        if let (Self::Object(members), Some(value)) = (&mut self, value) {
            members.retain(|it| it.0 != key);
            members.push((key.to_owned(), value.into()));
        }
        self
    }

    /// Writes one member or element on each line if `depth` is given.
    fn write(&self, depth: Option<usize>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (brackets, items): (_, Vec<(Option<&str>, &Json)>) = match self {
            Self::Word(word) => return f.write_str(word),
            Self::Text(text) => return quoted(text, f),
            Self::Array(items) => (['[', ']'], items.iter().map(|it| (None, it)).collect()),
            Self::Object(all) => (
                ['{', '}'],
                all.iter().map(|it| (Some(&*it.0), &it.1)).collect(),
            ),
        };
        let line = |depth: Option<usize>| {
            depth.map_or(String::new(), |it| format!("\n{}", "  ".repeat(it)))
        };
        let inner = depth.map(|it| it + 1);
        f.write_char(brackets[0])?;
        for (place, (key, value)) in items.iter().enumerate() {
            write!(f, "{}{}", if place > 0 { "," } else { "" }, line(inner))?;
            if let Some(key) = key {
                quoted(key, f)?;
                f.write_str(": ")?;
            }
            value.write(inner, f)?;
        }
        write!(
            f,
            "{}{}",
            line(depth.filter(|_| !items.is_empty())),
            brackets[1]
        )
    }
}

fn quoted(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    text.chars().try_for_each(|char| match char {
        '"' | '\\' => write!(f, "\\{char}"),
        '\n' => f.write_str("\\n"),
        '\0'..='\x1f' => write!(f, "\\u{:04x}", u32::from(char)),
        _ => f.write_char(char),
    })?;
    f.write_char('"')
}

/// `{:#}` indents.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f.alternate().then_some(0), f)
    }
}

impl<T: AsRef<str>> From<T> for Json {
    fn from(text: T) -> Self {
        Self::Text(text.as_ref().to_owned())
    }
}

/// Whether the values of a type can be written as text, in the key of a map or in a query.
pub(super) fn is_scalar(program: &Program, ty: Type) -> bool {
    program.types.parts(ty).is_empty()
        && !matches!(
            ty,
            Type::Class(_) | Type::Keyed(_) | Type::Error | Type::Blob
        )
}

/// Returns the type of the text that a query has for a parameter, if it can have one. An optional is
/// `null` if the query omits it.
pub(super) fn in_query(program: &Program, ty: Type) -> Option<Type> {
    let content = match ty {
        Type::Optional(id) => program.types.at(id),
        _ => ty,
    };
    is_scalar(program, content).then_some(content)
}

/// Returns the JSON form of a folded default value, unless it can be computed only at run time.
pub(super) fn constant(program: &Program, value: &Expr) -> Option<Json> {
    let text = |value: &Expr| match constant(program, value)? {
        Json::Word(text) | Json::Text(text) => Some(text),
        Json::Array(_) | Json::Object(_) => None,
    };
    Some(match (&value.kind, value.ty) {
        (ExprKind::Literal(literal), ty) => match literal {
            Literal::Boolean(value) => Json::word(value),
            Literal::Char(value) => value.to_string().into(),
            Literal::Integer(value) if [Type::Long, Type::UnsignedLong].contains(&ty) => {
                value.to_string().into()
            }
            Literal::Integer(value) => Json::word(value),
            Literal::Float(value) => Json::Word(value.is_finite().then(|| format!("{value:?}"))?),
            Literal::Decimal { digits, scale } => decimal(*digits, *scale as usize).into(),
            Literal::String(value) => value.into(),
            Literal::Enum(id, place) => {
                (&program.enumeration(*id).variants.get(*place as usize)?.name).into()
            }
            Literal::Null => Json::word("null"),
            Literal::Ok => object!("code" => Json::word(0), "message" => ""),
        },
        (ExprKind::Convert(_, inner), Type::Optional(id)) if inner.ty == program.types.at(id) => {
            constant(program, inner)?
        }
        (ExprKind::Convert(_, inner), Type::Decimal) if inner.ty.is_integer() => {
            text(inner)?.into()
        }
        (ExprKind::Unary(UnaryOp::Negate, inner), Type::Decimal) => {
            format!("-{}", text(inner).filter(|it| !it.starts_with('-'))?).into()
        }
        (ExprKind::Builtin(_, arguments), Type::Interval) => match &arguments[..] {
            [seconds] if seconds.ty.is_number() => {
                let seconds: f64 = text(seconds)?
                    .parse()
                    .ok()
                    .filter(|it: &f64| it.abs() < 1e9)?;
                format!(
                    "{}s",
                    format!("{seconds:.9}")
                        .trim_end_matches('0')
                        .trim_end_matches('.')
                )
                .into()
            }
            _ => return None,
        },
        (ExprKind::Collection(_, all), Type::Map(key, _))
            if is_scalar(program, program.types.at(key)) =>
        {
            let entry = |[key, value]: &[Expr; 2]| Some((text(key)?, constant(program, value)?));
            let entries: Vec<_> = all.as_chunks().0.iter().map(entry).collect::<Option<_>>()?;
            // The gateway refuses an object that repeats a name.
            let names = BTreeSet::from_iter(entries.iter().map(|it| &it.0));
            (names.len() == entries.len()).then_some(Json::Object(entries))?
        }
        (ExprKind::Collection(_, all), Type::List(id)) if program.types.at(id) == Type::Octet => {
            all.is_empty().then_some("")?.into()
        }
        (ExprKind::Collection(_, all), ty) if all.is_empty() || !matches!(ty, Type::Map(..)) => {
            Json::Array(
                all.iter()
                    .map(|it| constant(program, it))
                    .collect::<Option<_>>()?,
            )
        }
        _ => return None,
    })
}

/// Returns the JSON form of an attribute's initial value, if that is a constant.
pub(super) fn initial(program: &Program, id: FieldId) -> Option<Json> {
    let field = program.field(id);
    constant(program, field.folded_init.as_ref()?).filter(|value| match (value, field.length) {
        (Json::Array(items), Some(length)) => items.len() as u64 == length,
        (_, length) => length.is_none(),
    })
}

/// Whether an object in an argument must have this attribute.
pub(super) fn is_required(program: &Program, id: FieldId) -> bool {
    program.field(id).init.is_some() && initial(program, id).is_none()
}

fn decimal(digits: i128, scale: usize) -> String {
    let mut text = format!("{:0width$}", digits.unsigned_abs(), width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    if digits < 0 { format!("-{text}") } else { text }
}
