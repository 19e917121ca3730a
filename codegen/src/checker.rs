//! The state that the passes share.
//!
//! [`Checker`] holds the partially built program and, in tables parallel to the program's, the
//! syntax that has yet to be *lowered*, that is, type-checked and translated to the intermediate
//! representation. The passes add methods to it in their own modules. This module calls none of
//! those methods.

mod bodies;
mod damage;
mod facts;
mod symbols;
mod syntax;

use std::collections::BTreeMap;

use cmsl_parser::diagnostic::Severity;
use cmsl_parser::{Diagnostic, FileId, Sources, Span, ast};

use crate::index::{Entity, Index};
use crate::ir::{ClassId, ConstructorId, FunctionId, Module, ModuleId, Program};

pub(crate) use bodies::Bodies;
pub(crate) use damage::SyntaxDamage;
pub(crate) use facts::{
    BlockFacts, Call, ClassPart, Copier, Facts, FieldUse, Nondeterminism, Receiver, Replicated,
    Write,
};
pub(crate) use symbols::{Member, Members, ModuleScope, Scope, Symbol};
pub(crate) use syntax::{ClassSource, GlobalSource, GlobalState, OutOfLine, Source, TypedefState};

/// Maximum number of reported errors. The same limit applies separately to warnings.
const REPORTED_MAX: usize = 200;

/// Maximum number of stored diagnostics, including follow-on errors that will be suppressed.
const KEPT_MAX: usize = 10 * REPORTED_MAX;

/// The state of one compilation during checking.
#[derive(Default)]
pub(crate) struct Checker<'a> {
    pub sources: &'a Sources,
    pub program: Program,
    pub diagnostics: Vec<Diagnostic>,
    /// Whether the tests are left out of the program.
    pub omits_tests: bool,
    /// The name of each test with its module, to find duplicates.
    pub test_names: BTreeMap<String, Span>,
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
    /// The lengths of the parameters of migrations that are arrays.
    pub old_lengths: Vec<(crate::ir::FieldId, &'a ast::Expr, Scope)>,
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
    /// The classes that are used with keys, each with the first such use.
    pub keyed: BTreeMap<ClassId, Span>,
    /// The calls and effects of each class's initial attribute values and invariants.
    pub class_facts: BTreeMap<(ClassId, ClassPart), Facts>,
    /// The default values of the last parameters of a function, method or constructor.
    pub defaults: BTreeMap<crate::ir::CallTarget, Vec<crate::ir::Expr>>,
    /// The cross-reference index for editors, if one was requested.
    pub index: Option<Index>,
    /// Cached results for each body, reused for the next version of the program. `None` unless the
    /// analysis is incremental.
    pub bodies: Option<Bodies>,
}

impl<'a> Checker<'a> {
    pub fn new(sources: &'a Sources, form: SyntaxDamage) -> Self {
        let mut checker = Self {
            sources,
            form,
            ..Self::default()
        };
        checker.add_module(String::new(), Span::default(), None);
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
    pub fn note_predefined(&mut self, span: Span, entry: &crate::predefined::Entry) {
        self.note(span, Entity::Predefined(entry.place));
    }

    pub fn class_name(&self, class: ClassId) -> &str {
        &self.program.class(class).name
    }

    pub fn add_module(&mut self, name: String, span: Span, parent: Option<ModuleId>) -> ModuleId {
        let id = ModuleId::at(self.modules.len());
        self.modules.push(ModuleScope::default());
        self.program.modules.push(Module {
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
