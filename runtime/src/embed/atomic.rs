//! Calls of atomic functions. A thread of the pool runs each attempt, and the commit is an ordinary call.

use super::call;
use super::cluster::Cluster;
use super::observe::MethodName;
use super::request::{Request, late};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_client::call::atomic::{BEGIN, NEEDS_REFRESH, NOT_STORED};
use cmsl_client::call::queued::Standing;
use cmsl_client::call::{REFRESH, RESULT};
use cmsl_client::{CallError, Reply};
use cmsl_object::atomic::{AtomicFunction, Home, Invocation, Planned, RequestId, Retries, inquire};
use cmsl_object::{Predefined, ReplyHead};
use std::sync::Arc;
use std::time::Duration;

/// A call of an atomic function.
pub struct FunctionCall {
    /// The compiler's description of the function.
    pub function: &'static AtomicFunction,
    /// The encoded arguments. If they are invalid, the home to ask for the reply to an earlier call with the
    /// request id, which answers [`NOT_STORED`] if there is none.
    pub arguments: Result<Arc<[u8]>, Home>,
    /// The request id, and the fingerprint of the call.
    pub request: Option<RequestId>,
    /// Time limit for all attempts together.
    pub timeout: Option<Duration>,
}

/// Runs attempts until one has no conflict.
pub(super) async fn run(cluster: Cluster, call: FunctionCall) -> Result<Reply, CallError> {
    let backend = cluster.backend();
    let deadline = call.timeout.map_or(Time::NEVER, |it| backend.now() + it);
    let expired = || late("the atomic function has not committed before its timeout");
    let mut retries = None;
    loop {
        let (function, request, arguments) = (call.function, call.request, call.arguments.clone());
        let now = backend.now().nanos();
        let attempt = cluster.run(move |cx| {
            let retries = retries.map_or_else(|| Retries::starting_at(now), Ok)?;
            let invocation = |arguments| Invocation::new(function, arguments, request, retries);
            let planned = match arguments {
                Ok(arguments) => (function.plan)(&invocation(arguments), cx),
                Err(home) => inquire(
                    &invocation(Arc::default()),
                    home,
                    Planned::Reply(NOT_STORED.to_vec()),
                ),
            };
            Ok((planned, retries))
        });
        let attempt = backend.wait(deadline, attempt).await.ok_or_else(expired)?;
        let (mut planned, mut so_far) =
            attempt.map_err(|it| CallError::ServerFailed(it.message))?;
        let begin = |home, arguments: Vec<u8>| Request {
            id: request.map(|(id, _)| id),
            timeout: call.timeout.map(|_| deadline.since(backend.now())),
            ..Request::new(home, BEGIN, arguments)
        };
        let body = loop {
            planned = match planned {
                Planned::Failed(error) => return Err(error),
                Planned::Reply(reply) => break reply.into(),
                Planned::Conflict => break Standing::Conflict.to_reply().into(),
                Planned::Begin {
                    home,
                    arguments,
                    participants,
                    key,
                } => {
                    let begin = Request {
                        key,
                        ..begin(home, arguments)
                    };
                    break commit(&cluster, function.name, begin, &participants).await?;
                }
                Planned::Repeated {
                    home,
                    arguments,
                    otherwise,
                } => {
                    let stored =
                        commit(&cluster, function.name, begin(home, arguments), &[]).await?;
                    if *stored != NOT_STORED {
                        break stored;
                    }
                    *otherwise
                }
            };
        };
        match Standing::of(&body) {
            None => return outcome(body),
            Some(Standing::Withdrawn) => return Err(expired()),
            Some(_) => {}
        }
        let Some(pause) = so_far.after_conflict(backend.now().nanos()) else {
            return outcome(Retries::timeout_reply().into());
        };
        retries = Some(so_far);
        if !pause.is_zero() {
            cluster
                .sleep(pause.min(deadline.since(backend.now())))
                .await;
        }
    }
}

async fn commit(
    cluster: &Cluster,
    function: &'static str,
    begin: Request,
    participants: &[ServerId],
) -> Result<Arc<[u8]>, CallError> {
    let name = |method| MethodName { class: "", method };
    let timeout = begin.timeout;
    let reply = call::run(cluster.clone(), name(function), begin).await?;
    let Some(outcome) = reply.body.strip_prefix(&[NEEDS_REFRESH]) else {
        return Ok(reply.body);
    };
    for &server in participants {
        // The function has committed, so the failure of a participant must not be reported as its own.
        let refresh = Request {
            timeout,
            ..Request::new(server, REFRESH, Vec::new())
        };
        let _ = call::run(cluster.clone(), name("refresh"), refresh).await;
    }
    Ok(outcome.into())
}

/// A function that raises has changed nothing, so its `server_failed` has the meaning of the error.
fn outcome(body: Arc<[u8]>) -> Result<Reply, CallError> {
    match ReplyHead::read(&body) {
        Ok(ReplyHead::Predefined {
            kind: Predefined::ServerFailed,
            message,
            ..
        }) => Err(CallError::ServerFailed(message.to_owned())),
        _ => Ok(Reply {
            raised: body.first() != Some(&RESULT),
            body,
        }),
    }
}
