//! One call of a method from a task: its options, and what becomes of it when it is dropped.

use super::cluster::Cluster;
use super::observe::Observed;
use super::sessions::Request;
use crate::client::{CallError, Reply};
use crate::clock::Time;
use crate::object::{Outcome, raising};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Decode<T, E> = fn(Outcome<Reply>, &Cluster) -> Result<T, E>;

/// A call of a server's method. `.await` sends it; its options go before that. It borrows nothing,
/// so it can be spawned or joined like any future. It needs a tokio runtime with I/O and time.
///
/// # Cancellation
/// A call that is dropped before it was sent is never executed. One that was sent goes on in a task
/// of its own, to its reply or its timeout. It is never executed twice or in part. To stop waiting
/// and know which it was, use [`timeout`](Self::timeout).
#[must_use = "nothing is sent before `.await`"]
pub struct Call<T, E> {
    cluster: Cluster,
    names: (&'static str, &'static str),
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
        names: (&'static str, &'static str),
        request: Outcome<Request>,
        decode: Decode<T, E>,
    ) -> Self {
        Self {
            cluster,
            names,
            state: State::New(request),
            decode,
        }
    }

    /// Ends the call after this time: with `OutcomeUnknown` if it may have been executed, else with
    /// `ServerFailed`. Without it a call waits for as long as its server works, and for 10 s while
    /// that is unavailable.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        if let State::New(Ok(request)) = &mut self.state {
            request.timeout = Some(timeout);
        }
        self
    }

    /// Of all calls to this server with this id, from any process, one is executed. The others get
    /// its result or its exception; with other arguments they get `PreconditionFailed`.
    ///
    /// A server remembers its latest 250,000 ids, with 64 MiB of replies. Methods that only read
    /// ignore the id.
    pub fn request_id(mut self, id: impl AsRef<[u8]>) -> Self {
        if let State::New(Ok(request)) = &mut self.state {
            request.id = blake3::hash(id.as_ref()).as_bytes().first_chunk().copied();
        }
        self
    }
}

impl<T, E> Future for Call<T, E> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let reply = loop {
            match std::mem::replace(&mut self.state, State::Done) {
                State::New(Ok(request)) => {
                    let running = run(self.cluster.clone(), self.names, request);
                    self.state = State::Running(Box::pin(running));
                }
                State::New(Err(raised)) => break Err(raised),
                State::Running(mut running) => match running.as_mut().poll(task) {
                    Poll::Ready(reply) => break raising(reply),
                    Poll::Pending => {
                        self.state = State::Running(running);
                        return Poll::Pending;
                    }
                },
                State::Done => panic!("a call was polled after its end"),
            }
        };
        Poll::Ready((self.decode)(reply, &self.cluster))
    }
}

async fn run(
    cluster: Cluster,
    names: (&'static str, &'static str),
    request: Request,
) -> Result<Reply, CallError> {
    let mut observed = Observed::begin(names);
    let deadline = request
        .timeout
        .map_or(Time::NEVER, |timeout| cluster.backend().now() + timeout);
    let session = match cluster.sessions().take(cluster.backend(), deadline).await {
        Ok(session) => session,
        Err(error) => return observed.end(Err(error)),
    };
    observed.is_sent();
    let sent =
        async move { observed.end(session.call(request, cluster.backend(), deadline).await) };
    Sent(Some(Box::pin(sent))).await
}

/// A call that goes on when it is dropped.
struct Sent(Option<Boxed<Result<Reply, CallError>>>);

impl Future for Sent {
    type Output = Result<Reply, CallError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        // Taken out meanwhile: one that panics must not go on.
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
