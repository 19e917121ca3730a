//! The cluster that a Rust program's clients talk to: named by the environment, or started on this
//! machine.

use super::backend::Backend;
use super::failure::Failure;
use super::pool::{Job, Pool};
use super::sessions::{Route, Sessions, fixed};
use crate::client;
use crate::clock::Time;
use crate::contact::Contact;
use crate::object::{Code, Context, Outcome, decode_reply, settle};
use crate::program::{CLUSTER_VARIABLE, Local};
use crate::thread;
use crate::wall::WallClock;
use std::fmt;
use std::net::SocketAddr;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;

/// How many calls run at once, unless the program says otherwise.
pub(super) const SESSIONS_MAX: usize = 32;

/// A connection to a cluster that is being asked for; `.await` makes it.
#[must_use = "nothing is connected before `.await`"]
pub struct Connect {
    code: &'static Code,
    hosts: usize,
    at: Option<String>,
    sessions: usize,
}

impl Connect {
    /// For a program; printed code calls this.
    #[doc(hidden)]
    pub fn new(code: &'static Code) -> Self {
        Self {
            code,
            hosts: 1,
            at: None,
            sessions: SESSIONS_MAX,
        }
    }

    /// How many hosts to start on loopback addresses if `CMSL_CLUSTER` names none. They keep
    /// nothing: their data goes when they do.
    pub fn hosts(mut self, count: usize) -> Self {
        self.hosts = count;
        self
    }

    /// Where hosts listen, separated by commas, the nearest first: goes before `CMSL_CLUSTER`.
    pub fn at(mut self, addresses: impl Into<String>) -> Self {
        self.at = Some(addresses.into());
        self
    }

    /// How many calls may run at once; more wait. Each takes connections of its own, once it is
    /// needed.
    pub fn sessions(mut self, most: usize) -> Self {
        self.sessions = most;
        self
    }

    fn reach(self) -> Result<Cluster, String> {
        let list = self.at.or_else(|| std::env::var(CLUSTER_VARIABLE).ok());
        let (local, contact) = match list {
            Some(named) => (None, Contact::named(&named)?),
            None => {
                let local = Local::start(self.hosts)?;
                let addresses = local.addresses();
                let contact = Contact {
                    addresses,
                    ..Contact::default()
                };
                (Some(local), contact)
            }
        };
        let route = fixed(contact.addresses.clone(), contact.access());
        Ok(Cluster::at(self.code, route, self.sessions, local))
    }

    async fn connect(self) -> Result<Cluster, Failure> {
        let (reached, answer) = oneshot::channel();
        // Starting hosts takes a while, and asynchronous code must not.
        thread::spawn("connect", move || {
            // Who no longer waits needs no cluster: it ends here.
            let _ = reached.send(self.reach());
        })
        .map_err(Failure::unreachable)?;
        let cluster = answer
            .await
            .map_err(Failure::unreachable)?
            .map_err(Failure::unreachable)?;
        cluster.run(|cx| cx.hosts()).await?;
        Ok(cluster)
    }
}

impl IntoFuture for Connect {
    type Output = Result<Cluster, Failure>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.connect())
    }
}

/// What became of a call whose outcome was unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// It was executed, once.
    Executed,
    /// It was not executed, and never will be.
    Never,
    /// Nobody can say it yet: ask again later.
    UnderWay,
    /// The server has forgotten it, or is gone: nobody will ever say it.
    Forgotten,
}

/// A cluster that is connected to; cheap to clone. With the last clone, those in clients included,
/// the sessions end in order: servers without a name stop, and so do hosts that were started for
/// this. Within a tokio runtime that happens on one of its blocking threads.
#[derive(Clone)]
pub struct Cluster(Arc<Owner>);

struct Shared {
    code: &'static Code,
    addresses: Vec<SocketAddr>,
    backend: Backend,
    sessions: Sessions,
    /// Where objects are while they are encoded or decoded.
    contexts: Mutex<Vec<Context>>,
    /// Ends behind the sessions.
    _local: Option<Local>,
}

/// The owner of a cluster's resources. Dropping those waits for running calls and for local hosts,
/// which must not happen on a thread that runs the service's tasks.
struct Owner(Option<Shared>);

impl Deref for Owner {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        self.0.as_ref().expect("only `drop` takes it")
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        let is_real = matches!(self.backend, Backend::System(..));
        if is_real && let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // A runtime that shuts down drops or finishes this, so the end is orderly either way.
            let shared = self.0.take();
            runtime.spawn_blocking(move || drop(shared));
        }
    }
}

impl Cluster {
    /// Of real hosts. It connects when that is needed.
    pub(super) fn at(
        code: &'static Code,
        route: Route,
        sessions: usize,
        local: Option<Local>,
    ) -> Self {
        let pool = Pool::new(code, Arc::clone(&route), sessions);
        let backend = Backend::System(Arc::new(pool), WallClock::new());
        Self::new(code, backend, Sessions::new(route, sessions), local)
    }

    pub(super) fn new(
        code: &'static Code,
        backend: Backend,
        sessions: Sessions,
        local: Option<Local>,
    ) -> Self {
        Self(Arc::new(Owner(Some(Shared {
            addresses: (sessions.route)().0,
            code,
            backend,
            sessions,
            contexts: Mutex::default(),
            _local: local,
        }))))
    }

    pub(super) fn backend(&self) -> &Backend {
        &self.0.backend
    }

    pub(super) fn sessions(&self) -> &Sessions {
        &self.0.sessions
    }

    /// Lends a context without a connection.
    pub(super) fn with_context<T>(&self, work: impl FnOnce(&mut Context) -> T) -> T {
        let contexts = || {
            self.0
                .contexts
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let cx = contexts().pop();
        let mut cx = cx.unwrap_or_else(|| Context::of_replica(self.0.code));
        let result = work(&mut cx);
        // Objects may be few and large, and would stay until there are many.
        if cx.objects() > 0 {
            cx.heap_mut().clear();
        }
        contexts().push(cx);
        result
    }

    /// Waits for so long: on virtual time if the cluster is simulated, so that code which pauses
    /// between calls can run in tests as it is.
    pub async fn sleep(&self, pause: Duration) {
        let until = self.backend().now() + pause;
        self.backend()
            .wait(until, std::future::pending::<()>())
            .await;
    }

    /// Where its hosts listen: what `cmsl status --cluster` takes.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.0.addresses
    }

    /// What became of the call whose failure says that its outcome is unknown. Waits as a call
    /// does.
    ///
    /// # Errors
    /// What the method raised, if it did; or why the cluster cannot be asked.
    pub async fn settle(&self, failure: &Failure) -> Result<Settled, Failure> {
        let message = failure.message.clone();
        self.run(move |cx| match settle(&message, cx)? {
            client::Settled::Executed(reply) if reply.raised => {
                decode_reply::<()>(&reply.body, cx).map(|()| Settled::Executed)
            }
            client::Settled::Executed(_) => Ok(Settled::Executed),
            client::Settled::Never => Ok(Settled::Never),
            client::Settled::UnderWay => Ok(Settled::UnderWay),
            client::Settled::Forgotten => Ok(Settled::Forgotten),
        })
        .await
    }

    /// Runs something on a session's thread; printed clients call this. It runs to its end even if
    /// the future is dropped.
    ///
    /// # Errors
    /// What it raises.
    #[doc(hidden)]
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Context) -> Outcome<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let (reply, answer) = oneshot::channel();
        let job: Job = Box::new(move |cx| {
            let outcome = job(cx).map_err(|raised| Failure::of(&raised, cx));
            // Who no longer waits does not need it.
            let _ = reply.send(outcome);
        });
        self.backend().submit(job)?;
        let answer = self.backend().wait(Time::NEVER, answer).await;
        answer
            .and_then(Result::ok)
            .unwrap_or_else(|| Err(Failure::unreachable("the session panicked")))
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.addresses()).finish()
    }
}
