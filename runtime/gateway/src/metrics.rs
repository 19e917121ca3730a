//! The gateway's part of a host's `/metrics`.

use axum::http::StatusCode;
use cmsl_runtime::mutex::Mutex;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The statuses whose counters exist from the start. Prometheus sees no increase in a counter's first sample.
const STATUSES: [u16; 19] = [
    200, 204, 206, 304, 400, 401, 403, 404, 405, 408, 412, 413, 415, 416, 422, 429, 500, 503, 504,
];

pub struct Metrics {
    responses: Mutex<BTreeMap<u16, u64>>,
    pub connections: AtomicU64,
    pub is_down: AtomicBool,
    /// Seconds since 1970, or 0 without a certificate.
    pub certificate_expiry: AtomicU64,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            responses: Mutex::new(STATUSES.map(|it| (it, 0)).into()),
            connections: AtomicU64::default(),
            is_down: AtomicBool::default(),
            certificate_expiry: AtomicU64::default(),
        }
    }
}

impl Metrics {
    pub fn count(&self, status: StatusCode) {
        let mut responses = self.responses.lock();
        *responses.entry(status.as_u16()).or_default() += 1;
    }

    pub fn render(&self) -> String {
        let mut text = format!(
            "# HELP cmsl_gateway_up 1 if the host's gateway listens.\n\
             # TYPE cmsl_gateway_up gauge\n\
             cmsl_gateway_up {}\n\
             # HELP cmsl_gateway_connections Open connections to the host's gateway.\n\
             # TYPE cmsl_gateway_connections gauge\n\
             cmsl_gateway_connections {}\n\
             # HELP cmsl_gateway_responses_total Responses to calls and to requests for blobs.\n\
             # TYPE cmsl_gateway_responses_total counter\n",
            u8::from(!self.is_down.load(Ordering::Relaxed)),
            self.connections.load(Ordering::Relaxed)
        );
        for (status, count) in &*self.responses.lock() {
            let _ = writeln!(
                text,
                "cmsl_gateway_responses_total{{status=\"{status}\"}} {count}"
            );
        }
        if let expiry @ 1.. = self.certificate_expiry.load(Ordering::Relaxed) {
            let name = "cmsl_gateway_certificate_expiry_timestamp_seconds";
            let _ = writeln!(
                text,
                "# HELP {name} Time at which the gateway's certificate expires.\n# TYPE {name} gauge\n{name} {expiry}"
            );
        }
        text
    }
}
