//! The program under test: a key-value server class, registered by hand so that the benchmarks do
//! not depend on the compiler.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use cmsl_runtime::call::{CONTEND, method, read_only};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::object::{
    BLOB_STORE, CellAccess, CellAttributes, Damaged, Environment, Execution, Program, ServerClass,
    Service, Start, Verdict,
};
use cmsl_runtime::wire::{Wire, Writer};

/// The name of the server class.
pub const CLASS: &str = "store";
/// The constructor's number.
pub const CONSTRUCT: u64 = method("construct");
/// The number of the method that stores a value and returns it.
pub const PUT: u64 = method("put");
/// The number of the method that stores a value and returns nothing.
pub const SET: u64 = method("set");
/// The number of the method that returns the value of a key. It takes a key-value pair like the
/// others, and ignores the value.
pub const GET: u64 = read_only(method("get"));
/// The number of a read-only method that computes for about a millisecond.
pub const SEARCH: u64 = read_only(method("search"));

/// The number of the method that calls `GET` of the server whose id is the key.
pub const GET_FROM: u64 = method("get_from");

/// The name of a class whose methods may call other servers.
pub const PROXY: &str = "proxy";
/// The name of a class whose replicas grant turns.
pub const TURNS: &str = "turns";

const STORE: ServerClass = ServerClass {
    name: CLASS,
    was: &[],
    calls_servers: false,
    calls_rust: false,
    code: 0,
    unreplicable: false,
    blank: || Box::new(Store::default()),
    queries: &[],
    calls: &[],
    first_calls: &[],
};

/// The program that the benchmark's kernels run.
pub static PROGRAM: Program = Program {
    name: "figures",
    fingerprint: "figures",
    classes: &[
        STORE,
        BLOB_STORE,
        ServerClass {
            name: PROXY,
            calls_servers: true,
            ..STORE
        },
        ServerClass {
            name: TURNS,
            calls: &[("contend", CONTEND)],
            ..STORE
        },
    ],
    main: |_: Start| 0,
};

/// A key and its value.
type Entry = (u64, Vec<u8>);

#[derive(Default)]
struct Store {
    values: BTreeMap<u64, Vec<u8>>,
    /// An undo record for each command that may still be rolled back, oldest first: the key and its
    /// previous value.
    undo: VecDeque<Option<(u64, Option<Vec<u8>>)>>,
}

impl Store {
    fn put(&mut self, (key, value): Entry) {
        let before = self.values.insert(key, value);
        self.undo.push_back(Some((key, before)));
    }

    fn settled(&self) -> BTreeMap<u64, Vec<u8>> {
        let mut values = self.values.clone();
        for (key, before) in self.undo.iter().rev().flatten() {
            match before {
                Some(value) => values.insert(*key, value.clone()),
                None => values.remove(key),
            };
        }
        values
    }
}

impl Service for Store {
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let parts = call.split_first_chunk();
        let method = parts.map_or(CONSTRUCT, |(method, _)| u64::from_le_bytes(*method));
        let entry = parts.and_then(|(_, arguments)| Entry::from_bytes(arguments).ok());
        let mut execution = Execution {
            delta: Vec::new(),
            reply: Vec::new(),
            verdict: Verdict::Completed,
        };
        match (method, entry) {
            (PUT, Some(entry)) => {
                execution.delta = entry.to_bytes();
                execution.reply.clone_from(&entry.1);
                self.put(entry);
            }
            (SET, Some(entry)) => {
                execution.delta = entry.to_bytes();
                self.put(entry);
            }
            (GET, Some((key, _))) => {
                let value = self.values.get(&key);
                execution.reply = value.cloned().unwrap_or_default();
                self.undo.push_back(None);
            }
            (GET_FROM, Some(entry)) => {
                let connector = environment.connector.as_ref();
                let reply = connector.expect("the class calls servers").with(|client| {
                    let ticket = client.invoke(ServerId(entry.0), GET, &entry.to_bytes())?;
                    client.reply(ticket)
                });
                match reply {
                    Ok(reply) => execution.reply = reply.body.to_vec(),
                    Err(_) => execution.verdict = Verdict::Raised,
                }
                self.undo.push_back(None);
            }
            (SEARCH, _) => {
                let end = Instant::now() + Duration::from_millis(1);
                while Instant::now() < end {}
                self.undo.push_back(None);
            }
            _ => self.undo.push_back(None),
        }
        execution
    }

    fn cell_attributes(&self) -> CellAttributes {
        Ok(&["values"])
    }

    fn cell_of(&mut self, call: &[u8], _: &Environment) -> Result<CellAccess, Box<Execution>> {
        let (method, key) = call
            .get(..16)
            .and_then(|it| <(u64, u64)>::from_bytes(it).ok())
            .unwrap_or_default();
        Ok(CellAccess::new("values", method == SET).key(&key))
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        if delta.is_empty() {
            self.undo.push_back(None);
        } else {
            self.put(Entry::from_bytes(delta).map_err(|error| Damaged::new(error.to_string()))?);
        }
        Ok(())
    }

    fn commit_copy(&mut self, _: usize) -> (Vec<u8>, usize) {
        self.undo.clear();
        let snapshot = self.snapshot();
        let size = snapshot.len();
        (snapshot, size)
    }

    fn undo(&mut self) {
        match self.undo.pop_back().flatten() {
            Some((key, Some(value))) => drop(self.values.insert(key, value)),
            Some((key, None)) => drop(self.values.remove(&key)),
            None => {}
        }
    }

    fn discard_undo(&mut self) {
        self.undo.pop_front();
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut writer = Writer::new();
        writer.sequence(self.settled(), |to, entry| to.value(&entry));
        writer.into_bytes()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let entries =
            Vec::<Entry>::from_bytes(snapshot).map_err(|error| Damaged::new(error.to_string()))?;
        self.values = entries.into_iter().collect();
        self.undo.clear();
        Ok(())
    }
}
