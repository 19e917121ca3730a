//! The tracing span and the metrics of a call. A no-op without the `tracing` and `metrics`
//! features.

use cmsl_client::{CallError, Reply};

/// A call in progress. Dropping this value reports the outcome.
pub(super) struct Observed {
    outcome: &'static str,
    #[cfg(feature = "tracing")]
    span: tracing::Span,
    #[cfg(feature = "metrics")]
    begun: (std::time::Instant, (&'static str, &'static str)),
}

impl Observed {
    /// Starts observing a call. `names` holds the class name and the method name.
    pub(super) fn begin(names: (&'static str, &'static str)) -> Self {
        let _ = names;
        Self {
            outcome: "cancelled",
            #[cfg(feature = "tracing")]
            span: tracing::info_span!(
                target: "cmsl",
                "call",
                class = names.0,
                method = names.1,
                outcome = tracing::field::Empty
            ),
            #[cfg(feature = "metrics")]
            begun: (std::time::Instant::now(), names),
        }
    }

    pub(super) fn mark_sent(&mut self) {
        self.outcome = "unknown";
    }

    pub(super) fn end(mut self, reply: Result<Reply, CallError>) -> Result<Reply, CallError> {
        self.outcome = match &reply {
            Ok(reply) if reply.raised => "raised",
            Ok(_) => "ok",
            Err(CallError::OutcomeUnknown { .. }) => "unknown",
            Err(_) => "failed",
        };
        reply
    }
}

impl Drop for Observed {
    fn drop(&mut self) {
        #[cfg(feature = "tracing")]
        self.span.record("outcome", self.outcome);
        #[cfg(feature = "metrics")]
        {
            let (begun, (class, method)) = self.begun;
            let labels = [
                ("class", class),
                ("method", method),
                ("outcome", self.outcome),
            ];
            metrics::counter!("cmsl_client_calls_total", &labels).increment(1);
            metrics::histogram!("cmsl_client_call_seconds", &labels).record(begun.elapsed());
        }
    }
}
