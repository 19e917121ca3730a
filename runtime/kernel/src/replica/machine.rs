//! A replica's protocol state machine, with its pending outputs and the facts that it has been told.

use cmsl_base::clock::Time;
use cmsl_base::identity::VERSION_MIN;
use cmsl_protocol::{Input, Output, Protocol, RequestId};
use std::ops::{Deref, DerefMut};
use std::time::Duration;

pub(super) struct Machine {
    protocol: Box<dyn Protocol>,
    /// The outputs that have not been handled yet.
    pub outputs: Vec<Output>,
    /// The time of the next tick, by the state machine's own clock.
    pub wake: Time,
    /// The offset and the skew of the cluster clock.
    told_clock: Option<(i64, Duration)>,
    told_version: u16,
}

impl Machine {
    pub fn new(protocol: Box<dyn Protocol>) -> Self {
        Self {
            protocol,
            outputs: Vec::new(),
            wake: Time::NEVER,
            told_clock: None,
            told_version: VERSION_MIN,
        }
    }

    pub fn step(&mut self, input: Input<'_>, now: Time) {
        self.protocol.step(input, now, &mut self.outputs);
    }

    pub fn refuse_if_queued(&mut self, id: RequestId) {
        self.protocol.refuse_if_queued(id, &mut self.outputs);
    }

    pub fn park(&mut self, ticket: cmsl_protocol::Ticket, lock: u64) {
        self.protocol.park(ticket, lock);
    }

    pub fn unpark(&mut self, lock: u64) {
        self.protocol.unpark(lock);
    }

    pub fn write_deferred(&mut self) {
        self.protocol.write_deferred(&mut self.outputs);
    }

    /// Passes on the cluster clock, if it has changed.
    pub fn tell_clock(&mut self, offset: i64, skew: Duration, now: Time) {
        if self.told_clock.replace((offset, skew)) != Some((offset, skew)) {
            self.step(Input::Clock { offset, skew }, now);
        }
    }

    /// Passes on the cluster version, if it has risen.
    pub fn tell_version(&mut self, version: u16, now: Time) {
        if self.told_version < version {
            self.told_version = version;
            self.step(Input::ClusterVersion(version), now);
        }
    }
}

impl Deref for Machine {
    type Target = dyn Protocol;

    fn deref(&self) -> &Self::Target {
        &*self.protocol
    }
}

impl DerefMut for Machine {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut *self.protocol
    }
}
