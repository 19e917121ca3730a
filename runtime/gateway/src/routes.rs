//! The routes of the gateway.

pub mod blobs;
mod calls;
mod functions;
mod headers;
mod pages;

use crate::api::Api;
use crate::gateway::Gateway;
use crate::problem::{self, Problem};
use axum::Router;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::header::{ALLOW, CONTENT_RANGE, ETAG, RETRY_AFTER};
use axum::http::{HeaderValue, Method, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use cmsl_runtime::embed::Node;
use cmsl_runtime::kernel::gateway::NOT_BYZANTINE;
use cmsl_runtime::kernel::monitoring::log::Level;
use std::sync::Arc;
use std::time::Duration;
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

pub use pages::{Docs, ready};

type Answer = Result<Response, Problem>;
type Segments = Result<Path<Vec<String>>, PathRejection>;

/// Returns the routes for a Rust service. In a Byzantine cluster, they refuse every request.
pub fn router(api: &'static Api, node: &Node) -> Router {
    let host = node.local_host();
    if host.is_byzantine {
        host.log(Level::Warning, NOT_BYZANTINE);
        return Router::new().fallback(async || Problem::new(problem::BYZANTINE, NOT_BYZANTINE));
    }
    let docs = if api.docs { Docs::Served } else { Docs::Hidden };
    routes(Arc::new(Gateway::new(api, host)), docs)
}

pub fn routes(gateway: Arc<Gateway>, docs: Docs) -> Router {
    let has_functions = !gateway.model.functions.is_empty();
    let unknown = async move |uri: Uri| {
        let detail = match uri.path() {
            path if path.starts_with("/blobs/") => "the path of a blob is /blobs/STORE/NAME",
            path if path.len() > 1 && path.ends_with('/') => {
                "remove the `/` at the end of the path"
            }
            path if path.rfind('/') == Some(0) && has_functions => {
                "no atomic function of this name is exposed, and the path of a call is /CLASS/NAME/METHOD"
            }
            _ => {
                "the path of a call is /CLASS/NAME/METHOD, or /CLASS/NAME/KEY/METHOD with a percent-encoded key"
            }
        };
        Problem::new(problem::NOT_FOUND, detail)
    };
    let origins = gateway.api.origins;
    let mut router =
        pages::routes(docs).method_not_allowed_fallback(async || not_allowed("GET, HEAD"));
    for &name in gateway.model.functions.keys() {
        let call = async move |State(gateway): State<Arc<Gateway>>, request: Request| {
            let answer = functions::answer(&gateway, &gateway.model.functions[name], request);
            counted(&gateway, answer.await)
        };
        router = router.route(&format!("/{name}"), any(call));
    }
    let router = router
        .route("/{class}/{server}/{method}", any(call))
        .route("/{class}/{server}/{key}/{method}", any(keyed_call))
        .route("/blobs/{store}/{*name}", any(blob))
        .fallback(unknown)
        .with_state(gateway);
    if origins.is_empty() {
        router
    } else {
        router.layer(cors(origins))
    }
}

async fn call(State(gateway): State<Arc<Gateway>>, path: Segments, request: Request) -> Response {
    let answer = async { calls::answer(&gateway, &decoded(path)?, None, request).await };
    counted(&gateway, answer.await)
}

async fn keyed_call(
    State(gateway): State<Arc<Gateway>>,
    path: Segments,
    request: Request,
) -> Response {
    let answer = async {
        let [class, server, key, method] = decoded(path)?;
        calls::answer(&gateway, &[class, server, method], Some(&key), request).await
    };
    counted(&gateway, answer.await)
}

async fn blob(State(gateway): State<Arc<Gateway>>, path: Segments, request: Request) -> Response {
    let answer = async { blobs::answer(&gateway, decoded(path)?, request).await };
    counted(&gateway, answer.await)
}

/// Returns the last captures of the path. Any others belong to the router of a Rust service.
fn decoded<const N: usize>(path: Segments) -> Result<[String; N], Problem> {
    let invalid = |why| Problem::new(problem::BAD_REQUEST, why);
    let Path(mut all) = path.map_err(|why| invalid(why.body_text()))?;
    let own = all.split_off(all.len().saturating_sub(N));
    own.try_into()
        .map_err(|_| invalid("the path is incomplete".to_owned()))
}

fn counted(gateway: &Gateway, answer: Answer) -> Response {
    let response = answer.into_response();
    gateway.metrics.count(response.status());
    response
}

fn not_allowed(verbs: &str) -> Problem {
    Problem::new(
        problem::METHOD_NOT_ALLOWED,
        format!("this path accepts {verbs}"),
    )
    .with_header(ALLOW, verbs)
}

fn cors(origins: &'static [&'static str]) -> CorsLayer {
    let listed = || AllowOrigin::list(origins.iter().map(|it| HeaderValue::from_static(it)));
    CorsLayer::new()
        .allow_origin(if origins.contains(&"*") {
            AllowOrigin::any()
        } else {
            listed()
        })
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::DELETE])
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers([CONTENT_RANGE, ETAG, RETRY_AFTER])
        .max_age(Duration::from_secs(600))
}
