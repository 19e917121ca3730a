//! Gives running CMSL code (`main` or a server's methods) shared access to a client, which connects
//! on first use.
//!
//! A method that calls other servers is *journaled*: its nondeterministic inputs are recorded in a
//! journal, so that a new leader can replay it. Its execution is *cancelled* if the server is
//! stopped or the leader changes.

use super::invocations::Invocations;
use super::{Bookmarks, CallError, Client, Grants, HostLinks, MethodProgress, Nested, Remains};
use crate::message::ServerRequest;
use crate::world;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::mutex::Mutex;
use cmsl_base::once::erasable;
use cmsl_base::thread;
use cmsl_base::wire::Wire;
use cmsl_net::transport::Access;
use std::any::Any;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The addresses of a cluster and a lazily connected client for it. Cheap to clone, and `Send`.
///
/// Running code first calls [`Connector::with`] at its first remote operation, so a program that
/// uses no server never opens a connection.
#[derive(Clone)]
pub struct Connector {
    shared: Arc<Mutex<Shared>>,
    chain: Arc<[ServerId]>,
    stopped: Arc<AtomicBool>,
    /// Whether the client should disconnect as soon as all its calls are answered.
    is_idle: Arc<AtomicBool>,
    invocations: Invocations,
    /// The journaled method execution that uses this connector, if any.
    nested: Option<Arc<Mutex<Option<Nested>>>>,
    progress: Option<MethodProgress>,
}

/// A cluster that was discovered or started.
pub struct Reached {
    /// Addresses of its kernels, nearest first.
    pub addresses: Vec<SocketAddr>,
    /// Resources that must stay alive while the cluster is in use.
    pub keep: Box<dyn Any + Send>,
}

type Find = Box<dyn FnOnce() -> Result<Reached, String> + Send>;

#[derive(Default)]
struct Shared {
    find: Option<Find>,
    addresses: Vec<SocketAddr>,
    access: Arc<Access>,
    bookmarks: Bookmarks,
    /// `None` unless the caller is a plain server in a Byzantine cluster.
    grants: Option<Grants>,
    /// `None` unless the caller is a replica.
    host_links: Option<HostLinks>,
    client: Option<Client>,
    /// Set from the time that an idle client disconnects until the next one connects.
    remains: Option<Box<Remains>>,
    /// Whether a background thread is retrying calls that methods invoked without waiting.
    has_retry_thread: bool,
    keep: Option<Box<dyn Any + Send>>,
}

impl Shared {
    fn disconnect(&mut self) {
        if let Some(client) = self.client.take_if(|client| !client.has_unanswered()) {
            self.remains = Some(Box::new(client.disconnect()));
        }
    }
}

impl Connector {
    /// Creates a connector that reaches the cluster through any of `addresses`.
    #[must_use]
    pub fn new(addresses: Vec<SocketAddr>) -> Self {
        Self::with_access(addresses, Arc::default())
    }

    /// Like [`Connector::new`], with the keys for an encrypted cluster.
    #[must_use]
    pub fn with_access(addresses: Vec<SocketAddr>, access: Arc<Access>) -> Self {
        Self::of(Shared {
            addresses,
            access,
            ..Shared::default()
        })
    }

    /// Returns a connector to the same addresses that has its own client.
    pub fn separate(&self) -> Self {
        let shared = self.lock();
        Self::of(Shared {
            addresses: shared.addresses.clone(),
            access: Arc::clone(&shared.access),
            grants: shared.grants.clone(),
            ..Shared::default()
        })
    }

    /// Gives the connector a client, so that it need not connect one.
    #[must_use]
    pub fn starting_with(self, client: Client) -> Self {
        self.lock().client = Some(client);
        self
    }

    /// Makes this the connector of a replica, which may share the connections of its host.
    #[must_use]
    pub fn on_host(self, links: HostLinks) -> Self {
        self.lock().host_links = Some(links);
        self
    }

    /// Makes this the connector of a plain server in a Byzantine cluster. It must not have connected yet.
    pub fn hold(&self, grants: Grants) {
        self.lock().grants = Some(grants);
    }

    /// Creates a connector without a network, for one execution whose values are all recorded.
    pub fn offline(access: &Arc<Access>) -> Self {
        // If the client is dropped, its successor has no hosts to dial.
        Self::new(Vec::new()).starting_with(Client::offline(access))
    }

    /// Sets the bookmarks for a client that has not connected yet.
    pub fn share(&self, bookmarks: Bookmarks) {
        self.lock().bookmarks = bookmarks;
    }

    /// Whether the keys are those of a Byzantine cluster.
    pub fn is_byzantine(&self) -> bool {
        self.lock().access.is_byzantine()
    }

    /// Creates a connector that calls `find` on first use to discover or start the cluster.
    #[must_use]
    pub fn found_by(find: impl FnOnce() -> Result<Reached, String> + Send + 'static) -> Self {
        let find: Option<Find> = Some(Box::new(find));
        Self::of(Shared {
            find,
            ..Shared::default()
        })
    }

    fn of(shared: Shared) -> Self {
        Self {
            shared: Arc::new(Mutex::new(shared)),
            chain: Arc::new([]),
            stopped: Arc::default(),
            is_idle: Arc::default(),
            progress: None,
            invocations: Invocations::default(),
            nested: None,
        }
    }

    /// Returns a connector for a method call, which shares this connector's client. `chain` lists
    /// the servers that are waiting for the method to return.
    #[must_use]
    pub fn for_chain(&self, chain: &[ServerId]) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            chain: chain.into(),
            stopped: Arc::clone(&self.stopped),
            is_idle: Arc::clone(&self.is_idle),
            invocations: self.invocations.clone(),
            nested: self.nested.clone(),
            progress: self.progress.clone(),
        }
    }

    /// Makes the methods that use this connector show their waits.
    #[must_use]
    pub fn showing(self, progress: MethodProgress) -> Self {
        Self {
            progress: Some(progress),
            ..self
        }
    }

    pub fn progress(&self) -> Option<&MethodProgress> {
        self.progress.as_ref()
    }

    /// See [`Nested::unanswered`]. Without a journal, only the calls of the latest method are known.
    pub fn unanswered(&self, is_whole: bool) -> Vec<ServerRequest> {
        if let Some(nested) = &self.nested {
            return nested
                .lock()
                .as_ref()
                .map_or_else(Vec::new, |it| it.unanswered(is_whole));
        }
        let (first, shared) = (
            self.progress
                .as_ref()
                .and_then(MethodProgress::first_ticket),
            self.lock(),
        );
        let Some((first, client)) = first.zip(shared.client.as_ref()) else {
            return Vec::new();
        };
        let pending = client.session.pending_calls(&|ticket| ticket >= first);
        pending
            .iter()
            .filter(|it| it.is_change)
            .map(|it| it.request)
            .collect()
    }

    /// Attaches the connector to a journaled method execution.
    #[must_use]
    pub fn for_execution(self, nested: Nested) -> Self {
        self.show_replay(Some(&nested));
        Self {
            nested: Some(Arc::new(Mutex::new(Some(nested)))),
            ..self
        }
    }

    /// Tells the host whether the running method can be abandoned alone. That changes when a method begins,
    /// and when the replay diverges.
    fn show_replay(&self, nested: Option<&Nested>) {
        if let Some((progress, nested)) = self.progress.as_ref().zip(nested) {
            progress.set_marks_ahead(nested.marks_ahead());
        }
    }

    /// Returns a nondeterministic value: the recorded one during replay, and otherwise the result
    /// of `live`, which is recorded if the method has a journal.
    ///
    /// # Errors
    /// `Diverged` if a different kind of value was recorded at this point, or `ResourceExhausted`
    /// if the value is too large.
    pub fn drawn<T: Wire>(&self, live: impl FnOnce() -> T) -> Result<T, CallError> {
        let Some(nested) = &self.nested else {
            return Ok(live());
        };
        let drawn = || {
            let replayed = nested.lock().as_mut().map_or(Ok(None), Nested::replayed)?;
            if let Some(value) = replayed {
                return Ok(value);
            }
            let value = live();
            match nested.lock().as_mut() {
                Some(nested) => nested.keep(value),
                None => Ok(value),
            }
        };
        let drawn = drawn();
        nested
            .lock()
            .iter_mut()
            .for_each(|nested| nested.note(&drawn));
        if drawn.is_err() {
            self.show_replay(nested.lock().as_ref());
        }
        drawn
    }

    /// Returns the time on which the replicas of a Byzantine server agree at this point of the
    /// method, or `None` for other callers. A cancelled method gets an arbitrary time.
    #[must_use]
    pub fn agreed_time(&self) -> Option<Time> {
        let mut nested = self.nested.as_deref()?.lock();
        let nested = nested.as_mut()?;
        let time = nested.agreed_time()?;
        nested.note(&time);
        // A loop that waits for the clock must end, so that the cancellation takes effect.
        Some(time.unwrap_or(Time::NEVER))
    }

    /// Whether another server has made the call and is waiting for it.
    pub fn has_calling_server(&self) -> bool {
        self.chain.len() > 1
    }

    /// Returns the other servers that are waiting for the call, outermost first.
    pub fn calling_servers(&self) -> &[ServerId] {
        self.chain.split_last().map_or(&[], |(_, others)| others)
    }

    /// Starts a timer or a waiting call as a further method of the command. If it changes another server,
    /// the journal records `mark`.
    pub fn begin_method(&self, mark: u64) {
        let is_alone = !self.is_nested_and(Nested::is_at_all_replicas);
        self.progress
            .iter()
            .for_each(|it| it.begin_method(is_alone));
        let Some(nested) = &self.nested else {
            return;
        };
        let has_called = nested
            .lock()
            .as_mut()
            .is_some_and(|it| it.begin_method(mark));
        self.show_replay(nested.lock().as_ref());
        if has_called && let Some(client) = &self.lock().client {
            self.invocations.end_method(&client.session);
        }
    }

    /// Whether the execution has passed a mark.
    pub fn has_marked_method(&self) -> bool {
        self.is_nested_and(Nested::has_marked_method)
    }

    /// See [`Nested::marks`].
    pub fn marks(&self) -> Vec<u64> {
        self.of_nested(Nested::marks).unwrap_or_default()
    }

    /// Returns the size of the values that the execution has recorded or replayed.
    pub fn journal_bytes(&self) -> usize {
        self.of_nested(Nested::journal_bytes).unwrap_or(0)
    }

    fn of_nested<T>(&self, read: fn(&Nested) -> T) -> Option<T> {
        self.nested.as_deref()?.lock().as_ref().map(read)
    }

    fn is_nested_and(&self, test: fn(&Nested) -> bool) -> bool {
        self.of_nested(test) == Some(true)
    }

    /// Whether the method runs on the replicas of a Byzantine server.
    pub fn is_voted(&self) -> bool {
        self.is_nested_and(Nested::is_voted)
    }

    /// Whether the replayed method has deviated from its journal.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.is_nested_and(Nested::has_diverged)
    }

    /// Whether the journal holds recorded values that the method has not consumed.
    #[must_use]
    pub fn has_unused_values(&self) -> bool {
        self.is_nested_and(Nested::has_unused_values)
    }

    /// Whether the method records values in a journal, so that it can be replayed.
    #[must_use]
    pub fn is_journaled(&self) -> bool {
        self.nested.is_some()
    }

    /// Sends the calls that the method has invoked and that are still buffered.
    pub fn flush_calls(&self) {
        if self.is_nested_and(Nested::has_buffered_calls) {
            // This fails if the execution was cancelled, and then the calls must not be sent.
            let _ = self.with(Client::flush_calls);
        }
    }

    /// Like `flush_calls`, but also during a replay, because a method that has ended takes no more replies.
    /// It keeps its effects if a later method of the command is abandoned, so its calls must be sent.
    pub fn end_method(&self) {
        if self.is_nested_and(Nested::has_unsent_calls) {
            let _ = self.with(Client::flush_calls);
        }
    }

    /// Ends the method's execution. Calls that it invoked without waiting are retried in the
    /// background until they are answered.
    pub fn finish(&self) {
        if self.lock().client.is_none() {
            return;
        }
        // If the execution was cancelled, its buffered calls are dropped.
        let _ = self.with(Client::end_execution);
        let mut shared = self.lock();
        let waits = shared.client.as_ref().is_some_and(Client::has_unanswered);
        if let Some(client) = &shared.client {
            self.invocations.end_method(&client.session);
        }
        self.invocations.set(waits);
        if waits && !std::mem::replace(&mut shared.has_retry_thread, true) {
            let after = Self {
                nested: None,
                ..self.clone()
            };
            // If no thread can be started, the retries happen when the next method makes a call.
            let started = world::spawn("invocations", move || after.retry_in_background());
            shared.has_retry_thread = started.is_ok();
        }
    }

    /// Returns `None` while calls of finished methods are unanswered. If it returns the same number twice,
    /// there were no such calls in between. It does not block.
    pub fn answered_period(&self) -> Option<u64> {
        self.invocations.answered_period()
    }

    fn retry_in_background(&self) {
        loop {
            let mut shared = self.lock();
            let stopped = self.stopped.load(Ordering::Relaxed);
            let client = shared.client.as_mut().filter(|_| !stopped);
            if !client.is_some_and(Client::retry_in_background) {
                shared.has_retry_thread = false;
                self.invocations
                    .set(shared.client.as_ref().is_some_and(Client::has_unanswered));
                drop(shared);
                if self.is_idle.load(Ordering::SeqCst) {
                    self.disconnect_unless_locked();
                }
                return;
            }
            drop(shared);
            // Give methods a chance to lock the client.
            world::sleep(BACKGROUND_PAUSE);
        }
    }

    /// Runs `operation` on the client, connecting first if necessary.
    ///
    /// # Errors
    /// Any error from connecting or from `operation`.
    pub fn with<T>(
        &self,
        operation: impl FnOnce(&mut Client) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let mut result = None;
        self.with_erased(&mut erasable(|client: &mut Client| {
            result = Some(operation(client)?);
            Ok(())
        }))?;
        Ok(result.expect("the operation should have run"))
    }

    fn with_erased(
        &self,
        operation: &mut dyn FnMut(&mut Client) -> Result<(), CallError>,
    ) -> Result<(), CallError> {
        thread::waits();
        self.is_idle.store(false, Ordering::SeqCst);
        let mut shared = self.lock();
        if self.stopped.load(Ordering::Relaxed) {
            return Err(CallError::Stopped);
        }
        let mut client = match shared.client.take() {
            Some(client) => client,
            None => {
                if let Some(find) = shared.find.take() {
                    let reached = find().map_err(CallError::ServerFailed)?;
                    shared.addresses = reached.addresses;
                    shared.keep = Some(reached.keep);
                }
                let mut client = self.connect(&shared)?;
                shared.grants.iter().for_each(|it| client.hold(it));
                if let Some(remains) = shared.remains.take() {
                    client.inherit(*remains);
                }
                client
            }
        };
        client.set_chain(&self.chain);
        client.progress.clone_from(&self.progress);
        client
            .invocations
            .get_or_insert_with(|| self.invocations.clone());
        let Some(nested) = &self.nested else {
            let result = operation(&mut client);
            shared.client = Some(client);
            return result;
        };
        let mut nested = nested.lock();
        let result = client.within(&mut nested, operation);
        if result.is_err() {
            self.show_replay(nested.as_ref());
        }
        // Dropping the client of a cancelled execution stops the retries of its requests.
        if !nested.as_ref().is_some_and(Nested::is_closed) {
            shared.client = Some(client);
        } else if self
            .progress
            .as_ref()
            .is_some_and(MethodProgress::is_abandoned)
        {
            self.invocations.deliver(client);
        }
        result
    }

    /// Connects a new client. For a journaled method it keeps trying until the execution is
    /// cancelled. A connection error would not be recorded in the journal. It would also report a
    /// call as not executed, although an earlier leader or another replica may already have sent
    /// that call.
    fn connect(&self, shared: &Shared) -> Result<Client, CallError> {
        let must_not_fail = |nested: &Mutex<Option<Nested>>| {
            nested
                .lock()
                .as_ref()
                .is_some_and(|nested| !nested.is_closed())
        };
        loop {
            let access = Arc::clone(&shared.access);
            match Client::connect_on(&shared.addresses, access, shared.host_links.as_ref()) {
                Err(_) if self.nested.as_deref().is_some_and(must_not_fail) => {
                    world::sleep(CONNECT_AGAIN)
                }
                connected => return connected.map(|it| it.sharing(shared.bookmarks.clone())),
            }
        }
    }

    /// Closes the connections once all calls are answered. The next operation connects again. Call this
    /// only between methods. It does not block.
    pub fn disconnect(&self) {
        self.is_idle.store(true, Ordering::SeqCst);
        self.disconnect_unless_locked();
    }

    /// The lock may be held by the retry thread, which then calls this again when it ends.
    fn disconnect_unless_locked(&self) {
        if let Some(mut shared) = self.shared.try_lock()
            && self.is_idle.load(Ordering::SeqCst)
        {
            shared.disconnect();
        }
    }

    /// Makes all later operations fail with `Stopped`, because the calling server has stopped.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Keeps an idle session connected, so that its unnamed servers survive restarts of hosts.
    pub fn keep_alive(&self) {
        if let Some(client) = &mut self.lock().client {
            client.keep_alive();
        }
    }

    /// Completes the calls that the client coordinates itself, but waits at most for `limit`. Returns
    /// the time that it took.
    pub fn complete_operations(&self, limit: Duration) -> Duration {
        let mut shared = self.lock();
        shared
            .client
            .as_mut()
            .map_or(Duration::ZERO, |client| client.complete_operations(limit))
    }

    /// Ends the session, if one is open, and deletes its unnamed servers.
    pub fn end(&self) {
        let client = self.lock().client.take();
        if let Some(mut client) = client {
            client.end();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // A simulated thread must yield to the scheduler instead of blocking.
        loop {
            match self.shared.try_lock() {
                Some(shared) => return shared,
                None if world::is_simulated() => world::sleep(BACKGROUND_PAUSE),
                None => return self.shared.lock(),
            }
        }
    }
}

/// Interval between the connection attempts of a journaled method.
const CONNECT_AGAIN: Duration = Duration::from_millis(50);
/// Interval at which the background thread polls the requests that no method waits for.
const BACKGROUND_PAUSE: Duration = Duration::from_millis(2);
