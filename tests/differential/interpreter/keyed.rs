//! Keyed servers. Each key is a server of its own, which is constructed when it is first named.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::value::{Item, Value};
use super::world::Routine;
use super::{Interpreter, Step, Stop, abandon};

#[derive(Clone)]
pub struct KeyedServer<'a> {
    class: usize,
    constructor: Option<Routine<'a>>,
    arguments: Vec<Value>,
    objects: BTreeMap<Rc<str>, usize>,
}

#[derive(Clone)]
pub struct Key {
    server: usize,
    pub name: Rc<str>,
    /// Whether a method that is not `const` has completed.
    pub exists: bool,
}

impl<'a> Interpreter<'a> {
    pub(super) fn new_keyed(
        &mut self,
        class: usize,
        constructor: Option<Routine<'a>>,
        arguments: &[Value],
    ) -> Step<Value> {
        let arguments = self.copies(arguments, None)?;
        self.keyed.push(KeyedServer {
            class,
            constructor,
            arguments,
            objects: BTreeMap::new(),
        });
        Ok(Value::Keyed(self.keyed.len() - 1))
    }

    /// Evaluates `k[name]`.
    pub(super) fn key(&mut self, server: usize, name: &Rc<str>) -> Step<Value> {
        if !(1..=1024).contains(&name.len()) {
            return abandon("invalid keys are not supported");
        }
        if !self.keyed[server].objects.contains_key(name) {
            self.expects_server = true;
            let (object, name) = (self.allocate(self.keyed[server].class), name.clone());
            self.keyed[server].objects.insert(name.clone(), object);
            let exists = false;
            self.keys.insert(
                object,
                Key {
                    server,
                    name,
                    exists,
                },
            );
            self.reset_key(object)?;
        }
        Ok(Value::one(Item::Server(self.keyed[server].objects[name])))
    }

    /// Makes a key absent.
    pub(super) fn reset_key(&mut self, object: usize) -> Step<()> {
        let server = self.keyed[self.keys[&object].server].clone();
        self.keys.entry(object).and_modify(|it| it.exists = false);
        let blank = self.allocate(server.class);
        self.heap[object].fields = self.heap[blank].fields.clone();
        let arguments = self.copies(&server.arguments, None)?;
        let timers = self.agenda.timers.len();
        let constructed = self.at_server(Some(object), |interpreter| {
            interpreter.initialise(object, server.constructor.as_ref(), arguments)
        });
        let has_timers = self.agenda.timers.iter().any(|it| it.server == object);
        match constructed {
            Err(Stop::Raised(_)) => abandon("constructors of keys must not raise"),
            _ if has_timers || timers != self.agenda.timers.len() => {
                abandon("timers of absent keys are not supported")
            }
            constructed => constructed,
        }
    }

    /// Evaluates `k.contains (name)` or `k.keys (after, limit)`.
    pub(super) fn keyed_method(
        &self,
        server: usize,
        method: &str,
        arguments: &[Value],
    ) -> Step<Value> {
        let objects = self.keyed[server].objects.iter();
        let mut names = objects.filter(|it| self.keys[it.1].exists).map(|it| it.0);
        match (method, arguments) {
            ("contains", [Value::Text(name)]) => Ok(Value::Boolean(names.any(|it| it == name))),
            ("keys", [Value::Text(after), Value::Integer(_, limit @ 0..)]) => {
                let page = names.filter(|it| *it > after).take(*limit as usize);
                Ok(Value::List(Rc::new(
                    page.map(|it| Value::Text(it.clone())).collect(),
                )))
            }
            _ => abandon("unknown method"),
        }
    }
}
