//! `/CLASS/NAME/METHOD` and `/CLASS/NAME/KEY/METHOD`: calls a method of a named server, or of one of its keys.

mod receiver;
mod repetitions;

use super::{Answer, headers, not_allowed};
use crate::access::Caller;
use crate::body::read_json;
use crate::capacity::Memory;
use crate::convert::{self, Arguments, Outcome, Source, shown};
use crate::gateway::Gateway;
use crate::model::{Method, Type};
use crate::names::Names;
use crate::problem::{self, Problem, data_headers};
use crate::revocations;
use axum::extract::Request;
use axum::http::{self, HeaderMap};
use axum::response::IntoResponse as _;
use cmsl_runtime::call::directory::Tokens;
use cmsl_runtime::call::queued::Standing;
use cmsl_runtime::call::{REFRESH, changing, is_read_only};
use cmsl_runtime::client::{CallError, Reply};
use cmsl_runtime::embed::upstream::{EncodedCall, MethodName, Refused, is_withdrawn};
use cmsl_runtime::embed::{Reads, Replication};
use cmsl_runtime::kernel::monitoring::log::Level;
use cmsl_runtime::message::blocked::DEADLOCK;
use cmsl_runtime::object::replies::Typed;
use cmsl_runtime::object::{Predefined, append_trailer};
use futures_util::future::{Either, select};
use receiver::Receiver;
use repetitions::Inquiry;
pub(super) use repetitions::unless_upgrading;
use std::pin::pin;
use std::time::Duration;

/// Time limit of a call, not counting the wait for its `when` condition.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const WAIT_SECONDS: u64 = 25;
const WAIT_SECONDS_MAX: u64 = 300;
const DEADLOCK_DETAIL: &str = "the method was rolled back to break a deadlock, and may succeed with a new \
    `Idempotency-Key`. Changes that it had already made to other servers are not undone";

pub async fn answer(
    gateway: &Gateway,
    [class, name, method]: &[String; 3],
    server_key: Option<&str>,
    request: Request,
) -> Answer {
    let (request, body) = request.into_parts();
    let caller = Caller::of(gateway, &request.headers).await?;
    let path = [class, name, method].map(String::as_str);
    let method = match permitted(gateway, &caller, path) {
        Ok(method) => method,
        Err(problem) => {
            return Box::pin(repetitions::of_unknown_method(
                gateway,
                &caller,
                (path, server_key),
                (&request, body),
                problem,
            ))
            .await;
        }
    };
    let is_get = match request.method {
        http::Method::POST => false,
        http::Method::GET | http::Method::HEAD if method.about.allows_get => true,
        _ if method.about.allows_get => return Err(not_allowed("GET, HEAD, POST")),
        _ if method.about.waits => {
            let problem = Problem::new(
                problem::METHOD_NOT_ALLOWED,
                "a method with `when` accepts only POST",
            );
            return Err(problem.with_header(http::header::ALLOW, "POST"));
        }
        _ => return Err(not_allowed("POST")),
    };
    let server = gateway
        .look_up(|it| gateway.named(it, method.class, name))
        .await?;
    let (server, own_class) = server.ok_or_else(|| {
        let detail = format!(
            "no {class} is named {}; a program creates one with `name (…)`",
            shown(name)
        );
        Problem::new(problem::NOT_FOUND, detail)
    })?;
    let server = Receiver::of(&server, server_key, path)?;
    let (past, is_read) = (gateway.past_of(method), is_read_only(method.about.number));
    let key = match is_read {
        _ if server.protocol == Replication::Register => None,
        true => repetitions::key_of_read(gateway, &caller, &request, past),
        false => Some(headers::idempotency_key(&request.headers)?),
    };
    let mut request_id = key.and_then(|key| server.request_id(&caller, key));
    let (mut memory, query) = (Memory::default(), request.uri.query().unwrap_or_default());
    let mut names = Names::new(gateway, &caller);
    let Arguments {
        fingerprint,
        encoded,
    } = {
        let json = read_json(&request.headers, body, &gateway.capacity, &mut memory).await?;
        let source = match (is_get, &*json, query) {
            (true, [], query) => Source::Query(query),
            (false, json, "") => Source::Body(json),
            _ => {
                return Err(Problem::new(
                    problem::BAD_REQUEST,
                    "GET takes its arguments in the query, and POST in the body",
                ));
            }
        };
        let encode = |names: &mut Names<'_>| convert::encode(&gateway.model, method, source, names);
        names.convert(encode).await??
    };
    let untyped = past.has_same_result.then_some(&method.result);
    let inquiry = request_id.map(|request_id| Inquiry {
        path,
        server: server.id,
        request_id,
        fingerprint,
        result: untyped,
    });
    let mut arguments = match (encoded, &inquiry) {
        (Ok(arguments), _) => arguments,
        (Err(problem), Some(inquiry)) => {
            return Box::pin(inquiry.answer_or(gateway, &caller, problem)).await;
        }
        (Err(problem), None) => return Err(problem),
    };
    if let Some(inquiry) = inquiry.filter(|_| is_read || past.may_be_misread()) {
        let reply = Box::pin(inquiry.send(gateway)).await?;
        match Refused::in_reply(&reply.body) {
            Some(Refused::KeyReused) if is_read => request_id = None,
            Some(Refused::NotFound) => repetitions::check_new_result(gateway, past)?,
            _ => return Box::pin(inquiry.respond(gateway, &caller, &reply)).await,
        }
    }
    let class = gateway.model.classes[own_class].info;
    // Only a call that may change the state carries its request id.
    let number = request_id.map_or(method.about.number, |_| changing(method.about.number));
    append_trailer(
        &mut arguments,
        Some(class),
        number,
        request_id.map(|_| fingerprint),
        server_key,
    );
    gateway
        .capacity
        .reserve(&mut memory, arguments.capacity())?;
    let reply = send(
        gateway,
        method,
        (&server, name),
        (&caller, &request.headers),
        Encoded {
            number,
            arguments,
            memory,
        },
        request_id,
    )
    .await?;
    let plain = Some(&method.result);
    respond(
        gateway,
        &caller,
        path,
        ResultTypes { plain, untyped },
        &reply,
    )
    .await
}

/// Returns the method if the caller may call it. A caller without a token does not learn which methods exist.
fn permitted<'a>(
    gateway: &'a Gateway,
    caller: &Caller,
    [class, name, method]: [&str; 3],
) -> Result<&'a Method, Problem> {
    let methods = gateway.model.methods_of(class);
    let found = methods.and_then(|methods| methods.get(method));
    if let Some(found) = found.filter(|it| it.about.is_anonymous) {
        return Ok(found);
    }
    caller.token()?;
    let found = found.ok_or_else(|| {
        let detail = match methods {
            Some(all) => format!(
                "{class} exposes no method {}, only {:?}",
                shown(method),
                Vec::from_iter(all.keys())
            ),
            None => format!(
                "no class {} is exposed; the path of a call is /CLASS/NAME/METHOD",
                shown(class)
            ),
        };
        Problem::new(problem::NOT_FOUND, detail)
    })?;
    caller.check(&[class, name, method])?;
    if !is_read_only(found.about.number) {
        caller.check_write()?;
    }
    Ok(found)
}

/// A call, and the memory that is reserved for its arguments.
struct Encoded {
    number: u64,
    arguments: Vec<u8>,
    memory: Memory,
}

async fn send(
    gateway: &Gateway,
    method: &Method,
    (server, name): (&Receiver<'_>, &str),
    (caller, headers): (&Caller, &HeaderMap),
    call: Encoded,
    request_id: Option<[u8; 16]>,
) -> Result<Reply, Problem> {
    let Encoded {
        number,
        arguments,
        memory,
    } = call;
    let (about, permit) = (
        method.about,
        gateway.capacity.call(server.id, server.key).await?,
    );
    let seconds = headers::preference(headers, "wait")
        .and_then(|it| headers::number(it.strip_suffix('s').unwrap_or(it)));
    let wait = Duration::from_secs(seconds.unwrap_or(WAIT_SECONDS).min(WAIT_SECONDS_MAX));
    let call = |method, arguments, permit, interruption| {
        gateway.upstream.call(EncodedCall {
            name: MethodName {
                class: about.class,
                method: about.name,
            },
            server: server.id,
            method,
            arguments,
            request_id,
            timeout: CALL_TIMEOUT,
            wait,
            interruption,
            permit,
        })
    };
    let failed = |error| match error {
        CallError::OutcomeUnknown { why, .. } if is_read_only(number) => {
            Problem::new(problem::UNAVAILABLE, why)
        }
        error => error.into(),
    };
    // The caller may have written through another host, whose bookmarks this one does not have.
    let accepts_stale =
        || headers::preference(headers, "reads").is_some_and(|it| it.eq_ignore_ascii_case("any"));
    if is_read_only(number) && server.reads == Reads::Any && !accepts_stale() {
        call(REFRESH, Vec::new(), Box::new(()), None)
            .await
            .map_err(failed)?;
    }
    if !about.waits {
        return call(number, arguments, Box::new((permit, memory)), None)
            .await
            .map_err(failed);
    }
    let (caller, name) = (caller.clone(), name.to_owned());
    let check = move |tokens: &Tokens| match about.is_anonymous {
        true => Ok(()),
        false => caller.among(tokens).and_then(|it| {
            it.check(&[about.class, &name, about.name])
                .and(it.check_write())
        }),
    };
    // A call that has already run keeps its result, which would otherwise be lost.
    let (host, recheck) = (&gateway.upstream.host, check.clone());
    let revoked = gateway
        .revocations
        .watch(host, move |tokens| check(tokens).is_err());
    // The arguments stay in memory while the call waits.
    let (reply, mut stopping) = (
        call(number, arguments, Box::new(permit), Some(Box::pin(revoked))),
        gateway.stopping.subscribe(),
    );
    match select(pin!(reply), pin!(stopping.wait_for(|it| *it))).await {
        Either::Left((Ok(reply), _)) if is_withdrawn(&reply) => {
            recheck(&revocations::tokens(host))?;
            let detail = format!(
                "the condition of {} did not hold within {} s",
                about.name,
                wait.as_secs()
            );
            Err(Problem::new(problem::NOT_READY, detail))
        }
        Either::Left((reply, _)) => reply.map_err(failed),
        Either::Right(_) => Err(Problem::new(
            problem::OUTCOME_UNKNOWN,
            "this host is stopping",
        )),
    }
}

/// The types of results that do not name their own, as far as they are known.
#[derive(Clone, Copy)]
pub(super) struct ResultTypes<'a> {
    pub plain: Option<&'a Type>,
    /// For a result that the server marks as stored under cluster version 3.
    pub untyped: Option<&'a Type>,
}

pub(super) async fn respond(
    gateway: &Gateway,
    caller: &Caller,
    [class, _, name]: [&str; 3],
    types: ResultTypes<'_>,
    reply: &Reply,
) -> Answer {
    let typed = Typed::of(&reply.body);
    let named = typed.and_then(|it| gateway.model.result_type(it.ty));
    let (result, reply) = match typed {
        None => (types.plain, &*reply.body),
        Some(typed) if typed.ty == Typed::UNKNOWN => (types.untyped, typed.reply),
        Some(typed) => (named.as_ref(), typed.reply),
    };
    if Standing::of(reply).is_some() {
        return Err(Problem::new(
            problem::OUTCOME_UNKNOWN,
            "the earlier call with this `Idempotency-Key` has no result at present",
        ));
    }
    // These problems must not claim that the method was not executed.
    let unsent = |_| {
        Problem::new(
            problem::OUTCOME_UNKNOWN,
            "this host cannot send the result now",
        )
    };
    let decode = |names: &mut Names<'_>| convert::decode(&gateway.model, result, reply, names);
    let outcome = Names::new(gateway, caller)
        .convert(decode)
        .await
        .map_err(unsent)?;

    let dot = if class.is_empty() { "" } else { "." };
    let log = |line: String| {
        gateway.upstream.host.log(
            Level::Warning,
            &format!("gateway: {class}{dot}{name} {line}"),
        )
    };
    match outcome {
        Ok(Outcome::Result(mut json)) => {
            json.push(b'\n');
            let body = gateway.capacity.counted(json).map_err(unsent)?;
            Ok((data_headers("application/json"), body).into_response())
        }
        Ok(Outcome::Thrown(class, message, attributes)) => {
            let problem = Problem::raised(class, message, attributes);
            let body = gateway.capacity.counted(problem.document());
            Ok(problem.with_body(body.map_err(unsent)?))
        }
        Ok(Outcome::Predefined(kind, message, position)) => {
            Err(match Refused::of(kind, message, position) {
                Some(Refused::NotFound) => {
                    Problem::new(problem::UNAVAILABLE, "the server has refused the call")
                }
                Some(Refused::QueueIsFull) => Problem::new(problem::BUSY, message),
                Some(Refused::KeyReused) => Problem::new(
                    problem::KEY_REUSED,
                    "an earlier call with this `Idempotency-Key` had another method or other arguments",
                ),
                Some(Refused::ForNow) => Problem::new(problem::UNAVAILABLE, message),
                None if kind == Predefined::PreconditionFailed => {
                    Problem::raised(kind.name().to_owned(), message.to_owned(), None)
                }
                // The message may quote private data.
                None => {
                    let at = if position.is_empty() { "" } else { " at " };
                    log(format!("raised {}{at}{position}: {message:?}", kind.name()));
                    let is_deadlock =
                        kind == Predefined::ReentrantCall && message.starts_with(DEADLOCK);
                    let what = if is_deadlock {
                        DEADLOCK_DETAIL
                    } else {
                        "the method failed"
                    };
                    let detail = format!(
                        "{what}; the log of host {} has the message",
                        gateway.upstream.host.name
                    );
                    Problem::raised(kind.name().to_owned(), detail, None)
                }
            })
        }
        Err(why) => {
            let detail = format!(
                "was executed, but its result has no JSON form, because {}",
                why.0
            );
            log(detail.clone());
            Err(Problem::new(
                problem::NO_JSON_FORM,
                format!("the method {detail}"),
            ))
        }
    }
}
