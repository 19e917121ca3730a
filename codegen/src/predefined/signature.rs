//! Parses the declarations in the table of built-ins, and applies them to the type of a receiver.

use super::predefined_type;
use crate::ir::{Type, Types};

/// A type in a declaration.
#[derive(Debug)]
pub(super) enum Pattern {
    Exact(Type),
    /// `V` is variable 1. `T` and `K` are variable 0.
    Variable(usize),
    /// A collection, by its keyword, with its type arguments.
    Collection(&'static str, Vec<Pattern>),
}

/// The types that the variables stand for.
pub(crate) type Bindings = [Type; 2];

/// A restriction of variable 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    Ordered,
    Printable,
    Summable,
}

#[derive(Debug)]
pub(crate) struct Signature {
    pub name: &'static str,
    /// `None` for a function.
    pub(super) owner: Option<Pattern>,
    /// Empty if the number of arguments varies.
    parameters: Vec<Pattern>,
    result: Pattern,
    pub bound: Option<Bound>,
    pub is_const: bool,
}

impl Signature {
    /// # Panics
    /// If the declaration is malformed. A test parses the whole table.
    pub(super) fn parse(declaration: &'static str) -> Self {
        let malformed = "a declaration should have a result, a name and parameters";
        let (head, rest) = declaration.split_once(" (").expect(malformed);
        let (parameters, suffix) = rest.split_once(')').expect(malformed);
        let [result, path] = split(head, ' ')[..] else {
            panic!("{malformed}: {declaration}");
        };
        let (owner, name) = match path.split_once("::") {
            Some((owner, name)) => (Some(Pattern::parse(owner)), name),
            None => (None, path),
        };
        let parameters = match parameters {
            "" => Vec::new(),
            _ if parameters.ends_with('…') => Vec::new(),
            _ => split(parameters, ','),
        };
        let type_of = |parameter: &'static str| parameter.rsplit_once(' ').expect(malformed).0;
        Self {
            name,
            owner,
            parameters: (parameters.into_iter().map(type_of).map(Pattern::parse)).collect(),
            result: Pattern::parse(result),
            bound: match suffix.rsplit(' ').next() {
                Some("ordered") => Some(Bound::Ordered),
                Some("printable") => Some(Bound::Printable),
                Some("summable") => Some(Bound::Summable),
                _ => None,
            },
            is_const: suffix.starts_with(" const"),
        }
    }

    /// Returns the bindings if this is a method of `ty`.
    pub fn bind(&self, ty: Type, types: &Types) -> Option<Bindings> {
        let mut bindings = [Type::Poison; 2];
        let is_method = self.owner.as_ref()?.matches(ty, types, &mut bindings);
        is_method.then_some(bindings)
    }

    /// Whether it is a function whose types depend on its arguments.
    pub fn is_generic(&self) -> bool {
        let mut parameters = self.parameters.iter();
        self.owner.is_none() && parameters.any(|it| matches!(it, Pattern::Variable(_)))
    }

    /// Returns the types of the parameters and of the result.
    pub fn types(&self, bindings: Bindings, types: &mut Types) -> (Vec<Type>, Type) {
        let parameters = self.parameters.iter();
        let parameters = parameters.map(|it| it.resolve(bindings, types)).collect();
        (parameters, self.result.resolve(bindings, types))
    }
}

impl Pattern {
    fn parse(text: &'static str) -> Self {
        if let Some((keyword, rest)) = text.split_once('<') {
            let arguments = split(rest.strip_suffix('>').unwrap_or(rest), ',');
            return Self::Collection(keyword, arguments.into_iter().map(Self::parse).collect());
        }
        Self::Exact(match text {
            "T" | "K" => return Self::Variable(0),
            "V" => return Self::Variable(1),
            "void" => Type::Void,
            "boolean" => Type::Boolean,
            "char" => Type::Char,
            "octet" => Type::Octet,
            "int" => Type::Int,
            "long" => Type::Long,
            "double" => Type::Double,
            "string" => Type::String,
            _ => predefined_type(text).expect("the table should name only predefined types"),
        })
    }

    fn matches(&self, ty: Type, types: &Types, bindings: &mut Bindings) -> bool {
        match (self, ty) {
            (Self::Exact(exact), _) => *exact == ty,
            (Self::Variable(number), _) => bindings.get_mut(*number).map(|it| *it = ty).is_some(),
            (Self::Collection("list", patterns), Type::List(_))
            | (Self::Collection("set", patterns), Type::Set(_))
            | (Self::Collection("bag", patterns), Type::Bag(_))
            | (Self::Collection("optional", patterns), Type::Optional(_))
            | (Self::Collection("map", patterns), Type::Map(..)) => {
                let mut pairs = patterns.iter().zip(types.parts(ty));
                pairs.all(|(pattern, ty)| pattern.matches(ty, types, bindings))
            }
            (Self::Collection("keyed", _), Type::Keyed(_)) => true,
            (Self::Collection(..), _) => false,
        }
    }

    fn resolve(&self, bindings: Bindings, types: &mut Types) -> Type {
        let (keyword, patterns) = match self {
            Self::Exact(ty) => return *ty,
            Self::Variable(number) => {
                return bindings.get(*number).copied().unwrap_or(Type::Poison);
            }
            Self::Collection(keyword, patterns) => (*keyword, patterns),
        };
        let intern = |pattern: &Self| {
            let ty = pattern.resolve(bindings, types);
            types.intern(ty)
        };
        match (
            keyword,
            &patterns.iter().map(intern).collect::<Vec<_>>()[..],
        ) {
            ("list", &[element]) => Type::List(element),
            ("set", &[element]) => Type::Set(element),
            ("bag", &[element]) => Type::Bag(element),
            ("map", &[key, value]) => Type::Map(key, value),
            _ => Type::Poison,
        }
    }
}

/// Splits a text at each `separator` that is outside angle brackets.
fn split(text: &'static str, separator: char) -> Vec<&'static str> {
    let mut depth = 0;
    let parts = text.split(|c| {
        depth += i32::from(c == '<') - i32::from(c == '>');
        c == separator && depth == 0
    });
    parts.map(str::trim).collect()
}
