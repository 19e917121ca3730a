//! Checks the Rust code that implements `extern "rust"` declarations, before rustc compiles it.
//!
//! Only definite errors are reported. Type aliases, and items that a macro or another file may
//! provide, are left to rustc.

mod direct;
mod passable;
mod provided;
mod signature;

use cmsl_parser::{Diagnostic, Span};
use quote::quote;

use crate::codes::embedding::EMBEDDING_MISMATCH;
use crate::emit::external_names::{self, overload};
use crate::ir::{Body, CallTarget, ClassId, ClassKind, FunctionId, Program, Type};
pub use direct::{direct_uses, lint_settings};
use provided::{Function, Provided};
use signature::{Signature, Types};

/// A Rust source file that implements `extern` declarations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RustFile {
    /// The path within the module tree: `externs.rs` is the root, and `externs/decode.rs` is its
    /// module `decode`.
    pub inside: String,
    /// The file name to show in diagnostics.
    pub name: String,
    /// The contents of the file.
    pub text: String,
}

impl RustFile {
    /// Returns the path of the file's module, relative to the root.
    fn module(&self) -> Vec<String> {
        let way = self.inside.strip_suffix(".rs").unwrap_or(&self.inside);
        let parts = way.split('/').skip(1).filter(|part| *part != "mod");
        parts.map(str::to_owned).collect()
    }
}

/// Checks `files`, which must start with `externs.rs`, against the program's `extern` declarations
/// and returns the definite errors. Also records in `program` which functions take an `Outside`
/// parameter, the runtime's handle for time, randomness and I/O.
#[must_use]
pub fn embedding(program: &mut Program, files: &[RustFile]) -> Vec<Diagnostic> {
    embedding_in(None, program, files)
}

/// Like [`embedding`]. `module` is the name of the module, if a Rust project includes the program.
pub(crate) fn embedding_in(
    module: Option<&str>,
    program: &mut Program,
    files: &[RustFile],
) -> Vec<Diagnostic> {
    // Syntax errors are left to rustc.
    let (Some(root), Some(provided)) = (files.first(), Provided::of(files)) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for mut declared in declarations(Types { program, module }) {
        if let Some(error) = passable::check(program, declared.target, declared.span, files) {
            found.push(error);
            continue;
        }
        let function = declared.provided(&provided);
        declared.signature.names_outside = function.is_some_and(signature::names_outside);
        if let Some(message) = declared.find_mismatch(&provided, &root.name) {
            found.push(declared.diagnostic(message));
        }
        if let Some(target) = declared.target
            && function.is_some_and(signature::takes_outside)
        {
            program.takes_outside.insert(target);
        }
    }
    found
}

/// Converts a rustc error about the generated code into a diagnostic at an `extern` declaration.
/// `line` is the text of the line that rustc rejected. Returns `None` if no declaration's Rust name
/// occurs in that line.
#[must_use]
pub fn embedding_mismatch(program: &Program, line: &str, message: &str) -> Option<Diagnostic> {
    let words = |text: &str| -> Vec<String> {
        let parts = text.split(|char: char| !(char.is_alphanumeric() || char == '_'));
        parts.map(str::to_owned).collect()
    };
    let said = words(line);
    let occurs = |name: &str| said.iter().any(|word| word == name);
    let named: Vec<Declared> = declarations(Types {
        program,
        module: None,
    })
    .into_iter()
    .filter(|declared| occurs(&declared.signature.name))
    .collect();
    // `RadarFeed::new` matches both the class and its constructor. Prefer the constructor.
    let declared = named
        .iter()
        .find(|declared| match (&declared.class, declared.is_class) {
            (Some(class), false) if declared.signature.name.starts_with("new") => occurs(class),
            (_, is_class) => !is_class,
        })
        .or_else(|| named.first())?;
    Some(declared.diagnostic(format!("rustc: {message}")))
}

/// An `extern` function, class, constructor or method that the Rust code must provide.
struct Declared {
    span: Span,
    /// The declared function, method or constructor, or `None` for a class.
    target: Option<CallTarget>,
    /// The Rust name of the class, for a class or one of its members.
    class: Option<String>,
    /// Whether this is the class itself rather than a member.
    is_class: bool,
    signature: Signature,
}

fn declarations(types: Types<'_>) -> Vec<Declared> {
    let program = types.program;
    let mut all = Vec::new();
    let functions = program.functions.iter().enumerate();
    for (index, function) in functions.filter(|(_, item)| item.is_external) {
        all.push(Declared {
            span: function.span,
            target: Some(CallTarget::Function(FunctionId::at(index))),
            class: None,
            is_class: false,
            signature: Signature::new(
                types,
                overload(&function.name, function.overload),
                &function.body,
                function.result,
            ),
        });
    }
    for (index, class) in program.classes.iter().enumerate() {
        if class.kind != ClassKind::External {
            continue;
        }
        let name = external_names::class(&class.name);
        let this = Type::Class(ClassId::at(index));
        all.push(Declared {
            span: class.span,
            target: None,
            class: Some(name.clone()),
            is_class: true,
            signature: Signature::new(types, name.clone(), &Body::default(), Type::Void),
        });
        for &id in &class.constructors {
            let constructor = program.constructor(id);
            if !constructor.is_implied {
                let new = overload("new", constructor.overload);
                all.push(Declared {
                    span: constructor.span,
                    target: Some(CallTarget::Constructor(id)),
                    class: Some(name.clone()),
                    is_class: false,
                    signature: Signature::new(types, new, &constructor.body, this),
                });
            }
        }
        for &id in &class.methods {
            let method = program.method(id);
            let own = overload(&method.name, method.overload);
            all.push(Declared {
                span: method.span,
                target: Some(CallTarget::Method(id)),
                class: Some(name.clone()),
                is_class: false,
                signature: Signature::new(types, own, &method.body, method.result).of_object(),
            });
        }
    }
    all
}

impl Declared {
    /// Returns the Rust function that implements this declaration.
    fn provided<'p>(&self, provided: &'p Provided) -> Option<&'p Function> {
        match &self.class {
            Some(class) => provided.method(class, &self.signature.name),
            None => provided.function(&self.signature.name),
        }
    }

    /// Returns an error message if the Rust code definitely does not match this declaration.
    fn find_mismatch(&self, provided: &Provided, file: &str) -> Option<String> {
        let name = &self.signature.name;
        let Some(class) = &self.class else {
            return match self.provided(provided) {
                None if provided.is_complete => Some(format!("`{file}` has no function `{name}`")),
                None => None,
                Some(function) => self.signature.find_mismatch(function),
            };
        };
        if self.is_class {
            let is_missing = provided.is_complete && !provided.has_class(class);
            return is_missing.then(|| format!("`{file}` has no struct `{class}`"));
        }
        if !provided.has_class(class) {
            // The missing class is reported separately.
            return None;
        }
        match self.provided(provided) {
            None if provided.is_complete && !provided.has_other_files => {
                Some(format!("`{class}` in `{file}` has no function `{name}`"))
            }
            None => None,
            Some(function) => self.signature.find_mismatch(function),
        }
    }

    fn diagnostic(&self, message: String) -> Diagnostic {
        let expected = if self.is_class {
            let name = quote::format_ident!("{}", self.signature.name);
            signature::text(&quote!(pub struct #name { }))
        } else {
            self.signature.text()
        };
        let place = match &self.class {
            Some(class) if !self.is_class => format!(" in `impl {class}`"),
            _ => String::new(),
        };
        Diagnostic::new(EMBEDDING_MISMATCH, self.span, message)
            .help(format!("the declaration requires `{expected}`{place}"))
    }
}
