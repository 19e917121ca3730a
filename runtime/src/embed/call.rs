//! An async method call: its options and its cancellation behaviour.

use super::atomic::FunctionCall;
use super::cluster::Cluster;
use super::observe::{MethodName, Observed};
use super::request::Request;
use super::waits::Queued;
use cmsl_base::clock::Time;
use cmsl_client::call::keyed::request_id_for;
use cmsl_client::call::queued::Standing;
use cmsl_client::{CallError, Reply};
use cmsl_object::atomic::AtomicFunction;
use cmsl_object::{Outcome, raise_call_error};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Decode<T, E> = fn(Outcome<Reply>, &Cluster) -> Result<T, E>;

/// A call of a server's method. Set its options, then `.await` it to send it.
///
/// The future borrows nothing, so it can be spawned or joined. It requires a tokio runtime with I/O
/// and time enabled.
///
/// # Cancellation
/// A call that is dropped before it was sent is never executed. A call that was already sent
/// continues in a background task until it is answered or times out. It is never executed twice or
/// partially. To stop waiting and still find out whether the call may have been executed, use
/// [`timeout`](Self::timeout).
#[must_use = "the call is not sent until it is awaited"]
pub struct Call<T, E> {
    cluster: Cluster,
    name: MethodName,
    state: State,
    decode: Decode<T, E>,
}

enum State {
    New(Outcome<Request>),
    Running(Boxed<Result<Reply, CallError>>),
    Done,
}

impl<T, E> Call<T, E> {
    pub(super) fn new(
        cluster: Cluster,
        (class, method): (&'static str, &'static str),
        request: Outcome<Request>,
        decode: Decode<T, E>,
    ) -> Self {
        Self {
            cluster,
            name: MethodName { class, method },
            state: State::New(request),
            decode,
        }
    }

    /// Sets a timeout. When it expires, the call fails with `OutcomeUnknown` if it may have been
    /// executed, and otherwise with `ServerFailed`.
    ///
    /// Without a timeout, a call waits as long as its server is working on it, and for 10 s while
    /// the server is unavailable.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        if let State::New(Ok(request)) = &mut self.state {
            request.timeout = Some(timeout);
        }
        self
    }

    /// Sets an idempotency key. Of all calls to this server with this id, from any process, only
    /// one is executed. The others get its result or exception, or `PreconditionFailed` if their
    /// arguments differ.
    ///
    /// A server remembers its latest ids and their replies, 80 MiB of them by default. Read-only
    /// methods ignore the id. Each key of a keyed server has its own ids. The id of an atomic function is
    /// stored by its first server argument.
    pub fn request_id(mut self, id: impl AsRef<[u8]>) -> Self {
        if let State::New(Ok(request)) = &mut self.state {
            let id = blake3::hash(id.as_ref()).as_bytes().first_chunk().copied();
            request.id = match &request.key {
                Some(key) => id.map(|id| request_id_for(key, id)),
                None => id,
            };
        }
        self
    }
}

impl<T, E> Future for Call<T, E> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let reply = loop {
            match std::mem::replace(&mut self.state, State::Done) {
                State::New(Ok(request)) if let Some(function) = request.function => {
                    let running =
                        super::atomic::run(self.cluster.clone(), of_function(function, request));
                    self.state = State::Running(Box::pin(running));
                }
                State::New(Ok(request)) => {
                    let running = run(self.cluster.clone(), self.name, request);
                    self.state = State::Running(Box::pin(running));
                }
                State::New(Err(raised)) => break Err(raised),
                State::Running(mut running) => match running.as_mut().poll(task) {
                    Poll::Ready(reply) => break raise_call_error(reply),
                    Poll::Pending => {
                        self.state = State::Running(running);
                        return Poll::Pending;
                    }
                },
                State::Done => panic!("`Call` polled after completion"),
            }
        };
        Poll::Ready((self.decode)(reply, &self.cluster))
    }
}

fn of_function(function: &'static AtomicFunction, request: Request) -> FunctionCall {
    let fingerprint = || {
        let (mut hasher, mut hash) = (blake3::Hasher::new(), [0; 8]);
        hasher.update(format!("{} {}\0", function.result, function.name).as_bytes());
        hasher
            .update(&request.arguments)
            .finalize_xof()
            .fill(&mut hash);
        u64::from_le_bytes(hash)
    };
    FunctionCall {
        function,
        request: request.id.map(|id| (id, fingerprint())),
        arguments: Ok(request.arguments.into()),
        timeout: request.timeout,
    }
}

pub(super) async fn run(
    mut cluster: Cluster,
    name: MethodName,
    mut request: Request,
) -> Result<Reply, CallError> {
    let mut observed = Observed::begin(name);
    let after = |cluster: &Cluster, time: Option<Duration>| {
        time.map_or(Time::NEVER, |time| cluster.backend().now() + time)
    };
    let wait_until = after(&cluster, request.wait.or(request.timeout));
    loop {
        let deadline = request
            .wait
            .map_or(wait_until, |_| after(&cluster, request.timeout));
        let sessions = cluster.sessions();
        let session = match sessions.take(&request, cluster.backend(), deadline).await {
            Ok(session) => session,
            Err(error) => return observed.end(Err(error)),
        };
        observed.mark_sent();
        let sent = async move {
            let (sessions, backend) = (cluster.sessions(), cluster.backend());
            let reply = sessions.call(session, &request, backend, deadline).await;
            request.permit = None;
            match standing(&reply) {
                Some(Standing::Queued(number)) => {
                    let queued = Queued::new(cluster.clone(), (request.server, number));
                    First::Queued(Box::new((queued, cluster, request, observed)))
                }
                _ => First::Final(observed.end(reply)),
            }
        };
        let queued;
        (queued, cluster, request, observed) = match Sent(Some(Box::pin(sent))).await {
            First::Final(reply) => return reply,
            First::Queued(rest) => *rest,
        };
        let mut is_interrupted = false;
        let interruption = async {
            match &mut request.interruption {
                Some(interruption) => interruption.await,
                None => std::future::pending().await,
            }
            is_interrupted = true;
        };
        let reply = Box::pin(queued.outcome(wait_until, interruption)).await;
        let has_ended = is_interrupted || cluster.backend().now() >= wait_until;
        // Calls with the same request id share their place, so another one may have withdrawn this one.
        if standing(&reply) != Some(Standing::Withdrawn) || has_ended {
            return observed.end(reply);
        }
    }
}

fn standing(reply: &Result<Reply, CallError>) -> Option<Standing> {
    Standing::of(&reply.as_ref().ok()?.body)
}

/// The first reply to a call.
enum First {
    Final(Result<Reply, CallError>),
    Queued(Box<(Queued, Cluster, Request, Observed)>),
}

/// A call that continues in a background task when it is dropped.
struct Sent(Option<Boxed<First>>);

impl Future for Sent {
    type Output = First;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        // Take the future out while polling it, so that `drop` does not spawn it after a panic.
        let Some(mut call) = self.0.take() else {
            return Poll::Pending;
        };
        let reply = call.as_mut().poll(task);
        self.0 = reply.is_pending().then_some(call);
        reply
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        if let Some(call) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(call);
        }
    }
}
