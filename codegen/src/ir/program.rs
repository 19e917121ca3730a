//! The tables that make up a program, and queries on them.

use std::collections::BTreeSet;

use cmsl_parser::Span;

use super::effects::Effects;
use super::expr::{CallTarget, Expr};
use super::items::{
    Body, Class, ClassKind, Constructor, Enumeration, Field, Function, Global, Method, Module,
    Typedef,
};
use super::types::{
    ClassId, ConstructorId, EnumId, FieldId, FunctionId, GlobalId, MethodId, ModuleId, Type, Types,
};

#[derive(Clone, Debug, Default)]
pub struct Program {
    /// The interner for types nested in other types.
    pub types: Types,
    /// The first module is the root.
    pub modules: Vec<Module>,
    /// The predefined classes (`exception` and the errors) come first, followed by the program's
    /// own in source order. A base class may come after its subclasses.
    pub classes: Vec<Class>,
    /// The attributes of all classes.
    pub fields: Vec<Field>,
    /// The methods of all classes.
    pub methods: Vec<Method>,
    /// The constructors of all classes. Every class has at least one.
    pub constructors: Vec<Constructor>,
    /// The functions outside classes, including extern functions.
    pub functions: Vec<Function>,
    pub enums: Vec<Enumeration>,
    /// Global constants and variables, in initialisation order.
    pub globals: Vec<Global>,
    /// All uses of typedefs are already resolved, so emission needs these only for documentation.
    pub typedefs: Vec<Typedef>,
    /// `None` for a library. `main` returns `void` or `int`, and takes either no parameters or one
    /// `list<string>`.
    pub main: Option<FunctionId>,
    /// The source code of the tests, if they are left out of the program.
    pub omitted_tests: Vec<cmsl_parser::Span>,
    /// The extern functions, methods and constructors whose Rust implementation takes `Outside`,
    /// the runtime's handle for time, randomness and I/O, before its other arguments.
    pub takes_outside: BTreeSet<CallTarget>,
    /// The optimiser's result for each `for every` loop that calls servers, in source order.
    pub loops: Vec<ServerLoop>,
    /// The `server` expressions. Those in functions come before those in classes.
    pub creations: Vec<super::Created>,
    /// `None` unless the settings of the program ask for the HTTP gateway.
    pub gateway: Option<super::Gateway>,
}

/// A `for every` loop whose body calls a server.
#[derive(Clone, Debug)]
pub struct ServerLoop {
    /// The span of the whole loop.
    pub span: Span,
    /// The signatures of the server methods that the loop calls, in source order.
    pub calls: Vec<String>,
    /// The reason why the loop stays sequential, or `None` if it sends its calls without waiting
    /// for the replies.
    pub obstacle: Option<Obstacle>,
}

/// The reason why a loop must wait for each reply before it sends the next call, or why a class cannot
/// be a register.
#[derive(Clone, Debug)]
pub struct Obstacle {
    /// The reason, phrased as a lower-case clause.
    pub message: String,
    pub span: Span,
}

macro_rules! tables {
    ($($(#[$doc:meta])* $name:ident($id:ident) -> $item:ident in $table:ident;)*) => {
        impl Program {
            $(
                $(#[$doc])*
                /// # Panics
                /// Panics if the id does not belong to this program.
                #[must_use]
                pub fn $name(&self, id: $id) -> &$item {
                    self.$table.get(id.index()).expect("id should belong to this program")
                }
            )*
        }
    };
}

tables! {
    class(ClassId) -> Class in classes;
    field(FieldId) -> Field in fields;
    method(MethodId) -> Method in methods;
    constructor(ConstructorId) -> Constructor in constructors;
    function(FunctionId) -> Function in functions;
    enumeration(EnumId) -> Enumeration in enums;
    global(GlobalId) -> Global in globals;
    module(ModuleId) -> Module in modules;
}

impl Program {
    /// Returns the class followed by its bases, nearest first.
    pub fn ancestry(&self, class: ClassId) -> impl Iterator<Item = ClassId> {
        std::iter::successors(Some(class), |&id| self.class(id).base)
    }

    /// Whether `class` is `base` or derives from it.
    #[must_use]
    pub fn derives_from(&self, class: ClassId, base: ClassId) -> bool {
        self.ancestry(class).any(|id| id == base)
    }

    /// Returns the class and all its direct and indirect subclasses, each after its base.
    #[must_use]
    pub fn family(&self, class: ClassId) -> Vec<ClassId> {
        let mut family = vec![class];
        let mut next = 0;
        while let Some(&id) = family.get(next) {
            family.extend(&self.class(id).derived);
            next += 1;
        }
        family
    }

    /// Returns the method that runs when `method` is called on an instance of `class`, which is the
    /// nearest override.
    #[must_use]
    pub fn implementation(&self, method: MethodId, class: ClassId) -> MethodId {
        let declared = self.method(method);
        if !declared.is_overridden {
            return method;
        }
        self.ancestry(class)
            .flat_map(|id| self.class(id).methods.iter().copied())
            .find(|&id| self.overrides(id, method))
            .unwrap_or(method)
    }

    /// Whether `method` is `other` or overrides it, directly or indirectly.
    #[must_use]
    pub fn overrides(&self, method: MethodId, other: MethodId) -> bool {
        std::iter::successors(Some(method), |&id| self.method(id).overrides).any(|id| id == other)
    }

    /// Whether a timer can keep a value of this type. It cannot keep local objects, because a copy
    /// would no longer be the object that the server has.
    #[must_use]
    pub fn is_timer_argument(&self, ty: Type) -> bool {
        match ty {
            Type::Class(id) => self.class(id).kind == ClassKind::Server,
            Type::Future(_) => false,
            _ => (self.types.parts(ty).into_iter()).all(|inner| self.is_timer_argument(inner)),
        }
    }

    /// Whether a `catch` clause catches this predefined exception.
    #[must_use]
    pub fn catches(&self, catch: &super::Catch, exception: super::PredefinedClass) -> bool {
        matches!(self.class(catch.class).kind, ClassKind::Predefined(it) if it == exception || it == super::PredefinedClass::Exception)
    }

    /// Whether the program declares any extern functions or classes.
    #[must_use]
    pub fn has_externals(&self) -> bool {
        let functions = self.functions.iter().any(|function| function.is_external);
        let mut classes = self.classes.iter();
        functions || classes.any(|class| class.kind == ClassKind::External)
    }

    #[must_use]
    pub fn body_of(&self, target: CallTarget) -> &Body {
        match target {
            CallTarget::Function(id) => &self.function(id).body,
            CallTarget::Method(id) => &self.method(id).body,
            CallTarget::Constructor(id) => &self.constructor(id).body,
        }
    }

    /// Returns all functions, methods and constructors.
    pub(crate) fn targets(&self) -> impl Iterator<Item = CallTarget> + use<> {
        let functions = (0..self.functions.len()).map(FunctionId::at);
        let methods = (0..self.methods.len()).map(MethodId::at);
        let constructors = (0..self.constructors.len()).map(ConstructorId::at);
        functions
            .map(CallTarget::Function)
            .chain(methods.map(CallTarget::Method))
            .chain(constructors.map(CallTarget::Constructor))
    }

    /// Returns the class that declares a method or a constructor.
    pub(crate) fn owner_of(&self, target: CallTarget) -> Option<ClassId> {
        match target {
            CallTarget::Function(_) => None,
            CallTarget::Method(id) => Some(self.method(id).class),
            CallTarget::Constructor(id) => Some(self.constructor(id).class),
        }
    }

    /// Formats a type in source syntax.
    #[must_use]
    pub fn show(&self, ty: Type) -> String {
        let inner = |id| self.show(self.types.at(id));
        match ty {
            Type::Void => "void".to_owned(),
            Type::Boolean => "boolean".to_owned(),
            Type::Char => "char".to_owned(),
            Type::Octet => "octet".to_owned(),
            Type::Short => "short".to_owned(),
            Type::Int => "int".to_owned(),
            Type::Long => "long".to_owned(),
            Type::UnsignedShort => "unsigned short".to_owned(),
            Type::UnsignedInt => "unsigned int".to_owned(),
            Type::UnsignedLong => "unsigned long".to_owned(),
            Type::Wide => "unsigned long".to_owned(),
            Type::Decimal => "decimal".to_owned(),
            Type::Timer => "timer".to_owned(),
            Type::Float => "float".to_owned(),
            Type::Double => "double".to_owned(),
            Type::String => "string".to_owned(),
            Type::Bytes => "bytes".to_owned(),
            Type::Blob => "blob".to_owned(),
            Type::Date => "date".to_owned(),
            Type::Time => "time".to_owned(),
            Type::Timestamp => "timestamp".to_owned(),
            Type::Interval => "interval".to_owned(),
            Type::Host => "host".to_owned(),
            Type::Error => "error".to_owned(),
            Type::Enum(id) => self.enumeration(id).name.clone(),
            Type::Class(id) => self.class(id).name.clone(),
            Type::Keyed(id) => format!("keyed<{}>", self.class(id).name),
            Type::Set(id) => format!("set<{}>", inner(id)),
            Type::Bag(id) => format!("bag<{}>", inner(id)),
            Type::List(id) => format!("list<{}>", inner(id)),
            Type::Map(key, value) => format!("map<{}, {}>", inner(key), inner(value)),
            Type::Array(id) => format!("{}[]", inner(id)),
            Type::Future(id) if self.types.at(id) == Type::Null => "future".to_owned(),
            Type::Future(id) => format!("future<{}>", inner(id)),
            Type::Optional(id) => format!("optional<{}>", inner(id)),
            Type::Tuple(id) => {
                let elements = self.types.tuple(id).iter().map(|it| self.show(*it));
                format!("tuple<{}>", Vec::from_iter(elements).join(", "))
            }
            Type::Null => "null".to_owned(),
            Type::Poison => "?".to_owned(),
        }
    }

    /// Qualifies `name` with the path of `module`, as in `airspace::track`.
    #[must_use]
    pub fn qualified(&self, name: &str, module: ModuleId) -> String {
        let mut parts = vec![name];
        let mut next = Some(module);
        while let Some(id) = next.filter(|id| id.index() != 0) {
            parts.push(&self.module(id).name);
            next = self.module(id).parent;
        }
        parts.reverse();
        parts.join("::")
    }

    /// Formats the signature of `target` in source syntax, as in `airspace::track::add (point)`.
    #[must_use]
    pub fn signature(&self, target: CallTarget) -> String {
        let of_class = |id: ClassId| {
            let class = self.class(id);
            self.qualified(&class.name, class.module)
        };
        let name = match target {
            CallTarget::Function(id) => {
                let function = self.function(id);
                self.qualified(&function.name, function.module)
            }
            CallTarget::Method(id) => {
                let method = self.method(id);
                format!("{}::{}", of_class(method.class), method.name)
            }
            CallTarget::Constructor(id) => {
                let class = self.constructor(id).class;
                format!("{}::{}", of_class(class), self.class(class).name)
            }
        };
        let body = self.body_of(target);
        let types: Vec<String> = body
            .parameter_ids()
            .filter_map(|id| body.locals.get(id.index()))
            .map(|local| self.show(local.ty))
            .collect();
        format!("{name} ({})", types.join(", "))
    }

    #[must_use]
    pub fn effects_of(&self, target: CallTarget) -> Effects {
        match target {
            CallTarget::Function(id) => self.function(id).effects,
            CallTarget::Method(id) => self.method(id).effects,
            CallTarget::Constructor(id) => self.constructor(id).effects,
        }
    }
}

impl Program {
    pub(crate) fn body_of_mut(&mut self, target: CallTarget) -> Option<&mut Body> {
        match target {
            CallTarget::Function(id) => self.functions.get_mut(id.index()).map(|f| &mut f.body),
            CallTarget::Method(id) => self.methods.get_mut(id.index()).map(|m| &mut m.body),
            CallTarget::Constructor(id) => {
                self.constructors.get_mut(id.index()).map(|c| &mut c.body)
            }
        }
    }

    /// Returns the expressions outside the body of `target` that a call may also evaluate: its
    /// preconditions and postconditions, the arguments of the base constructor, and the invariants
    /// and initial attribute values of its class and the bases.
    pub(crate) fn conditions_of(&self, target: CallTarget) -> impl Iterator<Item = &Expr> {
        let (pre, post, class, base): (_, _, _, &[Expr]) = match target {
            CallTarget::Function(id) => {
                let function = self.function(id);
                (&function.pre, &function.post, None, &[])
            }
            CallTarget::Method(id) => {
                let method = self.method(id);
                (&method.pre, &method.post, Some(method.class), &[])
            }
            CallTarget::Constructor(id) => {
                let item = self.constructor(id);
                let base = item.base_call.as_ref();
                let base = base.map_or(&[][..], |(_, arguments)| arguments);
                (&item.pre, &item.post, Some(item.class), base)
            }
        };
        let classes = class.into_iter().flat_map(|class| self.ancestry(class));
        let of_class = classes.flat_map(|class| {
            let class = self.class(class);
            let fields = class
                .fields
                .iter()
                .filter_map(|&id| self.field(id).init.as_ref());
            class.invariants.iter().map(|item| &item.expr).chain(fields)
        });
        let contract = pre.iter().chain(post).map(|item| &item.expr);
        contract.chain(base).chain(of_class)
    }
}

impl Program {
    /// Returns the tests, each with its name inside its module.
    pub fn tests(&self) -> impl Iterator<Item = (FunctionId, String)> {
        let functions = self.functions.iter().enumerate();
        let tests = functions.filter(|(_, it)| it.is_test);
        tests.map(|(index, it)| (FunctionId::at(index), self.qualified(&it.name, it.module)))
    }
}
