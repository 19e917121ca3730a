//! The sessions that tasks take for their calls, one call at a time each.
//!
//! So a call that is given up takes no other along, and no thread stands between a task and its
//! connection.

use super::backend::{Backend, Timer};
use crate::client::{CallError, Client, Progress, Reply};
use crate::clock::Time;
use crate::identity::ServerId;
use crate::transport::Access;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Between two attempts to open a session.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);

/// Says where a new session finds hosts, and with which keys. It may look names up.
pub(super) type Route = Arc<dyn Fn() -> (Vec<SocketAddr>, Arc<Access>) + Send + Sync>;

/// The route to hosts that were named once.
pub(super) fn fixed(addresses: Vec<SocketAddr>, access: Access) -> Route {
    let access = Arc::new(access);
    Arc::new(move || (addresses.clone(), Arc::clone(&access)))
}

/// A call, ready to be sent.
pub(super) struct Request {
    pub server: ServerId,
    pub method: u64,
    pub arguments: Vec<u8>,
    pub id: Option<[u8; 16]>,
    pub timeout: Option<Duration>,
}

pub(super) struct Sessions {
    pub route: Route,
    places: Arc<Semaphore>,
    idle: Arc<Idle>,
}

#[derive(Default)]
struct Idle(Mutex<Vec<(Client, Timer)>>);

impl Idle {
    fn clients(&self) -> MutexGuard<'_, Vec<(Client, Timer)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A session that a call has taken. If it is dropped in the middle, it is not used again.
pub(super) struct Session {
    client: (Client, Timer),
    idle: Arc<Idle>,
    _place: OwnedSemaphorePermit,
}

impl Sessions {
    pub(super) fn new(route: Route, most: usize) -> Self {
        let places = Arc::new(Semaphore::new(most.clamp(1, Semaphore::MAX_PERMITS)));
        Self {
            route,
            places,
            idle: Arc::default(),
        }
    }

    /// A session: in the order of asking if all are in use.
    pub(super) async fn take(
        &self,
        backend: &Backend,
        deadline: Time,
    ) -> Result<Session, CallError> {
        let place = backend
            .wait(deadline, Arc::clone(&self.places).acquire_owned())
            .await;
        let mut place = place
            .and_then(Result::ok)
            .ok_or_else(|| late("other calls used all sessions"))?;
        loop {
            let idle = Arc::clone(&self.idle);
            if let Some(client) = self.idle.clients().pop() {
                return Ok(Session {
                    client,
                    idle,
                    _place: place,
                });
            }
            let route = Arc::clone(&self.route);
            // It keeps the place, so that there are no more such threads than sessions. If this
            // call cannot wait for it, the next one has the session.
            let opening = backend.spawn(move || {
                let (addresses, access) = route();
                let opened = Client::connect_with(&addresses, access);
                (
                    place,
                    opened.map(|client| idle.clients().push((client, Timer::default()))),
                )
            });
            let opened;
            (place, opened) = match backend.wait(deadline, opening).await {
                Some(Ok(opened)) => opened,
                Some(Err(_)) => return Err(late("there is no thread to connect on")),
                None => return Err(late("no host answers")),
            };
            if let Err(error) = opened {
                let again = backend.now() + CONNECT_PAUSE;
                if deadline == Time::NEVER || deadline < again {
                    return Err(error);
                }
                backend.wait(again, std::future::pending::<()>()).await;
            }
        }
    }
}

impl Session {
    /// Sends a request until it is answered or given up, and frees the session.
    pub(super) async fn call(
        mut self,
        request: Request,
        backend: &Backend,
        deadline: Time,
    ) -> Result<Reply, CallError> {
        let reply = exchange(&mut self.client, &request, backend, deadline).await;
        self.idle.clients().push(self.client);
        reply
    }
}

fn late(why: &str) -> CallError {
    CallError::ServerFailed(format!("the call was not sent in time: {why}"))
}

async fn exchange(
    (client, timer): &mut (Client, Timer),
    request: &Request,
    backend: &Backend,
    deadline: Time,
) -> Result<Reply, CallError> {
    if backend.now() >= deadline {
        return Err(late("its timeout was over"));
    }
    let call = (request.server, request.method, request.arguments.as_slice());
    let ticket = client.begin(call, request.id.as_ref(), request.timeout)?;
    loop {
        let pause = match client.progress(ticket) {
            Progress::Done(reply) => return reply,
            Progress::Waits(pause) => pause,
        };
        let now = backend.now();
        if now >= deadline {
            client.give_up(request.server, request.timeout.unwrap_or_default());
            continue;
        }
        let arrived = poll_fn(|task| client.poll_wait(task));
        if backend
            .wait_with(timer, deadline.min(now + pause), arrived)
            .await
            .is_none()
        {
            client.look();
        }
    }
}
