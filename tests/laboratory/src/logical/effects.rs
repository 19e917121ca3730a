//! Performs the outputs of replicas: messages, disk writes, proposals to the directory, and
//! replies.

use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::multicast::{Proposal, Storage};
use cmsl_runtime::protocol::{Bytes, Input, Output, Protocol, ReplicaId};
use cmsl_runtime::wire::Wire;

use super::{Cluster, Event, Local, replica_id};

/// Maximum delay of a replayed message.
const REPLAY_MAX: Duration = Duration::from_secs(3);

impl Cluster {
    /// Passes an input to a replica, and runs its service until it has to wait.
    pub(super) fn drive(&mut self, index: usize, input: Input<'_>) {
        self.step(index, input);
        self.work(index);
    }

    pub(super) fn step(&mut self, index: usize, input: Input<'_>) {
        let host = &mut self.hosts[index];
        if let Some(logical) = &mut host.replica.protocol {
            let mut out = Vec::new();
            logical.step(input, self.now + host.offset, &mut out);
            self.perform(index, out);
        }
    }

    /// Performs outputs in order. A crash may occur between any two.
    pub(super) fn perform(&mut self, index: usize, out: Vec<Output>) {
        let logical = self.hosts[index].replica.protocol.as_ref();
        self.checkers.stepped(
            replica_id(index),
            logical.expect("the replica is open"),
            &out,
        );
        for output in out {
            let crash_in = self.hosts[index].crash_in.take();
            if crash_in == Some(0) && self.may_stop(index) {
                return self.crash(index);
            }
            let host = &mut self.hosts[index];
            host.crash_in = crash_in.and_then(|left| left.checked_sub(1));
            if let Output::Committed { log_index: number }
            | Output::Install {
                log_index: number, ..
            } = output
            {
                host.methods.number = number;
            }
            if let Some(output) = host.replica.take(output) {
                self.effect(index, output);
            }
        }
    }

    fn effect(&mut self, index: usize, output: Output) {
        let host = &mut self.hosts[index];
        match output {
            Output::Send { to, message } => self.transmit(index, to, message),
            Output::Multicast { to, packets } => {
                for packet in packets.into_iter().map(Bytes::from) {
                    for to in &to {
                        self.transmit(index, *to, Bytes::clone(&packet));
                    }
                }
            }
            Output::Directory(proposal) => {
                let proposal = Proposal::from_bytes(&proposal).expect("a replica encoded it");
                self.send(index, self.hosts.len(), &Event::Proposal(proposal));
            }
            Output::Persist {
                write_sequence,
                records,
            } => {
                let done = self.plan_sync(index);
                self.hosts[index]
                    .replica
                    .disk
                    .append(write_sequence, records, done);
            }
            Output::SaveSnapshot {
                write_sequence,
                snapshot,
                ..
            } => {
                let done = self.plan_sync(index);
                self.hosts[index]
                    .replica
                    .disk
                    .save(write_sequence, &snapshot, done);
            }
            Output::Reply { id, reply } => self.answer(index, id, Ok(reply)),
            Output::Refused { id, why } => self.answer(index, id, Err(why)),
            Output::Wake { at } => {
                host.wake = at - host.offset;
                self.events.push(host.wake, Event::At(index, Local::Wake));
            }
            Output::Votes { again: true } => host.storage = Storage::Whole,
            Output::ValueRecorded { ticket, step } => host
                .methods
                .ordered
                .push_back((ticket, step.recorded_values)),
            Output::Cancel { ticket } => host.methods.cancelled = Some(ticket),
            Output::Differs {
                replica_id,
                log_index: number,
                calls,
            } => {
                self.differences.push((index, replica_id, number, calls));
            }
            other => unreachable!("{other:?} belongs to the service or the other protocol"),
        }
    }

    fn transmit(&mut self, from: usize, to: ReplicaId, message: Bytes) {
        let to = usize::from(to.0);
        let event = Event::At(to, Local::Message(replica_id(from), message));
        self.send(from, to, &event);
        if self.random.one_in(self.setup.swarm.replay_one_in) {
            self.network.traffic.replayed += 1;
            let at = self.now + self.random.between(Duration::ZERO, REPLAY_MAX);
            self.events.push(at, event);
        }
    }

    /// Schedules the sync of a write that starts now, and returns its completion time.
    fn plan_sync(&mut self, index: usize) -> Time {
        let done = self.now + self.random.between(Duration::ZERO, self.setup.swarm.sync);
        let done = done.max(self.hosts[index].stalled_until);
        self.events.push(done, Event::At(index, Local::Disk));
        done
    }

    pub(super) fn sync(&mut self, index: usize) {
        if let Some(write_sequence) = self.hosts[index].replica.disk.sync(self.now) {
            self.checkers
                .holds
                .durable(replica_id(index), write_sequence);
            self.drive(index, Input::Durable { write_sequence });
        }
    }
}
