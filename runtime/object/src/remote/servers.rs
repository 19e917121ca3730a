//! Creates, finds and deletes servers.

use super::keyed::KeyedServer;
use super::{Keyed, call, encode_call, raise_call_error};
use crate::call::{Arguments, decode_reply};
use crate::class::{Class, ClassInfo};
use crate::context::Context;
use crate::exception::{Outcome, Predefined, Raised};
use crate::reference::{Item, Ref, Server};
use crate::value::{List, Text};
use crate::{ARGUMENT_BYTES_MAX, Host, arguments_too_large, method_name, observe};
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::Sort;
use cmsl_client::call::directory::{Reads, Replication};
use cmsl_client::call::keyed::{DELETE_KEY, PARTITIONS_MAX, partition_call};
use cmsl_client::world::{self, Observation, Target};
use cmsl_client::{CallError, Client, Found, Model, Passed, ServerSpec};

/// The properties of a `server` expression.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// `server C[size]`
    pub size: Option<i64>,
    /// `partitions (n)`
    pub partitions: Option<i64>,
    /// `replicas (n)`
    pub replicas: i64,
    /// `tolerance (t)`
    pub tolerance: i64,
    /// `model`
    pub model: Model,
    /// `hosts (…)`, in order of preference. Each argument is a list.
    pub hosts: Vec<List<Host>>,
    /// `disjoint`
    pub disjoint: bool,
    /// `priority (p)`
    pub priority: i64,
    /// `protocol`
    pub protocol: Replication,
    /// `reads`
    pub reads: Reads,
    /// `name ("…")`
    pub name: Option<Text>,
    /// Whether the name was given as `find_or_create ("…")`.
    pub finds_first: bool,
    /// `durable`. `None` means off under the model `correct`, and on otherwise.
    pub durable: Option<bool>,
}

impl Default for ServerOptions {
    fn default() -> ServerOptions {
        ServerOptions {
            size: None,
            partitions: None,
            replicas: 1,
            tolerance: 0,
            model: Model::Correct,
            hosts: Vec::new(),
            disjoint: false,
            priority: 0,
            protocol: Replication::default(),
            reads: Reads::default(),
            name: None,
            finds_first: false,
            durable: None,
        }
    }
}

/// `server C (arguments) options`: returns once the new servers accept calls.
///
/// # Errors
/// `resource_exhausted` if there are too few hosts, the constructor's exception, or
/// `server_failed`.
#[track_caller]
pub fn start_server<T: Class, A: Arguments>(
    constructor: u64,
    arguments: A,
    options: ServerOptions,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    let Some(name) = options.name.clone().filter(|_| options.finds_first) else {
        return create(constructor, &arguments, options, Client::create_passing, cx);
    };
    let keys = options.partitions.map_or(Keys::Without, |_| Keys::With);
    if let Some(server) = running_server(&name, keys, cx)? {
        return Ok(server);
    }
    match create(constructor, &arguments, options, Client::create_shared, cx) {
        // Another caller may have created the server since the lookup.
        Err(raised) if raised.is_of(Predefined::ResourceExhausted) => {
            running_server(&name, keys, cx)?.ok_or(raised)
        }
        outcome => outcome,
    }
}

#[track_caller]
fn create<T: Class>(
    constructor: u64,
    arguments: &impl Arguments,
    options: ServerOptions,
    create: Create,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    let class = Some(&T::INFO);
    let (mut encoded, passed) = encode_call(class, constructor, None, arguments, cx)?;
    let call = observe::send(
        Target::Creation,
        class,
        constructor,
        arguments,
        &mut encoded,
        cx,
    );
    let created = start_encoded(constructor, (&encoded, &passed), options, create, cx);
    observe::created(call, created.as_ref().err(), cx);
    created
}

/// Like [`start_server`], with `partitions (n)`.
///
/// # Errors
/// `resource_exhausted` if there are too few hosts, or `server_failed`.
#[track_caller]
pub fn start_keyed<T: Class, A: Arguments>(
    constructor: u64,
    arguments: A,
    options: ServerOptions,
    cx: &mut Context,
) -> Outcome<Keyed<T>> {
    let partitions = start_server(constructor, arguments, options, cx)?;
    Ok(Keyed::of_partitions(&partitions))
}

/// The client method that creates the servers.
pub(crate) type Create = fn(&mut Client, &ServerSpec, &Passed) -> Result<Vec<ServerId>, CallError>;

/// Like `start_server`, with arguments that are already encoded. For a keyed server, returns all partitions.
#[track_caller]
pub fn start_encoded<T: Class>(
    constructor: u64,
    arguments: (&[u8], &Passed),
    options: ServerOptions,
    create: Create,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    Ok(start_class(&T::INFO, constructor, arguments, options, create, cx)?.retyped())
}

#[track_caller]
fn start_class(
    info: &ClassInfo,
    constructor: u64,
    (arguments, passed): (&[u8], &Passed),
    options: ServerOptions,
    create: Create,
    cx: &mut Context,
) -> Outcome<Ref<()>> {
    if arguments.len() > ARGUMENT_BYTES_MAX && !cx.is_legacy_call {
        let why = arguments_too_large(
            info.name,
            method_name(info.calls, constructor),
            arguments.len(),
        );
        return Err(Raised::resource_exhausted(why));
    }
    let mut args = [&constructor.to_le_bytes(), arguments].concat();
    let mut count = size(options.size)?;
    if let Some(partitions) = options.partitions {
        count = partition_count(info, partitions, &options)?;
        args = partition_call(count, &args);
    }
    let hosts = options.hosts.iter().flat_map(List::iter);
    let durable_by_model = options.model != Model::Correct;
    let spec = ServerSpec {
        class: info.stored_name().to_owned(),
        args,
        count,
        replicas: property("replicas", options.replicas, 1)?,
        tolerance: property("tolerance", options.tolerance, 0)?,
        model: options.model,
        hosts: hosts.map(|host| host.id()).collect(),
        protocol: options.protocol,
        reads: options.reads,
        disjoint: options.disjoint,
        priority: priority(options.priority)?,
        name: options.name.map(|name| name.to_string()),
        durable: options.durable.unwrap_or(durable_by_model),
    };
    if spec.count == 0 {
        return Ok(Ref::group(Vec::new()));
    }
    let class = class_number(info.name, cx)?;
    let connector = cx.connector()?.clone();
    // Only a program gets a plain server from a Byzantine cluster.
    if let Some(function) = info.host_functions.first()
        && spec.model != Model::Byzantine
        && connector.is_byzantine()
        && (!spec.is_plain() || connector.is_voted())
    {
        return Err(Raised::resource_exhausted(format!(
            "server {}: a Byzantine cluster runs it as if it had model byzantine, so it cannot call {function}",
            info.name
        )));
    }
    match connector.with(|client| create(client, &spec, passed)) {
        Err(CallError::Raised(body)) => {
            decode_reply::<()>(&body, cx)?;
            Err(Raised::server_failed(
                "the constructor raised nothing that can be read",
            ))
        }
        other => {
            let servers = raise_call_error(other)?.into_iter();
            let item = |id| Item::Server(Server { id, class });
            Ok(Ref::group(servers.map(item).collect()))
        }
    }
}

/// Validates `partitions (n)`. The compiler has checked most of this, except for a Rust program.
#[track_caller]
fn partition_count(class: &ClassInfo, count: i64, options: &ServerOptions) -> Outcome<u32> {
    let Some(count) = u32::try_from(count)
        .ok()
        .filter(|it| (1..=PARTITIONS_MAX).contains(it))
    else {
        let message =
            format!("a keyed server can have 1 to {PARTITIONS_MAX} partitions, not {count}");
        return Err(Raised::predefined(Predefined::ArithmeticError, message));
    };
    let why = if options.protocol != Replication::default() || options.model == Model::Byzantine {
        "that needs protocol executive, in a cluster that is not Byzantine"
    } else if options.disjoint {
        "it is `disjoint`, but partitions are always spread over the hosts"
    } else if class.key_obstacle.is_empty() {
        return Ok(count);
    } else {
        class.key_obstacle
    };
    let message = format!("server {} cannot have keys, because {why}", class.name);
    Err(Raised::predefined(Predefined::PreconditionFailed, message))
}

/// Validates the size in `server C [size]`.
#[track_caller]
fn size(size: Option<i64>) -> Outcome<u32> {
    let size = size.unwrap_or(1);
    match u32::try_from(size) {
        Ok(0) | Err(_) => Err(Raised::no_objects(size)),
        Ok(size) => Ok(size),
    }
}

#[track_caller]
fn priority(value: i64) -> Outcome<i32> {
    match i32::try_from(value) {
        Ok(priority) => Ok(priority),
        Err(_) => Err(impossible("priority", value)),
    }
}

/// Validates a count such as `replicas (n)`, which must be at least `least`.
#[track_caller]
fn property(name: &str, value: i64, least: u32) -> Outcome<u32> {
    match u32::try_from(value) {
        Ok(count) if count >= least => Ok(count),
        _ => Err(impossible(name, value)),
    }
}

#[track_caller]
fn impossible(name: &str, value: i64) -> Raised {
    let message = format!("`{name} ({value})` is impossible");
    Raised::predefined(Predefined::ArithmeticError, message)
}

/// Whether a server is expected to be keyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    Without,
    With,
}

/// `find<C> (name)`
///
/// # Errors
/// `no_such_element` if no server of the class has this name, or `bad_cast` if it is keyed.
#[track_caller]
pub fn find_server<T: Class>(name: &Text, cx: &mut Context) -> Outcome<Ref<T>> {
    existing_server(name, Keys::Without, cx)
}

/// `find<keyed<C>> (name)`
///
/// # Errors
/// `no_such_element` if no server of the class has this name, or `bad_cast` if it is not keyed.
#[track_caller]
pub fn find_keyed<T: Class>(name: &Text, cx: &mut Context) -> Outcome<Keyed<T>> {
    Ok(Keyed::of_partitions(&existing_server(
        name,
        Keys::With,
        cx,
    )?))
}

#[track_caller]
fn existing_server<T: Class>(name: &Text, keys: Keys, cx: &mut Context) -> Outcome<Ref<T>> {
    match running_server(name, keys, cx)? {
        Some(server) => Ok(server),
        None => Err(Raised::no_such_element(format!(
            "no {} is named \"{name}\"",
            T::INFO.name
        ))),
    }
}

/// Like `find_server`, but returns `None` if there is no such server. For a keyed server, returns all
/// partitions.
#[track_caller]
pub fn running_server<T: Class>(
    name: &Text,
    keys: Keys,
    cx: &mut Context,
) -> Outcome<Option<Ref<T>>> {
    let classes = searched_classes(T::INFO.name, ClassInfo::derives_from::<T>, cx);
    Ok(look_up(&classes, name, keys, cx)?.map(|found| found.retyped()))
}

#[track_caller]
fn look_up(classes: &[&str], name: &Text, keys: Keys, cx: &Context) -> Outcome<Option<Ref<()>>> {
    let found = raise_call_error(cx.connector()?.with(|client| client.look_up(classes, name)))?;
    let Some((class, found)) = found else {
        return Ok(None);
    };
    let Some(class) = classes
        .get(class)
        .and_then(|class| cx.heap().class_number(class))
    else {
        return Err(Raised::server_failed(
            "the directory answers with another class",
        ));
    };
    let shown = cx.heap().class_at(class).map_or("", |it| it.name);
    let why = match (found, keys) {
        (Found::Server(id), Keys::Without) => {
            let own = cx.heap().own_object(id, None).map(Ref::local);
            return Ok(Some(
                own.unwrap_or_else(|| Ref::running(Server { id, class })),
            ));
        }
        (Found::Keyed(partitions), Keys::With) => {
            let server = KeyedServer { partitions, class };
            return Ok(Some(Keyed::of(Some(server)).partitions()));
        }
        (Found::Server(_), Keys::With) => {
            "was created without `partitions`, so it has no keys".to_owned()
        }
        (Found::Keyed(_), Keys::Without) => format!("is keyed, so its type is `keyed<{shown}>`"),
    };
    let message = format!("{shown} \"{name}\" {why}");
    Err(Raised::predefined(Predefined::BadCast, message))
}

/// Returns the class names that `find<T>` searches, in order.
fn searched_classes(
    name: &str,
    is_derived: fn(&ClassInfo) -> bool,
    cx: &Context,
) -> Vec<&'static str> {
    let derived = cx.classes().iter().filter(|class| is_derived(class));
    let mut classes: Vec<&ClassInfo> = derived.collect();
    // The journal stores a digest of this request, and a replay must match it. Versions of a
    // program that differ only in the order of their declarations count as the same code, so the
    // request must not depend on that order. Calls logged by release 0.2.0 keep the declaration
    // order, because their digests were computed with it.
    if !cx.is_legacy_call {
        classes.order_by_key(|class| class.stored_name());
    }
    // A server of class `T` itself takes precedence over servers of derived classes.
    classes.order_by_key(|class| class.name != name);
    classes.into_iter().flat_map(ClassInfo::names).collect()
}

#[track_caller]
fn class_number(name: &str, cx: &Context) -> Outcome<u32> {
    match cx.heap().class_number(name) {
        Some(number) => Ok(number),
        None => Err(Raised::server_failed(format!(
            "class {name} is not registered"
        ))),
    }
}

/// `delete s`: stops the servers that the reference points to, and removes its keys. The running server's
/// own object counts as that server or its key. Other local objects are ignored.
///
/// # Errors
/// `null_reference`, `server_failed`.
#[track_caller]
pub fn delete<T>(reference: &Ref<T>, cx: &mut Context) -> Outcome<()> {
    delete_servers(&reference.retyped(), cx)
}

#[track_caller]
fn delete_servers(reference: &Ref<()>, cx: &mut Context) -> Outcome<()> {
    if reference.is_null() {
        return Err(Raised::null());
    }
    let (own, mut servers) = (cx.heap().served(), Vec::new());
    for element in reference.elements() {
        match (element.first(), own) {
            (Item::Server(server), _) => servers.push(server.id),
            (Item::Key(_), _) => {
                if let Some(key) = element.server()? {
                    call::<()>(key, DELETE_KEY, (), cx)?;
                }
            }
            (Item::Local(handle), Some((own, server))) if own.id == handle.id => {
                match cx.heap().key() {
                    Some(_) => cx.heap_mut().delete_selected(),
                    None => servers.push(server.id),
                }
            }
            (Item::Local(_) | Item::Null, _) => {}
        }
    }
    if servers.is_empty() {
        return Ok(());
    }
    for server in &servers {
        world::observe(|| Observation::Deleted(*server));
    }
    raise_call_error(cx.connector()?.with(|client| client.delete(&servers)))
}

#[cfg(test)]
mod tests;
