//! Writes the lines of a dump: the header, a line for each server, their contents, and an end mark.

use super::layout::parameter_types;
use super::to_json::{Output, ToJson};
use super::{FORMAT, Origin, Portable};
use crate::agenda::{Entry, targets};
use crate::definition::Classes;
use crate::graph::{END_OF_VALUES, tag};
use crate::value::{Interval, Timestamp};
use crate::{ClassInfo, Damaged, Program, parameters};
use cmsl_base::identity::ServerId;
use cmsl_client::ServerSpec;
use std::collections::VecDeque;
use std::io::Write;

/// A dump that is being written. Its errors are messages for the user.
pub struct DumpWriter<'a> {
    out: Output<'a>,
    origin: &'a mut dyn Origin,
    /// Objects are numbered throughout the dump, from 1.
    next_number: u64,
    timers: usize,
    /// The latest keyed server whose constructor has been written.
    constructed: Option<ServerId>,
}

impl<'a> DumpWriter<'a> {
    pub fn begin(
        file: &'a mut dyn Write,
        origin: &'a mut dyn Origin,
        program: &Program,
        cluster: u128,
    ) -> Self {
        let mut out = Output::new(file);
        out.format(format_args!(
            "{{\"kind\":\"dump\",\"format\":{FORMAT},\"program\":"
        ));
        out.string(program.name);
        out.format(format_args!(
            ",\"cluster\":\"{cluster:032x}\",\"migrations\":["
        ));
        for (index, name) in Portable::migrations_of(program).iter().enumerate() {
            out.raw(if index == 0 { "" } else { "," });
            out.string(name);
        }
        out.raw("]}\n");
        Self {
            out,
            origin,
            next_number: 1,
            timers: 0,
            constructed: None,
        }
    }

    /// Declares a server. All servers must be declared before the first state.
    pub fn declare(&mut self, server: ServerId, spec: &ServerSpec, partitions: Option<u32>) {
        self.start("server", server);
        self.out.raw("\"class\":");
        self.out.string(&spec.class);
        self.out.raw(",\"name\":");
        self.out.optional(spec.name.as_deref());
        if let Some(count) = partitions {
            self.out.format(format_args!(",\"partitions\":{count}"));
        }
        self.out.format(format_args!(
            ",\"protocol\":\"{}\",\"tolerance\":{},\"replicas\":{},\"durable\":{},\"reads\":\"{}\",\"priority\":{}}}\n",
            spec.protocol.name(),
            spec.tolerance,
            spec.replicas,
            spec.durable,
            spec.reads.name(),
            spec.priority
        ));
    }

    /// Writes the objects and timers of a server, or of one of its partitions. The partitions of a server must
    /// be consecutive. `progress` gets the fraction that is done.
    ///
    /// # Errors
    /// Fails if the output fails, or a stored call cannot be read.
    pub fn state(
        &mut self,
        server: ServerId,
        state: Portable,
        progress: &mut dyn FnMut(f64),
    ) -> Result<(), String> {
        let (class, classes, timers) = (state.class(), state.classes(), state.timers());
        let constructor = state.constructor_of_keys();
        let objects = state.into_objects();
        let mut write = || {
            if let Some(call) = &constructor
                && self.constructed.replace(server) != Some(server)
            {
                self.constructor(server, call, class, &classes)?;
            }
            self.objects(server, &objects, constructor.is_some(), &classes, progress)?;
            (timers.iter()).try_for_each(|timer| self.timer(server, timer, class, &classes))
        };
        write().map_err(|why| why.what)
    }

    /// Writes the end mark, without which the dump cannot be loaded. Returns the numbers of objects and timers.
    ///
    /// # Errors
    /// Fails if the output fails.
    pub fn finish(mut self) -> Result<(usize, usize), String> {
        self.out.raw("{\"kind\":\"end\"}\n");
        self.out.flush().map_err(|why| why.what)?;
        Ok((self.next_number as usize - 1, self.timers))
    }

    fn start(&mut self, kind: &str, server: ServerId) {
        let server = server.0;
        (self.out).format(format_args!("{{\"kind\":\"{kind}\",\"server\":{server},"));
    }

    fn objects(
        &mut self,
        server: ServerId,
        bytes: &[u8],
        is_partition: bool,
        classes: &Classes,
        progress: &mut dyn FnMut(f64),
    ) -> Result<(), Damaged> {
        let mut values = ToJson::new(bytes, &mut self.out, self.origin, classes);
        values.next_number = self.next_number;
        let (first, root) = (values.from.u8()?, values.from.varint()?);
        if first != tag::OBJECT || values.from.u8()? != END_OF_VALUES {
            return Err(Damaged::new("a state does not start with its root"));
        }
        // Objects follow in the order of their first references, so those of the keys come first.
        let mut roots = match is_partition {
            true => keys(&mut values)?,
            false => VecDeque::from([(root, None)]),
        };
        while values.from.remaining() > 0 {
            let id = values.from.varint()?;
            let number = values.number_of(id);
            values.out.format(format_args!(
                "{{\"kind\":\"object\",\"server\":{},\"id\":{number},",
                server.0
            ));
            match roots.pop_front_if(|(root, _)| *root == id) {
                Some((_, Some(key))) => {
                    values.out.raw("\"key\":");
                    values.out.string(key);
                    values.out.raw(",");
                }
                Some((_, None)) => values.out.raw("\"root\":true,"),
                None => {}
            }
            values.object()?;
            values.out.raw("\n");
            values.out.flush_if_full()?;
            progress(1.0 - values.from.remaining() as f64 / bytes.len() as f64);
        }
        if !roots.is_empty() {
            return Err(Damaged::new("a key has no object of its own"));
        }
        self.next_number = values.next_number;
        Ok(())
    }

    fn constructor(
        &mut self,
        server: ServerId,
        call: &[u8],
        class: &ClassInfo,
        classes: &Classes,
    ) -> Result<(), Damaged> {
        let mut all = class.constructors.iter();
        let target = all.find(|it| call.starts_with(&it.number.to_le_bytes()));
        let target = target.ok_or_else(|| Damaged::new("the keys have an unknown constructor"))?;
        self.start("constructor", server);
        self.call(target.signature, Some(target.parameters), call, classes)
    }

    fn timer(
        &mut self,
        server: ServerId,
        timer: &Entry,
        class: &ClassInfo,
        classes: &Classes,
    ) -> Result<(), Damaged> {
        self.timers += 1;
        self.start("timer", server);
        self.out
            .format(format_args!("\"id\":\"{}\",", timer.number));
        if let Some(key) = parameters::key_of(&timer.bytes) {
            self.out.raw("\"key\":");
            self.out.string(key);
            self.out.raw(",");
        }
        (self.out).format(format_args!("\"due\":\"{}\",", Timestamp(timer.due)));
        for (name, length) in [("delay", timer.delay), ("period", timer.period)] {
            if length != 0 {
                (self.out).format(format_args!("\"{name}\":\"{}\",", Interval(length)));
            }
        }
        let resolved = timer.resolve(class, true).filter(|it| it.moved.is_none());
        let target = resolved.and_then(|it| targets::with_number(class, it.number));
        let names = target.map(|it| it.parameters);
        self.call(&timer.name, names, &timer.bytes, classes)
            .map_err(|why| Damaged::unfit(format!("the timer for `{}`: {why}", timer.name)))
    }

    /// Ends a line with a call. Without the names of the parameters, its arguments are an array.
    fn call(
        &mut self,
        signature: &str,
        names: Option<&[&str]>,
        call: &[u8],
        classes: &Classes,
    ) -> Result<(), Damaged> {
        let types = parameter_types(signature, &[]).map_err(Damaged::unfit)?;
        let mut values = ToJson::new(
            parameters::split(call).0,
            &mut self.out,
            self.origin,
            classes,
        );
        values.from.u64()?;
        values.out.raw("\"method\":");
        values.out.string(signature);
        values.out.raw(",\"arguments\":");
        values.out.raw(names.map_or("[", |_| "{"));
        values.is_argument = true;
        for (index, ty) in types.iter().enumerate() {
            values.out.comma(index);
            if let Some(names) = names {
                values.out.string(names.get(index).unwrap_or(&""));
                values.out.raw(":");
            }
            values.value(ty)?;
        }
        values.is_argument = false;
        values.out.raw(names.map_or("]", |_| "}"));
        values.out.raw(",\"objects\":[");
        let mut number = 1;
        while number < values.next_number {
            values.out.comma(number as usize - 1);
            values.out.format(format_args!("{{\"id\":{number},"));
            values.object()?;
            number += 1;
        }
        values.out.raw("]}\n");
        values.from.finish()?;
        self.out.flush_if_full()
    }
}

/// Reads the root of a partition, and returns the id of each key's object.
fn keys<'a>(values: &mut ToJson<'a, '_>) -> Result<VecDeque<(u64, Option<&'a str>)>, Damaged> {
    let (_id, _class, _constructor) = (
        values.from.varint()?,
        values.layout()?,
        values.from.bytes()?,
    );
    let mut keys = VecDeque::new();
    for _ in 0..values.from.count(1)? {
        let key = values.from.str()?;
        if values.from.u8()? != tag::OBJECT {
            return Err(Damaged::new("a key has no object"));
        }
        let id = values.from.varint()?;
        values.number_of(id);
        keys.push_back((id, Some(key)));
    }
    Ok(keys)
}
