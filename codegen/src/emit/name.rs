//! Chooses the Rust name of each item. A name follows Rust's conventions, is unique in its scope,
//! and never clashes with a keyword or with the runtime's prelude.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Ident, Span};

use super::reserved::{CALLED, FUNCTIONS, TYPES, is_keyword, is_reserved_local};
use crate::ir::{self, ClassId, ClassKind, EnumId, FunctionId, GlobalId, MethodId, ModuleId};

/// The Rust names of a program's items, indexed by their ids.
pub(super) struct Names {
    /// The struct with the tables of objects.
    pub store: Ident,
    /// For the topmost class of each hierarchy, the enum of its classes.
    pub hierarchies: BTreeMap<ClassId, Ident>,
    pub modules: Vec<Ident>,
    pub classes: Vec<Ident>,
    /// Names of the *plain structs*, in which Rust code receives copies of objects. They all share
    /// one module.
    plain: Vec<Ident>,
    pub enums: Vec<Ident>,
    pub variants: Vec<Vec<Ident>>,
    pub functions: Vec<Ident>,
    pub globals: Vec<Ident>,
    pub fields: Vec<Ident>,
    pub field_constants: Vec<Ident>,
    /// For each class, the field that would hold the values of its dropped attributes.
    pub dropped: Vec<Ident>,
    pub methods: Vec<Ident>,
    /// The function that calls each method with `invoke`.
    invocations: Vec<Ident>,
    /// The `new` and `construct` functions of each constructor.
    pub constructors: Vec<(Ident, Ident)>,
}

/// Escapes a name if it is a Rust keyword.
pub(super) fn escape(name: &str) -> String {
    match name {
        "self" | "super" | "crate" | "Self" | "_" => format!("{name}_"),
        _ if is_keyword(name) => format!("r#{name}"),
        _ => name.to_owned(),
    }
}

/// Returns the identifier for a name, escaped if it is a Rust keyword.
pub(super) fn ident(name: &str) -> Ident {
    escaped_ident(&escape(name))
}

/// Returns the identifier for a name that is already escaped.
pub(super) fn escaped_ident(name: &str) -> Ident {
    match name.strip_prefix("r#") {
        Some(keyword) => Ident::new_raw(keyword, Span::call_site()),
        None => Ident::new(name, Span::call_site()),
    }
}

/// Converts `flightPlan` or `Flight_Plan` to `flight_plan`.
pub(super) fn snake(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 4);
    let mut after_lower = false;
    for char in name.chars() {
        if char.is_ascii_uppercase() {
            if after_lower {
                out.push('_');
            }
            out.push(char.to_ascii_lowercase());
        } else {
            out.push(char);
        }
        after_lower = char.is_ascii_lowercase() || char.is_ascii_digit();
    }
    out
}

/// Converts to snake case, collapses repeated underscores between words, and renames the keywords
/// that cannot be raw identifiers.
fn snaked(name: &str) -> String {
    let mut out = snake(name);
    while let Some(at) = out.trim_start_matches('_').find("__") {
        let leading = out.len() - out.trim_start_matches('_').len();
        if out[leading + at..].bytes().all(|byte| byte == b'_') {
            break;
        }
        out.remove(leading + at);
    }
    match out.as_str() {
        "self" | "super" | "crate" => out + "_",
        _ => out,
    }
}

/// Converts `flight_plan` to `FlightPlan`.
pub(super) fn camel(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    let mut up = true;
    for char in name.chars() {
        if char == '_' {
            // Keeps an underscore after a digit, so that two numbers do not merge.
            if out.ends_with(|last: char| last.is_ascii_digit()) {
                out.push('_');
            }
            up = true;
        } else if up {
            out.push(char.to_ascii_uppercase());
            up = false;
        } else {
            out.push(char);
        }
    }
    let trimmed = out.trim_matches('_');
    if trimmed.is_empty() || trimmed.starts_with(|first: char| first.is_ascii_digit()) {
        format!("X{trimmed}")
    } else {
        trimmed.to_owned()
    }
}

/// Appends a numeric suffix to a name.
fn numbered(name: &str, number: u32) -> String {
    format!("{}_{number}", name.trim_end_matches('_'))
}

/// The names in use in one scope.
struct Scope {
    reserved: Vec<&'static str>,
    taken: BTreeSet<String>,
    /// The next suffix to try for each name that is already taken.
    next: BTreeMap<String, u32>,
}

impl Scope {
    fn with(reserved: &[&'static str]) -> Scope {
        Scope {
            reserved: reserved.to_vec(),
            taken: BTreeSet::new(),
            next: BTreeMap::new(),
        }
    }

    /// Reserves and returns `name`, with a numeric suffix if it is already taken.
    fn unique(&mut self, name: &str) -> String {
        if !self.reserved.contains(&name) && self.taken.insert(name.to_owned()) {
            return name.to_owned();
        }
        let number = self.next.entry(name.to_owned()).or_insert(2);
        loop {
            let candidate = numbered(name, *number);
            *number += 1;
            if !self.reserved.contains(&candidate.as_str()) && self.taken.insert(candidate.clone())
            {
                return candidate;
            }
        }
    }
}

impl Names {
    pub(super) fn of(program: &ir::Program) -> Names {
        let mut types: Vec<Scope> = program.modules.iter().map(|_| Scope::with(TYPES)).collect();
        let mut values: Vec<Scope> = program
            .modules
            .iter()
            .map(|_| Scope::with(&[CALLED, FUNCTIONS].concat()))
            .collect();
        let modules = module_names(program, &mut values);
        let classes = class_names(program, &mut types);
        let mut data = Scope::with(&[]);
        let mut names = Names {
            modules,
            plain: classes
                .iter()
                .map(|name| ident(&data.unique(&name.to_string())))
                .collect(),
            classes,
            enums: enum_names(program, &mut types),
            // These come last, because the Rust API of a program depends on the other names.
            store: ident(&types[0].unique("Objects")),
            hierarchies: BTreeMap::new(),
            variants: program.enums.iter().map(variant_names).collect(),
            functions: function_names(program, &mut values),
            globals: global_names(program),
            fields: vec![ident("field"); program.fields.len()],
            field_constants: vec![ident("FIELD"); program.fields.len()],
            dropped: Vec::new(),
            methods: vec![ident("method"); program.methods.len()],
            invocations: vec![ident("invoke"); program.methods.len()],
            constructors: vec![(ident("new"), ident("construct")); program.constructors.len()],
        };
        for id in program.own_classes() {
            let class = program.class(id);
            if class.base.is_none() && !class.derived.is_empty() {
                let name = types[0].unique(&format!("Any{}", names.plain(id)));
                names.hierarchies.insert(id, ident(&name));
            }
        }
        for class in &program.classes {
            names.members(program, class);
        }
        names
    }

    /// Names the members of one class, avoiding the names that are generated for every class.
    fn members(&mut self, program: &ir::Program, class: &ir::Class) {
        let mut fields = Scope::with(&["base", "cx", "this"]);
        let mut constants = Scope::with(&["INFO"]);
        let mut functions = Scope::with(&[
            "initial",
            "check_invariants",
            "run",
            "base",
            "base_mut",
            "attributes",
            "attributes_mut",
            "default",
            "clone",
        ]);
        for (position, &id) in class.constructors.iter().enumerate() {
            let suffix = match position {
                0 => String::new(),
                _ => format!("_{}", position + 1),
            };
            self.constructors[id.index()] = (
                ident(&functions.unique(&format!("new{suffix}"))),
                ident(&functions.unique(&format!("construct{suffix}"))),
            );
        }
        for &id in &class.fields {
            let name = snaked(&program.field(id).name);
            let name = fields.unique(&name);
            self.field_constants[id.index()] = ident(&constants.unique(&name.to_ascii_uppercase()));
            self.fields[id.index()] = ident(&name);
        }
        for &id in &class.methods {
            let name = functions.unique(&snaked(&program.method(id).name));
            functions.unique(&exact_name(&name));
            self.methods[id.index()] = ident(&name);
        }
        // These come last, so that they cannot change the name of a method.
        for &id in &class.methods {
            let name = snaked(&format!("invoke_{}", program.method(id).name));
            self.invocations[id.index()] = ident(&functions.unique(&name));
        }
        for migration in &class.migrations {
            for &id in &migration.old {
                let name = format!("{}_before_{}", program.field(id).name, migration.name);
                let name = fields.unique(&snaked(&name));
                self.field_constants[id.index()] =
                    ident(&constants.unique(&name.to_ascii_uppercase()));
                self.fields[id.index()] = ident(&name);
            }
            if let Some(id) = migration.method {
                let name = snaked(&format!("migration_{}", migration.name));
                self.methods[id.index()] = ident(&functions.unique(&name));
            }
        }
        self.dropped.push(ident(&fields.unique("dropped")));
    }

    pub(super) fn class(&self, id: ClassId) -> &Ident {
        &self.classes[id.index()]
    }

    /// Returns the name of the plain struct for a class.
    pub(super) fn plain(&self, id: ClassId) -> &Ident {
        &self.plain[id.index()]
    }

    pub(super) fn enumeration(&self, id: EnumId) -> &Ident {
        &self.enums[id.index()]
    }

    pub(super) fn function(&self, id: FunctionId) -> &Ident {
        &self.functions[id.index()]
    }

    pub(super) fn global(&self, id: GlobalId) -> &Ident {
        &self.globals[id.index()]
    }

    /// Returns the name of a variable's field in the `Globals` struct.
    pub(super) fn global_field(&self, id: GlobalId) -> Ident {
        ident(&self.globals[id.index()].to_string().to_ascii_lowercase())
    }

    pub(super) fn method(&self, id: MethodId) -> &Ident {
        &self.methods[id.index()]
    }

    pub(super) fn invocation(&self, id: MethodId) -> &Ident {
        &self.invocations[id.index()]
    }

    /// Returns the name of the function that runs this method without dynamic dispatch.
    pub(super) fn exact(&self, id: MethodId) -> Ident {
        let name = self.methods[id.index()].to_string();
        ident(&exact_name(name.trim_start_matches("r#")))
    }
}

fn module_names(program: &ir::Program, values: &mut [Scope]) -> Vec<Ident> {
    let name = |module: &ir::Module| {
        // The root is the crate and needs no name.
        let Some(parent) = module.parent.map(ModuleId::index) else {
            return escaped_ident("crate");
        };
        let name = match snaked(&module.name) {
            // The generated clients are in a module named `client`.
            name if name == "client" => "client_module".to_owned(),
            name => name,
        };
        ident(&values[parent].unique(&name))
    };
    program.modules.iter().map(name).collect()
}

fn class_names(program: &ir::Program, types: &mut [Scope]) -> Vec<Ident> {
    let name = |class: &ir::Class| match class.kind {
        ClassKind::Predefined(_) => ident(&camel(&class.name)),
        // The name of an `extern` class must match the user's Rust code, so it gets no suffix.
        ClassKind::External => ident(&camel(&class.name)),
        _ => unique_type(&mut types[class.module.index()], &class.name),
    };
    program.classes.iter().map(name).collect()
}

fn enum_names(program: &ir::Program, types: &mut [Scope]) -> Vec<Ident> {
    let name = |item: &ir::Enumeration| unique_type(&mut types[item.module.index()], &item.name);
    program.enums.iter().map(name).collect()
}

fn variant_names(item: &ir::Enumeration) -> Vec<Ident> {
    let mut scope = Scope::with(&[]);
    item.variants
        .iter()
        .map(|variant| ident(&scope.unique(&camel(&variant.name))))
        .collect()
}

fn function_names(program: &ir::Program, values: &mut [Scope]) -> Vec<Ident> {
    let name = |function: &ir::Function| {
        // The generated crate has its own `main`.
        let name = match snaked(&function.name) {
            title if function.is_test => {
                let words = title.split(|c: char| !c.is_ascii_alphanumeric());
                let words = words.filter(|word| !word.is_empty()).take(8);
                words.fold("test".to_owned(), |name, word| name + "_" + word)
            }
            name if name == "main" => "program_main".to_owned(),
            name => name,
        };
        ident(&values[function.module.index()].unique(&name))
    };
    program.functions.iter().map(name).collect()
}

/// Names the globals. They share one scope, because the variables of all modules are fields of one
/// struct.
fn global_names(program: &ir::Program) -> Vec<Ident> {
    let mut constants = Scope::with(&["PROGRAM", "CODE", "INFO"]);
    let name = |global: &ir::Global| {
        let name = snaked(&global.name).to_ascii_uppercase();
        ident(&constants.unique(&name))
    };
    program.globals.iter().map(name).collect()
}

fn exact_name(name: &str) -> String {
    format!("{}_exact", name.trim_end_matches('_'))
}

fn unique_type(scope: &mut Scope, name: &str) -> Ident {
    let name = camel(name);
    if TYPES.contains(&name.as_str()) {
        return ident(&scope.unique(&format!("{name}Class")));
    }
    ident(&scope.unique(&name))
}

/// Strips the leading underscores that mark a variable as unused.
fn plain(name: &str) -> &str {
    name.trim_start_matches('_')
}

/// Returns the Rust name of each local of a body. Locals with the same name in the source get the
/// same Rust name, which preserves shadowing. A variable that the garbage collector must be given is
/// never shadowed.
pub(super) fn locals(program: &ir::Program, body: &ir::Body) -> Vec<Ident> {
    let mut chosen: BTreeMap<&str, String> = BTreeMap::new();
    let mut taken = BTreeSet::new();
    body.locals
        .iter()
        .map(|local| {
            let mut unique = || unique_local(snaked(&local.name), &mut taken);
            let name = if body.allocation == ir::Allocation::Unbounded
                && program.holds_references(local.ty)
            {
                unique()
            } else {
                chosen.entry(&local.name).or_insert_with(unique).clone()
            };
            if local.is_used {
                ident(&name)
            } else {
                ident(&format!("_{name}"))
            }
        })
        .collect()
}

/// Returns `name`, with a numeric suffix if it is taken. `taken` holds names without their leading
/// underscores.
fn unique_local(name: String, taken: &mut BTreeSet<String>) -> String {
    // All numbered forms of a name such as `key` are reserved.
    let stem = match is_reserved_local(plain(&numbered(&name, 2))) {
        true => format!("{}_of_source", name.trim_end_matches('_')),
        false => name.clone(),
    };
    let numbered = (2..).map(|number| numbered(&stem, number));
    let mut names = std::iter::once(name.clone()).chain(numbered);
    let free =
        names.find(|name| !is_reserved_local(plain(name)) && taken.insert(plain(name).to_owned()));
    free.unwrap_or(name)
}
