//! Diagnoses syntax errors that come from the habits of other programming languages, and suggests
//! the CMSL equivalent.
//!
//! The `region` is the invalid declaration or statement that the grammar skipped, and `place` holds
//! the tokens around the error. `piece` is the source from the start of the region to the
//! unexpected token, and `rest` is the source from that token onwards.

use super::Region;
use super::expected::Expected;
use super::place::ErrorSite;
use crate::Diagnostic;
use crate::diagnostic::UNEXPECTED;
use crate::parse::grammar::Rule;
use crate::parse::span;

const FUNCTION: &str = "start a function with its return type: `int f (int x)`";
const TYPE_FIRST: &str = "write the type of the variable";
const EACH: &str = "write `for (T x : c)`";

/// Keywords of other languages, each with its help text.
const WORDS: &[(&str, &str)] = &[
    (
        "static",
        "declare a function or constant outside the class instead",
    ),
    (
        "template",
        "there are no templates; the built-in collections are `list<T>`, `set<T>`, `bag<T>` and \
         `map<K, V>`",
    ),
    (
        "friend",
        "there are no friend declarations; make the member `public:`",
    ),
    ("protected", "members are either `public:` or `private:`"),
    (
        "goto",
        "there is no `goto`; use a loop with `break` or `continue`, or a function with `return`",
    ),
    (
        "operator",
        "operators cannot be overloaded; write a named method instead",
    ),
    (
        "sizeof",
        "there is no `sizeof`; use `length (x)` to count elements",
    ),
    ("bool", "the type is called `boolean`"),
    ("auto", TYPE_FIRST),
    ("var", TYPE_FIRST),
    ("let", TYPE_FIRST),
    ("fn", FUNCTION),
    ("func", FUNCTION),
    ("function", FUNCTION),
    ("def", FUNCTION),
    (
        "interface",
        "write `class`; all methods are virtual, so derived classes can override them",
    ),
    (
        "final",
        "remove it; every class can be used as a base class",
    ),
    (
        "finally",
        "put the cleanup code after the `try`; to run it on errors too, use `catch (exception e)` \
         and rethrow with `throw;`",
    ),
    ("foreach", EACH),
    (
        "std",
        "there is no `std`; use the built-in types `string`, `list<T>`, `set<T>`, `bag<T>` and \
         `map<K, V>`",
    ),
    (
        "await",
        "use `f->result` to wait for one future, or `accept (f, n)` for the next of several",
    ),
    ("package", "write `module`"),
    ("mut", "remove it; variables are mutable by default"),
    (
        "instanceof",
        "use a cast, `(c) x`, which throws `bad_cast` if the object has a different class, or \
         write a method that each class overrides",
    ),
];

/// Detects a keyword or destructor from another language.
pub(super) fn word(region: &Region<'_>, place: &ErrorSite<'_>) -> Option<Diagnostic> {
    if place.first == "using"
        && [place.before, place.found].contains(&"namespace")
        && let Some(start) = region.find("namespace")
    {
        let span = span(region.file, start, start + "namespace".len());
        let help = "write only the module name, as in `using airspace;`; there is no `std`";
        return Some(Diagnostic::new(UNEXPECTED, span, "unexpected `namespace`").help(help));
    }
    if region.rule == Rule::bad_member
        && [place.first, place.found].contains(&"~")
        && let Some(start) = region.find("~")
    {
        let span = span(region.file, start, start + 1);
        let help = "objects are freed automatically when nothing refers to them; use `delete s;` \
                    to stop a server";
        return Some(Diagnostic::new(UNEXPECTED, span, "destructors are not supported").help(help));
    }
    let near = [place.first, place.before, place.found];
    let &(word, mut help) = WORDS.iter().find(|(word, _)| near.contains(word))?;
    if word == "protected" && matches!(place.first, "class" | "server") {
        help = "write `public` or omit the keyword; inheritance is always public";
    }
    let start = if place.found == word {
        place.at
    } else if place.before == word {
        place.before_end - word.len()
    } else {
        region.find(word)?
    };
    let span = span(region.file, start, start + word.len());
    Some(Diagnostic::new(UNEXPECTED, span, format!("unexpected `{word}`")).help(help))
}

/// Detects a construct that is written as in another language.
pub(super) fn idiom(
    region: &Region<'_>,
    place: &ErrorSite<'_>,
    expected: &Expected,
) -> Option<Diagnostic> {
    let advice = of_value(region, place, expected)
        .or_else(|| of_statement(region, place))
        .or_else(|| of_declaration(region, place, expected));
    let (message, help) = advice?;
    let found = span(region.file, place.at, place.at + place.found.len());
    Some(Diagnostic::new(UNEXPECTED, found, message).help(help))
}

/// An error message and its help text.
type Advice = Option<(&'static str, &'static str)>;

/// Checks for foreign syntax in numbers, strings and collections.
fn of_value(region: &Region<'_>, place: &ErrorSite<'_>, expected: &Expected) -> Advice {
    let (rest, piece) = split_at_error(region, place);
    Some(match place.found {
        ":" if place.first == "for" && !piece.contains([';', '<']) => {
            ("the loop variable must be declared with a type", EACH)
        }
        "in" if place.first == "for" => ("a loop over a collection uses `:` instead of `in`", EACH),
        "," if is_in_index(piece) => (
            "an index is a single value",
            "write `m[(a, b)]` for a key that is a tuple, or `rows[a][b]` for nested collections",
        ),
        "]" if place.before == "[" => (
            "missing array size",
            "write the size after the name, `int a[3];`, or use a list, which can grow: `list<int> \
             a;`",
        ),
        found if found != "." && ends_in_a_point(piece) => (
            "a number needs digits on both sides of the decimal point",
            "write `1.0`",
        ),
        "." if expected.expression() && begins_with_a_point(rest) => (
            "a number needs digits on both sides of the decimal point",
            "write `0.5`",
        ),
        found if found.starts_with('"') && place.before == "f" => (
            "there are no formatted string literals",
            "write `format (\"{} of {}\", a, b)`",
        ),
        found if found.starts_with('"') && place.before.ends_with('"') => (
            "adjacent string literals are not concatenated",
            "write `+` between them",
        ),
        _ => return None,
    })
}

/// Whether the text ends inside brackets that follow a name.
fn is_in_index(text: &str) -> bool {
    text.rsplit_once('[').is_some_and(|(before, index)| {
        before.ends_with(|it: char| it.is_alphanumeric() || it == '_')
            && !index.contains([']', '(', '{'])
    })
}

/// Checks for foreign syntax in statements.
fn of_statement(region: &Region<'_>, place: &ErrorSite<'_>) -> Advice {
    let (rest, piece) = split_at_error(region, place);
    Some(match place.found {
        "while" if place.first == "do" => (
            "a `do` loop must end with `;` after its condition",
            "write `do { … } while (c);`",
        ),
        ")" | ";" | "," if matches!(place.before, "(" | ">") && is_new_collection(piece) => (
            "a collection is a value and cannot be created with `new`",
            "declaring a collection creates an empty one: `list<int> c;`",
        ),
        "{" if place.first == "when" && region.rule == Rule::bad_statement => (
            "`when` is a clause of a method, not a statement",
            "write it after the parameters: `void f () when (condition) { … }`",
        ),
        "{" if matches!(place.first, "after" | "every") && place.before == ")" => (
            "a timer calls a method, and cannot run a block",
            "move the block into a private method, and write `after (30.0) method (arguments);`",
        ),
        "=>" => (
            "anonymous functions are not supported",
            "use a loop or a named function",
        ),
        ":" if rest.starts_with(":=") => (
            "unexpected `:=`",
            "use `=` to assign; a declaration starts with the type: `int x = 1;`",
        ),
        "(" if region.rule == Rule::bad_statement && has_body(rest) && is_name(place.before) => (
            "functions cannot be nested",
            "move it outside the enclosing function",
        ),
        "(" if region.rule == Rule::bad_statement && declares(place) => (
            "a variable must be initialised with `=`",
            "write `C x = new C (…);` for an object, or `int n = 1;` for a value",
        ),
        "." if rest.starts_with("..") || place.before == "." => (
            "range expressions are not supported",
            "write `for (int i = 0; i < n; i++)`, or `for every i, 0 <= i < n, statement`",
        ),
        "," if place.first == "case" || piece.trim_start().starts_with("case ") => (
            "a `case` label takes a single value",
            "write one label per value: `case 1: case 2: …`",
        ),
        "<" | ">" | "<=" | ">=" | "!=" | "==" | "++" | "--"
            if place.first == "for" && !piece.contains(';') && piece.contains(',') =>
        {
            (
                "missing `;` between the parts of this `for`",
                "separate them with `;`: `for (int i = 0; i < n; i++)`",
            )
        }
        "," if place.first == "for" && place.before == ")" => (
            "a loop over keys and values cannot unpack a tuple",
            "declare the key as a `tuple<…>`, and unpack it in the body: `(int a, int b) = key;`",
        ),
        _ if place.first == "for"
            && piece.contains(',')
            && !piece.contains([';', '='])
            && !piece.contains("every") =>
        {
            (
                "each variable of a loop must be declared with a type",
                "write `for (string key, int value : m)`",
            )
        }
        _ => return None,
    })
}

/// Checks for foreign syntax in items, members and types.
fn of_declaration(region: &Region<'_>, place: &ErrorSite<'_>, expected: &Expected) -> Advice {
    let (rest, _) = split_at_error(region, place);
    Some(match place.found {
        _ if place.before == "const" && place.first != "const" && expected.only_more_letters() => (
            "a parameter cannot be `const`",
            "remove `const`; values are copied and objects are passed by reference",
        ),
        "int" | "long" | "double" | "string" | "void" | "boolean"
            if region.rule == Rule::bad_member && matches!(place.before, "public" | "private") =>
        {
            (
                "missing `:` after `public` or `private`",
                "add a colon; `public:` and `private:` apply to all members that follow",
            )
        }
        "<" if place.first == "class" => (
            "a class cannot have type parameters",
            "write one class for each element type; only predefined types such as `list` are generic",
        ),
        "[" if rest.starts_with("[]") => (
            "`[]` cannot be part of a type",
            "use a `list<int>` to pass or return elements; declare an array variable with its \
             size: `int a[3];`",
        ),
        _ if is_inside(region) && starts_like_item(place) => (
            "this declaration is not allowed inside a class or function",
            "move it before the enclosing class or function; use a module, `module m { … }`, to \
             keep names separate",
        ),
        _ if place.before == "unsigned" => (
            "`unsigned` must be followed by an integer type",
            "write `unsigned int`, `unsigned short` or `unsigned long`",
        ),
        _ => return None,
    })
}

/// Returns the source from the unexpected token onwards, and the part of the region before it.
fn split_at_error<'a>(region: &Region<'a>, place: &ErrorSite<'_>) -> (&'a str, &'a str) {
    let rest = region.text.get(place.at..).unwrap_or_default();
    let piece = region.text.get(region.start..place.at).unwrap_or_default();
    (rest, piece)
}

/// Whether the region is inside a class or function.
fn is_inside(region: &Region<'_>) -> bool {
    matches!(region.rule, Rule::bad_member | Rule::bad_statement)
}

/// Whether the region starts with a keyword that is only allowed at the top level or in a module.
fn starts_like_item(place: &ErrorSite<'_>) -> bool {
    let items = [
        "class", "enum", "extern", "import", "module", "typedef", "using",
    ];
    items.contains(&place.first)
}

/// Whether `rest` starts with a number like `.5`.
fn begins_with_a_point(rest: &str) -> bool {
    rest.strip_prefix('.')
        .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// Whether `piece` ends with a number like `5.`.
fn ends_in_a_point(piece: &str) -> bool {
    piece.trim_end().strip_suffix('.').is_some_and(|number| {
        let word = number
            .rfind(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .map_or(number, |at| number.get(at + 1..).unwrap_or_default());
        word.starts_with(|c: char| c.is_ascii_digit())
    })
}

fn is_name(word: &str) -> bool {
    let is_statement = matches!(word, "if" | "for" | "while" | "switch" | "catch" | "return");
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && !is_statement
}

/// Whether the region starts like the C++ declaration `track t (`.
fn declares(place: &ErrorSite<'_>) -> bool {
    place.first != place.before && is_name(place.first) && is_name(place.before)
}

/// Whether a `{` follows the first `)` in `rest`.
fn has_body(rest: &str) -> bool {
    let behind = rest.split_once(')').map_or("", |(_, behind)| behind);
    behind.trim_start().starts_with('{')
}

/// Whether `piece` ends in an expression like `new X<…> (`.
fn is_new_collection(piece: &str) -> bool {
    piece.rfind("new ").is_some_and(|at| {
        let made = piece.get(at..).unwrap_or_default();
        made.contains('<') && made.contains('>') && !made.contains(';')
    })
}
