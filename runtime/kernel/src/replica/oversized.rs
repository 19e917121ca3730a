//! Error details for calls that the protocol rejects as too large.
//!
//! The protocol sees only bytes. It rejects a call in the same step in which it receives the
//! request or the execution, so the replica records the method and the size just before that step.

use super::Replica;
use cmsl_client::call::Call;
use cmsl_client::message::{Refusal, ServerRequest, ToClient};
use cmsl_object::{
    ARGUMENT_BYTES_MAX, EFFECT_BYTES_MAX, arguments_too_large, effects_too_large, method_name,
};
use cmsl_protocol::Execution;

/// A call that does not fit into a command.
#[derive(Clone, Copy, Debug)]
pub(super) enum Oversized {
    Arguments { method: u64, bytes: usize },
    Effects { method: u64, bytes: usize },
}

impl Oversized {
    /// Describes a call if its arguments exceed the limit.
    pub(super) fn arguments(call: &[u8]) -> Option<Self> {
        let bytes = call.len();
        (bytes > ARGUMENT_BYTES_MAX).then(|| Self::Arguments {
            method: Call::decode(call).map_or(0, |call| call.method()),
            bytes,
        })
    }

    /// Describes an execution if its result and changes exceed the limit.
    pub(super) fn effects(method: u64, execution: &Execution) -> Option<Self> {
        let bytes = execution.delta.len() + execution.reply.len();
        (bytes > EFFECT_BYTES_MAX).then_some(Self::Effects { method, bytes })
    }
}

impl Replica {
    /// Returns the response to a request that the protocol has rejected as too large.
    pub(super) fn too_large(&self, request: ServerRequest) -> ToClient {
        let class = &self.entry.class;
        let name = |method| method_name(self.class.calls, method);
        let why = match self.requests.oversized {
            Some(Oversized::Arguments { method, bytes }) => {
                arguments_too_large(class, name(method), bytes)
            }
            Some(Oversized::Effects { method, bytes }) => {
                format!("{class}: {}", effects_too_large(name(method), bytes))
            }
            None if self.entry.protocol.kind().callers_execute() => {
                super::questions::too_large(class)
            }
            None => {
                let why = Refusal::TooLarge;
                return ToClient::Refused { request, why };
            }
        };
        ToClient::TooLarge { request, why }
    }
}
