//! Requests with an idempotency key that may repeat a call of another version of the program.
//!
//! A request that this host would reject may have been valid at the time: the program had another version,
//! or a named server or blob existed. A final error would tell the caller that nothing has happened, so the
//! server is first asked for the stored reply. The same *inquiry* precedes the call of a method that has
//! become read-only, or whose stored results may have another type.

use super::{CALL_TIMEOUT, Receiver, ResultTypes, WAIT_SECONDS, respond};
use crate::access::Caller;
use crate::body::read_json;
use crate::capacity::Memory;
use crate::convert::{Source, fingerprint_of};
use crate::gateway::Gateway;
use crate::history::Past;
use crate::model::Type;
use crate::problem::{self, Problem};
use crate::routes::{Answer, headers};
use axum::body::Body;
use axum::http::{Method, request::Parts};
use cmsl_runtime::client::Reply;
use cmsl_runtime::embed::Replication;
use cmsl_runtime::embed::upstream::{EncodedCall, MethodName, Refused, inquiry};
use cmsl_runtime::identity::ServerId;
use std::time::Duration;

/// A question for the reply that a server has stored under a request id.
pub(super) struct Inquiry<'a> {
    pub path: [&'a str; 3],
    pub server: ServerId,
    pub request_id: [u8; 16],
    pub fingerprint: u64,
    /// The type of a result that was stored without one, if that is known.
    pub result: Option<&'a Type>,
}

impl Inquiry<'_> {
    pub async fn send(&self, gateway: &Gateway) -> Result<Reply, Problem> {
        let (method, arguments) = inquiry(self.fingerprint);
        let call = EncodedCall {
            name: MethodName {
                class: "gateway",
                method: "inquiry",
            },
            server: self.server,
            method,
            arguments,
            request_id: Some(self.request_id),
            timeout: CALL_TIMEOUT,
            wait: Duration::from_secs(WAIT_SECONDS),
            interruption: None,
            permit: Box::new(gateway.capacity.call(self.server, None).await?),
        };
        Ok(gateway.upstream.call(call).await?)
    }

    pub async fn respond(&self, gateway: &Gateway, caller: &Caller, reply: &Reply) -> Answer {
        let types = ResultTypes {
            plain: self.result,
            untyped: self.result,
        };
        respond(gateway, caller, self.path, types, reply).await
    }

    /// Returns the stored answer, or `problem` if the request is no repetition.
    pub async fn answer_or(&self, gateway: &Gateway, caller: &Caller, problem: Problem) -> Answer {
        let reply = self.send(gateway).await?;
        match Refused::in_reply(&reply.body) {
            Some(Refused::NotFound) => Err(unless_upgrading(gateway, problem)),
            _ => self.respond(gateway, caller, &reply).await,
        }
    }
}

/// Returns the key of a request for a read-only method, if another version of the method may change the state.
pub(super) fn key_of_read<'a>(
    gateway: &Gateway,
    caller: &Caller,
    request: &'a Parts,
    past: Past,
) -> Option<&'a [u8]> {
    let key = key_of_post(request)?;
    // An inquiry is a command, which a caller without the right to write must not cause.
    let may_repeat = match caller.token() {
        Ok(token) if token.rights.is_read_only => false,
        Ok(_) => {
            past.was_changing || (!past.is_version_3 && gateway.upstream.host.has_other_program())
        }
        Err(_) => past.was_changing,
    };
    may_repeat.then_some(key)
}

fn key_of_post(request: &Parts) -> Option<&[u8]> {
    (request.method == Method::POST).then(|| headers::idempotency_key(&request.headers).ok())?
}

/// Refuses a call whose stored result the gateway of another host would misread.
pub(super) fn check_new_result(gateway: &Gateway, past: Past) -> Result<(), Problem> {
    let host = &gateway.upstream.host;
    if past.is_version_3
        && past.has_new_result
        && (host.has_other_program() || host.misses_a_host())
    {
        let detail = "the method has a new result type, and other hosts are down or still run the previous program";
        return Err(Problem::new(problem::UNAVAILABLE, detail));
    }
    Ok(())
}

/// During an upgrade, a host with the other version may be about to send the same call.
pub fn unless_upgrading(gateway: &Gateway, problem: Problem) -> Problem {
    match gateway.upstream.host.has_other_program() {
        true => problem
            .for_now("other hosts run another version of the program, and may accept this request"),
        false => problem,
    }
}

/// Answers a request for which `permitted` has returned `problem`.
pub(super) async fn of_unknown_method(
    gateway: &Gateway,
    caller: &Caller,
    (path @ [class, name, method], server_key): ([&str; 3], Option<&str>),
    (request, body): (&Parts, Body),
    problem: Problem,
) -> Answer {
    let Some(key) = key_of_post(request) else {
        return Err(problem);
    };
    // An inquiry is a command, which a caller without the right to write must not cause.
    if caller.token().is_err() {
        return Err(unless_upgrading(gateway, problem));
    }
    if caller
        .check(&path)
        .and_then(|()| caller.check_write())
        .is_err()
    {
        return Err(problem);
    }
    let server = gateway.look_up(|catalogue| match gateway.model.index(class) {
        Some(class) => gateway
            .named(catalogue, class, name)
            .map(|(entry, _)| entry),
        None => catalogue.entry(catalogue.named(class, name)?).cloned(),
    });
    let Some(server) = server
        .await?
        .filter(|it| it.protocol.kind() != Replication::Register)
    else {
        return Err(unless_upgrading(gateway, problem));
    };
    let server = Receiver::of(&server, server_key, path).ok();
    let Some((server, request_id)) = server.and_then(|it| Some((it, it.request_id(caller, key)?)))
    else {
        return Err(problem);
    };
    let mut memory = Memory::default();
    let json = read_json(&request.headers, body, &gateway.capacity, &mut memory).await?;
    let Ok(fingerprint) = fingerprint_of(method, Source::Body(&json)) else {
        return Err(problem);
    };
    let inquiry = Inquiry {
        path,
        server: server.id,
        request_id,
        fingerprint,
        result: None,
    };
    inquiry.answer_or(gateway, caller, problem).await
}
