//! Matches the classes of the deployed program with those of the edited one, so that the sibling
//! modules can report incompatible changes.
//!
//! The deployed program is known only by its *schema*, the description of its classes, methods and
//! enumerations that `cmsl build` wrote.

use cmsl_codegen::ir::{ClassId, ClassKind, FieldId, Program};
use cmsl_parser::Span;
use cmsl_runtime::schema::migration::{Mismatch, Pending};
use cmsl_runtime::schema::{
    self, Attribute, Class, Declared, Misfit, Present, Schema, Step, Type, with_class_names,
};
use std::collections::{BTreeMap, BTreeSet};

/// The edited program, matched against the schema of the deployed one.
pub(super) struct Compared<'a> {
    pub program: &'a Program,
    pub schema: &'a Schema,
    pub classes: Vec<Deployed<'a>>,
    /// The classes of the edited program, by their current names and by the former names in their
    /// `was` clauses.
    pub present: BTreeMap<String, ClassId>,
    /// For each class of the edited program that also exists in the deployed one, its index in
    /// `classes`.
    pub deployed: BTreeMap<ClassId, usize>,
    /// Maps each deployed attribute, written `class::name`, to the attribute of the edited program
    /// that receives its value.
    pub fields: BTreeMap<String, FieldId>,
    /// The exception classes that callers of the program's servers can receive.
    pub raised: BTreeSet<ClassId>,
    /// The names of the classes that occur in the types of stored attributes. Attributes that the
    /// edited program drops do not count.
    pub stored_as: BTreeSet<String>,
    /// The type names that occur in parameters, directly or through the attributes of arguments.
    pub passed_as: BTreeSet<String>,
}

/// The indices of the edited class's migrations that deployed objects have not had.
type PendingMigrations = Result<Vec<usize>, Mismatch>;

/// A class of the deployed program.
pub(super) struct Deployed<'a> {
    pub class: &'a Class,
    /// The corresponding class in the edited program, if any.
    pub id: Option<ClassId>,
    /// Its base classes. A schema from release 0.2.0 reveals only bases that declare attributes.
    pub bases: BTreeSet<&'a str>,
    /// For each of its attributes, how the stored values are converted for the edited class, or why
    /// they cannot be. Empty if the class was removed.
    pub steps: Vec<Result<Step, Misfit>>,
    pub pending: PendingMigrations,
    /// Whether callers can send its objects to servers.
    pub is_argument: bool,
    /// Whether callers can receive its objects from servers.
    pub is_result: bool,
}

impl Deployed<'_> {
    /// Whether objects created by the deployed program can reach the edited one.
    pub fn has_objects(&self) -> bool {
        self.class.is_stored || self.is_argument
    }

    /// Returns the deployed attribute that maps to attribute index `place` of the edited class.
    pub fn attribute_at(&self, place: usize) -> Option<&Attribute> {
        let position = self.steps.iter().position(|step| match step {
            Ok(step) => step.place() == Some(place),
            Err(Misfit::Changed { place: known, .. }) => *known == place,
            Err(Misfit::Gone { .. } | Misfit::Unknown { .. }) => false,
        });
        self.class.attributes.get(position?)
    }
}

impl<'a> Compared<'a> {
    pub fn new(program: &'a Program, schema: &'a Schema) -> Self {
        let all = (0..program.classes.len()).map(ClassId::at);
        let all = all.filter(|&id| program.class(id).kind != ClassKind::External);
        // User classes follow predefined classes in `program.classes`, so the user class wins in
        // `present` if both have the same name.
        let names = all.flat_map(|id| {
            let former = program.class(id).was.iter().cloned();
            let names = former.chain([program.class_name(id)]);
            names.map(move |name| (name, id))
        });
        let mut compared = Self {
            program,
            schema,
            classes: Vec::new(),
            present: names.collect(),
            deployed: BTreeMap::new(),
            fields: BTreeMap::new(),
            raised: cmsl_codegen::emit::raised_by_servers(program),
            stored_as: BTreeSet::new(),
            passed_as: BTreeSet::new(),
        };
        let stored_names = compared.present.iter();
        let stored_names =
            stored_names.map(|(name, id)| (name.clone(), program.stored_class_name(*id)));
        let stored_names = stored_names.collect();
        for class in &schema.classes {
            compared.add(class, &stored_names);
        }
        compared.follow_calls();
        compared
    }

    fn add(&mut self, class: &'a Class, stored_names: &BTreeMap<String, String>) {
        let id = self.present.get(class.stored_name()).copied();
        let read = |id| self.steps(class, id, stored_names);
        let (steps, pending) = id.map_or((Vec::new(), Ok(Vec::new())), read);
        let fields = id.map_or(Vec::new(), |id| self.fields_with_old(id));
        for (attribute, step) in class.attributes.iter().zip(&steps) {
            let place = step.as_ref().ok().and_then(Step::place);
            let Some(field) = place.and_then(|place| fields.get(place)) else {
                continue;
            };
            let name = format!("{}::{}", attribute.class, attribute.name);
            self.fields.insert(name, *field);
            if class.is_stored {
                self.stored_as.extend(names_in(&attribute.ty));
            }
        }
        let owners = class.attributes.iter().map(|one| one.class.as_str());
        let bases = owners.chain(class.bases.iter().map(String::as_str));
        self.deployed.extend(id.map(|id| (id, self.classes.len())));
        self.classes.push(Deployed {
            class,
            id,
            bases: bases.filter(|base| *base != class.stored_name()).collect(),
            steps,
            pending,
            is_argument: false,
            is_result: false,
        });
    }

    /// Returns the step for each attribute of a deployed class, using the same rules as
    /// the hosts. Also returns the pending migrations.
    fn steps(
        &self,
        class: &Class,
        id: ClassId,
        stored_names: &BTreeMap<String, String>,
    ) -> (Vec<Result<Step, Misfit>>, PendingMigrations) {
        let rename = |name: &str| stored_names.get(name).map(String::as_str);
        let stored = class.attributes.iter().map(|one| {
            let owner = rename(&one.class).unwrap_or(&one.class).to_owned();
            [owner, one.name.clone(), with_class_names(&one.ty, rename)]
        });
        let stored: Vec<[String; 3]> = stored.collect();
        let attributes = self.program.stored_attributes(self.program.class(id));
        let former = self.program.former_attributes(self.program.class(id));
        let line: Vec<String> = self
            .program
            .ancestry(id)
            .map(|id| self.program.stored_class_name(id))
            .collect();
        let present = Present {
            line: line.iter().rev().map(String::as_str).collect(),
            attributes: declared(&attributes),
            former: declared(&former),
        };
        let applied = class.migrations.iter();
        let applied = applied.map(|(owner, name)| (rename(owner).unwrap_or(owner), &**name));
        super::migrations::with_declared(self.program, id, |migrations| {
            match Pending::of(migrations, &Vec::from_iter(applied), &present.line) {
                Ok(pending) => {
                    let steps = schema::steps(&pending.extend(present), &declared(&stored));
                    (steps, Ok(pending.indices))
                }
                // The errors about the attributes would only follow from this one.
                Err(mismatch) => (Vec::new(), Err(mismatch)),
            }
        })
    }

    /// Marks the classes whose objects are copied in arguments, results and exceptions.
    fn follow_calls(&mut self) {
        let classes = self.schema.classes.iter();
        let calls = classes.flat_map(|class| class.methods.iter().chain(&class.constructors));
        let parameters = calls.clone().flat_map(|call| &call.parameters);
        let (passed_as, arguments) = self.reached(parameters.flat_map(|ty| names_in(ty)));
        let raised = self.raised.iter();
        let raised = raised.filter_map(|id| self.classes.get(*self.deployed.get(id)?));
        let raised = raised.map(|old| old.class.stored_name().to_owned());
        let (_, results) =
            self.reached(calls.flat_map(|call| names_in(&call.result)).chain(raised));
        self.passed_as = passed_as;
        for (index, class) in self.classes.iter_mut().enumerate() {
            class.is_argument = arguments.contains(&index);
            class.is_result = results.contains(&index);
        }
    }

    /// Returns the type names reachable from `names` through attributes, and the indexes of the
    /// classes with those names and of their subclasses. Server classes are not followed or
    /// indexed, because servers are passed by reference.
    fn reached(&self, names: impl Iterator<Item = String>) -> (BTreeSet<String>, BTreeSet<usize>) {
        let mut families: BTreeMap<&str, Vec<(usize, &Class)>> = BTreeMap::new();
        for (index, old) in self.classes.iter().enumerate() {
            if !self.was_server(old) {
                for name in old.bases.iter().copied().chain([old.class.stored_name()]) {
                    families.entry(name).or_default().push((index, old.class));
                }
            }
        }
        let mut open: Vec<String> = names.collect();
        let (mut names, mut classes) = (BTreeSet::new(), BTreeSet::new());
        while let Some(name) = open.pop() {
            for (index, class) in families.remove(name.as_str()).into_iter().flatten() {
                if classes.insert(index) {
                    open.extend(class.attributes.iter().flat_map(|one| names_in(&one.ty)));
                }
            }
            names.insert(name);
        }
        (names, classes)
    }

    /// Whether `old` was certainly a server class. A schema from release 0.2.0 does not record
    /// this, but it lists methods only for server classes and their bases. If no other class has
    /// all the methods of `old`, then `old` is not a base, so it must be a server class.
    pub fn was_server(&self, old: &Deployed<'_>) -> bool {
        let class = old.class;
        if self.schema.is_complete || class.methods.is_empty() {
            return class.is_server;
        }
        let may_derive = |other: &Class| {
            other.name != class.name && class.methods.iter().all(|one| other.methods.contains(one))
        };
        !self.schema.classes.iter().any(may_derive)
    }

    /// Returns the attributes of a class of the edited program, inherited ones first.
    pub fn fields_of(&self, id: ClassId) -> Vec<FieldId> {
        self.program.stored_fields(self.program.class(id))
    }

    /// Returns the attributes of a class, followed by the old attributes of its migrations.
    pub fn fields_with_old(&self, id: ClassId) -> Vec<FieldId> {
        let migrations = self.program.migrations(id).into_iter();
        let old = migrations.flat_map(|(_, it)| it.old.iter().copied());
        self.fields_of(id).into_iter().chain(old).collect()
    }

    /// Returns the location for a diagnostic that concerns no particular declaration.
    pub fn start_of_program(&self) -> Option<Span> {
        let main = self.program.main.map(|id| self.program.function(id).span);
        let mut own = self.program.own_classes();
        main.or_else(|| own.next().map(|id| self.program.class(id).span))
    }
}

fn declared(attributes: &[[String; 3]]) -> Vec<Declared<'_>> {
    let attributes = attributes.iter();
    let declared = attributes.map(|[class, name, is]| Declared { class, name, is });
    declared.collect()
}

/// Returns the class names that occur in a type. In call signatures this includes enumerations,
/// which are written there without their values and so look like classes.
fn names_in(ty: &str) -> Vec<String> {
    let names = |ty: Type| ty.classes().into_iter().map(str::to_owned).collect();
    Type::parse(ty).map_or(Vec::new(), names)
}
