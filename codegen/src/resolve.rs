//! Name resolution: assigns ids to declarations, and looks up names in their scopes.
//!
//! [`Checker`] holds the state of one compilation during checking: the partially built program and,
//! in tables parallel to the program's, the syntax that has yet to be *lowered*, that is,
//! type-checked and translated to the intermediate representation. This module does not inspect
//! statements or expressions.

mod declare;
mod former;
mod hierarchy;
mod members;
mod predefined;
mod relations;
mod scope;
mod signatures;
mod ty;

use std::collections::BTreeMap;

use cmsl_parser::diagnostic::Severity;
use cmsl_parser::{Diagnostic, FileId, Sources, Span, ast};

use crate::analyse::Bodies;
use crate::check::form::SyntaxDamage;
use crate::index::{Entity, Index};
use crate::ir::{
    ClassId, ConstructorId, EnumId, FieldId, FunctionId, GlobalId, MethodId, ModuleId, Program,
    Type,
};
use crate::lower::{ClassPart, Facts, Replicated};

pub(crate) use scope::Found;
pub(crate) use ty::{PREDEFINED_TYPES, describe};

/// Maximum number of reported errors. The same limit applies separately to warnings.
const REPORTED_MAX: usize = 200;

/// Maximum number of stored diagnostics, including follow-on errors that will be suppressed.
const KEPT_MAX: usize = 10 * REPORTED_MAX;

/// The context of a name lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub module: ModuleId,
    pub file: FileId,
}

/// The item that a module-level name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symbol {
    Module(ModuleId),
    Class(ClassId),
    Enum(EnumId),
    Variant(EnumId, u32),
    /// An ambiguous name, shared by variants of several enumerations.
    Variants,
    Typedef(usize),
    /// An index into `Checker::function_sets`.
    Functions(usize),
    Global(GlobalId),
}

/// The names declared in a module.
#[derive(Debug, Default)]
pub(crate) struct ModuleScope<'a> {
    pub names: BTreeMap<&'a str, (Symbol, Span)>,
}

/// The member that a name in a class refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Member {
    Field(FieldId),
    Methods(Vec<MethodId>),
}

/// The names declared in a class, excluding inherited ones.
#[derive(Debug, Default)]
pub(crate) struct Members<'a> {
    pub names: BTreeMap<&'a str, Member>,
}

/// The progress of resolving a typedef. Used to detect cycles.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TypedefState {
    Waiting,
    Resolving,
    Done(Type),
}

/// The progress of lowering a global constant or variable. Used to detect cycles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GlobalState {
    Waiting,
    Lowering,
    Done,
}

/// The syntax of a function, method or constructor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source<'a> {
    /// The declaration, with its preconditions and postconditions. `None` for implicit and
    /// predefined items.
    pub declaration: Option<&'a ast::Function>,
    /// The definition, if it is separate from the declaration.
    pub definition: Option<&'a ast::Function>,
    /// The scope for names in the declaration.
    pub scope: Scope,
    /// The scope for names in the body.
    pub body_scope: Scope,
}

impl<'a> Source<'a> {
    pub fn none() -> Self {
        Self {
            declaration: None,
            definition: None,
            scope: Scope::default(),
            body_scope: Scope::default(),
        }
    }

    pub fn of(function: &'a ast::Function, scope: Scope) -> Self {
        Self {
            declaration: Some(function),
            definition: None,
            scope,
            body_scope: scope,
        }
    }

    /// Returns the definition or declaration that has the body.
    pub fn with_body(&self) -> Option<&'a ast::Function> {
        self.definition
            .or_else(|| self.declaration.filter(|function| function.body.is_some()))
    }
}

/// The syntax of a class.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClassSource<'a> {
    pub class: Option<&'a ast::Class>,
    pub scope: Scope,
}

/// The syntax of a global constant or variable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GlobalSource<'a> {
    pub variables: &'a ast::Variables,
    pub declarator: &'a ast::Declarator,
    pub scope: Scope,
    pub state: GlobalState,
}

/// A method or constructor defined outside its class. It is attached to the class once the members
/// are resolved.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutOfLine<'a> {
    pub function: &'a ast::Function,
    pub doc: Option<&'a ast::Doc>,
    pub scope: Scope,
}

/// The state of one compilation during checking.
pub(crate) struct Checker<'a> {
    pub sources: &'a Sources,
    pub program: Program,
    pub diagnostics: Vec<Diagnostic>,
    /// The current recursion depth of typedef resolution.
    pub typedef_depth: usize,
    errors: usize,
    warnings: usize,

    pub modules: Vec<ModuleScope<'a>>,
    /// The modules opened with `using`, keyed by the module and file that contain the `using`.
    pub opened: BTreeMap<(ModuleId, FileId), Vec<ModuleId>>,
    pub usings: Vec<(Scope, &'a ast::Path)>,
    pub members: Vec<Members<'a>>,
    /// For each enumeration, the position of each variant by name.
    pub variants: Vec<BTreeMap<&'a str, u32>>,
    pub function_sets: Vec<Vec<FunctionId>>,

    pub class_sources: Vec<ClassSource<'a>>,
    pub typedef_sources: Vec<(&'a ast::Typedef, Scope, TypedefState)>,
    pub global_sources: Vec<GlobalSource<'a>>,
    /// The current recursion depth of lowering globals that depend on one another.
    pub(crate) global_depth: usize,
    /// The total bytes of constant strings concatenated, compared or used as `case` labels so far.
    pub(crate) text_bytes: usize,
    /// Whether the current body needed the result type of a future that is not inferred yet.
    pub(crate) needs_unknown_future: bool,
    pub function_sources: Vec<Source<'a>>,
    pub method_sources: Vec<Source<'a>>,
    pub constructor_sources: Vec<Source<'a>>,
    pub field_sources: Vec<Option<(&'a ast::Field, &'a ast::Declarator, Scope)>>,
    /// The former attribute names that classes list in `was` and `drop`.
    pub former_names: Vec<(ClassId, ast::Name)>,
    /// The `was` clause of each module that has one.
    pub former_modules: BTreeMap<ModuleId, &'a [ast::FormerName]>,
    pub enum_sources: Vec<(&'a ast::Enum, Scope)>,
    pub out_of_line: Vec<OutOfLine<'a>>,
    pub forward: Vec<(&'a ast::Name, Scope)>,

    pub function_facts: Vec<Facts>,
    pub method_facts: Vec<Facts>,
    pub constructor_facts: Vec<Facts>,
    /// The locations of syntax errors, used to suppress follow-on errors.
    pub form: SyntaxDamage,
    /// The `server` expressions that create replicated servers.
    pub replicated: Vec<Replicated>,
    /// The calls and effects of each class's initial attribute values and invariants.
    pub class_facts: BTreeMap<(ClassId, ClassPart), Facts>,
    /// The cross-reference index for editors, if one was requested.
    pub index: Option<Index>,
    /// Cached results for each body, reused for the next version of the program. `None` unless the
    /// analysis is incremental.
    pub bodies: Option<Bodies>,
}

impl<'a> Checker<'a> {
    pub fn new(sources: &'a Sources) -> Self {
        let mut checker = Self {
            sources,
            program: Program::default(),
            diagnostics: Vec::new(),
            errors: 0,
            warnings: 0,
            modules: Vec::new(),
            opened: BTreeMap::new(),
            usings: Vec::new(),
            members: Vec::new(),
            variants: Vec::new(),
            function_sets: Vec::new(),
            class_sources: Vec::new(),
            typedef_sources: Vec::new(),
            global_sources: Vec::new(),
            global_depth: 0,
            text_bytes: 0,
            needs_unknown_future: false,
            typedef_depth: 0,
            function_sources: Vec::new(),
            method_sources: Vec::new(),
            constructor_sources: Vec::new(),
            field_sources: Vec::new(),
            former_names: Vec::new(),
            former_modules: BTreeMap::new(),
            enum_sources: Vec::new(),
            out_of_line: Vec::new(),
            forward: Vec::new(),
            function_facts: Vec::new(),
            method_facts: Vec::new(),
            constructor_facts: Vec::new(),
            form: SyntaxDamage::default(),
            replicated: Vec::new(),
            class_facts: BTreeMap::new(),
            index: None,
            bodies: None,
        };
        checker.add_module(String::new(), Span::default(), None);
        checker.declare_predefined();
        checker
    }

    /// Records a diagnostic, unless the limit on diagnostics has been reached.
    pub fn report(&mut self, diagnostic: Diagnostic) {
        let count = match diagnostic.severity() {
            Severity::Error => &mut self.errors,
            Severity::Warning => &mut self.warnings,
        };
        if *count < REPORTED_MAX && self.diagnostics.len() < KEPT_MAX {
            *count += usize::from(!self.form.is_follow_on_error(self.sources, &diagnostic));
            self.diagnostics.push(diagnostic);
        }
    }

    /// Whether `report` would still record another error.
    pub fn has_error_capacity(&self) -> bool {
        self.errors < REPORTED_MAX && self.diagnostics.len() < KEPT_MAX
    }

    /// Records in the index, if there is one, that the name at `span` refers to `entity`.
    pub fn note(&mut self, span: Span, entity: Entity) {
        if let Some(index) = &mut self.index {
            index.note(span, entity);
        }
    }

    /// Records a use of a predefined item in the index, if there is one.
    pub fn note_predefined(&mut self, span: Span, place: impl FnOnce() -> Option<usize>) {
        if let Some(index) = &mut self.index
            && let Some(place) = place()
        {
            index.note(span, Entity::Predefined(place));
        }
    }

    /// Resolves the declarations: types, signatures, the class hierarchy.
    pub fn resolve(&mut self) {
        self.resolve_usings();
        self.resolve_typedefs();
        self.resolve_bases();
        self.resolve_globals();
        self.resolve_members();
        self.resolve_functions();
        self.attach_definitions();
        self.imply_constructors();
        self.resolve_overrides();
        self.resolve_inverses();
        self.check_former_names();
        self.resolve_former_names();
        self.resolve_main();
    }

    pub fn class_name(&self, class: ClassId) -> &str {
        &self.program.class(class).name
    }

    pub fn add_module(&mut self, name: String, span: Span, parent: Option<ModuleId>) -> ModuleId {
        let id = ModuleId::at(self.modules.len());
        self.modules.push(ModuleScope::default());
        self.program.modules.push(crate::ir::Module {
            name,
            span,
            parent,
            was: Vec::new(),
        });
        id
    }

    pub fn constructor_source(&self, id: ConstructorId) -> Source<'a> {
        self.constructor_sources
            .get(id.index())
            .copied()
            .unwrap_or_else(Source::none)
    }
}

/// Splits a doc comment into lines.
pub(crate) fn documentation(doc: Option<&ast::Doc>) -> Vec<String> {
    doc.map(|doc| doc.text.lines().map(str::to_owned).collect())
        .unwrap_or_default()
}
