//! Reads the lines of a dump. Apart from the header, the servers and the end mark, their order is free.

use super::calls;
use super::contents::{Contents, Declared, Object, Parsed, Timer};
use super::from_json::{Encoded, FromJson, Scope, Section, TIMER_ID_MAX};
use super::from_json::{int, interval, timestamp};
use super::json::{Field, Json, shown};
use super::{Destination, FORMAT};
use crate::agenda::{Entry, check_timer};
use crate::definition::Classes;
use crate::{ARGUMENT_BYTES_MAX, Program};
use cmsl_base::identity::{Reads, Replication};
use cmsl_base::sorted::SortedMap;
use cmsl_client::ServerSpec;
use cmsl_client::call::keyed::{PARTITIONS_MAX, check_key};
use std::collections::BTreeSet;
use std::io::{BufRead, Read as _};

/// Maximum size of the header, so that a file of another kind is refused early.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// Maximum size of any other line. A collection in it cannot exceed the language's limit.
const LINE_BYTES_MAX: u64 = (1 << 32) - 2;
/// Maximum number of servers and partitions in a dump.
const PARTS_MAX: u64 = 1 << 20;

const NO_HEADER: &str = "this is not the header that `kernel dump` writes";

/// The treatment of the timers in a dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Timers {
    Start,
    LeaveOut,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Header,
    Servers,
    Contents,
    Nothing,
}

struct Lines<'a> {
    program: &'a Program,
    timers: Timers,
    scope: Scope<'a>,
    parsed: Parsed,
    expected: Expected,
    /// The migrations of the program that the header does not list.
    unapplied: BTreeSet<String>,
    number: u64,
    /// The number of servers and partitions so far.
    parts: u64,
}

/// Reads a whole dump, and checks its types and references. `progress` gets the size of each line.
///
/// # Errors
/// A message that names the first bad line.
pub fn read(
    program: &Program,
    input: &mut dyn BufRead,
    destination: &mut dyn Destination,
    timers: Timers,
    progress: &mut dyn FnMut(usize),
) -> Result<Contents, String> {
    let mut lines = Lines {
        program,
        timers,
        scope: Scope {
            // The first server supplies the program's classes.
            classes: Classes::of(&[]),
            destination,
            is_same_cluster: false,
            servers: Vec::new(),
            server_indices: SortedMap::new(),
            last_timer: 0,
            has_padded: false,
            missing: SortedMap::new(),
            known: SortedMap::new(),
        },
        parsed: Parsed::default(),
        expected: Expected::Header,
        number: 0,
        parts: 0,
        unapplied: BTreeSet::new(),
    };
    let mut line = Vec::new();
    while lines.fetch(input, &mut line)? {
        let read = lines.read(&line);
        read.map_err(|why| format!("line {}: {why}", lines.number))?;
        progress(line.len());
    }
    drop(line);
    match lines.expected {
        Expected::Header => Err("the dump is empty".to_owned()),
        Expected::Servers | Expected::Contents => Err(format!(
            "line {}: the dump is incomplete, because its last line is not {{\"kind\":\"end\"}}",
            lines.number
        )),
        Expected::Nothing => Contents::link(lines.parsed, lines.scope),
    }
}

impl Lines<'_> {
    /// Gets the next line. Returns false at the end of the input.
    fn fetch(&mut self, input: &mut dyn BufRead, line: &mut Vec<u8>) -> Result<bool, String> {
        let limit = match self.expected {
            Expected::Header => HEADER_BYTES_MAX,
            Expected::Servers | Expected::Contents | Expected::Nothing => LINE_BYTES_MAX,
        };
        line.clear();
        let why = match input.take(limit + 1).read_until(b'\n', line) {
            Ok(0) => return Ok(false),
            Ok(length) if length as u64 <= limit => {
                self.number += 1;
                return Ok(true);
            }
            Ok(_) => format!("it has more than {limit} bytes"),
            Err(why) => why.to_string(),
        };
        Err(format!("cannot read line {}: {why}", self.number + 1))
    }

    fn read(&mut self, line: &[u8]) -> Result<(), String> {
        let text = str::from_utf8(line)
            .map_err(|why| format!("the text is not UTF-8, from byte {}", why.valid_up_to() + 1))?;
        let text = text.trim_start_matches('\u{feff}').trim_ascii_end();
        if text.is_empty() {
            return Ok(());
        }
        let json = Json::parse(text)?;
        let kind = json.members()?.iter().find(|(name, _)| name == "kind");
        let kind = kind.and_then(|(_, kind)| kind.text().ok());
        self.expected = match (self.expected, kind) {
            (Expected::Header, Some("dump")) => self.header(&json).map(|()| Expected::Servers),
            (Expected::Header, _) => Err(NO_HEADER.to_owned()),
            (Expected::Nothing, _) => Err("the dump has already ended".to_owned()),
            (Expected::Servers, Some("server")) => self.server(&json).map(|()| Expected::Servers),
            (_, Some("server")) => Err("all servers must directly follow the header".to_owned()),
            (_, Some("object")) => self.object(&json).map(|()| Expected::Contents),
            (_, Some("timer")) => self.timer(&json).map(|()| Expected::Contents),
            (_, Some("constructor")) => self.constructor(&json).map(|()| Expected::Contents),
            (_, Some("end")) if self.scope.servers.is_empty() => {
                Err("the dump has no server".to_owned())
            }
            (_, Some("end")) => json.fields(["kind"]).map(|_| Expected::Nothing),
            (_, Some(kind)) => Err(format!("unexpected \"kind\": {}", shown(kind))),
            (_, None) => Err("\"kind\" is missing".to_owned()),
        }?;
        Ok(())
    }

    fn header(&mut self, json: &Json<'_>) -> Result<(), String> {
        // A later format may have other members.
        let format = json.members()?.iter().find(|(name, _)| name == "format");
        let format = format.and_then(|(_, it)| it.whole()).ok_or(NO_HEADER)?;
        if format != FORMAT.into() {
            return Err(format!(
                "the dump has format {format}, but this program supports only format {FORMAT}"
            ));
        }
        let [_, _, program, cluster, migrations] =
            json.fields(["kind", "format", "program", "cluster", "migrations"])?;
        let (program, own) = (program.read(Json::text)?, self.program.name);
        if program != own {
            let program = shown(program);
            return Err(format!(
                "this is a dump of the program {program}, but this program is \"{own}\""
            ));
        }
        if let Some(applied) = migrations.optional(Json::items)? {
            self.unapplied = super::Portable::migrations_of(self.program);
            let known = self.unapplied.clone();
            for name in applied {
                let name = name.text().map_err(|why| migrations.blame(&why))?;
                if !known.contains(name) {
                    let name = shown(name);
                    return Err(format!(
                        "the data has had the migration {name}, which this program lacks"
                    ));
                }
                self.unapplied.remove(name);
            }
        }
        let own = format!("{:032x}", self.scope.destination.cluster());
        self.scope.is_same_cluster = cluster.optional(Json::text)? == Some(&own);
        Ok(())
    }

    fn server(&mut self, json: &Json<'_>) -> Result<(), String> {
        let [
            _,
            number,
            class,
            name,
            partitions,
            protocol,
            tolerance,
            replicas,
            durable,
            reads,
            priority,
        ] = json.fields([
            "kind",
            "server",
            "class",
            "name",
            "partitions",
            "protocol",
            "tolerance",
            "replicas",
            "durable",
            "reads",
            "priority",
        ])?;
        let class = class.read(Json::text)?;
        let unknown = || format!("this program has no server class {}", shown(class));
        let class = self.program.class(class).ok_or_else(unknown)?;
        let blank = super::Portable::blank(class)?;
        if let Some(name) = blank.migrations().intersection(&self.unapplied).next() {
            return Err(format!(
                "the data predates the migration \"{name}\"; load it with the program that has dumped \
                 it, and then upgrade"
            ));
        }
        let info = blank.class();
        let partitions = partitions.optional(|it| it.integer(1, PARTITIONS_MAX.into()))?;
        if partitions.is_some() && !info.key_obstacle.is_empty() {
            let (class, why) = (info.name, info.key_obstacle);
            return Err(format!("class `{class}` cannot have keys, because {why}"));
        }
        if let Some(function) = info.host_functions.first()
            && self.scope.destination.is_byzantine()
        {
            return Err(format!(
                "class `{}` calls {function}, so a Byzantine cluster cannot replicate it",
                info.name
            ));
        }
        let count = |it: &Json<'_>| Ok(it.integer(0, u16::MAX.into())? as u32);
        let spec = ServerSpec {
            class: info.stored_name().to_owned(),
            name: name.optional(Json::text)?.map(str::to_owned),
            protocol: protocol.optional(protocol_named)?.unwrap_or_default(),
            tolerance: tolerance.read(count)?,
            replicas: replicas.optional(count)?.unwrap_or(1).max(1),
            durable: durable.optional(Json::boolean)?.unwrap_or(true),
            reads: reads.optional(reads_named)?.unwrap_or_default(),
            priority: priority.optional(int)?.unwrap_or(0),
            ..ServerSpec::default()
        };
        let (number, index) = (number.read(Json::id)?, self.scope.servers.len());
        if self.scope.server_indices.insert(number, index).is_some() {
            return Err(format!("server {number} is declared twice"));
        }
        if index == 0 {
            self.scope.classes = blank.classes();
        }
        let partitions = partitions.map(|it| it as u32);
        self.parts += u64::from(partitions.unwrap_or(1));
        if self.parts > PARTS_MAX {
            return Err(format!(
                "a dump can have {PARTS_MAX} servers and partitions, not more"
            ));
        }
        (self.scope.servers).push(Declared::new(self.number, class, &blank, spec, partitions));
        Ok(())
    }

    fn server_index(&self, server: Field<'_, '_>) -> Result<usize, String> {
        let number = server.read(Json::id)?;
        let index = self.scope.server_indices.get(&number).copied();
        index.ok_or_else(|| format!("no line declares server {number}"))
    }

    /// Returns the key in a line, which it has if and only if its server is keyed.
    fn key<'j>(&self, server: usize, key: Field<'j, '_>) -> Result<Option<&'j str>, String> {
        match (
            self.scope.servers[server].partitions,
            key.optional(Json::text)?,
        ) {
            (Some(_), Some(key)) => check_key(key).map(|()| Some(key)),
            (Some(_), None) => Err("the server is keyed, so this needs a \"key\"".to_owned()),
            (None, Some(_)) => Err("there is a \"key\", but the server is not keyed".to_owned()),
            (None, None) => Ok(None),
        }
    }

    fn object(&mut self, json: &Json<'_>) -> Result<(), String> {
        let [_, server, id, root, key, class, attributes] =
            json.fields(["kind", "server", "id", "root", "key", "class", "attributes"])?;
        let (server, number) = (self.server_index(server)?, id.read(Json::id)?);
        let class = self.scope.class(class.read(Json::text)?)?;
        let index = self.parsed.encoded.index_of(number)?;
        if root.optional(Json::boolean)? == Some(true) || key.optional(Json::text)?.is_some() {
            let key = self.key(server, key)?;
            self.scope.servers[server].add_root(key, index, class.info)?;
        }
        let encoded = &mut self.parsed.encoded;
        let ends = |encoded: &Encoded| (encoded.bytes.len(), encoded.references.len());
        let (start, mut defined) = (
            ends(encoded),
            std::mem::take(&mut self.scope.servers[server].defined),
        );
        let mut values = FromJson {
            scope: &mut self.scope,
            to: encoded,
            defined: &mut defined,
            section: Section::State,
            line: self.number,
        };
        values.object(&class, attributes.read(Json::members)?)?;
        self.scope.servers[server].defined = defined;
        let end = ends(encoded);
        let object = Object {
            line: self.number,
            server: server as u32,
            class: class.number,
            bytes: start.0..end.0,
            references: start.1..end.1,
        };
        self.parsed.add(index, object)
    }

    fn timer(&mut self, json: &Json<'_>) -> Result<(), String> {
        let [
            _,
            server,
            id,
            key,
            due,
            delay,
            period,
            method,
            arguments,
            objects,
        ] = json.fields([
            "kind",
            "server",
            "id",
            "key",
            "due",
            "delay",
            "period",
            "method",
            "arguments",
            "objects",
        ])?;
        let server = self.server_index(server)?;
        let number = id.read(|it| it.integer(1, TIMER_ID_MAX))? as u64;
        self.scope.last_timer = self.scope.last_timer.max(number);
        if self.timers == Timers::LeaveOut {
            self.parsed.timers_left_out += 1;
            return Ok(());
        }
        let key = self.key(server, key)?;
        let class = self.scope.servers[server].info;
        let target = calls::timer_target(class, method.read(Json::text)?)?;
        let call = calls::encode(
            class,
            target,
            key,
            [arguments, objects],
            &mut self.scope,
            self.number,
        )?;
        let entry = Entry {
            number,
            due: due.read(timestamp)?,
            delay: delay.optional(interval)?.unwrap_or(0),
            period: period.optional(interval)?.unwrap_or(0),
            name: target.signature.into(),
            bytes: call.bytes.into(),
            ..Entry::default()
        };
        let part = self.scope.servers[server].part_of(key);
        part.timer_bytes += entry.bytes.len();
        check_timer(&entry, part.timers.len() + 1, part.timer_bytes)?;
        part.timers.push(Timer {
            line: self.number,
            entry,
            new_servers: call.new_servers,
        });
        Ok(())
    }

    fn constructor(&mut self, json: &Json<'_>) -> Result<(), String> {
        let [_, server, method, arguments, objects] =
            json.fields(["kind", "server", "method", "arguments", "objects"])?;
        let index = self.server_index(server)?;
        let server = &self.scope.servers[index];
        if server.partitions.is_none() || server.constructor.is_some() {
            return Err("only a keyed server has a constructor, and only one".to_owned());
        }
        let class = server.info;
        let target = calls::constructor_target(class, method.read(Json::text)?)?;
        let call = calls::encode(
            class,
            target,
            None,
            [arguments, objects],
            &mut self.scope,
            self.number,
        )?;
        if call.bytes.len() > ARGUMENT_BYTES_MAX {
            return Err("the arguments of a constructor can have 1 MiB, not more".to_owned());
        }
        self.scope.servers[index].constructor = Some(call);
        Ok(())
    }
}

fn protocol_named(json: &Json<'_>) -> Result<Replication, String> {
    Replication::named(json.text()?).ok_or_else(|| json.unexpected("the name of a protocol"))
}

fn reads_named(json: &Json<'_>) -> Result<Reads, String> {
    let name = json.text()?;
    let found = [Reads::Latest, Reads::Any]
        .into_iter()
        .find(|it| it.name() == name);
    found.ok_or_else(|| json.unexpected("\"latest\" or \"any\""))
}
