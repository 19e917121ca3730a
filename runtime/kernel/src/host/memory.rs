//! Connects the [memory reserve](crate::memory) to measurements, peers, requests and the
//! placement of new servers.

use super::Host;
use crate::effect::Effect;
use crate::memory::{MemoryReading, Report, Response};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::call::{Call, NO_SPACE, is_read_only, is_reserved_method};
use cmsl_client::message::Capacity;
use cmsl_net::status::{MEMORY_VERSION, MemoryPressure, MemorySpace, MemoryStatus};
use cmsl_object::{encode_refusal, method_name};

impl Host {
    /// Returns this host's memory, or `None` if it knows no limit.
    pub(crate) fn memory_space(&self) -> Option<MemorySpace> {
        self.memory.own()
    }

    pub(super) fn memory_status(&self) -> MemoryStatus {
        let replicas = self.replicas.iter();
        let mut status = MemoryStatus::default();
        status.space = self.memory.own();
        status.state_bytes = replicas.map(|(id, it)| (*id, it.state_bytes())).collect();
        status
    }

    pub(super) fn memory_measured(&mut self, reading: MemoryReading, effects: &mut Vec<Effect>) {
        let response = match self.byzantine {
            // One host's word must not change the outcome of a call.
            Some(_) => Response::None,
            None if self.cluster_version() < MEMORY_VERSION => Response::Refuse,
            None => Response::RefuseAndReport(self.sender()),
        };
        self.memory.measured(
            self.options.me,
            self.peer_text(self.options.me, |it| &it.name),
            reading,
            response,
            effects,
        );
        self.publish_room();
    }

    pub(super) fn heard_memory(&mut self, host: HostId, space: MemorySpace, capacity: Capacity) {
        if self.byzantine.is_none() {
            let name = self.peer_text(host, |it| &it.name);
            self.memory.heard(
                host,
                Report {
                    name,
                    space,
                    capacity,
                },
            );
            self.publish_room();
        }
    }

    /// Drops the report of a host that may have restarted without a limit.
    pub(super) fn expire_memory(&mut self, host: HostId, incarnation: u64) {
        if self.detector.incarnation(host) != incarnation {
            self.memory.forget_host(host);
            self.publish_room();
        }
    }

    /// Tells the local directory replica how many new replicas each host can take.
    fn publish_room(&self) {
        let reports = self.memory.reports().iter();
        let reports = reports.filter(|(id, _)| self.detector.is_alive(**id));
        self.shared().room = reports
            .map(|(id, it)| (*id, it.room_for_replicas()))
            .collect();
    }

    /// Like `refusal_for_disk`, for a server whose calls cannot be refused once they have run. Nested
    /// calls are admitted for longer, so that their callers can finish.
    pub(super) fn refusal_for_memory(&self, server: ServerId, call: &[u8]) -> Option<Vec<u8>> {
        let replica = self
            .replicas
            .get(&server)
            .filter(|it| !it.can_refuse_growth())?;
        let report = self
            .memory
            .short_among(&replica.entry.hosts, &self.detector)?;
        let call = Call::decode(call).ok()?;
        let method = call.method();
        let verb = match (call.chain.is_empty(), report.space.pressure) {
            _ if is_read_only(method) || is_reserved_method(method) => return None,
            (true, _) => NO_SPACE,
            // `NO_SPACE` would promise the caller's own client that nothing has happened.
            (false, MemoryPressure::Critical) => "was refused, because host",
            (false, _) => return None,
        };
        let (class, method) = (
            &replica.entry.class,
            method_name(replica.class.calls, method),
        );
        let why = format!("{class}::{method} {verb} {}", report.reason());
        Some(encode_refusal(&call, &why))
    }
}
