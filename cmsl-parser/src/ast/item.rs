//! Files and items. An *item* is a declaration at the top level of a file or in a module.

use std::sync::Arc;

use super::{Block, Class, Contract, Expr, FormerName, Name, Path, Type};
use crate::{FileId, Span};

/// The syntax tree of one source file.
#[derive(Debug, Clone)]
pub struct File {
    pub file: FileId,
    /// The items in source order. They are reference-counted because the tree built after an edit
    /// reuses most of them.
    pub items: Vec<Arc<Item>>,
    /// All comments, in source order.
    pub comments: Vec<Comment>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Comment {
    pub kind: CommentKind,
    /// Includes the delimiters but not the line terminator.
    pub span: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommentKind {
    /// `// …`
    Line,
    /// `/* … */`
    Block,
    /// `/// …`
    Doc,
}

/// The `///` lines before an item, member, enum value or extern declaration.
#[derive(Debug, Clone)]
pub struct Doc {
    /// The lines joined by newlines, each without its `///` and the single space that follows.
    pub text: String,
    /// Covers all the lines.
    pub span: Span,
}

/// A declaration at the top level of a file or in a module.
#[derive(Debug, Clone)]
pub struct Item {
    pub doc: Option<Doc>,
    pub kind: ItemKind,
    /// Covers the first token to the last.
    pub span: Span,
}

#[derive(Debug, Clone)]
pub enum ItemKind {
    /// `import "radar/track.cmsl";`
    Import(Import),
    /// `using airspace;`
    Using(Using),
    /// `module airspace { … }`
    Module(Module),
    /// `class track { … }`, `server class database { … }`
    Class(Class),
    /// `enum phase { climb, cruise };`
    Enum(Enum),
    /// `typedef list<track> track_list;`
    Typedef(Typedef),
    /// A function, a test, or a method or constructor that is defined out of line.
    Function(Box<Function>),
    /// `const double limit = 5.0;`, `int seen = 0;`
    Variables(Variables),
    /// `extern "rust" { … }`
    Extern(Extern),
    /// An item that failed to parse. The error has been reported.
    Error,
}

/// `import "radar/track.cmsl";`
#[derive(Debug, Clone)]
pub struct Import {
    /// The path as written, with escape sequences decoded.
    pub path: Arc<str>,
    /// Span of the string literal, including the quotes.
    pub path_span: Span,
}

/// `using airspace;`
#[derive(Debug, Clone)]
pub struct Using {
    pub module: Path,
}

/// `module airspace { … }`
#[derive(Debug, Clone)]
pub struct Module {
    pub name: Name,
    /// Former names of the module, oldest last, as in `module airspace was sky`. They let the
    /// program read objects that were stored before a rename.
    pub was: Vec<FormerName>,
    pub items: Vec<Arc<Item>>,
}

/// `enum phase { climb, cruise, descent };`
#[derive(Debug, Clone)]
pub struct Enum {
    pub name: Name,
    pub values: Vec<EnumValue>,
}

#[derive(Debug, Clone)]
pub struct EnumValue {
    pub doc: Option<Doc>,
    pub name: Name,
    /// The explicit value (`= 3`), if any.
    pub value: Option<Expr>,
}

/// `typedef list<track> track_list;`
#[derive(Debug, Clone)]
pub struct Typedef {
    pub ty: Type,
    pub name: Name,
}

/// `int n = 3, index;`: variables or constants of one type, as an item or a statement.
#[derive(Debug, Clone)]
pub struct Variables {
    /// Span of the leading `const`, if present.
    pub constant: Option<Span>,
    pub ty: Type,
    /// Never empty.
    pub declarators: Vec<Declarator>,
}

/// `name [size] = value`
#[derive(Debug, Clone)]
pub struct Declarator {
    pub name: Name,
    /// The array size, if this declares an array.
    pub size: Option<Expr>,
    pub value: Option<Expr>,
    pub span: Span,
}

/// A function, a method, a constructor or a test.
#[derive(Debug, Clone)]
pub struct Function {
    /// Whether this is `test "…" { … }`. Its name is then the string.
    pub is_test: bool,
    /// Span of the `atomic` before the return type, if present.
    pub atomic: Option<Span>,
    /// The return type; `None` for a constructor.
    pub result: Option<Type>,
    /// The name, qualified by its class if it is defined out of line.
    pub name: Path,
    pub parameters: Vec<Parameter>,
    /// Span of the `const` after the parameters, if present.
    pub constant: Option<Span>,
    /// The `pre`, `post` and `when` clauses, in source order.
    pub contracts: Vec<Contract>,
    /// The list after the `:`. Only allowed in constructors.
    pub initialisers: Vec<Initialiser>,
    /// `None` for a declaration without a definition.
    pub body: Option<Block>,
    /// Span from the first token up to the body. Diagnostics about the function underline it.
    pub head: Span,
}

/// A function parameter: `track t` or `track t[5]`.
#[derive(Debug, Clone)]
pub struct Parameter {
    pub ty: Type,
    /// May be omitted in a declaration.
    pub name: Option<Name>,
    /// The array size, if the parameter is an array.
    pub size: Option<Expr>,
    /// The value for a call that omits the argument.
    pub default: Option<Expr>,
    pub span: Span,
}

/// A constructor's call of the base class constructor, `square (1.0)`, or its value for an
/// attribute, `x (x)`.
#[derive(Debug, Clone)]
pub struct Initialiser {
    pub name: Path,
    pub arguments: Vec<Expr>,
    pub span: Span,
}

/// `extern "rust" { … }`: classes and functions that are implemented in Rust.
#[derive(Debug, Clone)]
pub struct Extern {
    /// The language as written. Anything other than `rust` has been reported as an error.
    pub language: Arc<str>,
    pub language_span: Span,
    /// [`ItemKind::Class`], [`ItemKind::Function`], or [`ItemKind::Error`]. No function in them has
    /// a body.
    pub items: Vec<Arc<Item>>,
}
