//! The constructors and methods of `blob_store` that programs call.
//!
//! The compiler declares them in `codegen/src/predefined/blob_store.cmsl`, and derives the same numbers.

use crate::value::{Blob, List, Text, raise_failure};
use crate::{
    Answer, Call, Context, Environment, Outcome, Predefined, Raised, answer, observe, parameters,
};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;
use cmsl_client::BlobId;
use cmsl_client::blob::{
    COMMAND, Command, DATA_MAX, Layout, Map, QUERY, Query, Reply, TUNED, Update,
};
use cmsl_client::call::{method, read_only};

/// The number of the constructor without arguments.
pub const NEW: u64 = method("predefined blob_store()");
const NEW_WITH_DATA: u64 = method("predefined blob_store(int)");
const CREATE: u64 = method("::blob create(string)");
const OPEN: u64 = method("::blob open(string)");
const FIND: u64 = read_only(method("::blob find(string)"));
const CONTAINS: u64 = read_only(method("boolean contains(string)"));
const NAMES: u64 = read_only(method("list<string> names()"));
const NAMES_AFTER: u64 = read_only(method("list<string> names_after(string, int)"));
const REMOVE: u64 = method("void remove(string)");
const RENAME: u64 = method("void rename(string, string)");

pub(super) const CALLS: &[(&str, u64)] = &[
    ("blob_store", NEW),
    ("blob_store", NEW_WITH_DATA),
    ("create", CREATE),
    ("open", OPEN),
    ("find", FIND),
    ("contains", CONTAINS),
    ("names", NAMES),
    ("names_after", NAMES_AFTER),
    ("remove", REMOVE),
    ("rename", RENAME),
    ("command", COMMAND),
    ("query", QUERY),
];

/// Returns the layout that a constructor call asks for, which may be invalid. Returns `None` if it is not a call of a
/// constructor of `blob_store`.
#[must_use]
pub fn layout_of(call: &[u8], tolerance: u32) -> Option<Layout> {
    let (number, arguments) = call.split_first_chunk()?;
    let check = tolerance as usize;
    match u64::from_le_bytes(*number) {
        NEW => Some(Layout::new(DATA_MAX.min(check + 1), check)),
        NEW_WITH_DATA => {
            let call = Call::parse(parameters::split(observe::without_id(call)).0)?;
            let (data,): (i32,) = call
                .arguments(&mut Context::of_replica(&super::NO_CLASSES))
                .ok()?;
            Some(Layout::new(usize::try_from(data).unwrap_or(0), check))
        }
        TUNED => Some(Layout {
            check,
            ..Layout::from_bytes(arguments).ok()?
        }),
        _ => None,
    }
}

pub(super) fn construct(call: &[u8], tolerance: u32, cx: &Context) -> Outcome<(Map, Answer)> {
    let Some(layout) = layout_of(call, tolerance).filter(Layout::is_valid) else {
        return Err(Raised::server_failed(
            "the blob store has not been constructed",
        ));
    };
    Ok((Map::new(layout), answer(&(), cx)?))
}

/// Runs a method, and returns its changes and its result.
pub(super) fn serve(
    map: &Map,
    call: &[u8],
    environment: &Environment,
    cx: &mut Context,
) -> Outcome<(Vec<Update>, Answer)> {
    let Some(call) = Call::parse(parameters::split(call).0) else {
        return Err(Raised::server_failed("an empty call"));
    };
    let now = Time::from_nanos(environment.now);
    let mut name = || {
        call.arguments::<(Text,)>(cx)
            .map(|(name,)| name.to_string())
    };
    let decide = |command| map.decide(&command, now, environment.seed, environment.format_version);
    let (updates, reply) = match call.number {
        CREATE => decide(Command::Create(name()?)),
        OPEN => decide(Command::FindOrCreate(name()?)),
        REMOVE => decide(Command::Remove(name()?)),
        FIND => (Vec::new(), map.answer(&Query::Find(name()?), now)),
        RENAME => {
            let (from, to): (Text, Text) = call.arguments(cx)?;
            decide(Command::Rename {
                from: from.to_string(),
                to: to.to_string(),
            })
        }
        CONTAINS => {
            let found = map.answer(&Query::Find(name()?), now);
            return Ok((Vec::new(), answer(&matches!(found, Reply::Number(_)), cx)?));
        }
        NAMES => return Ok((Vec::new(), names(map, "", i32::MAX, cx)?)),
        NAMES_AFTER => {
            let (after, count): (Text, i32) = call.arguments(cx)?;
            return Ok((Vec::new(), names(map, &after, count, cx)?));
        }
        _ => return Err(call.unknown()),
    };
    let store = environment.server;
    let answer = match reply {
        Reply::Number(number) => answer(&Blob::of(BlobId { store, number }), cx)?,
        Reply::Failed(failure) => return Err(raise_failure(failure, cx)),
        _ => answer(&(), cx)?,
    };
    Ok((updates, answer))
}

fn names(map: &Map, after: &str, count: i32, cx: &Context) -> Outcome<Answer> {
    let Ok(count) = usize::try_from(count) else {
        let why = format!("the count {count} is negative");
        return Err(Raised::predefined(Predefined::PreconditionFailed, why));
    };
    let (mut names, mut bytes) = (Vec::new(), 0);
    for (name, _) in map.list(after).take(count) {
        bytes += name.len() + 2;
        if bytes > crate::ARGUMENT_BYTES_MAX {
            let why = "the names take more than 1 MiB; fetch fewer at a time with `names_after`";
            return Err(Raised::resource_exhausted(why));
        }
        names.push(Text::from(name));
    }
    answer(&List::from_iter(names), cx)
}
