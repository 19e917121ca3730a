//! Diagnostics for name resolution.

use cmsl_parser::diagnostic::nearest;
use cmsl_parser::{Diagnostic, Span, ast, rules};

use super::foreign::{self, Advice};

rules! {
    /// Diagnostic codes for name resolution.
    pub static NAMES;

    /// No variable, parameter, attribute, constant, function, class, enumeration or module with
    /// this name is in scope. If a similar name is in scope, the help line suggests it.
    ///
    /// Items can be used before their declaration. Items of another file can be used if any file of
    /// the program imports that file. To use a name from a module, write `airspace::track`, or
    /// write `track` after `using airspace;`.
    UNKNOWN_NAME = "E0201" Error "unknown name";

    /// A name is declared twice in the same module, class or block. Rename or remove one of the
    /// declarations.
    ///
    /// Functions and methods may share a name if their parameters differ in number or type. A name
    /// in an inner block may shadow a name in an outer block.
    DUPLICATE_NAME = "E0202" Error "a name is declared twice";

    /// A name matches more than one declaration: two modules opened with `using` declare it, or two
    /// enumerations have a value with that name. Qualify it with the module or enumeration, as in
    /// `phase::climb`.
    AMBIGUOUS_NAME = "E0203" Error "ambiguous name";

    /// The class or predefined type has no attribute, relation or method with this name, and does
    /// not inherit one.
    UNKNOWN_MEMBER = "E0204" Error "unknown member";

    /// A private member is used outside its class. Members are private unless they are declared
    /// after `public:`, and only the methods of the declaring class can use a private member. Make
    /// the member public, or access it through a public method.
    PRIVATE_MEMBER = "E0205" Error "a private member is used outside its class";

    /// The name exists, but refers to the wrong kind of item: for example, to a function where a
    /// type is expected, or to a class where a value is expected.
    WRONG_KIND = "E0206" Error "a name refers to the wrong kind of item";

    /// A file imports itself, directly or through other files. Move the declarations that the files
    /// share into a new file, and import that file from each of them.
    IMPORT_CYCLE = "E0207" Error "import cycle";

    /// The imported file does not exist or cannot be read. The path is relative to the folder of
    /// the importing file.
    IMPORT_MISSING = "E0208" Error "an imported file cannot be read";

    /// A function, method or class is declared but has no definition.
    ///
    /// ```text
    /// class track { public: point last (); }      // and nowhere: point track::last () { … }
    /// ```
    ///
    /// A predefined function may be redeclared with its exact signature, as in `host my_host ();`.
    /// With a different return type or different parameters, the declaration introduces a new
    /// function, which needs a body.
    UNDEFINED = "E0209" Error "declared but never defined";

    /// A `typedef` refers to itself, directly or through other typedefs.
    TYPEDEF_CYCLE = "E0210" Error "a typedef refers to itself";

    /// A program can have only one `main`. It takes either no parameters or one `list<string>`, and
    /// returns `void` or `int`. For example: `void main ()`, `int main ()` or `int main
    /// (list<string> args)`.
    BAD_MAIN = "E0211" Error "invalid declaration of main";

    /// A name has more than 256 overloads in one scope, or more than 256 modules are opened with
    /// `using` at once. The limit exists because the compiler examines every candidate at each use
    /// of a name.
    TOO_MANY = "E0212" Error "too many overloads or opened modules";
}

/// Returns the error for an undeclared name, suggesting the most similar of `candidates`.
pub(crate) fn unknown<'n>(
    what: &str,
    name: &str,
    span: Span,
    candidates: impl IntoIterator<Item = &'n str>,
) -> Diagnostic {
    let diagnostic = Diagnostic::new(UNKNOWN_NAME, span, format!("unknown {what} `{name}`"));
    advised(diagnostic, foreign::name(name), || {
        nearest(name, candidates)
    })
}

/// Adds the advice for a foreign name, or else suggests a similar name.
fn advised<'n>(
    error: Diagnostic,
    advice: Option<Advice>,
    similar: impl FnOnce() -> Option<&'n str>,
) -> Diagnostic {
    let span = error.span;
    match advice {
        Some(Advice::Write(name)) => error.help(format!("write `{name}`")).replace(span, name),
        Some(Advice::Explain(name, help)) => error.help(help).replace(span, name),
        Some(Advice::Length) => error.help("write `length (x)`"),
        Some(Advice::Index) => error.help("write `x[i]`"),
        Some(Advice::Say(help)) => error.help(help),
        None => match similar() {
            Some(near) => error
                .help(format!("did you mean `{near}`?"))
                .replace(span, near),
            None => error,
        },
    }
}

/// The expression in which a member is used.
#[derive(Clone, Copy)]
pub(crate) struct Usage<'a> {
    pub object: Span,
    /// `None` if the member is not called.
    pub arguments: Option<&'a [ast::Expr]>,
    pub whole: Span,
}

/// Returns the error for a member of a predefined type that is not a call of one of its `methods`.
pub(crate) fn unknown_method(
    owner: &str,
    name: &ast::Name,
    usage: Usage<'_>,
    methods: &[&str],
) -> Diagnostic {
    let error = unknown_member(owner, name.as_str(), name.span, methods.iter().copied());
    let between = |start, end| Span::new(usage.whole.file, start, end);
    // The span of an object in parentheses does not include them.
    let is_bare = usage.object.end + 1 == name.span.start;
    match (foreign::member(owner, name.as_str()), usage.arguments) {
        _ if methods.contains(&name.as_str()) => {
            let error = Diagnostic::new(UNKNOWN_MEMBER, name.span, error.message);
            error
                .help("this is a method: add `()` to call it")
                .insert_after(name.span, " ()")
        }
        (Some(Advice::Length), None | Some([])) if is_bare => error
            .insert_before(usage.object, "length (")
            .replace(between(usage.object.end, usage.whole.end), ")"),
        (Some(Advice::Index), Some([index])) if is_bare => error
            .replace(between(usage.object.end, index.span.start), "[")
            .replace(between(index.span.end, usage.whole.end), "]"),
        _ if error.help.is_some() => error,
        _ if methods.is_empty() => {
            error.help(format!("`{owner}` has no methods: write a function"))
        }
        _ => error.help(format!(
            "write a function, or use one of `{}`",
            methods.join("`, `")
        )),
    }
}

/// Returns the error for a missing member, suggesting the most similar of `candidates`.
pub(crate) fn unknown_member<'n>(
    owner: &str,
    name: &str,
    span: Span,
    candidates: impl IntoIterator<Item = &'n str>,
) -> Diagnostic {
    let message = format!("`{owner}` has no member `{name}`");
    let diagnostic = Diagnostic::new(UNKNOWN_MEMBER, span, message);
    advised(diagnostic, foreign::member(owner, name), || {
        nearest(name, candidates)
    })
}

/// Returns the error for a duplicate name. `first` is the span of the earlier declaration, or
/// `Span::default()` if the name is predefined.
pub(crate) fn duplicate(name: &str, span: Span, first: Span) -> Diagnostic {
    let message = format!("`{name}` is declared twice");
    let diagnostic = Diagnostic::new(DUPLICATE_NAME, span, message);
    if first == Span::default() {
        return diagnostic.help("the name is predefined: choose another one");
    }
    diagnostic
        .label(first, "first declared here")
        .help("remove or rename one of the declarations")
}

pub(crate) fn too_many_overloads(name: &str, span: Span) -> Diagnostic {
    let message = format!("`{name}` has more than 256 overloads");
    Diagnostic::new(TOO_MANY, span, message).help("rename this function")
}

/// Returns the error for the use of a private member outside its class.
pub(crate) fn private(owner: &str, name: &str, span: Span, declared: Span) -> Diagnostic {
    Diagnostic::new(
        PRIVATE_MEMBER,
        span,
        format!("`{name}` is private in `{owner}`"),
    )
    .label(declared, "declared here without a preceding `public:`")
    .help(format!(
        "declare it after `public:`, or use a public method of `{owner}`"
    ))
}
