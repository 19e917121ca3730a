//! The symbol index for editors, which maps each name in the source code to its declaration.
//!
//! Name resolution and type checking record every name that they resolve, and every `new`
//! expression (called a *creation* in this module). Declarations and the spans of bodies, classes
//! and modules are added afterwards from the program's tables. For a program with errors, the index
//! covers the valid parts. An ordinary compilation with `check` also records names, but
//! uses them only for the source code hashes (fingerprints) of server classes.

mod describe;

use cmsl_parser::{FileId, Span};

use crate::ir::{
    ClassId, EnumId, FieldId, FunctionId, GlobalId, MethodId, ModuleId, Program, Type,
};
use crate::predefined;

pub use describe::{Description, describe, describe_constructors, effects_in_words, module_of};

/// An item that a name can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entity {
    /// A module.
    Module(ModuleId),
    /// A class. The names of its constructors also refer to it.
    Class(ClassId),
    /// An enumeration.
    Enum(EnumId),
    /// A value of an enumeration, identified by its index.
    Variant(EnumId, u32),
    /// A type name: an index into `Program::typedefs`.
    Typedef(usize),
    /// A function outside a class.
    Function(FunctionId),
    /// A constant or variable outside classes and functions.
    Global(GlobalId),
    /// An attribute of a class.
    Field(FieldId),
    /// A method.
    Method(MethodId),
    /// A local variable or parameter, identified by the span of its declaration.
    Local(Span),
    /// A predefined function, or a method of a predefined type: an index into the table in the
    /// `predefined` module.
    Predefined(usize),
}

/// An occurrence of a name in the source code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// The span of the name.
    pub span: Span,
    /// The item that the name refers to.
    pub entity: Entity,
}

/// A local variable or parameter.
#[derive(Clone, Debug)]
pub struct Variable {
    /// The span of the name in the declaration.
    pub span: Span,
    /// The name.
    pub name: String,
    /// The declared type.
    pub ty: Type,
}

/// A region of source code and the construct that occupies it.
#[derive(Clone, Copy, Debug)]
pub struct Area<T> {
    /// The span of the whole construct.
    pub span: Span,
    /// The construct.
    pub of: T,
}

/// The body of a function, method or constructor.
#[derive(Clone, Copy, Debug)]
pub struct Code {
    /// The span of the name in the function's header.
    pub name: Span,
    /// The enclosing class, or `None` for a function.
    pub class: Option<ClassId>,
}

/// The symbol index of a program.
#[derive(Clone, Debug, Default)]
pub struct Index {
    uses: Vec<Use>,
    pub(crate) variables: Vec<Variable>,
    /// Bodies, including their headers.
    pub bodies: Vec<Area<Code>>,
    /// Modules, from the keyword to the closing brace.
    pub modules: Vec<Area<ModuleId>>,
    /// Classes, from the keyword to the closing brace.
    pub classes: Vec<Area<ClassId>>,
    /// `new` expressions that create objects of user-defined classes.
    pub creations: Vec<Area<ClassId>>,
    /// `using` declarations, as (enclosing module, file, opened module).
    pub opened: Vec<(ModuleId, FileId, ModuleId)>,
}

impl Index {
    /// Records a name. If the same span is recorded several times, the last record wins.
    pub(crate) fn note(&mut self, span: Span, entity: Entity) {
        self.uses.push(Use { span, entity });
    }

    /// Returns the numbers of recorded names and creations.
    pub(crate) fn len(&self) -> (usize, usize) {
        (self.uses.len(), self.creations.len())
    }

    /// Returns the names and creations recorded since `len` returned these counts.
    pub(crate) fn since(&self, uses: usize, creations: usize) -> (Vec<Use>, Vec<Area<ClassId>>) {
        let uses = self.uses.get(uses..).unwrap_or_default();
        let creations = self.creations.get(creations..).unwrap_or_default();
        (uses.to_vec(), creations.to_vec())
    }

    /// Discards the names and creations recorded since `len` returned these counts.
    pub(crate) fn truncate(&mut self, uses: usize, creations: usize) {
        self.uses.truncate(uses);
        self.creations.truncate(creations);
    }

    /// Restores cached names and creations.
    pub(crate) fn restore_cached(&mut self, uses: &[Use], creations: &[Area<ClassId>]) {
        self.uses.extend_from_slice(uses);
        self.creations.extend_from_slice(creations);
    }

    /// Returns the recorded names, sorted by position, without adding declarations.
    pub(crate) fn into_uses(mut self) -> Vec<Use> {
        self.settle();
        self.uses
    }

    /// Sorts the names and keeps only the last record for each span.
    pub(crate) fn settle(&mut self) {
        self.uses.retain(|known| known.span != Span::default());
        self.uses.reverse();
        self.uses.sort_by_key(|known| known.span);
        self.uses.dedup_by_key(|known| known.span);
    }

    /// Returns the entity recorded for exactly this span. The names must be sorted.
    pub(crate) fn named(&self, span: Span) -> Option<Entity> {
        let place = self.uses.binary_search_by_key(&span, |known| known.span);
        self.uses.get(place.ok()?).map(|known| known.entity)
    }

    /// Returns the name at `offset`. The offset directly after a name also matches it.
    #[must_use]
    pub fn at(&self, file: FileId, offset: u32) -> Option<Use> {
        let end = self
            .uses
            .partition_point(|known| (known.span.file, known.span.start) <= (file, offset));
        let before = self.uses.get(..end).unwrap_or_default();
        // Names do not overlap, so only the last one that starts at or before the offset can match.
        let last = before.last().copied();
        last.filter(|known| known.span.file == file && known.span.end >= offset)
    }

    /// Returns all occurrences of an entity, including its declarations, in source order. A method
    /// and its overrides count as one entity.
    #[must_use]
    pub fn uses_of(&self, program: &Program, entity: Entity) -> Vec<Span> {
        let wanted = first_declared(program, entity);
        self.uses
            .iter()
            .filter(|known| first_declared(program, known.entity) == wanted)
            .map(|known| known.span)
            .collect()
    }

    /// Returns all local variables and parameters, in source order.
    #[must_use]
    pub fn variables(&self) -> &[Variable] {
        &self.variables
    }

    /// Returns the variable declared at `span`.
    #[must_use]
    pub fn variable(&self, span: Span) -> Option<&Variable> {
        let place = self
            .variables
            .binary_search_by_key(&span, |variable| variable.span);
        self.variables.get(place.ok()?)
    }

    /// For an entity whose body is written apart from its declaration at `declared`, as C++ allows
    /// for methods, returns the span of the name in the body's header.
    #[must_use]
    pub fn body_of(&self, entity: Entity, declared: Span) -> Option<Span> {
        let is_other = |code: &&Area<Code>| code.of.name != declared;
        let mut others = self.bodies.iter().filter(is_other);
        others
            .find(|code| {
                self.at(code.of.name.file, code.of.name.start)
                    .is_some_and(|known| known.entity == entity)
            })
            .map(|code| code.of.name)
    }
}

/// Maps an override to the base method that first declared it. Returns other entities unchanged.
fn first_declared(program: &Program, entity: Entity) -> Entity {
    let Entity::Method(id) = entity else {
        return entity;
    };
    let chain = std::iter::successors(Some(id), |&id| program.method(id).overrides);
    Entity::Method(chain.last().unwrap_or(id))
}

/// Returns the span of the name in an entity's declaration, or `None` if it is predefined.
#[must_use]
pub fn declared(program: &Program, entity: Entity) -> Option<Span> {
    let span = match entity {
        Entity::Predefined(_) => None,
        Entity::Module(id) => Some(program.module(id).span),
        Entity::Class(id) => Some(program.class(id).span),
        Entity::Enum(id) => Some(program.enumeration(id).span),
        Entity::Variant(id, place) => program
            .enumeration(id)
            .variants
            .get(place as usize)
            .map(|variant| variant.span),
        Entity::Typedef(index) => program.typedefs.get(index).map(|item| item.span),
        Entity::Function(id) => Some(program.function(id).span),
        Entity::Global(id) => Some(program.global(id).span),
        Entity::Field(id) => Some(program.field(id).span),
        Entity::Method(id) => Some(program.method(id).span),
        Entity::Local(span) => Some(span),
    };
    span.filter(|&span| span != Span::default())
}

/// Returns the names of the methods of a predefined type.
#[must_use]
pub fn method_names(program: &Program, ty: Type) -> Vec<&'static str> {
    predefined::method_names(ty, &program.types)
}

/// Returns the overloads of a predefined function, or of a method of the type `owner`.
#[must_use]
pub fn predefined_overloads(program: &Program, owner: Option<Type>, name: &str) -> Vec<Entity> {
    let entries: Vec<&predefined::Entry> = match owner {
        Some(ty) => predefined::methods(ty, name, &program.types)
            .iter()
            .map(|it| it.0)
            .collect(),
        None => predefined::functions(name).collect(),
    };
    entries
        .iter()
        .map(|entry| Entity::Predefined(entry.place))
        .collect()
}

/// Returns the names of the predefined functions.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    predefined::function_names()
}

/// Returns the heading in the manual, the declaration and the description of each predefined function
/// and method.
pub fn built_ins() -> impl Iterator<Item = [&'static str; 3]> {
    let all = predefined::all().iter();
    all.map(|entry| [entry.section, entry.declaration, entry.description])
}

/// Returns the predefined types whose names are not keywords.
pub fn type_names() -> impl Iterator<Item = (&'static str, Type)> {
    predefined::PREDEFINED_TYPES.into_iter()
}
