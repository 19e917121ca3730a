//! The operations on servers that generated code uses: call, `invoke`, `accept`, `result`,
//! `server`, `find` and `delete`.
//!
//! Arguments and replies are copied. A client error becomes an exception at the caller's source
//! location.

use super::call::{Arguments, decode_reply, encode_arguments};
use super::class::{Class, ClassInfo};
use super::context::Context;
use super::exception::{Cause, Outcome, Predefined, Raised};
use super::graph::Encoder;
use super::heap::Pending;
use super::observe;
use super::parameters::append_names;
use super::reference::{Handle, Item, Ref, Server};
use super::store::AnyStore;
use super::tracer::trace_value;
use super::value::{Array, List, Text, Value};
use super::{
    ARGUMENT_BYTES_MAX, Damaged, Decoder, Host, arguments_too_large, checked_arguments, method_name,
};
use crate::call::directory::{Reads, Replication};
use crate::client::{CallError, Client, Model, ServerSpec, Ticket};
use crate::identity::ServerId;
use crate::world::{self, CallId, Observation, Target};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Converts a client error into an exception.
#[track_caller]
pub(crate) fn raise_call_error<T>(result: Result<T, CallError>) -> Outcome<T> {
    match result {
        Ok(value) => Ok(value),
        Err(error) => Err(match exception_for(&error) {
            Some(kind) => Raised::predefined(kind, error.to_string()),
            None => Raised::stopped(),
        }),
    }
}

/// Returns the exception that a client error raises, or `None` if it aborts the method.
pub(super) fn exception_for(error: &CallError) -> Option<Predefined> {
    Some(match error {
        CallError::Stopped | CallError::Diverged => return None,
        CallError::ResourceExhausted(_) | CallError::Invalid(_) => Predefined::ResourceExhausted,
        CallError::Reentrant(_) => Predefined::ReentrantCall,
        CallError::OutcomeUnknown { .. } => Predefined::OutcomeUnknown,
        _ => Predefined::ServerFailed,
    })
}

/// Encodes the arguments of a call to a server of this class, followed by the parameter names.
#[track_caller]
fn encode_call(
    class: Option<&ClassInfo>,
    number: u64,
    arguments: &impl Arguments,
    cx: &Context,
) -> Outcome<Vec<u8>> {
    let mut encoded = encode_arguments(arguments, cx);
    if !cx.is_legacy_call {
        encoded = checked_arguments(class, number, encoded);
        if let Ok(bytes) = &mut encoded {
            append_names(bytes, class, number);
        }
    }
    // Not `map_err`: a closure would lose the caller's location.
    match encoded {
        Ok(bytes) => Ok(bytes),
        Err(why) => Err(Raised::resource_exhausted(why)),
    }
}

/// Calls method `number` of a server and waits for the reply.
///
/// # Errors
/// The exception that the method raised, `server_failed` or `reentrant_call`.
#[track_caller]
pub fn call<T: Value>(
    server: Server,
    number: u64,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<T> {
    let class = cx.heap().class_at(server.class);
    let mut encoded = encode_call(class, number, &arguments, cx)?;
    let target = Target::Call(server.id);
    let call = observe::send(target, (class, number), (&arguments, &mut encoded), cx);
    let reply = cx.connector()?.with(|client| {
        let ticket = client.invoke(server.id, number, &encoded)?;
        let reply = client.reply(ticket);
        client.forget(ticket);
        reply
    });
    observe::answered(call, &reply);
    let reply = raise_call_error(reply)?;
    decode_reply(&reply.body, cx)
}

/// Like [`call`], for a reference that Rust code holds.
///
/// # Errors
/// As [`call`], or `null_reference` if the reference is not one to a server.
#[track_caller]
pub fn call_at<T: Value>(
    server: &Ref<impl Class>,
    number: u64,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<T> {
    match server.server()? {
        Some(server) => call(server, number, arguments, cx),
        None => Err(Raised::null()),
    }
}

/// `invoke object->method (arguments)`: sends a call of method `number` to a server and returns
/// immediately. For a local object, `locally` runs the method to completion instead.
///
/// # Errors
/// `null_reference`, `server_failed`, `reentrant_call`.
#[track_caller]
pub fn invoke<C, A: Arguments, T: Value, S: AnyStore + ?Sized>(
    object: &Ref<C>,
    number: u64,
    arguments: A,
    locally: impl FnOnce(&Ref<C>, A, &mut Context<S>) -> Outcome<T>,
    cx: &mut Context<S>,
) -> Outcome<Future<T>> {
    let Some(server) = object.server()? else {
        let outcome = locally(object, arguments, cx);
        let future = Future::default();
        future.complete(&mut future.lock(), outcome, S::erased_mut(cx));
        return Ok(future);
    };
    let cx = S::erased_mut(cx);
    let class = cx.heap().class_at(server.class);
    let mut encoded = encode_call(class, number, &arguments, cx)?;
    let target = Target::Invoke(server.id);
    let call = observe::send(target, (class, number), (&arguments, &mut encoded), cx);
    let ticket = cx
        .connector()?
        .with(|client| client.invoke(server.id, number, &encoded));
    let ticket = ticket.inspect_err(|error| observe::failed(call, error));
    Ok(Future::with(State::Sent(raise_call_error(ticket)?, call)))
}

/// `future<T>`: a handle to the reply of one call. Clones share the reply.
pub struct Future<T> {
    shared: Arc<Mutex<Shared<T>>>,
}

impl<T> Clone for Future<T> {
    fn clone(&self) -> Future<T> {
        Future {
            shared: Arc::clone(&self.shared),
        }
    }
}

struct Shared<T> {
    state: State<T>,
    accepted: bool,
}

enum State<T> {
    Empty,
    /// The call has an id only if it is observed.
    Sent(Ticket, Option<CallId>),
    Done(Outcome<T>),
}

impl<T: Clone> Future<T> {
    /// Returns a key that identifies the future within this process.
    pub(crate) fn identity(&self) -> usize {
        Arc::as_ptr(&self.shared).addr()
    }

    fn with(state: State<T>) -> Future<T> {
        Future {
            shared: Arc::new(Mutex::new(Shared {
                state,
                accepted: false,
            })),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared<T>> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Value> Pending for Mutex<Shared<T>> {
    fn reset(&self) {
        self.lock().unwrap_or_else(PoisonError::into_inner).state = State::Empty;
    }

    fn trace(&self, visit: &mut dyn FnMut(Handle)) {
        match &self.lock().unwrap_or_else(PoisonError::into_inner).state {
            State::Done(Ok(value)) => trace_value(value, visit),
            State::Done(Err(raised)) => {
                if let Cause::Object(object) = raised.cause() {
                    trace_value(object, visit);
                }
            }
            State::Empty | State::Sent(..) => {}
        }
    }
}

impl<T: Value> Future<T> {
    fn complete(&self, shared: &mut Shared<T>, outcome: Outcome<T>, cx: &mut Context) {
        if T::REFERENCES || outcome.is_err() {
            let future = Arc::downgrade(&self.shared);
            cx.heap.watch(future);
        }
        shared.state = State::Done(outcome);
    }

    /// Returns the reply, waiting for it if necessary. Later calls return the same reply.
    ///
    /// # Errors
    /// The exception that the method raised, or `null_reference` if the future is unassigned.
    #[track_caller]
    pub fn result(&self, cx: &mut Context) -> Outcome<T> {
        let mut shared = self.lock();
        if let State::Sent(ticket, call) = shared.state {
            let reply = cx.connector()?.with(|client| {
                let reply = client.reply(ticket);
                if !matches!(reply, Err(CallError::OutcomeUnknown { .. })) {
                    client.forget(ticket);
                }
                reply
            });
            observe::answered(call, &reply);
            if let Err(CallError::OutcomeUnknown { .. }) = &reply {
                // Keep the request's ticket, so that the reply can still be read if `settle ()`
                // finds that the call was executed.
                return raise_call_error(reply.map(|_| T::default()));
            }
            let outcome = raise_call_error(reply).and_then(|reply| decode_reply(&reply.body, cx));
            self.complete(&mut shared, outcome, cx);
        }
        match &shared.state {
            State::Done(outcome) => outcome.clone(),
            State::Sent(..) | State::Empty => Err(Raised::predefined(
                Predefined::NullReference,
                "a future of no invocation",
            )),
        }
    }
}

impl<T> Default for Future<T> {
    fn default() -> Future<T> {
        Future {
            shared: Arc::new(Mutex::new(Shared {
                state: State::Empty,
                accepted: false,
            })),
        }
    }
}

impl<T> PartialEq for Future<T> {
    fn eq(&self, other: &Future<T>) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }
}

/// Futures cannot be copied to another process.
impl<T: Clone + Send + 'static> Value for Future<T> {
    fn write(&self, out: &mut Encoder) {
        out.refuse("a future");
    }

    fn read(_: &mut Decoder<'_>) -> Result<Future<T>, Damaged> {
        Ok(Future::default())
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a future")
    }
}

/// `f->result`: returns the reply, waiting for it if necessary. Later calls return the same reply.
///
/// # Errors
/// The exception that the method raised, or `null_reference` if the future is unassigned.
#[track_caller]
pub fn result<T: Value>(future: &Future<T>, cx: &mut Context) -> Outcome<T> {
    future.result(cx)
}

/// The argument of `accept`: a future, or an array or list of futures.
pub trait Futures<T: Value> {
    fn all(&self) -> List<Future<T>>;
}

impl<T: Value> Futures<T> for Future<T> {
    fn all(&self) -> List<Future<T>> {
        List::from_iter([self.clone()])
    }
}

impl<T: Value> Futures<T> for List<Future<T>> {
    fn all(&self) -> List<Future<T>> {
        self.clone()
    }
}

impl<T: Value> Futures<T> for Array<Future<T>> {
    fn all(&self) -> List<Future<T>> {
        self.elements()
    }
}

/// `accept (futures, count)`: waits for the next reply among the first `count` futures, and returns
/// its index.
///
/// # Errors
/// `no_such_element` if all were already accepted, or `index_out_of_range` if there are fewer than
/// `count` futures.
#[track_caller]
pub fn accept<T: Value>(futures: &impl Futures<T>, count: i64, cx: &mut Context) -> Outcome<i32> {
    or_timeout(next_reply(&futures.all(), count, None, cx))
}

/// `accept (futures, count) timeout (seconds)`: returns `None` on timeout.
///
/// # Errors
/// As [`accept`].
#[track_caller]
pub fn accept_within<T: Value>(
    futures: &impl Futures<T>,
    count: i64,
    seconds: f64,
    cx: &mut Context,
) -> Outcome<Option<i32>> {
    next_reply(&futures.all(), count, Some(seconds), cx)
}

/// Converts a timeout into an exception.
///
/// # Errors
/// `timeout_expired` for `None`.
#[track_caller]
pub fn or_timeout(reply: Outcome<Option<i32>>) -> Outcome<i32> {
    match reply? {
        Some(place) => Ok(place),
        None => Err(Raised::predefined(
            Predefined::TimeoutExpired,
            "no reply within the time given",
        )),
    }
}

#[track_caller]
fn next_reply<T: Value>(
    futures: &List<Future<T>>,
    count: i64,
    timeout: Option<f64>,
    cx: &mut Context,
) -> Outcome<Option<i32>> {
    if count < 0 || count > i64::from(futures.length()) {
        return Err(Raised::index(count, futures.length().into()));
    }
    let mut tickets = Vec::new();
    let mut waiting = Vec::new();
    let mut calls = Vec::new();
    for (place, future) in (0i32..).zip(futures.iter()) {
        if i64::from(place) >= count {
            break;
        }
        let mut shared = future.lock();
        match shared.state {
            State::Done(_) if !shared.accepted => {
                shared.accepted = true;
                return Ok(Some(place));
            }
            State::Sent(ticket, call) if !shared.accepted => {
                calls.extend(call);
                tickets.push(ticket);
                waiting.push((place, future));
            }
            State::Empty | State::Done(_) | State::Sent(..) => {}
        }
    }
    if tickets.is_empty() {
        return Err(Raised::no_such_element("no future is left to accept"));
    }
    let limit =
        timeout.map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::ZERO));
    let ready = raise_call_error(
        cx.connector()?
            .with(|client| client.wait_any(&tickets, limit)),
    )?;
    let Some((place, future)) = ready.and_then(|ready| waiting.get(ready)) else {
        let seconds = timeout.unwrap_or_default();
        world::observe(|| Observation::TimedOut { calls, seconds });
        return Ok(None);
    };
    future.lock().accepted = true;
    Ok(Some(*place))
}

/// The properties of a `server` expression.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// `server C[size]`
    pub size: Option<i64>,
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
    /// `durable`. `None` means off under the model `correct`, and on otherwise.
    pub durable: Option<bool>,
}

impl Default for ServerOptions {
    fn default() -> ServerOptions {
        ServerOptions {
            size: None,
            replicas: 1,
            tolerance: 0,
            model: Model::Correct,
            hosts: Vec::new(),
            disjoint: false,
            priority: 0,
            protocol: Replication::default(),
            reads: Reads::default(),
            name: None,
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
    let class = Some(&T::INFO);
    let mut encoded = encode_call(class, constructor, &arguments, cx)?;
    let arguments = (&arguments, &mut encoded);
    let call = observe::send(Target::Creation, (class, constructor), arguments, cx);
    let created = start_encoded((constructor, &encoded), options, Client::create, cx);
    observe::created(call, created.as_ref().err(), cx);
    created
}

/// The client method that creates the servers.
pub(crate) type Create = fn(&mut Client, &ServerSpec) -> Result<Vec<ServerId>, CallError>;

/// Like `start_server`, with arguments that are already encoded.
#[track_caller]
pub(crate) fn start_encoded<T: Class>(
    constructor: (u64, &[u8]),
    options: ServerOptions,
    create: Create,
    cx: &mut Context,
) -> Outcome<Ref<T>> {
    Ok(start_class(&T::INFO, constructor, options, create, cx)?.retyped())
}

#[track_caller]
fn start_class(
    info: &ClassInfo,
    (constructor, arguments): (u64, &[u8]),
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
    let args = [&constructor.to_le_bytes(), arguments].concat();
    let hosts = options.hosts.iter().flat_map(List::iter);
    let durable_by_model = options.model != Model::Correct;
    let spec = ServerSpec {
        class: info.stored_name().to_owned(),
        args,
        count: size(options.size)?,
        replicas: property("replicas", options.replicas, 1)?,
        tolerance: property("tolerance", options.tolerance, 0)?,
        model: options.model,
        hosts: hosts.map(|host| host.id).collect(),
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
    match connector.with(|client| create(client, &spec)) {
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

/// `find<C> (name)`
///
/// # Errors
/// `no_such_element` if no server of the class has this name.
#[track_caller]
pub fn find_server<T: Class>(name: &Text, cx: &mut Context) -> Outcome<Ref<T>> {
    match running_server(name, cx)? {
        Some(server) => Ok(server),
        None => Err(Raised::no_such_element(format!(
            "no {} is named \"{name}\"",
            T::INFO.name
        ))),
    }
}

/// Like `find_server`, but returns `None` if there is no such server.
#[track_caller]
pub(crate) fn running_server<T: Class>(name: &Text, cx: &mut Context) -> Outcome<Option<Ref<T>>> {
    let classes = searched_classes(T::INFO.name, ClassInfo::derives_from::<T>, cx);
    let found = raise_call_error(cx.connector()?.with(|client| client.find(&classes, name)))?;
    let Some((class, id)) = found else {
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
    Ok(Some(match cx.heap().served() {
        Some((root, own)) if own.id == id => Ref::local(root),
        Some(_) | None => Ref::running(Server { id, class }),
    }))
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
        classes.sort_by_key(|class| class.stored_name());
    }
    // A server of class `T` itself takes precedence over servers of derived classes.
    classes.sort_by_key(|class| class.name != name);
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

/// `delete s`: stops the servers that the reference points to. A reference to the running server's
/// own root object counts as that server. Other local objects are ignored.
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
    let own = cx.heap().served();
    let servers: Vec<ServerId> = reference
        .items()
        .filter_map(|item| match item {
            Item::Server(server) => Some(server.id),
            Item::Local(handle) => {
                let own = own.filter(|(root, _)| root.id == handle.id);
                own.map(|(_, server)| server.id)
            }
            Item::Null => None,
        })
        .collect();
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
