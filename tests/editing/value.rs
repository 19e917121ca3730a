//! Values in the model, and the changes that a program makes to attributes.

use super::program::{Program, Ty};
use std::cmp::Ordering;

/// A value, independent of the width of its number type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Number(i128),
    Fraction(f64),
    Text(String),
    /// An entry of [`fixed`]: the value's source code and its printed form.
    Fixed(&'static str, &'static str),
    /// A value of an enumeration.
    Enum(String),
    Null,
    /// A reference. In a program, the number is the index of an object created by `fill`; in a
    /// state, it is an object id.
    Object(usize),
    /// A newly created object of the class with this index.
    New(usize),
    /// A reference to the server itself.
    Myself,
    /// A reference to another server.
    OtherServer,
    /// The elements of a list, set, bag or array.
    Many(Vec<Value>),
    /// The entries of a map.
    Entries(Vec<(Value, Value)>),
}

/// The object whose attribute is changed.
#[derive(Clone, Debug, PartialEq)]
pub enum Holder {
    Server,
    /// The object with this index among those that `fill` creates.
    Made(usize),
    /// The object that the server's attribute with this id refers to. The change is skipped if the
    /// attribute is null.
    ReferencedBy(u32),
}

/// A change to an attribute.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    Set(Value),
    /// Adds an element.
    Add(Value),
    /// Replaces the element at an index. In a list this is always the first element, if there is
    /// one.
    Put(usize, Value),
    /// Sets the value for a key.
    Entry(Value, Value),
    /// Removes the first element of a list, if there is one.
    Shorten,
}

/// A change, with the object and attribute that it applies to.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    pub holder: Holder,
    pub attribute: u32,
    pub change: Change,
}

/// Returns the sample values of a type as `(source code, printed form)` pairs, or `None` for
/// numbers and strings.
///
/// The values are in ascending order, and the first is the type's default.
pub fn fixed(ty: &str) -> Option<&'static [(&'static str, &'static str)]> {
    Some(match ty {
        "boolean" => &[("false", "false"), ("true", "true")],
        "char" => &[("'\\0'", "'\\0'"), ("'b'", "'b'"), ("'z'", "'z'")],
        "date" => &[
            ("date (1970, 1, 1)", "1970-01-01"),
            ("date (2024, 2, 29)", "2024-02-29"),
        ],
        "time" => &[
            ("time (0, 0, 0.0)", "00:00:00"),
            ("time (23, 30, 1.5)", "23:30:01.5"),
        ],
        "timestamp" => &[
            (
                "timestamp (date (1970, 1, 1), time (0, 0, 0.0))",
                "1970-01-01T00:00:00Z",
            ),
            (
                "timestamp (date (2024, 2, 29), time (1, 2, 3.0))",
                "2024-02-29T01:02:03Z",
            ),
        ],
        "interval" => &[("interval (0.0)", "0s"), ("interval (2.5)", "2.5s")],
        "error" => &[("ok", "ok"), ("error (2, \"no\")", "error 2: no")],
        _ => return None,
    })
}

impl Value {
    /// Returns the default value of a type.
    pub fn zero(program: &Program, ty: &Ty) -> Value {
        match ty {
            Ty::Plain("string") => Value::Text(String::new()),
            Ty::Plain("float" | "double") => Value::Fraction(0.0),
            Ty::Plain(name) => match fixed(name) {
                Some(all) => Value::Fixed(all[0].0, all[0].1),
                None => Value::Number(0),
            },
            Ty::Enum(place) => Value::Enum(program.enums[*place][0].clone()),
            Ty::Object(_) => Value::Null,
            Ty::List(_) | Ty::Set(_) | Ty::Bag(_) => Value::Many(Vec::new()),
            Ty::Map(..) => Value::Entries(Vec::new()),
            Ty::Array(of, length) => Value::Many(vec![Value::zero(program, of); *length]),
        }
    }

    /// Returns whether this value is of the same kind as the default value `zero`.
    pub fn is_like(&self, zero: &Value) -> bool {
        use Value::{Myself, New, Null, Object, OtherServer};
        let refers =
            |value: &Value| matches!(value, Null | Object(_) | New(_) | Myself | OtherServer);
        refers(self) && refers(zero) || std::mem::discriminant(self) == std::mem::discriminant(zero)
    }

    /// Returns this value and all values nested in it.
    pub fn all(&self) -> Vec<&Value> {
        let mut all = vec![self];
        match self {
            Value::Many(values) => all.extend(values.iter().flat_map(Value::all)),
            Value::Entries(entries) => {
                for (key, value) in entries {
                    all.extend(key.all());
                    all.extend(value.all());
                }
            }
            _ => {}
        }
        all
    }

    /// Compares two set elements. References compare as equal, so that they keep their insertion
    /// order.
    fn order(&self, other: &Value, program: &Program) -> Ordering {
        match (self, other) {
            (Value::Number(one), Value::Number(two)) => one.cmp(two),
            (Value::Fraction(one), Value::Fraction(two)) => one.total_cmp(two),
            (Value::Text(one), Value::Text(two)) => one.cmp(two),
            // The printed forms have a fixed width, so they sort like the values.
            (Value::Fixed(_, one), Value::Fixed(_, two)) => one.cmp(two),
            (Value::Enum(one), Value::Enum(two)) => {
                let place = |name| {
                    let mut all = program.enums.iter().flatten();
                    all.position(|known| known == name)
                };
                place(one).cmp(&place(two))
            }
            _ => Ordering::Equal,
        }
    }

    /// Normalises the value for the type `ty`: sorts sets, bags and maps, removes duplicate set
    /// elements and keys, and pads arrays.
    pub fn kept(self, program: &Program, ty: &Ty) -> Value {
        match (self, ty) {
            (Value::Many(values), Ty::Set(_) | Ty::Bag(_)) => {
                let mut kept: Vec<Value> = Vec::new();
                for value in values {
                    match kept.iter().rposition(|known| *known == value) {
                        Some(_) if matches!(ty, Ty::Set(_)) => {}
                        Some(place) => kept.insert(place + 1, value),
                        None => kept.push(value),
                    }
                }
                kept.sort_by(|one, two| one.order(two, program));
                Value::Many(kept)
            }
            (Value::Many(values), Ty::List(of)) => {
                let values = values.into_iter().map(|value| value.kept(program, of));
                Value::Many(values.collect())
            }
            (Value::Many(mut values), Ty::Array(of, length)) => {
                let zero = Value::zero(program, of);
                // This never truncates, because a longer stored array is refused.
                values.resize(*length, zero);
                let values = values.into_iter().map(|value| value.kept(program, of));
                Value::Many(values.collect())
            }
            (Value::Entries(entries), Ty::Map(_, of)) => {
                let mut kept: Vec<(Value, Value)> = Vec::new();
                for (key, value) in entries {
                    let value = value.kept(program, of);
                    match kept.iter_mut().find(|(known, _)| *known == key) {
                        Some(entry) => entry.1 = value,
                        None => kept.push((key, value)),
                    }
                }
                kept.sort_by(|(one, _), (two, _)| one.order(two, program));
                Value::Entries(kept)
            }
            (value, _) => value,
        }
    }
}
