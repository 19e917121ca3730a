//! The servers of a dump that has been read, and the delta that creates each *part*: a server without keys, or
//! one partition.
//!
//! The servers get their ids only after all checks. Until then, references among them hold *provisional ids*,
//! which are replaced in place.

use super::Portable;
use super::calls::StoredCall;
use super::from_json::{Encoded, FIRST_ID, Scope};
use crate::agenda::{Change, Entry, prefix_changes};
use crate::definition::Classes;
use crate::graph::{END_OF_VALUES, tag};
use crate::heap::{CLASS, DEFINED, PARTITION_NUMBER, ROOT};
use crate::{ClassInfo, ServerClass, parameters};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Writer;
use cmsl_client::ServerSpec;
use cmsl_client::call::keyed::{PARTITIONS_MAX, Partitions};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The lowest provisional id, which no directory reaches.
pub(super) const NEW_SERVER_IDS: u64 = 1 << 61;
/// The id of the root of a partition.
const PARTITION_ID: u64 = FIRST_ID - 1;
/// Approximate memory that a host needs for an object, apart from its attributes.
const OBJECT_BYTES: usize = 64;
/// Approximate ratio of the memory that a host needs during an installation to the size of the encoding.
const BYTES_FACTOR: usize = 6;

/// Returns the provisional id of the server with this index, or of its first partition.
pub(super) fn new_server_id(index: usize) -> ServerId {
    ServerId(NEW_SERVER_IDS + index as u64 * u64::from(PARTITIONS_MAX))
}

/// A server of the dump.
pub(super) struct Declared {
    line: u64,
    class: &'static ServerClass,
    pub info: &'static ClassInfo,
    rules: String,
    pub spec: ServerSpec,
    pub partitions: Option<u32>,
    pub constructor: Option<StoredCall>,
    /// The classes that its objects use, in the order of their definitions.
    pub defined: Vec<u32>,
    parts: Vec<Part>,
}

#[derive(Default)]
pub(super) struct Part {
    /// The index of each key's object. The root of a server without keys has the empty key.
    roots: BTreeMap<String, u32>,
    /// The indices of all objects, each after one that refers to it.
    objects: Vec<u32>,
    pub timers: Vec<Timer>,
    pub timer_bytes: usize,
}

pub(super) struct Timer {
    pub line: u64,
    pub entry: Entry,
    pub new_servers: Vec<usize>,
}

/// An object, with its ranges in the [`Encoded`] states. The line is 0 if it has only been referred to.
#[derive(Clone, Default)]
pub(super) struct Object {
    pub line: u64,
    pub server: u32,
    pub class: u32,
    pub bytes: Range<usize>,
    pub references: Range<usize>,
}

impl Declared {
    pub fn new(
        line: u64,
        class: &'static ServerClass,
        blank: &Portable,
        spec: ServerSpec,
        partitions: Option<u32>,
    ) -> Self {
        Self {
            line,
            class,
            info: blank.class(),
            rules: blank.rules().to_owned(),
            spec,
            partitions,
            constructor: None,
            defined: Vec::from_iter(partitions.map(|_| PARTITION_NUMBER)),
            parts: Vec::from_iter((0..partitions.unwrap_or(1)).map(|_| Part::default())),
        }
    }

    pub fn part_of(&mut self, key: Option<&str>) -> &mut Part {
        let first = new_server_id(0);
        let partitions = self.partitions.and_then(|it| Partitions::new(first, it));
        let id = partitions
            .zip(key)
            .map_or(first, |(all, key)| all.of_key(key));
        &mut self.parts[(id.0 - first.0) as usize]
    }

    pub fn add_root(
        &mut self,
        key: Option<&str>,
        index: u32,
        class: &ClassInfo,
    ) -> Result<(), String> {
        if class.name != self.info.name {
            let (own, found) = (self.info.name, class.name);
            return Err(format!("the server has the class `{own}`, not `{found}`"));
        }
        let roots = &mut self.part_of(key).roots;
        match (roots.insert(key.unwrap_or_default().to_owned(), index), key) {
            (None, _) => Ok(()),
            (Some(_), Some(key)) => Err(format!("the key {key:?} already has an object")),
            (Some(_), None) => Err("the server already has a root".to_owned()),
        }
    }

    /// Checks what the lines of the server must contain together.
    fn check_lines(&self) -> Result<(), String> {
        let line = self.line;
        match self.partitions {
            Some(_) if self.constructor.is_none() => {
                return Err(format!(
                    "line {line}: no line has the constructor of the server's keys"
                ));
            }
            None if self.parts.iter().any(|it| it.roots.is_empty()) => {
                return Err(format!(
                    "line {line}: no object of the server has \"root\": true"
                ));
            }
            Some(_) | None => {}
        }
        for part in &self.parts {
            let mut numbers = BTreeSet::new();
            for Timer { line, entry, .. } in &part.timers {
                if !numbers.insert(entry.number) {
                    return Err(format!(
                        "line {line}: another timer has the id {}",
                        entry.number
                    ));
                }
                if let Some(key) = parameters::key_of(&entry.bytes)
                    && !part.roots.contains_key(key)
                {
                    return Err(format!("line {line}: no object has the key {key:?}"));
                }
            }
        }
        Ok(())
    }
}

/// The objects that have been read.
#[derive(Default)]
pub(super) struct Parsed {
    pub encoded: Encoded,
    /// By index.
    objects: Vec<Object>,
    pub timers_left_out: usize,
}

impl Parsed {
    pub fn add(&mut self, index: u32, object: Object) -> Result<(), String> {
        (self.objects).resize(self.encoded.numbers.len(), Object::default());
        match std::mem::replace(&mut self.objects[index as usize], object).line {
            0 => Ok(()),
            line => Err(format!("the object in line {line} has the same id")),
        }
    }

    /// Lists the objects that the roots of a part reach, and checks their references. `owners` has the root
    /// that has reached each object.
    fn reach(
        &self,
        part: &Part,
        owners: &mut [Option<u32>],
        scope: &Scope<'_>,
    ) -> Result<Vec<u32>, String> {
        let mut reached = Vec::from_iter(part.roots.values().copied());
        let mut next = 0;
        while let Some(&index) = reached.get(next) {
            next += 1;
            let (object, owner) = (&self.objects[index as usize], owners[index as usize]);
            for &(index, declared) in &self.encoded.references[object.references.clone()] {
                let target = &self.objects[index as usize];
                let class = scope.known.get(&target.class).filter(|_| target.line != 0);
                let why = match (class, owners[index as usize]) {
                    (None, _) => "is not in the dump".to_owned(),
                    _ if target.server != object.server => "belongs to another server".to_owned(),
                    (Some(class), _) if !class.derives_from(declared) => {
                        let declared = scope.classes.at(declared).map_or("", |it| it.name);
                        format!("is a `{}`, not a `{declared}`", class.info.name)
                    }
                    (_, None) => {
                        owners[index as usize] = owner;
                        reached.push(index);
                        continue;
                    }
                    (_, other) if other == owner => continue,
                    (_, Some(_)) => "belongs to another key".to_owned(),
                };
                let (line, number) = (object.line, self.encoded.numbers[index as usize]);
                return Err(format!(
                    "line {line}: it refers to object {number}, which {why}"
                ));
            }
        }
        Ok(reached)
    }
}

/// A dump whose types and references have been checked.
pub struct Contents {
    classes: Arc<Classes>,
    servers: Vec<Declared>,
    objects: Vec<Object>,
    bytes: Vec<u8>,
    new_servers: Vec<usize>,
    /// The id that each server has got. Empty until they exist.
    ids: Vec<ServerId>,
    last_timer: u64,
    timers_left_out: usize,
    warnings: Vec<String>,
}

impl Contents {
    pub(super) fn link(parsed: Parsed, mut scope: Scope<'_>) -> Result<Self, String> {
        let mut servers = std::mem::take(&mut scope.servers);
        servers.iter().try_for_each(Declared::check_lines)?;
        let mut owners = vec![None; parsed.objects.len()];
        for part in servers.iter().flat_map(|it| &it.parts) {
            (part.roots.values()).for_each(|root| owners[*root as usize] = Some(*root));
        }
        for part in servers.iter_mut().flat_map(|it| &mut it.parts) {
            part.objects = parsed.reach(part, &mut owners, &scope)?;
        }
        let mut warnings = Vec::new();
        for (&(class, place), line) in scope.missing.iter() {
            warnings.extend(scope.classes.at(class).map(|class| {
                format!(
                    "`{}::{}` is missing or too short, first in line {line}; the missing values are 0, empty or null",
                    class.name, class.attributes[place].0
                )
            }));
        }
        let all = parsed.objects.iter().zip(&owners);
        let unused =
            all.filter_map(|(it, owner)| (it.line != 0 && owner.is_none()).then_some(it.line));
        if let Some(line) = unused.clone().min() {
            warnings.push(format!(
                "objects that no server reaches are left out ({} in all, the first in line {line})",
                unused.count()
            ));
        }
        Ok(Self {
            classes: scope.classes,
            servers,
            objects: parsed.objects,
            bytes: parsed.encoded.bytes.into_bytes(),
            new_servers: parsed.encoded.new_servers,
            ids: Vec::new(),
            last_timer: scope.last_timer,
            timers_left_out: parsed.timers_left_out,
            warnings,
        })
    }

    /// Returns the line, the properties and the number of partitions of each server.
    pub fn servers(&self) -> impl Iterator<Item = (u64, &ServerSpec, Option<u32>)> {
        (self.servers.iter()).map(|it| (it.line, &it.spec, it.partitions))
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.servers.iter().flat_map(|it| &it.parts)
    }

    #[must_use]
    pub fn object_count(&self) -> usize {
        self.parts().map(|it| it.objects.len()).sum()
    }

    /// Returns the numbers of the timers that are loaded, and of those that are left out.
    #[must_use]
    pub fn timer_counts(&self) -> (usize, usize) {
        let loaded = self.parts().map(|it| it.timers.len()).sum();
        (loaded, self.timers_left_out)
    }

    /// Returns the approximate size of all deltas.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Estimates the memory that a host needs to install a delta of this size for a part.
    #[must_use]
    pub fn memory_bytes(&self, server: usize, part: usize, delta_bytes: usize) -> u64 {
        let objects = self.servers[server].parts[part].objects.len();
        (objects * OBJECT_BYTES + delta_bytes * BYTES_FACTOR) as u64
    }

    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Builds each part in this process, and checks its collections, inverses and invariants. Calls
    /// `progress` after each object.
    ///
    /// # Errors
    /// A message that names the line of a bad object.
    pub fn check(&mut self, progress: &mut dyn FnMut()) -> Result<(), String> {
        let mut unchecked = None;
        for (index, server) in self.servers.iter().enumerate() {
            for (place, part) in server.parts.iter().enumerate() {
                let mut state = Portable::blank(server.class)?;
                let applied = state.apply(&self.delta(index, place));
                applied.map_err(|why| format!("line {}: {why}", server.line))?;
                let line = |id: u64| self.objects[(id - FIRST_ID) as usize].line;
                let blame = |id, why| format!("line {}: {why}", line(id));
                let ids = part.objects.iter().map(|it| FIRST_ID + u64::from(*it));
                let mut sizes = state.measurer();
                for (id, index) in ids.clone().zip(&part.objects) {
                    // Decoding merges equal elements and keys, which only the program can compare.
                    if state.encoded_size(id, &mut sizes)
                        != self.objects[*index as usize].bytes.len()
                    {
                        return Err(blame(
                            id,
                            "a set has equal elements, or a map has equal keys".to_owned(),
                        ));
                    }
                }
                if let Some((id, other, own, inverse)) = state.one_sided(&mut ids.clone()) {
                    let other = line(other);
                    let why = format!(
                        "`{own}` has the object in line {other}, whose `{inverse}` does not refer back"
                    );
                    return Err(blame(id, why));
                }
                for id in ids {
                    if !state.check_invariants(id).map_err(|why| blame(id, why))? {
                        unchecked.get_or_insert(line(id));
                    }
                    progress();
                }
            }
        }
        self.warnings.extend(unchecked.map(|line| {
            format!("invariants that call other servers were not checked, first in line {line}")
        }));
        Ok(())
    }

    /// Supplies the id that each server has got, or that of its first partition.
    pub fn bind(&mut self, ids: Vec<ServerId>) {
        assert_eq!(ids.len(), self.servers.len(), "each server has one id");
        self.ids = ids;
        replace_ids(
            &mut self.bytes,
            &std::mem::take(&mut self.new_servers),
            &self.ids,
        );
    }

    /// Returns the delta that gives a part its objects and timers.
    #[must_use]
    pub fn delta(&self, server: usize, part: usize) -> Vec<u8> {
        let (server, mut to) = (&self.servers[server], Writer::new());
        let part = &server.parts[part];
        to.u8(DEFINED);
        to.varint(PARTITION_ID);
        let definitions = server
            .defined
            .iter()
            .filter_map(|it| self.classes.definition(*it));
        for text in definitions
            .map(|it| it.text().to_owned())
            .chain([server.rules.clone()])
        {
            to.u8(CLASS);
            to.str(&text);
        }
        let id_of = |index: &u32| FIRST_ID + u64::from(*index);
        to.raw(&[ROOT, tag::OBJECT]);
        to.varint(part.roots.get("").map_or(PARTITION_ID, id_of));
        to.varint(FIRST_ID + self.objects.len() as u64);
        to.u8(END_OF_VALUES);
        if let Some(constructor) = &server.constructor {
            to.varint(PARTITION_ID);
            // The class of a partition is the first definition.
            to.length(1);
            to.bytes(&self.bound(&constructor.bytes, &constructor.new_servers));
            to.length(part.roots.len());
            for (key, index) in &part.roots {
                to.str(key);
                to.u8(tag::OBJECT);
                to.varint(id_of(index));
            }
        }
        for index in &part.objects {
            to.varint(id_of(index));
            to.raw(&self.bytes[self.objects[*index as usize].bytes.clone()]);
        }
        let mut delta = to.into_bytes();
        prefix_changes(&self.timer_changes(part), &mut delta);
        delta
    }

    fn timer_changes(&self, part: &Part) -> Vec<Change> {
        let mut changes = Vec::new();
        if self.last_timer > 0 {
            // A stored `timer` must not come to mean one that is set later.
            let last = Entry {
                number: self.last_timer,
                ..Entry::default()
            };
            changes.extend([Change::Set(Arc::new(last)), Change::Cancel(self.last_timer)]);
        }
        changes.extend(part.timers.iter().map(|timer| {
            Change::Set(Arc::new(Entry {
                bytes: self.bound(&timer.entry.bytes, &timer.new_servers).into(),
                ..timer.entry.clone()
            }))
        }));
        changes
    }

    fn bound(&self, call: &[u8], new_servers: &[usize]) -> Vec<u8> {
        let mut call = call.to_vec();
        replace_ids(&mut call, new_servers, &self.ids);
        call
    }
}

/// Replaces the provisional ids at these positions, unless `ids` is empty.
fn replace_ids(bytes: &mut [u8], positions: &[usize], ids: &[ServerId]) {
    for position in positions {
        let place = bytes[*position..]
            .first_chunk_mut()
            .expect("an id was written there");
        let offset = u64::from_le_bytes(*place) - NEW_SERVER_IDS;
        let count = u64::from(PARTITIONS_MAX);
        if let Some(first) = ids.get((offset / count) as usize) {
            *place = (first.0 + offset % count).to_le_bytes();
        }
    }
}
