//! Diagnostics for name resolution.

use cmsl_parser::diagnostic::nearest;
use cmsl_parser::{Diagnostic, Span, rules};

use super::foreign;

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
    if let Some(help) = foreign::name(name) {
        return diagnostic.help(help);
    }
    match nearest(name, candidates) {
        Some(near) => diagnostic.help(format!("did you mean `{near}`?")),
        None => diagnostic,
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
    if let Some(help) = foreign::member(owner, name) {
        return diagnostic.help(help);
    }
    match nearest(name, candidates) {
        Some(near) => diagnostic.help(format!("did you mean `{near}`?")),
        None => diagnostic,
    }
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
