//! The model: it predicts the state that each version finds and the data that it must refuse,
//! independently of the storage format.

use super::program::{Attribute, Program, Ty};
use super::value::{Change, Holder, Op, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// Id of the other server, which is passed to `fill` and `edit`.
pub const OTHER_SERVER_ID: u64 = 77;

/// An object.
#[derive(Clone, Debug)]
struct Instance {
    class: usize,
    values: BTreeMap<u32, Value>,
}

/// The state of a server, and the traces that earlier versions have left in its snapshot and log.
#[derive(Clone, Debug)]
pub struct State {
    /// All objects, starting with the server.
    things: Vec<Instance>,
    /// The `(version, class)` pairs for which an object or a change is stored.
    stored: BTreeSet<(usize, usize)>,
    /// The stored enumeration values, with the id of the attribute that held each.
    enums: BTreeSet<(u32, String)>,
    /// The last version that has changed the state, and the objects that it left.
    written: (usize, Vec<(usize, Instance)>),
}

impl State {
    /// Returns the state after the server's constructor has run.
    pub fn new(version: usize, program: &Program) -> State {
        let mut state = State {
            things: Vec::new(),
            stored: BTreeSet::new(),
            enums: BTreeSet::new(),
            written: (version, Vec::new()),
        };
        state.make(program, 0);
        state.store(version, 0);
        state
    }

    fn make(&mut self, program: &Program, class: usize) -> usize {
        let values = program.attributes(class).map(|attribute| {
            let zero = Value::zero(program, &attribute.ty);
            let value = match attribute.initial {
                Some(initial) => Value::Number(initial.into()),
                None => zero,
            };
            (attribute.id, value)
        });
        let values = values.collect();
        self.things.push(Instance { class, values });
        self.things.len() - 1
    }

    /// Records that an object was stored with all its attributes.
    fn store(&mut self, version: usize, thing: usize) {
        let Instance { class, values } = &self.things[thing];
        self.stored.insert((version, *class));
        for (id, value) in values {
            note(&mut self.enums, *id, value);
        }
    }

    /// Returns the objects reachable from the server, in breadth-first order.
    fn reached(&self, program: &Program) -> Vec<usize> {
        let mut reached = vec![0];
        let mut next = 0;
        while let Some(thing) = reached.get(next).map(|id| &self.things[*id]) {
            next += 1;
            for attribute in program.attributes(thing.class) {
                for value in thing.values[&attribute.id].all() {
                    if let Value::Object(id) = value
                        && !reached.contains(id)
                    {
                        reached.push(*id);
                    }
                }
            }
        }
        reached
    }

    /// Runs `fill`.
    pub fn fill(&mut self, version: usize, program: &Program) {
        let first = self.things.len();
        for class in &program.made {
            self.make(program, *class);
        }
        self.run(version, program, &program.fill, first);
    }

    /// Runs `edit`.
    pub fn edit(&mut self, version: usize, program: &Program) {
        self.run(version, program, &program.edit, self.things.len());
    }

    fn run(&mut self, version: usize, program: &Program, ops: &[Op], first_new: usize) {
        for op in ops {
            let Some((_, attribute)) = program.find(op.attribute) else {
                continue;
            };
            let holder = match &op.holder {
                Holder::Server => 0,
                Holder::Made(number) => first_new + number,
                Holder::ReferencedBy(id) => match self.things[0].values.get(id) {
                    Some(Value::Object(id)) => *id,
                    _ => continue,
                },
            };
            if self.change(program, holder, attribute, &op.change, first_new) && holder < first_new
            {
                let class = self.things[holder].class;
                self.stored.insert((version, class));
                self.written.0 = version;
                if let Change::Set(value)
                | Change::Add(value)
                | Change::Put(_, value)
                | Change::Entry(_, value) = &op.change
                {
                    note(&mut self.enums, op.attribute, value);
                }
                if let Change::Entry(key, _) = &op.change {
                    note(&mut self.enums, op.attribute, key);
                }
            }
        }
        for thing in self.reached(program) {
            if thing >= first_new {
                self.store(version, thing);
            }
        }
        if self.written.0 == version {
            let reached = self.reached(program).into_iter();
            self.written.1 = reached.map(|id| (id, self.things[id].clone())).collect();
        }
    }

    /// Applies a change to an attribute. Returns false if the change does not apply.
    fn change(
        &mut self,
        program: &Program,
        holder: usize,
        attribute: &Attribute,
        change: &Change,
        first_new: usize,
    ) -> bool {
        let mut value = self.things[holder].values[&attribute.id].clone();
        let mut real = |value: &Value| self.real(program, value, first_new);
        match (&mut value, change) {
            (value, Change::Set(new)) => *value = real(new),
            (Value::Many(values), Change::Add(new)) => values.push(real(new)),
            (Value::Many(values), Change::Put(place, new)) => {
                let new = real(new);
                match values.get_mut(*place) {
                    Some(value) => *value = new,
                    None => return false,
                }
            }
            (Value::Many(values), Change::Shorten) => {
                if values.is_empty() {
                    return false;
                }
                values.remove(0);
            }
            (Value::Entries(entries), Change::Entry(key, new)) => {
                entries.push((real(key), real(new)));
            }
            _ => return false,
        }
        let value = value.kept(program, &attribute.ty);
        self.things[holder].values.insert(attribute.id, value);
        true
    }

    /// Evaluates a value of the program in this state: creates new objects and resolves references
    /// to object ids.
    fn real(&mut self, program: &Program, value: &Value, first_new: usize) -> Value {
        match value {
            Value::Object(number) => Value::Object(first_new + number),
            Value::New(class) => Value::Object(self.make(program, *class)),
            Value::Myself => Value::Object(0),
            Value::Many(values) => {
                let values = values
                    .iter()
                    .map(|value| self.real(program, value, first_new));
                Value::Many(values.collect())
            }
            Value::Entries(entries) => {
                let entries = entries.iter().map(|(key, value)| {
                    let key = self.real(program, key, first_new);
                    (key, self.real(program, value, first_new))
                });
                Value::Entries(entries.collect())
            }
            value => value.clone(),
        }
    }

    /// Models a snapshot, which stores the whole state and replaces the log. Until a version has changed
    /// the state, the objects with attributes that it drops keep their previous form.
    pub fn snapshot(&mut self, version: usize, program: &Program) {
        self.stored.clear();
        self.enums.clear();
        let (writer, things) = self.written.clone();
        for (thing, Instance { class, values }) in things {
            let is_kept = |id: &u32| program.attributes(class).any(|it| it.id == *id);
            if values.keys().all(is_kept) {
                self.store(version, thing);
            } else {
                self.stored.insert((writer, class));
                (values.iter()).for_each(|(id, value)| note(&mut self.enums, *id, value));
            }
        }
    }

    /// Returns the state as `version` reads it, or the acceptable refusal messages if it must
    /// refuse the data.
    pub fn seen_by(&self, versions: &[Program], version: usize) -> Result<State, Vec<String>> {
        let program = &versions[version];
        let mut refusals = Vec::new();
        for (former, class) in &self.stored {
            refusals.extend(refused(&versions[*former], program, *class));
        }
        for (id, level) in &self.enums {
            let is_there = program.enums.iter().flatten().any(|known| known == level);
            if program.find(*id).is_some() && !is_there {
                refusals.push(format!(
                    "the stored value `{level}` is gone from its enumeration"
                ));
            }
        }
        if !refusals.is_empty() {
            return Err(refusals);
        }
        let mut seen = self.clone();
        for thing in &mut seen.things {
            if thing.class >= program.classes.len() {
                continue;
            }
            let values = program.attributes(thing.class).map(|attribute| {
                let stored = thing.values.get(&attribute.id).cloned();
                let zero = Value::zero(program, &attribute.ty);
                // If the model's value has an incompatible type, use the default. That value cannot
                // have been stored, or the data would have been refused above.
                let value = stored.filter(|value| value.is_like(&zero)).unwrap_or(zero);
                (attribute.id, value.kept(program, &attribute.ty))
            });
            thing.values = values.collect();
        }
        Ok(seen)
    }

    /// Formats the state: the server's attributes, then those of every reachable object. Objects
    /// are numbered in order of appearance.
    pub fn shown(&self, program: &Program) -> String {
        let mut text = String::new();
        for id in self.reached(program) {
            let thing = &self.things[id];
            if id > 0 {
                let _ = write!(text, "\n#{id} c{} ", thing.class);
            }
            let values = program.attributes(thing.class).map(|attribute| {
                let value = shown(&thing.values[&attribute.id], &attribute.ty);
                format!("{} = {value}", attribute.name)
            });
            let values: Vec<String> = values.collect();
            let _ = match values.is_empty() {
                true => write!(text, "{{ }}"),
                false => write!(text, "{{ {} }}", values.join(", ")),
            };
        }
        renumbered(&text)
    }
}

fn note(enums: &mut BTreeSet<(u32, String)>, id: u32, value: &Value) {
    for value in value.all() {
        if let Value::Enum(name) = value {
            enums.insert((id, name.clone()));
        }
    }
}

fn shown(value: &Value, ty: &Ty) -> String {
    let all = |values: &[Value], of: &Ty| {
        let values: Vec<String> = values.iter().map(|value| shown(value, of)).collect();
        format!("[{}]", values.join(", "))
    };
    match (value, ty) {
        (Value::Number(number), _) => number.to_string(),
        (Value::Fraction(number), Ty::Plain("float")) => (*number as f32).to_string(),
        (Value::Fraction(number), _) => number.to_string(),
        (Value::Text(text), _) => format!("{text:?}"),
        (Value::Fixed(_, shown), _) => (*shown).to_owned(),
        (Value::Enum(name), _) => name.clone(),
        (Value::Object(id), _) => format!("#{id}"),
        (Value::OtherServer, _) => format!("server {OTHER_SERVER_ID}"),
        (Value::Many(values), Ty::List(of) | Ty::Set(of) | Ty::Bag(of) | Ty::Array(of, _)) => {
            all(values, of)
        }
        (Value::Entries(entries), Ty::Map(keys, of)) => {
            let entries = entries.iter();
            let entries =
                entries.map(|(key, value)| format!("{}: {}", shown(key, keys), shown(value, of)));
            format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
        }
        _ => "null".to_owned(),
    }
}

/// Renumbers the object ids (`#n`) in `text` in order of first appearance.
pub fn renumbered(text: &str) -> String {
    let mut known: Vec<&str> = Vec::new();
    let mut parts = text.split('#');
    let mut new = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part
            .find(|c: char| !c.is_ascii_digit())
            .unwrap_or(part.len());
        let (id, rest) = part.split_at(end);
        let place = known.iter().position(|one| *one == id).unwrap_or_else(|| {
            known.push(id);
            known.len() - 1
        });
        let _ = write!(new, "#{place}{rest}");
    }
    new
}

/// Returns the reasons why the program `is` must refuse a class stored by the program `was`.
fn refused(was: &Program, is: &Program, class: usize) -> Vec<String> {
    let mut refusals = Vec::new();
    if class >= is.classes.len() {
        return vec![format!(
            "class `c{class}` was stored, and this program has none of this name"
        )];
    }
    // The message names the class that declares the attribute.
    let begin = |program: &Program, id: u32| {
        let owner = program.find(id).map_or(class, |(owner, _)| owner);
        format!("class `c{owner}` was stored with")
    };
    for stored in was.attributes(class) {
        let ty = typed(was, &stored.ty);
        let line = is.line(class);
        let is_dropped = |class: &usize| is.classes[*class].dropped.contains(&stored.name);
        let now = is
            .attributes(class)
            .find(|attribute| attribute.id == stored.id);
        let now = now.filter(|now| now.name == stored.name || now.was.contains(&stored.name));
        match now {
            Some(now) if fits(&stored.ty, &now.ty) => {}
            Some(now) => refusals.push(format!(
                "{} `{ty} {1}`, and now has `{2} {1}`, which is an incompatible type",
                begin(is, now.id),
                now.name,
                typed(is, &now.ty)
            )),
            None if line.iter().any(is_dropped) => {}
            None if let Some((base, _)) = was.find(stored.id) && !line.contains(&base) => refusals.push(format!(
"class `c{class}` was stored with `{ty} {}` of class `c{base}`, which is no longer its base", stored.name)),
None => refusals.push(format!(
                "{} `{ty} {}`, which it no longer has",
                begin(was, stored.id),
                stored.name
            )),
        }
    }
    refusals
}

/// Formats a type as the runtime's messages do.
fn typed(program: &Program, ty: &Ty) -> String {
    match ty {
        Ty::Enum(place) => format!("level{place} {{{}}}", program.enums[*place].join(", ")),
        Ty::List(of) => format!("list<{}>", typed(program, of)),
        Ty::Set(of) => format!("set<{}>", typed(program, of)),
        Ty::Bag(of) => format!("bag<{}>", typed(program, of)),
        Ty::Map(key, of) => format!("map<{}, {}>", typed(program, key), typed(program, of)),
        Ty::Array(of, length) => format!("{}[{length}]", typed(program, of)),
        ty => program.name(ty),
    }
}

/// Each number type, with the types that an attribute of that type may be widened to.
pub const WIDER: [(&str, &[&str]); 7] = [
    (
        "octet",
        &[
            "short",
            "int",
            "long",
            "unsigned short",
            "unsigned int",
            "unsigned long",
        ],
    ),
    ("short", &["int", "long"]),
    ("int", &["long"]),
    (
        "unsigned short",
        &["int", "long", "unsigned int", "unsigned long"],
    ),
    ("unsigned int", &["long", "unsigned long"]),
    ("float", &["double"]),
    ("long", &[]),
];

/// Returns whether an attribute stored with type `was` can be read as type `is`.
fn fits(was: &Ty, is: &Ty) -> bool {
    match (was, is) {
        (Ty::Plain(was), Ty::Plain(is)) => {
            was == is
                || WIDER
                    .iter()
                    .any(|(narrow, wide)| narrow == was && wide.contains(is))
        }
        (Ty::List(was), Ty::List(is))
        | (Ty::Set(was), Ty::Set(is))
        | (Ty::Bag(was), Ty::Bag(is)) => fits(was, is),
        (Ty::Map(key, was), Ty::Map(keys, is)) => fits(key, keys) && fits(was, is),
        (Ty::Array(was, length), Ty::Array(is, longer)) => length <= longer && fits(was, is),
        (was, is) => was == is,
    }
}
