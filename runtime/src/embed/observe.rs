//! The tracing span and the metrics of a call. A no-op without the `tracing` and `metrics`
//! features.

use cmsl_client::{CallError, Reply};

/// The names under which a call is reported.
#[derive(Clone, Copy)]
pub struct MethodName {
    /// The server class, as the program spells it.
    pub class: &'static str,
    /// The method, without its parameters.
    pub method: &'static str,
}

/// A call in progress. Dropping this value reports the outcome.
pub(super) struct Observed {
    outcome: &'static str,
    #[cfg(feature = "tracing")]
    span: tracing::Span,
    #[cfg(feature = "metrics")]
    begun: (std::time::Instant, MethodName),
}

impl Observed {
    /// Starts observing a call.
    pub(super) fn begin(name: MethodName) -> Self {
        let _ = name;
        Self {
            outcome: "cancelled",
            #[cfg(feature = "tracing")]
            span: tracing::info_span!(
                target: "cmsl",
                "call",
                class = name.class,
                method = name.method,
                outcome = tracing::field::Empty
            ),
            #[cfg(feature = "metrics")]
            begun: (std::time::Instant::now(), name),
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
            let (begun, MethodName { class, method }) = self.begun;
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
