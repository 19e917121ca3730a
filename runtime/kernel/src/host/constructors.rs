//! Holds the constructor call of a new server until the local replica knows where it can be served.
//!
//! The client sends that call as soon as the directory has answered, which is before the replicas
//! have opened their logs and elected a leader. Redirecting it then would make it wait and guess.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::failure_detector::HEARTBEAT;
use crate::replica::ClientId;
use cmsl_base::clock::Time;
use cmsl_base::identity::RequestId;
use cmsl_client::message::{Bookmark, ServerRequest};

/// Maximum number of held calls, and maximum size of each in bytes.
const HELD_MAX: usize = 32;
const CALL_BYTES_MAX: usize = 64 << 10;

/// A client's request, as it has arrived.
pub(super) struct Arrival {
    pub client: ClientId,
    pub request: ServerRequest,
    pub acknowledged: u64,
    pub call: Vec<u8>,
    pub bookmark: Bookmark,
}

/// The held calls, each with its deadline.
#[derive(Default)]
pub(super) struct Held(Vec<(Time, Arrival)>);

impl Host {
    /// Holds a request if it is early. Otherwise returns it.
    pub(super) fn hold_if_early(&mut self, arrival: Arrival, now: Time) -> Option<Arrival> {
        let ServerRequest { server, id } = arrival.request;
        let may_hold = id == RequestId::construction(server)
            && self.early.0.len() < HELD_MAX
            && arrival.call.len() <= CALL_BYTES_MAX;
        if !may_hold || !self.is_starting(arrival.request) {
            return Some(arrival);
        }
        self.early.0.push((now + HEARTBEAT, arrival));
        None
    }

    fn is_starting(&self, ServerRequest { server, .. }: ServerRequest) -> bool {
        match self.replicas.get(&server) {
            Some(replica) => replica.serving_host().is_none(),
            None => {
                self.replicas.opening().contains(&server)
                    || server.0 >= self.shared().committed.next()
            }
        }
    }

    /// Handles the held requests that are no longer early, or have waited for a heartbeat interval.
    pub(super) fn release_early(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        for (until, arrival) in std::mem::take(&mut self.early.0) {
            if now < until && self.is_starting(arrival.request) {
                self.early.0.push((until, arrival));
            } else if self.clients.contains(arrival.client) {
                self.take_request(arrival, now, effects)?;
            }
        }
        Ok(())
    }
}
