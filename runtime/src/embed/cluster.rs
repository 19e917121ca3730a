//! A Rust program's handle to a cluster, which is either already running or started on this
//! machine.

use super::backend::Backend;
use super::failure::Failure;
use super::pool::{Job, Pool};
use super::route::{Route, fixed};
use super::sessions::{SEPARATE_MAX, Sessions};
use crate::program::Local;
use cmsl_base::clock::Time;
use cmsl_base::identity::Secret;
use cmsl_base::mutex::Mutex;
use cmsl_base::thread;
use cmsl_base::wall::WallClock;
use cmsl_client::contact::{CLUSTER_VARIABLE, Contact};
use cmsl_net::transport::resolve_all;
use cmsl_object::{Code, Context, Outcome, Program, decode_reply, settle};
use std::fmt;
use std::net::SocketAddr;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A builder for a connection to a cluster. `.await` it to connect.
#[must_use = "no connection is made until this is awaited"]
pub struct Connect {
    code: &'static Code,
    hosts: usize,
    at: Option<String>,
    secret: Option<Result<Secret, String>>,
    sessions: Option<usize>,
}

impl Connect {
    /// Called by generated code.
    #[doc(hidden)]
    pub fn new(program: &'static Program, code: &'static Code) -> Self {
        cmsl_kernel::job::offer_methods(program);
        Self {
            code,
            hosts: 1,
            at: None,
            secret: None,
            sessions: None,
        }
    }

    /// Sets the number of hosts to start on loopback addresses if neither [`at`](Self::at) nor
    /// `CMSL_CLUSTER` specifies a cluster. The default is 1. Their data is lost when they stop.
    pub fn hosts(mut self, count: usize) -> Self {
        self.hosts = count;
        self
    }

    /// Sets the addresses of the hosts, separated by commas and nearest first. Takes precedence
    /// over `CMSL_CLUSTER`.
    pub fn at(mut self, addresses: impl Into<String>) -> Self {
        self.at = Some(addresses.into());
        self
    }

    /// Sets the secret that the hosts share. Takes precedence over `CMSL_SECRET_FILE`.
    pub fn secret(mut self, secret: impl AsRef<[u8]>) -> Self {
        self.secret = Some(Secret::from_shared(secret.as_ref()));
        self
    }

    /// Sets the maximum number of concurrent calls. Further calls wait, as do those beyond 256 to one
    /// server.
    ///
    /// The default is 4,096, of which 32 may need connections of their own. That applies to calls with
    /// more than 16 KiB of arguments or results, and to all calls in a Byzantine cluster or while a host
    /// runs release 0.3.0.
    pub fn sessions(mut self, most: usize) -> Self {
        self.sessions = Some(most);
        self
    }

    fn reach(self) -> Result<Cluster, String> {
        let list = self.at.or_else(|| std::env::var(CLUSTER_VARIABLE).ok());
        let (local, contact) = match list {
            Some(named) => match self.secret.transpose()? {
                Some(key) => (None, Contact::named(&named)?.with_key(key)),
                None => (None, Contact::named(&named)?),
            },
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
        // Starting hosts blocks, which async code must not do.
        thread::spawn("connect", move || {
            // If the caller has stopped waiting, the cluster is dropped here.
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

/// The result of [`Cluster::settle`] for a call whose outcome was unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The call was executed exactly once.
    Executed,
    /// The call was not executed and never will be.
    Never,
    /// The outcome cannot be determined yet. Try again later.
    UnderWay,
    /// The server has forgotten the call or no longer exists, so the outcome will never be known.
    Forgotten,
}

/// A handle to a connected cluster. Cheap to clone.
///
/// Dropping the last clone, including those held by clients, ends the sessions gracefully: unnamed
/// servers are deleted, and hosts that were started for this handle stop. Inside a tokio runtime,
/// this cleanup runs on a blocking thread.
#[derive(Clone)]
pub struct Cluster(Arc<Owner>);

struct Shared {
    code: &'static Code,
    addresses: Vec<SocketAddr>,
    backend: Backend,
    sessions: Sessions,
    /// Reusable CMSL execution contexts, whose heaps hold objects while arguments are encoded and
    /// replies are decoded.
    contexts: Mutex<Vec<Box<Context>>>,
    /// Declared last, so that the local hosts stop after the sessions have ended.
    _local: Option<Local>,
}

/// The owner of a cluster's resources. Dropping them blocks until running calls have finished and
/// local hosts have stopped, so it must not happen on a thread that runs the application's async
/// tasks.
struct Owner(Option<Shared>);

impl Deref for Owner {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        self.0
            .as_ref()
            .expect("the resources are taken only in `drop`")
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        let is_real = matches!(self.backend, Backend::System(..));
        if is_real && let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // If the runtime is shutting down, it may drop this closure instead of running it. The
            // resources are dropped either way.
            let shared = self.0.take();
            runtime.spawn_blocking(move || drop(shared));
        }
    }
}

impl Cluster {
    /// Creates a handle for real hosts, which connects on demand.
    pub(super) fn at(
        code: &'static Code,
        route: Route,
        sessions: Option<usize>,
        local: Option<Local>,
    ) -> Self {
        let pool = Pool::new(code, Arc::clone(&route), sessions.unwrap_or(SEPARATE_MAX));
        let backend = Backend::System(Arc::new(pool), WallClock::new());
        Self::new(code, backend, Sessions::new(route, sessions), local)
    }

    pub(super) fn new(
        code: &'static Code,
        backend: Backend,
        sessions: Sessions,
        local: Option<Local>,
    ) -> Self {
        let hosts = (sessions.route)().map(|(addresses, access)| access.endpoints(&addresses));
        Self(Arc::new(Owner(Some(Shared {
            addresses: resolve_all(&hosts.unwrap_or_default(), Duration::from_secs(1)).concat(),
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

    /// Runs `work` with a context that has no connection.
    pub(super) fn with_context<T>(&self, work: impl FnOnce(&mut Context) -> T) -> T {
        let contexts = || self.0.contexts.lock();
        let cx = contexts().pop();
        let mut cx = cx.unwrap_or_else(|| Context::of_replica(self.0.code));
        let result = work(&mut cx);
        cx.heap_mut().clear();
        contexts().push(cx);
        result
    }

    /// Sleeps for `pause`. A simulated cluster uses virtual time, so code that pauses between calls
    /// runs unchanged in tests.
    pub async fn sleep(&self, pause: Duration) {
        let until = self.backend().now() + pause;
        self.backend()
            .wait(until, std::future::pending::<()>())
            .await;
    }

    /// Returns the addresses of the hosts, as accepted by `cmsl status --cluster`.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.0.addresses
    }

    /// Resolves the outcome of a call for which [`Failure::is_outcome_unknown`] is true. Waits like
    /// an ordinary call.
    ///
    /// # Errors
    /// The method's exception if it was executed and raised one, or the reason why the cluster
    /// could not be queried.
    pub async fn settle(&self, failure: &Failure) -> Result<Settled, Failure> {
        let message = failure.message.clone();
        self.run(move |cx| match settle(&message, cx)? {
            cmsl_client::Settled::Executed(reply) if reply.raised => {
                decode_reply::<()>(&reply.body, cx).map(|()| Settled::Executed)
            }
            cmsl_client::Settled::Executed(_) => Ok(Settled::Executed),
            cmsl_client::Settled::Never => Ok(Settled::Never),
            cmsl_client::Settled::UnderWay => Ok(Settled::UnderWay),
            cmsl_client::Settled::Forgotten => Ok(Settled::Forgotten),
        })
        .await
    }

    /// Runs `job` on a background thread that has a session with the cluster. The job runs to
    /// completion even if the future is dropped. Called by generated clients.
    ///
    /// # Errors
    /// The exception that `job` raises.
    ///
    /// # Panics
    /// If `job` panics. A `server_failed` error would claim that it had no effect.
    #[doc(hidden)]
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Context) -> Outcome<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let (reply, answer) = oneshot::channel();
        let bookmarks = self.sessions().bookmarks.clone();
        let job: Job = Box::new(move |cx| {
            if let Ok(connector) = cx.connector() {
                connector.share(bookmarks);
            }
            let outcome = job(cx).map_err(|raised| Failure::of(&raised, cx));
            // The caller may have stopped waiting.
            let _ = reply.send(outcome);
        });
        self.backend().submit(job)?;
        let answer = self.backend().wait(Time::NEVER, answer).await;
        answer
            .and_then(Result::ok)
            .expect("the operation has panicked, and may have taken effect")
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.addresses()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An error would tell the caller that the operation had no effect.
    #[test]
    fn panic_of_a_job_reaches_its_caller_and_queued_jobs_still_run() {
        static CODE: Code = Code {
            classes: &[],
            positions: &[],
        };
        let cluster = Cluster::at(
            &CODE,
            Arc::new(|| Err("no hosts".to_owned())),
            Some(1),
            None,
        );
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(async {
            let (release, released) = std::sync::mpsc::channel::<()>();
            let (one, other) = (cluster.clone(), cluster.clone());
            let job = move |_: &mut Context| -> Outcome<()> { panic!("{:?}", released.recv()) };
            let first = tokio::spawn(async move { one.run(job).await });
            let queued = tokio::spawn(async move { other.run(|_| Ok(7)).await });
            tokio::spawn(async move { release.send(()) });
            assert!(first.await.unwrap_err().is_panic());
            assert_eq!(queued.await.unwrap(), Ok(7));
        });
    }
}
