//! The context of generated code: its heap, and its access to the clock, randomness and other
//! servers.
//!
//! Every generated function takes a `&mut Context` as its last parameter. A context belongs to
//! `main` or to one replica, and is used by one thread at a time.

use super::class::{Class, ClassInfo};
use super::definition::Classes;
use super::describe::abridged;
use super::exception::{Outcome, Position, Raised};
use super::heap::{self, Heap};
use super::positions::Positions;
use super::reference::Ref;
use super::remote::raise_call_error;
use super::stack::Stack;
use super::store::{AnyStore, Holds, Store};
use super::value::{List, Text, Timestamp};
use super::{Environment, Host};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::wall::WallClock;
use cmsl_client::Connector;
use cmsl_client::world::{self, Observation};
use std::cell::Cell;
use std::panic::Location;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// The tables that the compiler generates for the runtime.
pub struct Code {
    /// The program's own classes, in the order of their numbers.
    pub classes: &'static [ClassInfo],
    /// The CMSL source positions of the generated lines that can raise an exception.
    pub positions: &'static [Positions],
}

/// The heap and the environment of running code.
pub struct Context<S: ?Sized = dyn Store> {
    code: &'static Code,
    connector: Option<Connector>,
    /// The time that `now ()` returns throughout the call, if the method calls no other servers.
    /// `None` if `now ()` reads the clock each time.
    now: Option<i64>,
    /// Lower bound for `now ()`.
    time_floor: i64,
    /// If `now ()` reads the cluster clock each time, its offset from the monotonic clock.
    clock_offset: Option<i64>,
    /// The last time that `now ()` returned in this call.
    latest_time: Cell<Option<i64>>,
    host: Option<HostId>,
    random: u64,
    arguments: List<Text>,
    stack: Stack,
    /// Whether the running call comes from a log of release 0.1.0 or 0.2.0, which sent no
    /// [parameter names](super::parameters) with a call. Such a call must behave exactly as it did
    /// then.
    pub(crate) is_legacy_call: bool,
    /// Whether the running command follows the rules of cluster version 4 for timers and waiting calls.
    pub(crate) has_current_agenda: bool,
    pub(crate) timers: super::agenda::Pending,
    pub(crate) atomic: super::atomic::Running,
    /// In a method that an atomic block has called: the seed of `new_token ()`, and the number of tokens so far.
    block_tokens: Option<(u128, u64)>,
    pub(crate) heap: Heap<S>,
}

impl<S: Store + Default> Context<S> {
    /// Creates the context for a replica. `enter` supplies the environment of each execution.
    pub(crate) fn new(code: &'static Code, classes: Arc<Classes>) -> Self {
        Context {
            heap: Heap::new(classes),
            code,
            connector: None,
            now: None,
            time_floor: i64::MIN,
            clock_offset: None,
            latest_time: Cell::new(None),
            host: None,
            random: 0,
            stack: Stack::begin(),
            arguments: List::new(),
            is_legacy_call: false,
            has_current_agenda: false,
            timers: super::agenda::Pending::default(),
            atomic: super::atomic::Running::default(),
            block_tokens: None,
        }
    }
}

impl Context {
    /// Creates a context for calls to servers, whose objects have no typed tables.
    #[must_use]
    pub fn of_main(
        code: &'static Code,
        arguments: &[String],
        connector: Connector,
        seed: u64,
    ) -> Box<Context> {
        let mut cx = Context::of_replica(code);
        cx.start_main(arguments, connector, seed);
        cx
    }

    /// Creates a context with the same connections, in which generated functions can run.
    #[must_use]
    pub fn with_store<S: Store + Default>(&self) -> Context<S> {
        Context {
            connector: self.connector.clone(),
            ..Context::new(self.code, Arc::clone(&self.heap.classes))
        }
    }

    pub(crate) fn start_main(&mut self, arguments: &[String], connector: Connector, seed: u64) {
        (self.connector, self.random) = (Some(connector), seed);
        let arguments = arguments.iter().map(|text| Text::from(text.as_str()));
        self.arguments = arguments.collect();
    }

    /// Creates a context without connections, whose objects have no typed tables.
    #[must_use]
    pub fn of_replica(code: &'static Code) -> Box<Context> {
        Box::new(Context::<()>::new(code, Classes::of(code.classes)))
    }

    pub(crate) fn enter(&mut self, environment: &Environment, time_floor: i64) {
        let clock = environment
            .timing
            .clock
            .filter(|_| environment.connector.is_some());
        self.clock_offset = clock.map(|clock| clock.saturating_sub(monotonic_time()));
        self.time_floor = time_floor;
        self.connector.clone_from(&environment.connector);
        // A method that calls other servers can block, so its clock must advance.
        self.now = environment.connector.is_none().then_some(environment.now);
        self.host = Some(environment.host);
        let server = environment.server;
        let served = (server != ServerId::DIRECTORY).then_some(server);
        self.heap.set_server(served);
        self.random = environment.seed;
        self.stack = Stack::begin();
        self.block_tokens = None;
    }

    /// Gives a method that an atomic block calls the same inputs in its trial and in its certification.
    pub(crate) fn enter_block(&mut self, now: i64, seed: u128) {
        (self.now, self.connector) = (Some(now), None);
        self.random = super::atomic::derived(seed, 0) as u64;
        self.block_tokens = Some((seed, 0));
    }

    pub(crate) fn next_block_token(&mut self) -> Option<u128> {
        let (seed, count) = self.block_tokens.as_mut()?;
        *count += 1;
        Some(super::atomic::derived(*seed, *count))
    }

    pub(crate) fn seed_random(&mut self, seed: u64) {
        self.random = seed;
    }

    /// Sets the connector for a further method of the command.
    pub(crate) fn set_connector(&mut self, connector: Connector) {
        self.connector = Some(connector);
    }

    pub(crate) fn classes(&self) -> &'static [ClassInfo] {
        self.code.classes
    }

    pub(crate) fn source_positions(&self) -> Vec<&'static str> {
        let lines = self.code.positions.iter().flat_map(|file| file.lines);
        lines.map(|(_, position)| *position).collect()
    }

    /// Whether the context runs a server's method, as opposed to `main`.
    pub(crate) fn is_in_method(&self) -> bool {
        self.host.is_some()
    }

    pub fn heap(&self) -> &Heap {
        &self.heap
    }

    pub fn heap_mut(&mut self) -> &mut Heap {
        &mut self.heap
    }

    #[cold]
    fn create_globals(&mut self, class: &ClassInfo) -> super::reference::Handle {
        let globals = self.heap.create((class.blank)());
        *self.heap.globals.insert(globals)
    }

    pub fn position_text(&self, raised: &Raised) -> String {
        match raised.position() {
            Position::Source(text) => text.clone(),
            Position::Code(location) => self.position_of(location).to_owned(),
        }
    }

    /// Returns the source position of a location in generated code, or an empty string.
    pub(crate) fn position_of(&self, location: &Location<'_>) -> &'static str {
        let mut files = self.code.positions.iter();
        let found = files.find_map(|file| file.at(location.file(), location.line()));
        found.unwrap_or_default()
    }

    /// Returns the name of the CMSL function that contains a location, or an empty string.
    pub(crate) fn function_of(&self, location: &Location<'_>) -> &'static str {
        let mut files = self.code.positions.iter();
        let found = files.find_map(|file| file.function_at(location.file(), location.line()));
        found.unwrap_or_default()
    }
}

impl<S: AnyStore + ?Sized> Context<S> {
    #[inline]
    pub(crate) fn stack(&self) -> Stack {
        self.stack
    }

    /// Moves an object into the heap and returns a reference to it.
    #[inline]
    pub fn create<T: Class>(&mut self, object: T) -> Ref<T>
    where
        S: Holds<T>,
    {
        if self.heap.watches_creations() || const { !S::HAS_TABLE && T::INFO.table != 0 } {
            return Ref::local(S::erased_mut(self).heap.create(Box::new(object)));
        }
        heap::count_object(const { T::INFO.attributes.len() }, size_of::<T>());
        if !S::HAS_TABLE {
            let object: Box<T> = Box::write(Box::new_uninit(), object);
            return Ref::local(S::erased_mut(self).heap.create_boxed(object));
        }
        let id = self.heap.allocator.new_id();
        let handle = self.heap.allocator.place(id, const { T::INFO.table });
        self.heap.store.insert(handle, object);
        Ref::local(handle)
    }

    /// Returns the number of objects, including garbage.
    #[must_use]
    pub fn objects(&self) -> usize {
        self.heap.count()
    }

    /// Returns the object that holds the program's global variables, creating it on first use.
    ///
    /// # Errors
    /// Never fails.
    #[inline]
    pub fn globals<T: Class>(&mut self) -> Outcome<Ref<T>> {
        Ok(Ref::local(match self.heap.globals {
            Some(handle) => handle,
            None => S::erased_mut(self).create_globals(&T::INFO),
        }))
    }

    #[track_caller]
    pub fn connector(&self) -> Outcome<&Connector> {
        match &self.connector {
            Some(connector) => Ok(connector),
            None => Err(Raised::server_failed("there are no other servers here")),
        }
    }

    /// `now ()`
    #[must_use]
    pub fn now(&self) -> Timestamp {
        let floor = self.latest_time.get().unwrap_or(self.time_floor);
        let observed = |now: i64| {
            world::observe(|| Observation::Clock(now));
            now
        };
        let live = || {
            let system =
                || world::here().map_or_else(cmsl_base::wall::system_time, |world| world.now());
            let cluster = self
                .clock_offset
                .map(|offset| monotonic_time().saturating_add(offset));
            observed(cluster.unwrap_or_else(|| system().nanos()).max(floor))
        };
        let drawn = || {
            let connector = self.connector.as_ref()?;
            let agreed = connector
                .agreed_time()
                .map(|time| observed(time.nanos().max(floor)));
            agreed.or_else(|| connector.drawn(live).ok())
        };
        let now = self
            .now
            .map(|now| observed(now.max(floor)))
            .or_else(drawn)
            .unwrap_or_else(live);
        // Only methods get a monotonic time. `main` follows the system clock, even backwards.
        if self.host.is_some() {
            self.latest_time.set(Some(now));
        }
        Timestamp(now)
    }

    /// Returns and clears the last time that `now ()` returned.
    pub(crate) fn take_latest_time(&mut self) -> Option<i64> {
        self.latest_time.take()
    }

    /// `random ()`: returns the next double in [0, 1) from the seeded generator (SplitMix64).
    pub fn random(&mut self) -> f64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.random;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^= bits >> 31;
        (bits >> 11) as f64 / (1u64 << 53) as f64
    }

    /// `my_key ()`: returns the empty string outside the methods of a keyed server.
    #[must_use]
    pub fn my_key(&self) -> Text {
        S::erased(self).heap.key().cloned().unwrap_or_default()
    }

    /// `args ()`
    #[must_use]
    pub fn args(&self) -> List<Text> {
        self.arguments.clone()
    }

    /// `hosts ()`
    ///
    /// # Errors
    /// `server_failed` if the cluster cannot be reached.
    #[track_caller]
    pub fn hosts(&mut self) -> Outcome<List<Host>> {
        let hosts = raise_call_error(self.connector()?.with(cmsl_client::Client::hosts))?;
        Ok(hosts.iter().map(Host::of).collect())
    }

    /// `my_host ()`
    ///
    /// # Errors
    /// `server_failed` if the cluster cannot be reached.
    #[track_caller]
    pub fn my_host(&mut self) -> Outcome<Host> {
        if self.connector.is_none() {
            return Ok(Host::with_id(self.host.unwrap_or(HostId(0))));
        }
        let id = match self.host {
            Some(id) => id,
            None => raise_call_error(self.connector()?.with(cmsl_client::Client::my_host))?,
        };
        let known = self.hosts()?.into_iter().find(|host| host.id() == id);
        Ok(known.unwrap_or_else(|| Host::with_id(id)))
    }
}

/// Returns the nanoseconds on a clock that ignores steps of the system clock.
pub(crate) fn monotonic_time() -> i64 {
    static CLOCK: LazyLock<WallClock> = LazyLock::new(WallClock::new);
    world::here()
        .map_or_else(|| CLOCK.now(), |world| world.now())
        .nanos()
}

/// `sleep (seconds)`: returns immediately for a negative value or NaN.
pub fn sleep(seconds: f64, cx: &mut Context) {
    // Calls that were made with `invoke` may still be buffered. Send them first, so that they run
    // during the sleep.
    if let Some(connector) = &cx.connector {
        connector.flush_calls();
    }
    if let Ok(mut duration) = Duration::try_from_secs_f64(seconds) {
        if let Some(connector) = cx.connector.as_ref().filter(|_| !cx.is_in_method()) {
            let complete = || connector.complete_operations(duration);
            duration = duration.saturating_sub(world::waiting_at_most(Some(duration), complete));
        }
        crate::limits::before_sleep(duration);
        cmsl_base::thread::waits();
        crate::limits::sleep(duration);
    }
}

/// `print`
pub fn print(text: impl std::fmt::Display, _: &mut Context) {
    world::observe(|| Observation::Printed(abridged(text.to_string())));
    crate::output::print(text);
}

/// `println`
pub fn println(text: impl std::fmt::Display, _: &mut Context) {
    world::observe(|| Observation::Printed(abridged(text.to_string())));
    crate::output::print(format_args!("{text}\n"));
}

/// `host (name)`
///
/// # Errors
/// `no_such_element` if no host has this name or address.
#[track_caller]
pub fn host(name: &Text, cx: &mut Context) -> Outcome<Host> {
    let all = raise_call_error(cx.connector()?.with(cmsl_client::Client::hosts))?;
    let named = all.iter().find(|host| {
        host.name == **name
            || host.address.to_string() == **name
            || host.address.ip().to_string() == **name
    });
    match named {
        Some(host) => Ok(Host::of(host)),
        None => Err(Raised::no_such_element(format!("no host \"{name}\""))),
    }
}

#[cfg(test)]
mod tests;
