//! Methods of predefined types.

use std::rc::Rc;

use cmsl_parser::Span;
use cmsl_parser::ast::{Expr, ExprKind};

use super::collection::{self, Change};
use super::value::{Ty, Value};
use super::{Frame, Interpreter, Step, abandon};

impl<'a> Interpreter<'a> {
    /// Evaluates a method call that modifies the collection denoted by `object`.
    pub(super) fn change(
        &mut self,
        object: &'a Expr,
        method: &str,
        arguments: &'a [Expr],
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<()> {
        let place = self.place(object, frame)?;
        if method == "sort_by" {
            let before = self.read(&place, frame, span)?;
            let sorted = self.sorted_by(&before, &place.ty.element(), arguments, frame)?;
            return self.write(&place, sorted, frame, span);
        }
        let values = self.values(arguments, frame)?;
        let mut fitted = Vec::new();
        let last = values.len();
        for (position, value) in (1..).zip(values) {
            let ty = match (method, &place.ty) {
                // A list index is not converted to the element type.
                ("insert", Ty::List(_)) if position < last => None,
                ("remove", Ty::List(_)) => None,
                ("append_all", list) => Some(list.clone()),
                ("set", map) if position == last => Some(map.element()),
                (_, ty) => Some(ty.key()),
            };
            fitted.push(match ty {
                Some(ty) => self.converted(value, &ty)?,
                None => value,
            });
        }
        let before = self.read(&place, frame, span)?;
        match collection::change(&before, method, &fitted) {
            Some(Change::Done(after)) => self.write(&place, after, frame, span),
            Some(Change::Index) => Err(self.raise("index_out_of_range", "", span)),
            None => abandon("unknown method"),
        }
    }

    /// Removes and returns the last or the first element of a list.
    pub(super) fn pop(
        &mut self,
        object: &'a Expr,
        is_last: bool,
        frame: &mut Frame<'a>,
        span: Span,
    ) -> Step<Value> {
        let place = self.place(object, frame)?;
        let Value::List(all) = self.read(&place, frame, span)? else {
            return abandon("`pop` of a value that is not a list");
        };
        let split = if is_last {
            all.split_last()
        } else {
            all.split_first()
        };
        let Some((element, rest)) = split else {
            return Err(self.raise("no_such_element", "pop () of an empty list", span));
        };
        self.write(&place, list(rest.to_vec()), frame, span)?;
        Ok(element.clone())
    }

    fn sorted_by(
        &mut self,
        all: &Value,
        ty: &Ty,
        selectors: &'a [Expr],
        frame: &mut Frame<'a>,
    ) -> Step<Value> {
        let Value::List(all) = all else {
            return abandon("`sort_by` of a value that is not a list");
        };
        let mut keyed = Vec::new();
        for element in all.iter() {
            let mut keys = Vec::new();
            for selector in selectors {
                let ExprKind::Selector { name, key } = &selector.kind else {
                    return abandon("argument of `sort_by` is not a selector");
                };
                frame
                    .locals
                    .push((name.as_str(), ty.clone(), element.clone()));
                let key = self.eval(key, frame);
                frame.locals.pop();
                keys.push(key?);
            }
            keyed.push((keys, element.clone()));
        }
        Ok(collection::sorted(keyed))
    }

    /// Evaluates a read-only method of a value of the predefined type `ty`.
    pub(super) fn value_method(
        &mut self,
        value: &Value,
        ty: &Ty,
        name: &str,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        if let Value::Keyed(server) = value {
            return self.keyed_method(*server, name, arguments);
        }
        if let Ty::Optional(_) = ty {
            return self.optional_method(value, ty, name, arguments, span);
        }
        let mut arguments = arguments.to_vec();
        let takes_keys =
            matches!(name, "contains" | "index_of" | "count" | "get") || name.starts_with("range");
        if takes_keys && *ty != Ty::Text {
            for (position, argument) in arguments.iter_mut().enumerate() {
                let to = if name == "get" && position == 1 {
                    ty.element()
                } else {
                    ty.key()
                };
                *argument = self.converted(argument.clone(), &to)?;
            }
        }
        match (value, &arguments[..]) {
            (Value::List(all) | Value::Set(all) | Value::Bag(all), _) => {
                self.sequence_method(all, name, &arguments, span)
            }
            (Value::Map(_), [key]) if name == "get" => self.element(value, key, span),
            (Value::Map(all), _) => self.map_method(all, name, &arguments, span),
            (Value::Text(text), _) => self.text_method(text, name, &arguments, span),
            (Value::Char(char), []) => Ok(Value::Boolean(match name {
                "is_digit" => char.is_ascii_digit(),
                "is_letter" => char.is_alphabetic(),
                _ => char.is_whitespace(),
            })),
            (Value::Decimal(number), [Value::Integer(_, scale @ 0..=28)]) => {
                match number.rounded(name, *scale as u32) {
                    Some(rounded) => Ok(Value::Decimal(rounded)),
                    None => abandon("decimal has too many digits"),
                }
            }
            _ => abandon("unknown method"),
        }
    }

    fn sequence_method(
        &mut self,
        all: &[Value],
        name: &str,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        let has = |all: &[Value], one: &Value| all.iter().any(|known| known.equals(one));
        Ok(match (name, arguments) {
            ("is_empty", []) => Value::Boolean(all.is_empty()),
            ("first" | "last", []) => match if name == "first" {
                all.first()
            } else {
                all.last()
            } {
                Some(value) => value.clone(),
                None => return Err(self.raise("no_such_element", "", span)),
            },
            ("contains", [one]) => Value::Boolean(has(all, one)),
            ("count", [one]) => {
                Value::int(all.iter().filter(|known| known.equals(one)).count() as i128)
            }
            ("index_of", [one]) => Value::int(
                all.iter()
                    .position(|known| known.equals(one))
                    .map_or(-1, |at| at as i128),
            ),
            ("is_subset_of", [Value::Set(other)]) => {
                Value::Boolean(all.iter().all(|one| has(other, one)))
            }
            ("intersection" | "difference", [Value::Set(other)]) => {
                let is_kept = |one: &&Value| has(other, one) == (name == "intersection");
                Value::Set(Rc::new(all.iter().filter(is_kept).cloned().collect()))
            }
            ("union", [Value::Set(other)]) => {
                let mut union = Value::Set(Rc::new(all.to_vec()));
                for one in other.chunks(1) {
                    if let Some(Change::Done(after)) = collection::change(&union, "insert", one) {
                        union = after;
                    }
                }
                union
            }
            ("elements", []) => list(all.to_vec()),
            ("take", [Value::Integer(_, count @ 0..)]) => {
                list(all.iter().take(*count as usize).cloned())
            }
            ("slice" | "take", _) => match part(all, arguments) {
                Some(part) => list(part.to_vec()),
                None => return Err(self.raise("index_out_of_range", "", span)),
            },
            ("join", [Value::Text(separator)]) => {
                let parts: Step<Vec<String>> = all.iter().map(|one| self.show(one)).collect();
                Value::text(&parts?.join(separator))
            }
            _ => return abandon("unknown method"),
        })
    }

    fn map_method(
        &mut self,
        all: &[(Value, Value)],
        name: &str,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        let keys: Vec<Value> = all.iter().map(|(key, _)| key.clone()).collect();
        let with = |keeps: &dyn Fn(&Value) -> bool| {
            Value::Map(Rc::new(
                all.iter().filter(|(key, _)| keeps(key)).cloned().collect(),
            ))
        };
        let is_before = |key: &Value, bound: &Value| collection::rank(key, bound).is_lt();
        Ok(match (name, arguments) {
            ("get", [key, otherwise]) => {
                collection::get(all, key).unwrap_or_else(|| otherwise.clone())
            }
            ("keys", []) => list(keys),
            ("values", []) => list(all.iter().map(|(_, value)| value.clone())),
            ("range", [from, end]) => with(&|key| !is_before(key, from) && is_before(key, end)),
            ("range_from", [from]) => with(&|key| !is_before(key, from)),
            ("range_before", [end]) => with(&|key| is_before(key, end)),
            ("with_prefix", [Value::Text(prefix)]) => {
                with(&|key| matches!(key, Value::Text(key) if key.starts_with(&**prefix)))
            }
            _ => {
                return self.sequence_method(&keys, name.trim_end_matches("_key"), arguments, span);
            }
        })
    }

    fn text_method(
        &mut self,
        text: &str,
        name: &str,
        arguments: &[Value],
        span: Span,
    ) -> Step<Value> {
        let chars: Vec<char> = text.chars().collect();
        let of = |chars: &[char]| Value::text(&chars.iter().collect::<String>());
        Ok(match (name, arguments) {
            ("contains", [Value::Text(part)]) => Value::Boolean(text.contains(&**part)),
            ("starts_with", [Value::Text(part)]) => Value::Boolean(text.starts_with(&**part)),
            ("ends_with", [Value::Text(part)]) => Value::Boolean(text.ends_with(&**part)),
            ("substring", _) => match part(&chars, arguments) {
                Some(part) => of(part),
                None => return Err(self.raise("index_out_of_range", "", span)),
            },
            ("contains" | "index_of", [Value::Char(char)]) => {
                return self.text_method(text, name, &[of(&[*char])], span);
            }
            ("find" | "index_of" | "last_index_of", [Value::Text(part)]) => {
                let part: Vec<char> = part.chars().collect();
                let mut all = (0..=chars.len()).filter(|&at| chars[at..].starts_with(&part));
                let at = if name == "last_index_of" {
                    all.next_back()
                } else {
                    all.next()
                };
                Value::int(at.map_or(-1, |at| at as i128))
            }
            ("replace", [Value::Text(old), _]) if old.is_empty() => Value::text(text),
            ("replace", [Value::Text(old), Value::Text(new)]) => {
                Value::text(&text.replace(&**old, new))
            }
            ("repeat", [Value::Integer(_, count @ 0..1000)]) => {
                Value::text(&text.repeat(*count as usize))
            }
            ("repeat", [Value::Integer(_, ..0)]) => {
                return Err(self.raise("index_out_of_range", "", span));
            }
            ("reverse", []) => Value::text(&text.chars().rev().collect::<String>()),
            ("is_empty", []) => Value::Boolean(chars.is_empty()),
            ("split", [Value::Text(separator)]) => {
                let parts: Vec<Value> = if separator.is_empty() {
                    chars.iter().map(|c| of(&[*c])).collect()
                } else {
                    text.split(&**separator).map(Value::text).collect()
                };
                Value::List(Rc::new(parts))
            }
            ("trim", []) => Value::text(text.trim()),
            ("upper", []) => Value::text(&text.to_uppercase()),
            ("lower", []) => Value::text(&text.to_lowercase()),
            _ => return abandon("unknown string method"),
        })
    }
}

fn list(values: impl IntoIterator<Item = Value>) -> Value {
    Value::List(Rc::new(values.into_iter().collect()))
}

/// Returns the part that `slice` or `substring` selects, or `None` if it is out of range.
fn part<'v, T>(all: &'v [T], arguments: &[Value]) -> Option<&'v [T]> {
    let mut numbers = arguments.iter().map(|one| match one {
        Value::Integer(_, number) => usize::try_from(*number).ok(),
        _ => None,
    });
    let rest = all.get(numbers.next()??..)?;
    numbers
        .next()
        .map_or(Some(rest), |count| rest.get(..count?))
}
