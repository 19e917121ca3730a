//! The program's description in the form that the converter follows, with its types parsed.

use crate::api::{self, Api};
use crate::convert::Json;
use cmsl_runtime::object::{ClassInfo, described_class};
use cmsl_runtime::schema::{self, Kind};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A type whose values have a form as text, for the keys of maps and for queries.
#[derive(Debug, PartialEq)]
pub enum Scalar {
    Boolean,
    Integer { bytes: usize, is_signed: bool },
    Float,
    Double,
    Decimal,
    Timer,
    Char,
    String,
    Bytes,
    Date,
    Time,
    Timestamp,
    Interval,
    Host,
    Enum(Vec<String>),
}

#[derive(Debug, PartialEq)]
pub enum Type {
    Void,
    Scalar(Scalar),
    /// `list<octet>`, which has the encoding and the JSON form of `bytes`.
    Octets,
    Error,
    Blob,
    /// The index of the class in [`Model::classes`], unless only private attributes refer to it.
    Reference(Option<usize>),
    /// A keyed server, with the index of its class in the same way.
    Keyed(Option<usize>),
    /// A list, a set, a bag, or an array with its length if that is declared.
    List(Box<Type>, Option<usize>),
    Map(Box<Type>, Box<Type>),
    Optional(Box<Type>),
    Tuple(Vec<Type>),
}

/// The attributes that the objects of a class have in a message.
pub struct Layout {
    pub name: String,
    /// The index in [`Model::classes`].
    pub class: Option<usize>,
    pub attributes: Vec<(String, Type)>,
    /// For each attribute, the name of the class that declares it.
    owners: Vec<String>,
}

impl Layout {
    /// Returns the place of an attribute of `class` in this layout, which may be that of another version.
    pub fn place_of(&self, class: &Class, own_place: usize) -> Option<usize> {
        let own = &*class.layout;
        if std::ptr::eq(self, own) {
            return Some(own_place);
        }
        let name = &own.attributes[own_place].0;
        let is_called = |it: &String| it == name || class.info.former.contains(&(it, name));
        let named = |layout: &Self| -> Vec<usize> {
            let places = 0..layout.attributes.len();
            places
                .filter(|&it| is_called(&layout.attributes[it].0))
                .collect()
        };
        match (&named(self)[..], &named(own)[..]) {
            (&[only], [_]) => Some(only),
            // The others with this name may be private.
            (all, _) => (all.iter().copied()).find(|&it| self.owners[it] == own.owners[own_place]),
        }
    }
}

pub struct Class {
    pub about: &'static api::Class,
    pub info: &'static ClassInfo,
    /// The text that describes the class in a message.
    pub definition: String,
    pub layout: Arc<Layout>,
    /// The indices of the class and of its subclasses.
    pub family: Vec<usize>,
    /// [`api::Class::initial`], parsed.
    pub initial: Vec<(usize, Option<Json<'static>>)>,
}

pub struct Method {
    pub about: &'static api::Method,
    pub class: usize,
    pub parameters: Vec<Type>,
    pub result: Type,
}

pub struct Function {
    /// Its `class` has no meaning.
    pub method: Method,
    pub code: &'static cmsl_runtime::object::atomic::AtomicFunction,
}

impl Function {
    /// Returns the name of the first server parameter.
    pub fn home(&self, model: &Model) -> Option<&'static str> {
        let may_be_server = |class: usize| {
            let mut family = model.classes[class].family.iter();
            family.any(|it| model.classes[*it].about.is_server)
        };
        let mut parameters = self
            .method
            .about
            .parameters
            .iter()
            .zip(&self.method.parameters);
        parameters.find_map(|(parameter, ty)| match *ty {
            Type::Keyed(Some(class)) | Type::Reference(Some(class)) if may_be_server(class) => {
                Some(parameter.0)
            }
            _ => None,
        })
    }
}

/// Returns a type as a signature has it.
pub fn without_enum_values(ty: &str) -> String {
    String::from_iter(ty.split(['}', '!']).filter_map(|it| it.split(" {").next()))
}

pub struct Model {
    pub classes: Vec<Class>,
    /// The indices of the classes, by their current and former names.
    indices: BTreeMap<&'static str, usize>,
    methods: BTreeMap<&'static str, BTreeMap<&'static str, Method>>,
    pub functions: BTreeMap<&'static str, Function>,
}

impl Model {
    /// # Panics
    /// If the description is not that of the program.
    pub fn new(api: &Api) -> Self {
        let described = |class: &api::Class| {
            described_class(api.code, class.name)
                .expect("the compiler describes only its own classes")
        };
        let infos: Vec<_> = api.classes.iter().map(described).collect();
        let names = infos.iter().enumerate().flat_map(|(index, (info, _))| {
            info.was
                .iter()
                .chain([&info.name])
                .map(move |name| (*name, index))
        });
        let mut model = Self {
            classes: Vec::new(),
            indices: names.collect(),
            methods: BTreeMap::new(),
            functions: BTreeMap::new(),
        };
        let valid = "the compiler writes valid types";
        for (index, (about, (info, definition))) in api.classes.iter().zip(infos).enumerate() {
            let all = api.classes.iter().enumerate();
            let derived = all.filter(|(_, it)| it.bases.contains(&about.name));
            model.classes.push(Class {
                about,
                info,
                layout: Arc::new(model.parse_layout(&definition).expect(valid)),
                definition,
                initial: about
                    .initial
                    .iter()
                    .map(|it| (it.0, it.1.and_then(|it| Json::parse(it.as_bytes()).ok())))
                    .collect(),
                family: [index].into_iter().chain(derived.map(|it| it.0)).collect(),
            });
        }
        for about in api.methods {
            let class = model
                .index(about.class)
                .expect("exposed classes are described");
            let method = model.method(about, class);
            model
                .methods
                .entry(about.class)
                .or_default()
                .insert(about.name, method);
        }
        for (about, code) in api.functions {
            let method = model.method(about, 0);
            model
                .functions
                .insert(about.name, Function { method, code });
        }
        model
    }

    fn method(&self, about: &'static api::Method, class: usize) -> Method {
        let ty = |text| {
            self.parse_type(text)
                .expect("the compiler writes valid types")
        };
        Method {
            about,
            class,
            parameters: about.parameters.iter().map(|it| ty(it.1)).collect(),
            result: ty(about.result),
        }
    }

    pub fn index(&self, class: &str) -> Option<usize> {
        self.indices.get(class).copied()
    }

    pub fn methods(&self) -> impl Iterator<Item = &Method> {
        self.methods.values().flat_map(BTreeMap::values)
    }

    pub fn methods_of(&self, class: &str) -> Option<&BTreeMap<&'static str, Method>> {
        self.methods.get(class)
    }

    /// Returns the layout that a definition describes. Another version of the program may have written it.
    pub fn layout(&self, definition: &str) -> Option<Arc<Layout>> {
        let own = self.class_in(definition).map(|index| &self.classes[index]);
        match own.filter(|class| class.definition == definition) {
            Some(class) => Some(Arc::clone(&class.layout)),
            None => self.parse_layout(definition).map(Arc::new),
        }
    }

    pub fn class_in(&self, definition: &str) -> Option<usize> {
        self.index(definition.lines().next()?)
    }

    fn parse_layout(&self, definition: &str) -> Option<Layout> {
        let name = definition.lines().next()?;
        let (mut owner, mut owners, mut attributes) = (name, Vec::new(), Vec::new());
        for line in definition.lines() {
            // A line without a space names the class that declares the following attributes.
            let Some((name, ty)) = line.split_once(' ') else {
                owner = line;
                continue;
            };
            attributes.push((name.to_owned(), self.parse_type(ty)?));
            owners.push(owner.to_owned());
        }
        Some(Layout {
            name: name.to_owned(),
            class: self.class_in(definition),
            attributes,
            owners,
        })
    }

    /// Returns the type that a signature names, if this program knows the classes and enumerations in it.
    pub fn result_type(&self, text: &str) -> Option<Type> {
        // A signature omits the values of enumerations, which the results of this program's methods list.
        let functions = self.functions.values().map(|it| &it.method);
        let mut results = self.methods().chain(functions).map(|it| it.about.result);
        let own = results.find(|it| without_enum_values(it) == text);
        let ty = schema::Type::parse(own.unwrap_or(text))?;
        self.convert(&ty)
            .filter(|_| ty.classes().iter().all(|it| self.index(it).is_some()))
    }

    fn parse_type(&self, text: &str) -> Option<Type> {
        self.convert(&schema::Type::parse(text)?)
    }

    fn convert(&self, ty: &schema::Type) -> Option<Type> {
        let inner = |ty| self.convert(ty).map(Box::new);
        Some(match ty {
            schema::Type::Nothing => Type::Void,
            schema::Type::Plain(name) => plain(name)?,
            schema::Type::Reference(class) => Type::Reference(self.index(class)),
            schema::Type::Keyed(class) => Type::Keyed(self.index(class)),
            schema::Type::Enumeration(values) => Type::Scalar(Scalar::Enum(values.clone())),
            schema::Type::Optional(content) => Type::Optional(inner(content)?),
            schema::Type::Tuple(of) => Type::Tuple(
                of.iter()
                    .map(|it| self.convert(it))
                    .collect::<Option<_>>()?,
            ),
            schema::Type::Collection(kind, of) => match (kind, &of[..]) {
                (Kind::Map, [key, value]) => Type::Map(inner(key)?, inner(value)?),
                (Kind::List, [schema::Type::Plain(name)]) if name == "octet" => Type::Octets,
                (Kind::Array(length @ 1..), [item]) => Type::List(inner(item)?, Some(*length)),
                (_, [item]) => Type::List(inner(item)?, None),
                _ => return None,
            },
        })
    }
}

fn plain(name: &str) -> Option<Type> {
    let integer = |bytes, is_signed| Scalar::Integer { bytes, is_signed };
    Some(Type::Scalar(match name {
        "void" => return Some(Type::Void),
        "error" => return Some(Type::Error),
        "::blob" => return Some(Type::Blob),
        "boolean" => Scalar::Boolean,
        "octet" => integer(1, false),
        "short" => integer(2, true),
        "int" => integer(4, true),
        "long" => integer(8, true),
        "unsigned short" => integer(2, false),
        "unsigned int" => integer(4, false),
        "unsigned long" => integer(8, false),
        "float" => Scalar::Float,
        "double" => Scalar::Double,
        "::decimal" => Scalar::Decimal,
        "::timer" => Scalar::Timer,
        "char" => Scalar::Char,
        "string" => Scalar::String,
        "::bytes" => Scalar::Bytes,
        "date" => Scalar::Date,
        "time" => Scalar::Time,
        "timestamp" => Scalar::Timestamp,
        "interval" => Scalar::Interval,
        "host" => Scalar::Host,
        _ => return None,
    }))
}
