//! Requests with an idempotency key that this host would reject.
//!
//! Such a request may repeat a call that was valid at the time: the program had another version, or a
//! named server or blob existed. A final error would tell the caller that nothing has happened, so the
//! server is first asked for the stored reply.

use super::{CALL_TIMEOUT, WAIT_SECONDS, respond};
use crate::access::Caller;
use crate::body::read_json;
use crate::capacity::Memory;
use crate::convert::{Source, fingerprint_of};
use crate::gateway::Gateway;
use crate::model::Type;
use crate::problem::Problem;
use crate::routes::{Answer, headers};
use axum::body::Body;
use axum::http::{Method, request::Parts};
use cmsl_runtime::embed::Replication;
use cmsl_runtime::embed::upstream::{EncodedCall, MethodName, Refused, inquiry};
use cmsl_runtime::identity::ServerId;
use std::time::Duration;

pub(super) struct Rejected<'a> {
    pub path: [&'a str; 3],
    pub server: ServerId,
    pub request_id: [u8; 16],
    pub fingerprint: u64,
    /// The result type in this program, if it has the method.
    pub result: Option<&'a Type>,
    /// The answer if the request is no repetition.
    pub problem: Problem,
}

impl Rejected<'_> {
    pub async fn answer(self, gateway: &Gateway, caller: &Caller) -> Answer {
        let (method, arguments) = inquiry(self.fingerprint);
        let call = EncodedCall {
            name: MethodName {
                class: "gateway",
                method: "inquiry",
            },
            server: self.server,
            is_register: false,
            method,
            arguments,
            request_id: Some(self.request_id),
            timeout: CALL_TIMEOUT,
            wait: Duration::from_secs(WAIT_SECONDS),
            permit: Box::new(gateway.capacity.call(self.server).await?),
        };
        let reply = gateway.upstream.call(call).await?;
        match Refused::in_reply(&reply.body) {
            Some(Refused::NotFound) => Err(unless_upgrading(gateway, self.problem)),
            _ => respond(gateway, caller, self.path, self.result, &reply).await,
        }
    }
}

/// During an upgrade, a host with the other version may be about to send the same call.
fn unless_upgrading(gateway: &Gateway, problem: Problem) -> Problem {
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
    path @ [class, name, method]: [&str; 3],
    (request, body): (&Parts, Body),
    problem: Problem,
) -> Answer {
    let key = headers::idempotency_key(&request.headers)
        .ok()
        .filter(|_| request.method == Method::POST);
    let Some(request_id) = key.and_then(|key| caller.request_id(key)) else {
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
    let mut memory = Memory::default();
    let json = read_json(&request.headers, body, &gateway.capacity, &mut memory).await?;
    let Ok(fingerprint) = fingerprint_of(method, Source::Body(&json)) else {
        return Err(problem);
    };
    let rejected = Rejected {
        path,
        server: server.id,
        request_id,
        fingerprint,
        result: None,
        problem,
    };
    rejected.answer(gateway, caller).await
}
