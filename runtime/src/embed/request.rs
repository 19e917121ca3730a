//! An encoded call, and its exchange with the server through a client.

use super::backend::{Backend, Timer};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_client::{CallError, Client, Passed, Progress, Reply};
use cmsl_object::value::Text;
use std::future::poll_fn;
use std::time::Duration;

/// A future whose completion withdraws a waiting call.
pub type Interruption = std::pin::Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

/// A call, ready to be sent.
pub(super) struct Request {
    pub server: ServerId,
    /// The key in the arguments, if the server is keyed.
    pub key: Option<Text>,
    pub method: u64,
    /// The atomic function to run with the arguments, in place of a method of `server`.
    pub function: Option<&'static cmsl_object::atomic::AtomicFunction>,
    pub arguments: Vec<u8>,
    pub passed: Passed,
    pub id: Option<[u8; 16]>,
    pub timeout: Option<Duration>,
    /// Time after which the call is withdrawn from the queue. If it is set, `timeout` applies only to
    /// the reply that queues the call.
    pub wait: Option<Duration>,
    /// Ends the wait early when it completes.
    pub interruption: Option<Interruption>,
    /// Dropped at the first reply.
    pub permit: Option<Box<dyn Send + Sync>>,
}

impl Request {
    pub(super) fn new(server: ServerId, method: u64, arguments: Vec<u8>) -> Self {
        Self {
            server,
            key: None,
            method,
            function: None,
            arguments,
            passed: Passed::default(),
            id: None,
            timeout: None,
            wait: None,
            interruption: None,
            permit: None,
        }
    }
}

pub(super) fn late(why: &str) -> CallError {
    CallError::ServerFailed(format!("the call was not sent in time: {why}"))
}

/// Sends a request, retrying until it is answered or times out.
pub(super) async fn exchange(
    (client, timer): &mut (Client, Timer),
    request: &Request,
    backend: &Backend,
    deadline: Time,
) -> Result<Reply, CallError> {
    if backend.now() >= deadline {
        return Err(late("its timeout had already expired"));
    }
    client.pass(request.server, &request.passed);
    let ticket = client.begin(
        request.server,
        request.method,
        &request.arguments,
        request.id.as_ref(),
        request.timeout,
    )?;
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
