//! The pages for people, the documents that they show, and `/ready`.
//!
//! The pages are static and contain nothing of the program, so only the documents need a token.

use super::Answer;
use crate::access::Caller;
use crate::gateway::Gateway;
use crate::problem::{self, Problem, data_headers};
use axum::Router;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::IntoResponse as _;
use axum::routing::get;
use serde_json::Value;
use std::sync::Arc;

/// A page may load only this gateway's own files, and cannot turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The path, the type and the text of each file. The last two make up `/docs`.
const FILES: [(&str, &str, &str); 6] = [
    (
        "/page.css",
        "text/css; charset=utf-8",
        include_str!("../pages/page.css"),
    ),
    ("/page.js", SCRIPT, include_str!("../pages/page.js")),
    ("/status", HTML, include_str!("../pages/status.html")),
    ("/status.js", SCRIPT, include_str!("../pages/status.js")),
    ("/docs", HTML, include_str!("../pages/docs.html")),
    ("/docs.js", SCRIPT, include_str!("../pages/docs.js")),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Docs {
    Served,
    Hidden,
}

pub fn routes(docs: Docs) -> Router<Arc<Gateway>> {
    let router = Router::new()
        .route("/ready", get(ready))
        .route("/openapi.json", get(openapi))
        .route("/status.json", get(status));
    FILES
        .into_iter()
        .fold(router, |router, (path, media, text)| {
            let file = async move || match docs == Docs::Hidden && path.starts_with("/docs") {
                true => Err(Problem::new(
                    problem::NOT_FOUND,
                    "this gateway serves /docs only with the setting `docs`",
                )),
                false => Ok((
                    data_headers(media),
                    [(CONTENT_SECURITY_POLICY, POLICY)],
                    text,
                )),
            };
            router.route(path, get(file))
        })
}

pub async fn ready(State(gateway): State<Arc<Gateway>>) -> Answer {
    gateway.catch_up().await?;
    Ok((data_headers("text/plain"), "ready\n").into_response())
}

async fn openapi(State(gateway): State<Arc<Gateway>>, headers: HeaderMap) -> Answer {
    Caller::of(&gateway, &headers).await?.token()?;
    Ok((data_headers("application/json"), gateway.api.openapi).into_response())
}

async fn status(State(gateway): State<Arc<Gateway>>, headers: HeaderMap) -> Answer {
    let caller = Caller::of(&gateway, &headers).await?;
    let token = caller.token()?;
    if !token.rights.covers_status() {
        let detail = format!("the token {} lacks `--allow status`", token.name);
        return Err(Problem::new(problem::FORBIDDEN, detail));
    }
    let [program, host] = [gateway.api.program.name, &gateway.upstream.host.name].map(Value::from);
    let json = format!(
        "{{\"program\":{program},\"host\":{host},\"cluster\":{}}}\n",
        gateway.status().await?
    );
    Ok((data_headers("application/json"), json).into_response())
}
