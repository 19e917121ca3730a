//! `POST /FUNCTION`: calls an atomic function, which runs at the gateway.

use super::calls::{CALL_TIMEOUT, ResultTypes, respond, unless_upgrading};
use super::{Answer, headers, not_allowed};
use crate::access::Caller;
use crate::body::read_json;
use crate::capacity::Memory;
use crate::convert::{self, Source};
use crate::gateway::Gateway;
use crate::model::Function;
use crate::names::Names;
use crate::problem::{self, Problem};
use axum::extract::Request;
use axum::http::Method;
use cmsl_runtime::call::atomic::NOT_STORED;
use cmsl_runtime::embed::upstream::FunctionCall;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::object::atomic::{CONFLICTS, Home};
use cmsl_runtime::object::{Predefined, ReplyHead};

pub async fn answer(gateway: &Gateway, function: &Function, request: Request) -> Answer {
    let (request, body) = request.into_parts();
    let (caller, about) = (
        Caller::of(gateway, &request.headers).await?,
        function.method.about,
    );
    if !about.is_anonymous {
        caller.check_function(about.name)?;
        caller.check_write()?;
    }
    if request.method != Method::POST {
        return Err(not_allowed("POST"));
    }
    if request.uri.query().is_some_and(|it| !it.is_empty()) {
        let detail = "POST takes its arguments in the body";
        return Err(Problem::new(problem::BAD_REQUEST, detail));
    }
    let id = caller.request_id(headers::idempotency_key(&request.headers)?);
    let mut memory = Memory::default();
    let json = read_json(&request.headers, body, &gateway.capacity, &mut memory).await?;
    let (model, method) = (&gateway.model, &function.method);
    let encode = |names: &mut Names<'_>| {
        let arguments = convert::encode(model, method, Source::Body(&json), names);
        let mut home_of = |parameter| convert::home_of(model, method, parameter, &json, names);
        let former = gateway.former_homes(function).into_iter();
        let former = Vec::from_iter(former.filter_map(|it| Some(home_of(it)?.0)));
        (arguments, function.home(model).and_then(home_of), former)
    };
    let mut names = Names::new(gateway, &caller).of_any_server();
    let (arguments, home, former_homes) = names.convert(encode).await?;
    let ((home, key), arguments) = (home.unzip(), arguments?);
    let request = id.map(|id| (id, arguments.fingerprint));
    // The arguments may have been valid for an earlier call with this key.
    let (arguments, problem) = match (arguments.encoded, request.and(home)) {
        (Ok(encoded), _) => {
            gateway.capacity.reserve(&mut memory, encoded.len())?;
            (Ok(encoded.into()), None)
        }
        (Err(problem), Some(home)) => (Err(home), Some(problem)),
        (Err(problem), None) => return Err(problem),
    };
    let server = match home {
        Some(Home::Server(server)) => server,
        Some(Home::Among(partitions)) => partitions.first(),
        _ => ServerId::DIRECTORY,
    };
    let _permit = gateway
        .capacity
        .call(server, key.flatten().as_deref())
        .await?;
    let call = |arguments| {
        gateway.upstream.call_function(FunctionCall {
            function: function.code,
            arguments,
            request,
            timeout: Some(CALL_TIMEOUT),
        })
    };
    let reply = 'reply: {
        for &home in &former_homes {
            let stored = call(Err(home)).await?;
            if *stored.body != NOT_STORED {
                break 'reply stored;
            }
        }
        if !former_homes.is_empty() && gateway.upstream.host.has_other_program() {
            let detail = "the function has a new first server parameter, and other hosts run another program";
            return Err(Problem::new(problem::UNAVAILABLE, detail));
        }
        call(arguments).await?
    };
    if let Some(problem) = problem.filter(|_| *reply.body == NOT_STORED) {
        return Err(unless_upgrading(gateway, problem));
    }
    if let Ok(ReplyHead::Predefined {
        kind: Predefined::TimeoutExpired,
        message,
        ..
    }) = ReplyHead::read(&reply.body)
        && message.starts_with(CONFLICTS)
    {
        return Err(Problem::new(problem::BUSY, message));
    }
    let types = ResultTypes {
        plain: Some(&function.method.result),
        untyped: None,
    };
    respond(gateway, &caller, ["", "", about.name], types, &reply).await
}
