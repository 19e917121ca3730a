//! Errors as the problem documents of RFC 9457.
//!
//! Invariant: a request may be repeated after status 429 and 5xx, and every other status is final.

use axum::body::Bytes;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use cmsl_runtime::client::CallError;
use cmsl_runtime::object::Predefined;
use serde_json::Value;
use std::borrow::Cow;

/// A status and a title.
pub type Kind = (StatusCode, &'static str);

pub const BAD_REQUEST: Kind = (StatusCode::BAD_REQUEST, "bad_request");
pub const BAD_ARGUMENTS: Kind = (StatusCode::BAD_REQUEST, "bad_arguments");
pub const KEY_REQUIRED: Kind = (StatusCode::BAD_REQUEST, "key_required");
pub const UNAUTHORIZED: Kind = (StatusCode::UNAUTHORIZED, "unauthorized");
pub const FORBIDDEN: Kind = (StatusCode::FORBIDDEN, "forbidden");
pub const NOT_FOUND: Kind = (StatusCode::NOT_FOUND, "not_found");
pub const METHOD_NOT_ALLOWED: Kind = (StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed");
pub const REQUEST_TIMEOUT: Kind = (StatusCode::REQUEST_TIMEOUT, "request_timeout");
pub const CONDITION_FAILED: Kind = (StatusCode::PRECONDITION_FAILED, "condition_failed");
pub const BAD_CHECKSUM: Kind = (StatusCode::BAD_REQUEST, "bad_checksum");
pub const TOO_LARGE: Kind = (StatusCode::PAYLOAD_TOO_LARGE, "too_large");
pub const UNSUPPORTED_MEDIA_TYPE: Kind =
    (StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type");
pub const RANGE_NOT_SATISFIABLE: Kind =
    (StatusCode::RANGE_NOT_SATISFIABLE, "range_not_satisfiable");
pub const KEY_REUSED: Kind = (StatusCode::UNPROCESSABLE_ENTITY, "key_reused");
pub const BUSY: Kind = (StatusCode::TOO_MANY_REQUESTS, "busy");
pub const NOT_READY: Kind = (StatusCode::TOO_MANY_REQUESTS, "not_ready");
pub const NO_JSON_FORM: Kind = (StatusCode::INTERNAL_SERVER_ERROR, "no_json_form");
pub const BYZANTINE: Kind = (StatusCode::NOT_IMPLEMENTED, "byzantine_cluster");
pub const UNAVAILABLE: Kind = (StatusCode::SERVICE_UNAVAILABLE, "unavailable");
pub const OUTCOME_UNKNOWN: Kind = (StatusCode::GATEWAY_TIMEOUT, "outcome_unknown");

/// A longer pointer is left out, because it would repeat much of the request.
const POINTER_BYTES_MAX: usize = 4096;

#[derive(Debug)]
pub struct Problem(Box<Parts>);

#[derive(Debug)]
struct Parts {
    status: StatusCode,
    title: Cow<'static, str>,
    detail: String,
    /// A further member, with its value as JSON.
    member: Option<(&'static str, Vec<u8>)>,
    header: Option<(HeaderName, HeaderValue)>,
}

/// The headers of every response with data: it is neither cached nor taken for another type.
pub fn data_headers(media: &'static str) -> [(HeaderName, HeaderValue); 3] {
    [
        (CONTENT_TYPE, media),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
    .map(|(name, value)| (name, HeaderValue::from_static(value)))
}

impl Problem {
    /// Turns a final problem into one after which the request may be repeated.
    pub fn for_now(self, why: &str) -> Self {
        Self::new(UNAVAILABLE, format!("{}; {why}", self.0.detail))
    }

    pub fn is(&self, (_, title): Kind) -> bool {
        self.0.title == title
    }

    pub fn new((status, title): Kind, detail: impl Into<String>) -> Self {
        Self(Box::new(Parts {
            status,
            title: title.into(),
            detail: detail.into(),
            member: None,
            header: None,
        }))
    }

    /// Creates the problem for an exception of this class. `attributes` is JSON.
    pub fn raised(class: String, message: String, attributes: Option<Vec<u8>>) -> Self {
        let mut problem = Self::new((StatusCode::UNPROCESSABLE_ENTITY, ""), message);
        problem.0.title = class.into();
        problem.0.member = attributes.map(|json| ("exception", json));
        problem
    }

    /// Adds the JSON Pointer of the argument that causes the problem.
    pub fn at(mut self, pointer: Option<String>) -> Self {
        self.0.member = pointer
            .filter(|it| it.len() <= POINTER_BYTES_MAX)
            .map(|it| ("pointer", Value::from(it).to_string().into_bytes()));
        self
    }

    pub fn with_header(mut self, name: HeaderName, value: &str) -> Self {
        self.0.header = HeaderValue::from_str(value).ok().map(|value| (name, value));
        self
    }

    /// Returns the document as JSON.
    pub fn document(&self) -> Vec<u8> {
        let Parts {
            status,
            title,
            detail,
            member,
            ..
        } = &*self.0;
        let [uri, title, detail] = [&*format!("/problems/{title}"), title, detail].map(Value::from);
        let status = status.as_u16();
        let mut json =
            format!(r#"{{"type":{uri},"title":{title},"status":{status},"detail":{detail}"#)
                .into_bytes();
        if let Some((name, value)) = member {
            json.extend(format!(r#","{name}":"#).as_bytes());
            json.extend(value);
        }
        json.extend(b"}\n");
        json
    }
}

impl From<CallError> for Problem {
    fn from(error: CallError) -> Self {
        match error {
            CallError::OutcomeUnknown { why, .. } => Self::new(OUTCOME_UNKNOWN, why),
            // The call is too large, so repeating it would not help.
            CallError::ResourceExhausted(why) | CallError::Invalid(why) => {
                Self::raised(Predefined::ResourceExhausted.name().to_owned(), why, None)
            }
            error => Self::new(UNAVAILABLE, error.to_string()),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let document = self.document().into();
        self.with_body(document)
    }
}

impl Problem {
    /// Returns the response whose body is this [document](Self::document).
    pub fn with_body(self, document: Bytes) -> Response {
        let status = self.0.status;
        let mut response =
            (status, data_headers("application/problem+json"), document).into_response();
        let implied = match status.as_u16() {
            401 => Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
            429 | 503 | 504 => Some((RETRY_AFTER, HeaderValue::from(1))),
            _ => None,
        };
        response.headers_mut().extend(self.0.header.or(implied));
        response
    }
}
