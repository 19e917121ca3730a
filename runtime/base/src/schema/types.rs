//! Parses the attribute types that are stored with a server's state, and defines which stored types
//! convert to which when a new version of the program changes an attribute's type.
//!
//! Release 0.3.0 takes a generic type that it does not know for one whose values have no bytes, and would
//! misread what follows such a value. The stored form of every newer generic type therefore ends with
//! `!`, as in `optional<int>!`, which that release rejects. Signatures omit the mark.

/// Maximum nesting depth of a type.
const DEPTH_MAX: usize = 300;

/// A type, in as much detail as affects the encoding of its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Type {
    /// A built-in scalar type (a number, string, time, ...), by name.
    Plain(String),
    /// A reference to objects of this class.
    Reference(String),
    /// A reference to a keyed server of this class, written as `keyed CLASS`.
    Keyed(String),
    /// An enumeration with its values in order.
    Enumeration(Vec<String>),
    /// A collection with its element type, or with the key and value types of a map.
    Collection(Kind, Vec<Type>),
    /// `optional<…>`, encoded as a boolean and then the value if there is one.
    Optional(Box<Type>),
    /// `tuple<…>`, encoded as its elements in order.
    Tuple(Vec<Type>),
    /// A type whose values are never stored: futures and extern Rust objects.
    Nothing,
}

/// The kind of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `list<…>`.
    List,
    /// `set<…>`.
    Set,
    /// `bag<…>`.
    Bag,
    /// `map<…, …>`.
    Map,
    /// An array of this length.
    Array(usize),
}

/// The names with `::` cannot be those of classes. Earlier releases allowed classes named `bytes` and `blob`.
const PLAIN: [&str; 23] = [
    "::decimal",
    "::timer",
    "::bytes",
    "::blob",
    "boolean",
    "octet",
    "short",
    "int",
    "long",
    "unsigned short",
    "unsigned int",
    "unsigned long",
    "float",
    "double",
    "char",
    "string",
    "date",
    "time",
    "timestamp",
    "interval",
    "host",
    "error",
    "void",
];
const KEYED: &str = "keyed ";

/// Returns the width in bits of an integer type and whether it is signed, or `None` for other
/// types.
pub fn whole(name: &str) -> Option<(u32, bool)> {
    Some(match name {
        "octet" => (8, false),
        "short" => (16, true),
        "int" => (32, true),
        "long" => (64, true),
        "unsigned short" => (16, false),
        "unsigned int" => (32, false),
        "unsigned long" => (64, false),
        _ => return None,
    })
}

/// A recursive-descent parser for types. `rest` is the unparsed input.
struct Text<'a> {
    rest: &'a str,
    depth: usize,
    /// Number of array types so far. Each adds a level to the type, but not to `depth`.
    arrays: usize,
}

impl Text<'_> {
    fn takes(&mut self, word: char) -> bool {
        let rest = self.rest.trim_start().strip_prefix(word);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn name(&mut self) -> String {
        let end = self.rest.find(['<', '>', '{', '}', '[', ']', ',']);
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        name.trim().to_owned()
    }

    fn ty(&mut self) -> Option<Type> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return None;
        }
        let name = self.name();
        let mut ty = if self.takes('{') {
            let mut values = vec![self.name()];
            while self.takes(',') {
                values.push(self.name());
            }
            self.takes('}').then_some(Type::Enumeration(values))?
        } else if self.takes('<') {
            let mut elements = vec![self.ty()?];
            while self.takes(',') {
                elements.push(self.ty()?);
            }
            self.takes('>').then_some(())?;
            self.takes('!');
            generic(&name, elements)?
        } else if PLAIN.contains(&name.as_str()) {
            Type::Plain(name)
        } else if let Some(class) = name.strip_prefix(KEYED) {
            Type::Keyed(class.to_owned())
        } else if name.starts_with("extern ") {
            Type::Nothing
        } else {
            Type::Reference(name)
        };
        while self.takes('[') {
            self.arrays += 1;
            if self.arrays > DEPTH_MAX {
                return None;
            }
            let length = self.name().parse().ok()?;
            self.takes(']').then_some(())?;
            ty = Type::Collection(Kind::Array(length), vec![ty]);
        }
        self.depth -= 1;
        Some(ty)
    }
}

/// Returns the generic type with this name and these type arguments.
fn generic(name: &str, mut arguments: Vec<Type>) -> Option<Type> {
    let kind = match (name, arguments.len()) {
        ("list", 1) => Kind::List,
        ("set", 1) => Kind::Set,
        ("bag", 1) => Kind::Bag,
        ("map", 2) => Kind::Map,
        ("optional", 1) => return arguments.pop().map(Box::new).map(Type::Optional),
        ("tuple", 2..) => return Some(Type::Tuple(arguments)),
        ("future", 1) => return Some(Type::Nothing),
        _ => return None,
    };
    Some(Type::Collection(kind, arguments))
}

impl Type {
    /// Parses a type in CMSL syntax. An enumeration is followed by its values: `level {low, high}`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Type> {
        let mut text = Text {
            rest: text,
            depth: 0,
            arrays: 0,
        };
        text.ty().filter(|_| text.rest.is_empty())
    }

    /// Whether every value of this type converts to `other`. Enumerations always pass, because only
    /// the values that occur in the state must still exist; see `lost`.
    #[must_use]
    pub fn becomes(&self, other: &Type) -> bool {
        match (self, other) {
            (Type::Plain(was), Type::Plain(is)) => {
                let wider = whole(was).zip(whole(is)).is_some_and(|(was, is)| {
                    was.0 < is.0 && (is.1 || !was.1) || was.0 == is.0 && was.1 == is.1
                });
                wider || was == is || was == "float" && is == "double"
            }
            (Type::Enumeration(_), Type::Enumeration(_)) | (Type::Nothing, Type::Nothing) => true,
            (Type::Reference(was), Type::Reference(is)) | (Type::Keyed(was), Type::Keyed(is)) => {
                was == is
            }
            (Type::Collection(was, of), Type::Collection(is, others)) => {
                let fits = match (was, is) {
                    (Kind::Array(was), Kind::Array(is)) => was <= is,
                    _ => was == is,
                };
                fits && of.iter().zip(others).all(|(of, other)| of.becomes(other))
            }
            (Type::Optional(was), Type::Optional(is)) => was.becomes(is),
            (Type::Tuple(of), Type::Tuple(others)) => {
                of.len() == others.len()
                    && of.iter().zip(others).all(|(of, other)| of.becomes(other))
            }
            _ => false,
        }
    }

    /// Returns the names of the classes that values of this type refer to.
    #[must_use]
    pub fn classes(&self) -> Vec<&str> {
        match self {
            Type::Reference(class) | Type::Keyed(class) => vec![class],
            Type::Collection(_, of) | Type::Tuple(of) => {
                of.iter().flat_map(Type::classes).collect()
            }
            Type::Optional(content) => content.classes(),
            Type::Plain(_) | Type::Enumeration(_) | Type::Nothing => Vec::new(),
        }
    }

    /// Returns the enumeration values in this type that `other`, the type it is converted to, no
    /// longer has. A state that holds such a value is rejected.
    #[must_use]
    pub fn lost<'a>(&'a self, other: &Type) -> Vec<&'a str> {
        match (self, other) {
            (Type::Enumeration(was), Type::Enumeration(is)) => {
                let lost = was.iter().filter(|value| place_of(value, is).is_none());
                lost.map(String::as_str).collect()
            }
            (Type::Optional(was), Type::Optional(is)) => was.lost(is),
            (Type::Collection(_, of), Type::Collection(_, others))
            | (Type::Tuple(of), Type::Tuple(others)) => {
                let pairs = of.iter().zip(others);
                pairs.flat_map(|(of, other)| of.lost(other)).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns `ty` with each class name replaced by the result of `rename`, unless that is `None`.
#[must_use]
pub fn with_class_names<'a>(ty: &str, rename: impl Fn(&str) -> Option<&'a str>) -> String {
    const DELIMITERS: [char; 7] = ['<', '>', '{', '}', '[', ']', ','];
    let mut text = String::new();
    let mut is_in_enumeration = false;
    for part in ty.split_inclusive(DELIMITERS) {
        let name = part.trim_end_matches(DELIMITERS).trim();
        let is_class = !is_in_enumeration && !part.ends_with(['{', '<']) && !PLAIN.contains(&name);
        let name = name.strip_prefix(KEYED).unwrap_or(name);
        match rename(name)
            .filter(|_| is_class)
            .zip(part.rsplit_once(name))
        {
            Some((renamed, (before, after))) => text.extend([before, renamed, after]),
            None => text.push_str(part),
        }
        is_in_enumeration = (is_in_enumeration || part.ends_with('{')) && !part.ends_with('}');
    }
    text
}

/// Returns the index of an enumeration value. Values are matched by name, so they may be reordered.
pub fn place_of(value: &str, values: &[String]) -> Option<usize> {
    values.iter().position(|known| known == value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn becomes(was: &str, is: &str) -> bool {
        Type::parse(was).unwrap().becomes(&Type::parse(is).unwrap())
    }

    #[test]
    fn types_are_parsed_in_cmsl_syntax() {
        let ty = Type::parse("map<string, list<a::level {low, high}>>[3]").unwrap();
        let levels = Type::Enumeration(vec!["low".to_owned(), "high".to_owned()]);
        let map = vec![
            Type::Plain("string".to_owned()),
            Type::Collection(Kind::List, vec![levels]),
        ];
        let array = vec![Type::Collection(Kind::Map, map)];
        assert_eq!(ty, Type::Collection(Kind::Array(3), array));
        for wrong in [
            "list<int",
            "map<int>",
            "level {low",
            "int[",
            "int[]",
            "int>",
            "list<>x",
            "optional<int, int>!",
            "tuple<int>!",
            "variant<int, string>",
        ] {
            assert_eq!(Type::parse(wrong), None, "{wrong}");
        }
        assert_eq!(Type::parse(&"list<".repeat(10_000)), None);
    }

    #[test]
    fn only_the_names_of_classes_are_replaced() {
        let renamed = |ty| with_class_names(ty, |name| (name == "item").then_some("a::b"));
        assert_eq!(renamed("item[3]"), "a::b[3]");
        assert_eq!(
            renamed("tuple<item, optional<int>!, item>!"),
            "tuple<a::b, optional<int>!, a::b>!"
        );
        assert_eq!(renamed("list<keyed item>"), "list<keyed a::b>");
        assert_eq!(
            renamed("map<item {item, items}, list<item>>"),
            "map<item {item, items}, list<a::b>>"
        );
    }

    #[test]
    fn conversion_must_preserve_every_value() {
        for (was, is) in [
            ("int", "long"),
            ("octet", "short"),
            ("unsigned int", "long"),
            ("float", "double"),
            ("list<short>", "list<int>"),
            ("short[3]", "int[5]"),
            ("optional<int>!", "optional<long>!"),
            ("map<tuple<int, a>!, float>", "map<tuple<long, a>!, double>"),
            ("tuple<short, string>", "tuple<int, string>"),
            ("level {low}", "level {high, low}"),
            ("account", "account"),
        ] {
            assert!(becomes(was, is), "{was} to {is}");
        }
        for (was, is) in [
            ("long", "int"),
            ("int", "unsigned int"),
            ("unsigned long", "long"),
            ("int", "double"),
            ("long", "string"),
            ("list<int>", "set<int>"),
            ("int[5]", "int[3]"),
            ("optional<long>!", "optional<int>!"),
            ("optional<int>!", "int"),
            ("optional<int>!", "future<void>"),
            ("tuple<int, int>!", "tuple<int, int, int>!"),
            ("tuple<int, string>!", "tuple<string, int>!"),
            ("int[3]", "list<int>"),
            ("account", "store"),
            ("level {low}", "int"),
        ] {
            assert!(!becomes(was, is), "{was} to {is}");
        }
    }
}
