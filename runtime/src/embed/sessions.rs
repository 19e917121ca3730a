//! The pool of clients that tasks use for their calls. A client carries one call at a time, in a lane
//! of the called server, so giving up one call affects no other.
//!
//! Concurrent calls use clients on *shared* connections. A *separate* client has connections of its
//! own. It is for a lone call, whose method the host can then run without a thread switch, and for a
//! large call, which would delay the others. It also serves where hosts cannot share connections.

use super::backend::{Backend, Timer};
use super::lanes::{Callee, Callees, Places};
use super::request::{Request, exchange, late};
use super::route::Route;
use cmsl_base::clock::Time;
use cmsl_base::mutex::Mutex;
use cmsl_client::{Bookmarks, CallError, Client, LARGE_BYTES, Multiplexer, Reply, Template};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Handle, Id};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Default limit on concurrent calls.
const CALLS_MAX: usize = 4096;
/// Default limit on the calls of separate clients.
pub(super) const SEPARATE_MAX: usize = 32;
/// Interval between attempts to connect.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);

const NO_RESPONSE: &str = "no host responded";

/// Boxed, because a future would otherwise copy it at each step.
type Pooled = Box<(Client, Timer)>;

pub(super) struct Sessions {
    pub route: Route,
    pub bookmarks: Bookmarks,
    pub waits: super::waits::Waits,
    callees: Callees,
    calls_max: usize,
    places: Arc<Semaphore>,
    separate_places: Arc<Semaphore>,
    /// Held by the one thread that connects while no client has reached the cluster.
    first_place: Arc<Semaphore>,
    idle: Arc<Mutex<Idle>>,
}

#[derive(Default)]
struct Idle {
    separate: Vec<Pooled>,
    /// Each runtime has its own shared connections, because another one may never run their task.
    shared: Vec<Shared>,
    template: Option<Template>,
    has_connected: bool,
    /// The number of failed attempts to connect, and the error of the last one.
    failure: Option<(u64, CallError)>,
}

struct Shared {
    runtime: Id,
    multiplexer: Multiplexer,
    clients: Vec<Pooled>,
}

/// A client that is checked out for one call. If it is dropped during the call, it is not reused.
pub(super) struct Session {
    client: Pooled,
    kind: Kind,
    callee: Arc<Callee>,
    _places: (Place, OwnedSemaphorePermit),
    _trial: Option<Place>,
}

/// A place of a server, and of its key if that was needed.
type Place = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

enum Kind {
    Shared(Id),
    Separate { _place: OwnedSemaphorePermit },
}

impl Idle {
    /// Returns a client on the shared connections of the current runtime, if the cluster allows that.
    fn take_shared(&mut self, backend: &Backend) -> Option<(Pooled, Kind)> {
        let (template, runtime) = (self.template.as_ref()?, Handle::current().id());
        let is_own = |it: &Shared| it.runtime == runtime;
        if !self.shared.iter().any(is_own) {
            self.shared.retain(|it| !it.multiplexer.is_closed());
            let (multiplexer, pump) = template.multiplexer().ok()?;
            backend.serve(pump.run());
            self.shared.push(Shared {
                runtime,
                multiplexer,
                clients: Vec::new(),
            });
        }
        let shared = self.shared.iter_mut().find(|it| is_own(it))?;
        if !shared.multiplexer.is_usable() {
            // A later runtime may have the id of one that has ended.
            self.shared.retain(|it| !it.multiplexer.is_closed());
            return None;
        }
        // A client that has lost all its hosts may never hear of their successors.
        let idle = shared.clients.pop();
        let idle = idle.and_then(|mut it| it.0.catch_up().then_some(it));
        let new = || Box::new((template.client(&shared.multiplexer), Timer::default()));
        Some((idle.unwrap_or_else(new), Kind::Shared(runtime)))
    }

    fn take_separate(&mut self) -> Option<Pooled> {
        let mut client = self.separate.pop()?;
        if let Some(template) = &self.template {
            client.0.adopt(template);
        }
        Some(client)
    }

    /// Records the outcome of an attempt to connect.
    fn add(&mut self, client: Result<Client, CallError>) -> Result<(), CallError> {
        let client = client.inspect_err(|error| {
            let count = self.failure.as_ref().map_or(0, |it| it.0);
            self.failure = Some((count + 1, error.clone()));
        })?;
        self.has_connected = true;
        self.put_back(Box::new((client, Timer::default())), None);
        Ok(())
    }

    fn put_back(&mut self, mut client: Pooled, runtime: Option<Id>) {
        if let Some(template) = client.0.take_template() {
            self.template = Some(template);
        }
        match runtime {
            None => self.separate.push(client),
            Some(runtime) => {
                if let Some(shared) = self.shared.iter_mut().find(|it| it.runtime == runtime) {
                    shared.clients.push(client);
                }
            }
        }
    }
}

impl Sessions {
    /// `calls_max` replaces both default limits.
    pub(super) fn new(route: Route, calls_max: Option<usize>) -> Self {
        let limit = |default| (calls_max.unwrap_or(default)).clamp(1, Semaphore::MAX_PERMITS);
        Self {
            route,
            bookmarks: Bookmarks::default(),
            waits: super::waits::Waits::default(),
            callees: Callees::default(),
            calls_max: limit(CALLS_MAX),
            places: Arc::new(Semaphore::new(limit(CALLS_MAX))),
            separate_places: Arc::new(Semaphore::new(limit(SEPARATE_MAX))),
            first_place: Arc::new(Semaphore::new(1)),
            idle: Arc::default(),
        }
    }

    /// Checks out a client for a request. If a limit has been reached, callers wait in FIFO order.
    pub(super) async fn take(
        &self,
        request: &Request,
        backend: &Backend,
        deadline: Time,
    ) -> Result<Session, CallError> {
        let callee = self.callees.of(request.server);
        let mut trial = None;
        if callee.is_untried(request.method) {
            let place = acquire_for(request, &callee.trial_places, backend, deadline).await?;
            trial = callee.is_untried(request.method).then_some(place);
        }
        let places = (
            acquire_for(request, &callee.places, backend, deadline).await?,
            acquire(&self.places, backend, deadline).await?,
        );
        let is_large =
            request.arguments.len() > LARGE_BYTES || callee.has_large_reply(request.method);
        let shared = || {
            let is_alone = self.places.available_permits() + 1 == self.calls_max;
            let may_share = !is_large && !is_alone;
            may_share.then(|| self.idle.lock().take_shared(backend))?
        };
        let (client, kind) = match shared() {
            Some(taken) => taken,
            None => Box::pin(self.take_separate(shared, backend, deadline)).await?,
        };
        Ok(Session {
            client,
            kind,
            callee,
            _places: places,
            _trial: trial,
        })
    }

    /// Sends a request, retrying until it is answered or times out. Then returns the client to the pool.
    pub(super) async fn call(
        &self,
        mut session: Session,
        request: &Request,
        backend: &Backend,
        deadline: Time,
    ) -> Result<Reply, CallError> {
        let (client, callee) = (&mut session.client, &session.callee.state);
        let loan = (client.0).borrow_lane(request.server, &mut callee.lock().lanes);
        let reply = exchange(client, request, backend, deadline).await;
        let mut callee = callee.lock();
        if let Some(loan) = loan {
            client.0.return_lane(loan, &mut callee.lanes);
        }
        if let Ok(reply) = &reply {
            (callee.is_large).insert(request.method, reply.body.len() > LARGE_BYTES);
        }
        drop(callee);
        let runtime = match session.kind {
            Kind::Shared(runtime) => Some(runtime),
            Kind::Separate { .. } => None,
        };
        self.idle.lock().put_back(session.client, runtime);
        reply
    }

    /// Takes a separate client out of the pool, so that it does not count against any limit.
    pub(super) async fn detach(&self, backend: &Backend) -> Result<(Client, Timer), CallError> {
        let (client, _) = self.take_separate(|| None, backend, Time::NEVER).await?;
        Ok(*client)
    }

    /// Returns a detached client to the pool.
    pub(super) fn put_back(&self, client: (Client, Timer)) {
        self.idle.lock().put_back(Box::new(client), None);
    }

    /// Checks out a separate client, connecting one if necessary, unless `shared` returns a client
    /// meanwhile.
    async fn take_separate(
        &self,
        shared: impl Fn() -> Option<(Pooled, Kind)>,
        backend: &Backend,
        deadline: Time,
    ) -> Result<(Pooled, Kind), CallError> {
        loop {
            let failures = self.idle.lock().failure.as_ref().map(|it| it.0);
            let mut first = None;
            if !self.idle.lock().has_connected {
                let place = acquire(&self.first_place, backend, deadline).await;
                first = Some(place.map_err(|_| late(NO_RESPONSE))?);
            }
            // The calls that have waited for the first connection share its outcome.
            let failure = {
                let idle = self.idle.lock();
                first.take_if(|_| idle.has_connected);
                let is_new = |it: &&(u64, CallError)| first.is_some() && Some(it.0) != failures;
                idle.failure.as_ref().filter(is_new).map(|it| it.1.clone())
            };
            let connected = match failure {
                Some(error) => {
                    drop(first);
                    Err(error)
                }
                None => {
                    let place = acquire(&self.separate_places, backend, deadline).await?;
                    if let Some(taken) = shared() {
                        return Ok(taken);
                    }
                    let idle = self.idle.lock().take_separate();
                    if let Some(client) = idle {
                        return Ok((client, Kind::Separate { _place: place }));
                    }
                    self.connect((place, first), backend, deadline).await?
                }
            };
            if let Err(error) = connected {
                let again = backend.now() + CONNECT_PAUSE;
                if deadline == Time::NEVER || deadline < again {
                    return Err(error);
                }
                backend.wait(again, std::future::pending::<()>()).await;
            }
        }
    }

    /// Adds a separate client to the pool. The connecting thread holds `places`, which limits the number
    /// of such threads. If this call times out first, the next one gets the new client.
    async fn connect(
        &self,
        places: impl Send + 'static,
        backend: &Backend,
        deadline: Time,
    ) -> Result<Result<(), CallError>, CallError> {
        let (route, bookmarks) = (Arc::clone(&self.route), self.bookmarks.clone());
        let idle = Arc::clone(&self.idle);
        let connecting = backend.spawn(move || {
            let route = route().map_err(CallError::ServerFailed);
            let client = route.and_then(|(hosts, access)| Client::connect_with(&hosts, access));
            let connected = idle.lock().add(client.map(|it| it.sharing(bookmarks)));
            // The task drops the places, so that a simulation wakes the other tasks in a fixed order.
            (connected, places)
        });
        match backend.wait(deadline, connecting).await {
            Some(Ok((connected, _))) => Ok(connected),
            Some(Err(_)) => Err(late("cannot start a thread to connect")),
            None => Err(late(NO_RESPONSE)),
        }
    }
}

async fn acquire_for(
    request: &Request,
    places: &Places,
    backend: &Backend,
    deadline: Time,
) -> Result<Place, CallError> {
    let share = match places
        .shares
        .of(request.server, request.key.as_deref(), &places.all)
    {
        Some(share) => Some(acquire(&share, backend, deadline).await?),
        None => None,
    };
    Ok((acquire(&places.all, backend, deadline).await?, share))
}

async fn acquire(
    places: &Arc<Semaphore>,
    backend: &Backend,
    deadline: Time,
) -> Result<OwnedSemaphorePermit, CallError> {
    let place = backend.wait(deadline, Arc::clone(places).acquire_owned());
    (place.await.and_then(Result::ok))
        .ok_or_else(|| late("all sessions were in use by other calls"))
}
