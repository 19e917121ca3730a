//! A structured description of a generated program, and its conversion to source code.
//!
//! Classes are identified by index and attributes by id. Edits change neither, so the model can
//! follow an attribute across versions without relying on names.

use super::value::{Change, Holder, Op, Value};
use std::fmt::Write as _;

/// The type of an attribute or element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ty {
    /// A predefined type, such as a number, string or time, by its name in CMSL.
    Plain(&'static str),
    /// The enumeration with this index.
    Enum(usize),
    /// A reference to an object of the class with this index. Class 0 is the server.
    Object(usize),
    List(Box<Ty>),
    Set(Box<Ty>),
    Bag(Box<Ty>),
    Map(Box<Ty>, Box<Ty>),
    /// An array of the given length. Arrays occur only as attributes, never as elements.
    Array(Box<Ty>, usize),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Attribute {
    /// Identifies the attribute across all versions of a program.
    pub id: u32,
    pub name: String,
    pub ty: Ty,
    /// Former names.
    pub was: Vec<String>,
    /// Initial value in newly created objects.
    pub initial: Option<i64>,
}

/// A class. The first class of a program is its server class.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Class {
    pub base: Option<usize>,
    pub attributes: Vec<Attribute>,
    /// Names of dropped attributes, which stored objects may still have.
    pub dropped: Vec<String>,
    /// Number of unused methods.
    pub methods: usize,
}

/// A version of a program.
#[derive(Clone, Debug, Default)]
pub struct Program {
    /// The value names of each enumeration.
    pub enums: Vec<Vec<String>>,
    pub classes: Vec<Class>,
    /// Whether the declarations appear in reverse order in the source code.
    pub backwards: bool,
    /// The classes of the objects that `fill` creates.
    pub made: Vec<usize>,
    /// Body of the method `fill`, which runs once to create the initial data.
    pub fill: Vec<Op>,
    /// Body of the method `edit`, which each version runs after it has opened the data.
    pub edit: Vec<Op>,
}

impl Program {
    /// Returns a class and its ancestors, starting with the root.
    pub fn line(&self, class: usize) -> Vec<usize> {
        let above = self.classes[class].base;
        let mut line = above.map_or(Vec::new(), |base| self.line(base));
        line.push(class);
        line
    }

    /// Returns all attributes of a class in order, inherited ones first.
    pub fn attributes(&self, class: usize) -> impl Iterator<Item = &Attribute> {
        let line = self.line(class).into_iter();
        line.flat_map(|class| &self.classes[class].attributes)
    }

    /// Returns the index of the class that declares the attribute `id`, and the attribute.
    pub fn find(&self, id: u32) -> Option<(usize, &Attribute)> {
        let all = (0..).zip(&self.classes);
        let mut all =
            all.flat_map(|(place, class)| class.attributes.iter().map(move |a| (place, a)));
        all.find(|(_, attribute)| attribute.id == id)
    }

    /// Returns a type's name in source code, without the length of an array.
    pub fn name(&self, ty: &Ty) -> String {
        match ty {
            Ty::Plain(name) => (*name).to_owned(),
            Ty::Enum(place) => format!("level{place}"),
            Ty::Object(class) => format!("c{class}"),
            Ty::List(of) => format!("list<{}>", self.name(of)),
            Ty::Set(of) => format!("set<{}>", self.name(of)),
            Ty::Bag(of) => format!("bag<{}>", self.name(of)),
            Ty::Map(key, of) => format!("map<{}, {}>", self.name(key), self.name(of)),
            Ty::Array(of, _) => self.name(of),
        }
    }

    /// Returns the program's source code.
    pub fn text(&self) -> String {
        let mut items = Vec::new();
        for (place, values) in self.enums.iter().enumerate() {
            items.push(format!("enum level{place} {{ {} }};\n", values.join(", ")));
        }
        items.extend((0..self.classes.len()).map(|class| self.class(class)));
        if self.backwards {
            items.reverse();
        }
        items.push("void main () { }\n".to_owned());
        items.concat()
    }

    fn class(&self, place: usize) -> String {
        let class = &self.classes[place];
        let word = if place == 0 { "server " } else { "" };
        let mut text = format!("{word}class c{place}");
        if let Some(base) = class.base {
            let _ = write!(text, " : public c{base}");
        }
        text.push_str(" {\n  public:\n");
        for number in 0..class.methods {
            let _ = writeln!(
                text,
                "    int unused{number} (int by) {{ return by + {number}; }}"
            );
        }
        if place == 0 {
            let _ = writeln!(text, "    c0 myself () {{ return this; }}");
            let _ = writeln!(
                text,
                "    void fill (c0 other) {{\n{}    }}",
                self.filling()
            );
            let _ = writeln!(
                text,
                "    void edit (c0 other) {{\n{}    }}",
                self.body(&self.edit)
            );
        }
        for attribute in &class.attributes {
            let _ = write!(
                text,
                "    attribute {} {}",
                self.name(&attribute.ty),
                attribute.name
            );
            if let Ty::Array(_, length) = attribute.ty {
                let _ = write!(text, "[{length}]");
            }
            if !attribute.was.is_empty() {
                let _ = write!(text, " was {}", attribute.was.join(", "));
            }
            if let Some(initial) = attribute.initial {
                let _ = write!(text, " = {initial}");
            }
            text.push_str(";\n");
        }
        if !class.dropped.is_empty() {
            let _ = writeln!(text, "    drop {};", class.dropped.join(", "));
        }
        text + "}\n"
    }

    fn filling(&self) -> String {
        let made = self.made.iter().enumerate();
        let made =
            made.map(|(number, class)| format!("        c{class} o{number} = new c{class};\n"));
        made.collect::<String>() + &self.body(&self.fill)
    }

    fn body(&self, ops: &[Op]) -> String {
        let mut body = Body {
            program: self,
            text: String::new(),
            locals: 0,
        };
        ops.iter().for_each(|op| body.op(op));
        body.text
    }
}

/// Builder for the source code of a method body.
struct Body<'a> {
    program: &'a Program,
    text: String,
    locals: usize,
}

impl Body<'_> {
    fn line(&mut self, line: &str) {
        let _ = writeln!(self.text, "        {line}");
    }

    fn op(&mut self, op: &Op) {
        let Some((class, attribute)) = self.program.find(op.attribute) else {
            return;
        };
        // Access the attribute through its declaring class, because a derived class may hide it
        // with one of the same name.
        let at = format!("at{}", self.locals);
        self.locals += 1;
        let holder = match &op.holder {
            Holder::Server => "this".to_owned(),
            Holder::Made(number) => format!("o{number}"),
            Holder::ReferencedBy(id) => match self.program.find(*id) {
                Some((_, first)) => format!("this->{}", first.name),
                None => return,
            },
        };
        let is_guarded = matches!(op.holder, Holder::ReferencedBy(_));
        if is_guarded {
            self.line(&format!("if ({holder} != null) {{"));
        }
        let place = if class == 0 {
            format!("this->{}", attribute.name)
        } else {
            self.line(&format!("c{class} {at} = {holder};"));
            format!("{at}->{}", attribute.name)
        };
        self.change(&place, &attribute.ty, &op.change);
        if is_guarded {
            self.line("}");
        }
    }

    fn change(&mut self, place: &str, ty: &Ty, change: &Change) {
        match (change, ty) {
            (Change::Set(Value::Many(values)), Ty::Array(of, _)) => {
                for (index, value) in values.iter().enumerate() {
                    let value = self.value(of, value);
                    self.line(&format!("{place}[{index}] = {value};"));
                }
            }
            (Change::Set(value), _) => {
                let value = self.value(ty, value);
                self.line(&format!("{place} = {value};"));
            }
            (Change::Add(value), Ty::List(of) | Ty::Set(of) | Ty::Bag(of)) => {
                let value = self.value(of, value);
                let method = if matches!(ty, Ty::List(_)) {
                    "append"
                } else {
                    "insert"
                };
                self.line(&format!("{place}.{method} ({value});"));
            }
            (Change::Put(index, value), Ty::Array(of, _)) => {
                let value = self.value(of, value);
                self.line(&format!("{place}[{index}] = {value};"));
            }
            (Change::Put(_, value), Ty::List(of)) => {
                let value = self.value(of, value);
                self.line(&format!("if (length ({place}) > 0) {place}[0] = {value};"));
            }
            (Change::Entry(key, value), Ty::Map(keys, of)) => {
                let (key, value) = (self.value(keys, key), self.value(of, value));
                self.line(&format!("{place}[{key}] = {value};"));
            }
            (Change::Shorten, _) => {
                self.line(&format!("if (length ({place}) > 0) {place}.remove (0);"));
            }
            _ => {}
        }
    }

    /// Returns an expression for `value`, after writing any statements that the expression needs.
    fn value(&mut self, ty: &Ty, value: &Value) -> String {
        let made = |class| format!("new c{class}");
        match (value, ty) {
            (Value::Number(number), _) => format!("({}) {number}", self.program.name(ty)),
            (Value::Fraction(number), _) => format!("({}) {number:?}", self.program.name(ty)),
            (Value::Text(text), _) => format!("{text:?}"),
            (Value::Fixed(source, _), _) => (*source).to_owned(),
            (Value::Enum(name), _) => name.clone(),
            (Value::Null, _) => "null".to_owned(),
            (Value::Object(number), _) => format!("o{number}"),
            (Value::New(class), _) => made(class),
            (Value::Myself, _) => "this".to_owned(),
            (Value::OtherServer, _) => "other".to_owned(),
            (Value::Many(values), Ty::List(of) | Ty::Set(of) | Ty::Bag(of)) => {
                let method = if matches!(ty, Ty::List(_)) {
                    "append"
                } else {
                    "insert"
                };
                let local = self.local(ty);
                for value in values {
                    let value = self.value(of, value);
                    self.line(&format!("{local}.{method} ({value});"));
                }
                local
            }
            (Value::Entries(entries), Ty::Map(keys, of)) => {
                let local = self.local(ty);
                for (key, value) in entries {
                    let (key, value) = (self.value(keys, key), self.value(of, value));
                    self.line(&format!("{local}[{key}] = {value};"));
                }
                local
            }
            _ => "0".to_owned(),
        }
    }

    fn local(&mut self, ty: &Ty) -> String {
        let name = format!("local{}", self.locals);
        self.locals += 1;
        let declared = format!("{} {name};", self.program.name(ty));
        self.line(&declared);
        name
    }
}
