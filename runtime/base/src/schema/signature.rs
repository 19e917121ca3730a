//! Decides which method of an edited program runs a stored timer or waiting call.

use super::Type;

/// The name and the types of a method.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Signature<'a> {
    /// The result type.
    pub result: &'a str,
    /// The name of the method.
    pub name: &'a str,
    /// The parameter types.
    pub parameters: Vec<&'a str>,
}

impl<'a> Signature<'a> {
    /// Parses a text such as `void put(string, map<int, long>)`.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let (head, list) = text.strip_suffix(')')?.split_once('(')?;
        let (result, name) = head.rsplit_once(' ')?;
        let mut depth = 0;
        let parameters = list.split_terminator(|letter| {
            depth += i32::from(letter == '<') - i32::from(letter == '>');
            letter == ',' && depth == 0
        });
        Some(Self {
            result,
            name,
            parameters: parameters.map(str::trim).collect(),
        })
    }

    /// Returns the index of the candidate that takes the arguments of this signature: the first with the
    /// same parameter types, or else the only one with wider types. Results are not compared.
    #[must_use]
    pub fn successor(&self, candidates: &[Signature<'_>]) -> Option<usize> {
        let is_same = |it: &Signature<'_>| it.name == self.name && it.parameters == self.parameters;
        let mut wider = candidates
            .iter()
            .enumerate()
            .filter(|(_, it)| self.conversions(it).is_some());
        candidates.iter().position(is_same).or_else(|| {
            let (index, _) = wider.next()?;
            wider.next().is_none().then_some(index)
        })
    }

    /// Returns the old and the new type of each parameter that has changed, or `None` if `other` cannot
    /// take the arguments.
    #[must_use]
    pub fn conversions(&self, other: &Signature<'_>) -> Option<Vec<Option<(Type, Type)>>> {
        if self.name != other.name || self.parameters.len() != other.parameters.len() {
            return None;
        }
        let convert = |(was, is): (&&str, &&str)| {
            if was == is {
                return Some(None);
            }
            let types = (Type::parse(was)?, Type::parse(is)?);
            // A signature does not tell enumerations from classes, and omits the lengths of arrays.
            let is_described = types.0.classes().is_empty() && !was.contains('[');
            (is_described && types.0.becomes(&types.1)).then_some(Some(types))
        };
        self.parameters
            .iter()
            .zip(&other.parameters)
            .map(convert)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_has_the_same_or_unambiguously_wider_parameters() {
        for (stored, candidates, expected) in [
            ("void f()", &["void g()", "unsigned int f()"][..], Some(1)),
            ("void f(short)", &["void f(long)", "int f(short)"], Some(1)),
            ("void f(short)", &["void f(long)", "void f(int)"], None),
            ("void f(long)", &["void f(int)", "void f(long, int)"], None),
            (
                "void f(map<int, float>, a)",
                &["void f(map<long, double>, a)"],
                Some(0),
            ),
            (
                "void f(map<level, int>)",
                &["void f(map<level, long>)"],
                None,
            ),
        ] {
            let candidates =
                Vec::from_iter(candidates.iter().map(|it| Signature::parse(it).unwrap()));
            assert_eq!(
                Signature::parse(stored).unwrap().successor(&candidates),
                expected,
                "{stored}"
            );
        }
    }
}
