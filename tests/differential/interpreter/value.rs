//! The interpreter's representation of types and values.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::rc::Rc;

use super::decimal::Decimal;
use super::{Raised, composite};

/// An integer type. The variants are ordered by size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Width {
    Octet,
    Short,
    UnsignedShort,
    Int,
    UnsignedInt,
    Long,
    UnsignedLong,
}

impl Width {
    /// Returns the minimum and maximum value.
    pub fn range(self) -> (i128, i128) {
        let signed = |bits: u32| (-(1_i128 << (bits - 1)), (1_i128 << (bits - 1)) - 1);
        match self {
            Width::Octet => (0, 255),
            Width::UnsignedShort => (0, 65_535),
            Width::UnsignedInt => (0, 4_294_967_295),
            Width::UnsignedLong => (0, 18_446_744_073_709_551_615),
            Width::Short => signed(16),
            Width::Int => signed(32),
            Width::Long => signed(64),
        }
    }

    pub fn holds(self, value: i128) -> bool {
        let (least, greatest) = self.range();
        (least..=greatest).contains(&value)
    }

    pub fn bits(self) -> i128 {
        match self {
            Width::Octet => 8,
            Width::Short | Width::UnsignedShort => 16,
            Width::Int | Width::UnsignedInt => 32,
            Width::Long | Width::UnsignedLong => 64,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Ty {
    Void,
    Boolean,
    Char,
    Integer(Width),
    Float,
    Double,
    Decimal,
    Timer,
    Text,
    Error,
    Enum(usize),
    Class(usize),
    Keyed(Rc<Ty>),
    Null,
    List(Rc<Ty>),
    Set(Rc<Ty>),
    Bag(Rc<Ty>),
    Map(Rc<Ty>, Rc<Ty>),
    Array(Rc<Ty>),
    Optional(Rc<Ty>),
    Tuple(Vec<Ty>),
    Future,
    /// A type that the interpreter does not support: dates, hosts and types of embedded Rust code.
    Other,
}

impl Ty {
    pub fn is_number(&self) -> bool {
        matches!(self, Ty::Integer(_) | Ty::Float | Ty::Double)
    }

    /// Returns the element type of a collection, or the value type of a map or an optional.
    pub fn element(&self) -> Ty {
        match self {
            Ty::List(of)
            | Ty::Set(of)
            | Ty::Bag(of)
            | Ty::Map(_, of)
            | Ty::Array(of)
            | Ty::Optional(of)
            | Ty::Keyed(of) => (**of).clone(),
            Ty::Text => Ty::Char,
            other => other.clone(),
        }
    }

    /// Returns the key type of a map, or the element type of any other collection.
    pub fn key(&self) -> Ty {
        match self {
            Ty::Map(key, _) => (**key).clone(),
            other => other.element(),
        }
    }

    /// Returns the default value of the type.
    pub fn zero(&self) -> Value {
        match self {
            Ty::Boolean => Value::Boolean(false),
            Ty::Char => Value::Char('\0'),
            Ty::Integer(width) => Value::Integer(*width, 0),
            Ty::Float => Value::Float(0.0),
            Ty::Double => Value::Double(0.0),
            Ty::Decimal => Value::Decimal(Decimal::of(0)),
            Ty::Timer => Value::Timer(0),
            Ty::Text => Value::text(""),
            Ty::Error => Value::Error(0, "".into()),
            Ty::Enum(id) => Value::Enum(*id, 0),
            Ty::Class(_) | Ty::Keyed(_) | Ty::Null => Value::null(),
            Ty::List(_) => Value::List(Rc::default()),
            Ty::Set(_) => Value::Set(Rc::default()),
            Ty::Bag(_) => Value::Bag(Rc::default()),
            Ty::Map(..) => Value::Map(Rc::default()),
            Ty::Array(_) => Value::Array(Rc::default()),
            Ty::Optional(_) => Value::Optional(None),
            Ty::Tuple(of) => Value::Tuple(Rc::new(of.iter().map(Ty::zero).collect())),
            Ty::Future => Value::Future(None),
            Ty::Void | Ty::Other => Value::Void,
        }
    }
}

/// One target of a reference. A reference may have several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Item {
    Null,
    /// An object, identified by its index in the heap.
    Object(usize),
    /// An object that runs as a server.
    Server(usize),
}

/// The state of a future returned by `invoke`.
#[derive(Debug)]
pub struct Ticket {
    /// `None` while the call waits.
    pub reply: Option<Result<Value, Raised>>,
    pub accepted: bool,
}

/// The form of a collection literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Brackets {
    List,
    Set,
    Map,
}

/// A run-time value. It carries as much of its type as operators need.
#[derive(Clone, Debug)]
pub enum Value {
    Void,
    Boolean(bool),
    Char(char),
    Integer(Width, i128),
    Float(f32),
    Double(f64),
    Decimal(Decimal),
    /// The number of a timer, from 1.
    Timer(u64),
    /// A collection literal that has not been given a type yet. The elements of `{k: v}` are
    /// lists of two.
    Written(Brackets, Rc<Vec<Value>>),
    Text(Rc<str>),
    Error(i128, Rc<str>),
    /// The index of the enumeration, and the numeric value.
    Enum(usize, i64),
    Reference(Rc<[Item]>),
    /// The index of a keyed server.
    Keyed(usize),
    List(Rc<Vec<Value>>),
    Set(Rc<Vec<Value>>),
    Bag(Rc<Vec<Value>>),
    Map(Rc<Vec<(Value, Value)>>),
    Array(Rc<Vec<Value>>),
    Optional(Option<Rc<Value>>),
    /// The elements of a literal keep their own types until it is converted.
    Tuple(Rc<Vec<Value>>),
    Future(Option<Rc<RefCell<Ticket>>>),
}

impl Value {
    pub fn null() -> Value {
        Value::one(Item::Null)
    }

    pub fn one(item: Item) -> Value {
        Value::Reference(Rc::new([item]))
    }

    pub fn text(text: &str) -> Value {
        Value::Text(text.into())
    }

    pub fn int(value: i128) -> Value {
        Value::Integer(Width::Int, value)
    }

    /// Returns the type as far as the value reveals it. A collection does not record its element
    /// type.
    pub fn ty(&self) -> Ty {
        match self {
            Value::Boolean(_) => Ty::Boolean,
            Value::Char(_) => Ty::Char,
            Value::Integer(width, _) => Ty::Integer(*width),
            Value::Float(_) => Ty::Float,
            Value::Double(_) => Ty::Double,
            Value::Decimal(_) => Ty::Decimal,
            Value::Text(_) => Ty::Text,
            Value::Error(..) => Ty::Error,
            Value::Enum(id, _) => Ty::Enum(*id),
            Value::Future(_) => Ty::Future,
            Value::Reference(_) => Ty::Null,
            _ => Ty::Other,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Value::Reference(items) if **items == [Item::Null])
    }

    pub fn is_nan(&self) -> bool {
        match self {
            Value::Float(value) => value.is_nan(),
            Value::Double(value) => value.is_nan(),
            _ => false,
        }
    }

    /// Implements `==`.
    pub fn equals(&self, other: &Value) -> bool {
        let all = |a: &[Value], b: &[Value]| {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.equals(b))
        };
        match (self, other) {
            (Value::Reference(a), Value::Reference(b)) => a == b,
            (Value::Keyed(a), Value::Keyed(b)) => a == b,
            (Value::Future(Some(a)), Value::Future(Some(b))) => Rc::ptr_eq(a, b),
            (Value::Error(a, b), Value::Error(c, d)) => a == c && b == d,
            (Value::List(a), Value::List(b))
            | (Value::Array(a), Value::Array(b))
            | (Value::Tuple(a), Value::Tuple(b)) => all(a, b),
            (Value::Optional(Some(a)), Value::Optional(Some(b))) => a.equals(b),
            (Value::Set(a), Value::Set(b)) | (Value::Bag(a), Value::Bag(b)) => {
                a.len() == b.len()
                    && a.iter().all(|one| {
                        let count = |all: &[Value]| all.iter().filter(|v| v.equals(one)).count();
                        count(a) > 0 && count(a) == count(b)
                    })
            }
            (Value::Map(a), Value::Map(b)) => {
                a.len() == b.len()
                    && a.iter()
                        .all(|(key, value)| b.iter().any(|(k, v)| k.equals(key) && v.equals(value)))
            }
            _ => self.order(other) == Some(Ordering::Equal),
        }
    }

    /// Implements `<`. Returns `None` for NaN and for unordered types.
    pub fn order(&self, other: &Value) -> Option<Ordering> {
        match (self, other) {
            (Value::Boolean(a), Value::Boolean(b)) => Some(a.cmp(b)),
            (Value::Char(a), Value::Char(b)) => Some(a.cmp(b)),
            (Value::Integer(_, a), Value::Integer(_, b)) => Some(a.cmp(b)),
            (Value::Float(a), Value::Float(b)) => a.partial_cmp(b),
            (Value::Double(a), Value::Double(b)) => a.partial_cmp(b),
            (Value::Decimal(a), Value::Decimal(b)) => a.order(*b),
            (Value::Text(a), Value::Text(b)) => Some(a.chars().cmp(b.chars())),
            (Value::Enum(_, a), Value::Enum(_, b)) => Some(a.cmp(b)),
            (Value::Optional(_) | Value::Tuple(_), _) => {
                composite::order(self, other, Value::order)
            }
            _ => None,
        }
    }
}
