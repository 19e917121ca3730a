//! The gateway's part of a host's `/metrics`.

use axum::http::StatusCode;
use cmsl_runtime::mutex::Mutex;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub struct Metrics {
    responses: Mutex<BTreeMap<u16, u64>>,
    pub connections: AtomicU64,
}

impl Metrics {
    pub fn count(&self, status: StatusCode) {
        let mut responses = self.responses.lock();
        *responses.entry(status.as_u16()).or_default() += 1;
    }

    pub fn render(&self) -> String {
        let mut text = format!(
            "# HELP cmsl_gateway_connections Open connections to the host's gateway.\n\
             # TYPE cmsl_gateway_connections gauge\n\
             cmsl_gateway_connections {}\n\
             # HELP cmsl_gateway_responses_total Responses to calls and to requests for blobs.\n\
             # TYPE cmsl_gateway_responses_total counter\n",
            self.connections.load(Ordering::Relaxed)
        );
        for (status, count) in &*self.responses.lock() {
            let _ = writeln!(
                text,
                "cmsl_gateway_responses_total{{status=\"{status}\"}} {count}"
            );
        }
        text
    }
}
