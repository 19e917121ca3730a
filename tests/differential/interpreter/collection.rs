//! Operations on lists, arrays, sets, bags and maps.

use std::cmp::Ordering;
use std::rc::Rc;

use super::composite;
use super::value::Value;

/// Outcome of a method that modifies a collection.
pub enum Change {
    Done(Value),
    /// The index is out of range.
    Index,
}

/// Returns `Ok` with the position of `key`, or `Err` with the position at which to insert it.
///
/// Elements are in ascending order with NaN last. Values of unordered types are inserted at the
/// end.
fn place<T>(all: &[T], key: &Value, of: impl Fn(&T) -> &Value) -> Result<usize, usize> {
    if let Some(found) = all.iter().position(|one| of(one).equals(key)) {
        return Ok(found);
    }
    let greater = |one: &T| rank(of(one), key).is_gt();
    Err(all.iter().position(greater).unwrap_or(all.len()))
}

/// Compares two values, with NaN last. Values of a type without an order are equal.
pub fn rank(a: &Value, b: &Value) -> Ordering {
    let by_parts = || composite::order(a, b, |a, b| Some(rank(a, b)));
    a.order(b)
        .or_else(by_parts)
        .unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
}

/// Returns a list of the values in the order of their keys.
pub fn sorted(mut keyed: Vec<(Vec<Value>, Value)>) -> Value {
    keyed.sort_by(|(a, _), (b, _)| {
        let pairs = a.iter().zip(b);
        pairs.fold(Ordering::Equal, |order, (a, b)| order.then(rank(a, b)))
    });
    Value::List(Rc::new(keyed.into_iter().map(|(_, value)| value).collect()))
}

fn index(of: &Value, length: usize) -> Option<usize> {
    let Value::Integer(_, index) = of else {
        return None;
    };
    usize::try_from(*index).ok().filter(|index| *index < length)
}

/// Applies a modifying method to a copy of the collection. Returns `None` if there is no such
/// method.
pub fn change(collection: &Value, method: &str, arguments: &[Value]) -> Option<Change> {
    let first = arguments.first();
    Some(Change::Done(match (collection, method) {
        (Value::List(_), "clear") => Value::List(Rc::default()),
        (Value::Set(_), "clear") => Value::Set(Rc::default()),
        (Value::Bag(_), "clear") => Value::Bag(Rc::default()),
        (Value::Map(_), "clear") => Value::Map(Rc::default()),
        (Value::List(all), "append") => {
            let mut all = (**all).clone();
            all.push(first?.clone());
            Value::List(Rc::new(all))
        }
        (Value::List(all), "insert") => {
            let mut all = (**all).clone();
            let Some(at) = index(first?, all.len() + 1) else {
                return Some(Change::Index);
            };
            all.insert(at, arguments.get(1)?.clone());
            Value::List(Rc::new(all))
        }
        (Value::List(all), "remove") => {
            let mut all = (**all).clone();
            let Some(at) = index(first?, all.len()) else {
                return Some(Change::Index);
            };
            all.remove(at);
            Value::List(Rc::new(all))
        }
        (Value::List(all), "append_all") => match first? {
            Value::List(more) => Value::List(Rc::new([&all[..], &more[..]].concat())),
            _ => return None,
        },
        (Value::List(all), "remove_value") => Value::List(element(all, "remove", first?, true)?),
        (Value::List(all), "reverse") => Value::List(Rc::new(all.iter().rev().cloned().collect())),
        (Value::List(all), "sort") => sorted(
            all.iter()
                .map(|one| (vec![one.clone()], one.clone()))
                .collect(),
        ),
        (Value::Set(all), _) => Value::Set(element(all, method, first?, false)?),
        (Value::Bag(all), _) => Value::Bag(element(all, method, first?, true)?),
        (Value::Map(all), "set") => Value::Map(with_key(all, first?, arguments.get(1)?)),
        (Value::Map(all), "remove") => {
            let mut all = (**all).clone();
            if let Ok(at) = place(&all, first?, |(key, _)| key) {
                all.remove(at);
            }
            Value::Map(Rc::new(all))
        }
        _ => return None,
    }))
}

/// Returns a set or bag with `element` inserted or removed. `again` allows duplicates, as in a bag.
fn element(
    all: &Rc<Vec<Value>>,
    method: &str,
    element: &Value,
    again: bool,
) -> Option<Rc<Vec<Value>>> {
    let mut all = (**all).clone();
    match (method, place(&all, element, |one| one)) {
        ("insert", Err(at)) => all.insert(at, element.clone()),
        ("insert", Ok(at)) if again => all.insert(at, all[at].clone()),
        ("remove", Ok(at)) => {
            all.remove(at);
        }
        ("insert" | "remove", _) => {}
        _ => return None,
    }
    Some(Rc::new(all))
}

/// Returns a copy of the map with `key` set to `value`.
pub fn with_key(
    all: &Rc<Vec<(Value, Value)>>,
    key: &Value,
    value: &Value,
) -> Rc<Vec<(Value, Value)>> {
    let mut all = (**all).clone();
    match place(&all, key, |(key, _)| key) {
        Ok(at) => all[at].1 = value.clone(),
        Err(at) => all.insert(at, (key.clone(), value.clone())),
    }
    Rc::new(all)
}

pub fn get(all: &[(Value, Value)], key: &Value) -> Option<Value> {
    let (_, value) = all.iter().find(|(known, _)| known.equals(key))?;
    Some(value.clone())
}

/// Returns the element at an index, or `None` if the index is out of range.
pub fn at(all: &[Value], at: &Value) -> Option<Value> {
    all.get(index(at, all.len())?).cloned()
}

/// Returns a copy of the list or array with one element replaced, or `None` if the index is out of
/// range.
pub fn with_index(all: &Rc<Vec<Value>>, at: &Value, value: Value) -> Option<Rc<Vec<Value>>> {
    let mut all = (**all).clone();
    let at = index(at, all.len())?;
    all[at] = value;
    Some(Rc::new(all))
}
