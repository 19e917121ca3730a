//! The HTTP interface of the queue. A request with an `Idempotency-Key` runs once, even if it is
//! retried on another instance.

use crate::queue::{Call, QueueClient, QueueError};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Serialize;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);
const LEASE: Duration = Duration::from_secs(30);

/// Returns the routes of the service.
pub fn routes(jobs: QueueClient) -> Router {
    Router::new()
        .route("/jobs", get(count).post(push))
        .route("/workers/{worker}/lease", post(lease))
        .route("/workers/{worker}/complete/{id}", post(complete))
        .with_state(jobs)
}

async fn count(jobs: State<QueueClient>, headers: HeaderMap) -> Response {
    answer(jobs.count(), &headers).await
}

async fn push(jobs: State<QueueClient>, headers: HeaderMap, payload: String) -> Response {
    answer(jobs.push(payload), &headers).await
}

async fn lease(
    jobs: State<QueueClient>,
    Path(worker): Path<String>,
    headers: HeaderMap,
) -> Response {
    answer(jobs.lease(worker, LEASE), &headers).await
}

async fn complete(
    jobs: State<QueueClient>,
    Path((worker, id)): Path<(String, i64)>,
    headers: HeaderMap,
) -> Response {
    answer(jobs.complete(id, worker), &headers).await
}

async fn answer(mut call: Call<impl Serialize, QueueError>, headers: &HeaderMap) -> Response {
    if let Some(key) = headers.get("idempotency-key") {
        call = call.request_id(key);
    }
    let error = match call.timeout(TIMEOUT).await {
        Ok(result) => return Json(result).into_response(),
        Err(error) => error,
    };
    let status = match error {
        QueueError::NoSuchJob(_) => StatusCode::NOT_FOUND,
        QueueError::NotLeased(_) => StatusCode::CONFLICT,
        QueueError::PreconditionFailed(_) => StatusCode::UNPROCESSABLE_ENTITY,
        QueueError::ServerFailed(_) => StatusCode::SERVICE_UNAVAILABLE,
        QueueError::OutcomeUnknown(_) => StatusCode::GATEWAY_TIMEOUT,
        QueueError::Other(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    (status, error.to_string()).into_response()
}
