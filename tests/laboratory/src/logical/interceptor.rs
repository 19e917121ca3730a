//! Wraps a replica's state machine: injects faults into its inputs, and shows its outputs to the
//! checkers.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{Caller, HostId, ServerId};
use cmsl_runtime::kernel::replication::Starter;
use cmsl_runtime::protocol::logical::{Group, Logical};
use cmsl_runtime::protocol::{
    Execute, Footprint, Input, LogIndex, Output, Protocol, Refusal, ReplicaId, Status,
};
use cmsl_runtime::wire::{Part, Wire};

use super::Setup;
use super::check::Checkers;
use super::probe::{Delayed, Difference, Probe, Replica, SharedProbe};

/// Maximum delay of a replayed message.
const REPLAY_MAX: Duration = Duration::from_secs(3);
/// The kernel delivers each decision of the directory only once, so a lost one is retried after this
/// time.
const RETRY: Duration = Duration::from_millis(50);

struct Interceptor {
    logical: Box<Logical>,
    probe: SharedProbe,
    server: ServerId,
    host: HostId,
    build: u64,
    /// The time at which the state machine needs its next tick.
    wake: Time,
    /// The reachable replicas according to the kernel, and as last reported to the state machine.
    reachable: Option<BTreeSet<ReplicaId>>,
    reported: Option<BTreeSet<ReplicaId>>,
}

/// Returns the function that starts every replica of `protocol logical` inside an interceptor.
pub(super) fn starter(shared: SharedProbe, setup: Setup) -> Starter {
    Arc::new(move |record, mut start, out| {
        let Some(decision) = record.decision() else {
            return record.start(start, out);
        };
        setup.apply(&mut start);
        let (server, host, build) = (start.server, HostId(start.me.0), start.build);
        let mut locked = shared.lock();
        let probe = &mut *locked;
        let group = group(&decision);
        let checkers = probe.servers.entry(server);
        checkers
            .or_insert_with(|| Checkers::new(&group, setup.storage))
            .decided(&group);
        // After a restart, a host's copy of the directory may be older than it was before.
        let is_stale = !probe.network.is_intact(probe.directory, host.0.into())
            || probe.random.one_in(setup.stale_one_in);
        let last = &mut probe.replicas.entry((server, host)).or_default().record;
        let older = last
            .take()
            .filter(|(of, _)| is_stale && *of != start.incarnation);
        let record = older.map_or_else(|| record.clone(), |(_, record)| record);
        *last = Some((start.incarnation, record.clone()));
        drop(locked);
        let mut recovered = Vec::new();
        let machine: Box<dyn Any> = record.start(start, &mut recovered)?;
        let mut interceptor = Interceptor {
            logical: machine.downcast().expect("the protocol is `logical`"),
            probe: shared.clone(),
            server,
            host,
            build,
            wake: Time::NEVER,
            reachable: None,
            reported: None,
        };
        interceptor.forward(&mut shared.lock(), recovered, Time::ZERO, out);
        // The kernel begins with a tick.
        interceptor.wake = Time::ZERO;
        Ok(Box::new(interceptor))
    })
}

fn group(decision: &[u8]) -> Group {
    Group::from_bytes(decision).expect("the directory encoded it")
}

impl Interceptor {
    fn me(&self) -> ReplicaId {
        ReplicaId(self.host.0)
    }

    fn replica<'a>(&self, probe: &'a mut Probe) -> &'a mut Replica {
        probe.replicas.entry((self.server, self.host)).or_default()
    }

    /// Sends a message over the unreliable network, which delivers it zero, one or two times.
    fn send(&self, probe: &mut Probe, (from, to): (usize, usize), message: Delayed, now: Time) {
        let mut arrivals = probe.network.route(from, to, now, &mut probe.random);
        if let Delayed::FromDirectory(_) = message {
            arrivals[0].get_or_insert(now + RETRY);
        } else if arrivals[1].is_none() && probe.random.one_in(probe.replay_one_in) {
            probe.network.traffic.replayed += 1;
            arrivals[1] = Some(now + probe.random.between(Duration::ZERO, REPLAY_MAX));
        }
        for at in arrivals.into_iter().flatten() {
            self.replica(probe).delayed.push(at, message.clone());
        }
    }

    /// Passes an input from the kernel to the network or to the state machine.
    fn receive(&mut self, probe: &mut Probe, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        let node = usize::from(self.host.0);
        match &input {
            Input::Message { from, message } => {
                let message = Delayed::FromPeer(*from, (*message).into());
                return self.send(probe, (from.0.into(), node), message, now);
            }
            Input::Directory(decision) => {
                probe.checkers(self.server).decided(&group(decision));
                let message = Delayed::FromDirectory((*decision).into());
                return self.send(probe, (probe.directory, node), message, now);
            }
            Input::Reachable { replica_ids } => {
                self.reachable = Some(replica_ids.clone());
                return;
            }
            Input::Members { replica_ids } => self.replica(probe).wanted = replica_ids.clone(),
            Input::Durable { write_sequence } => {
                let holds = &mut probe.checkers(self.server).holds;
                holds.durable(self.me(), *write_sequence);
            }
            Input::Tick if self.wake > now => return,
            Input::Tick => {
                self.wake = Time::NEVER;
                self.replica(probe).status = Some(self.logical.status());
            }
            _ => {}
        }
        self.drive(probe, input, now, out);
    }

    fn deliver_delayed(&mut self, probe: &mut Probe, now: Time, out: &mut Vec<Output>) {
        while self.replica(probe).delayed.next_time() <= now {
            let (_, message) = self.replica(probe).delayed.pop().expect("one is due");
            let has_directory = probe.network.is_intact(probe.directory, self.host.0.into());
            match &message {
                Delayed::FromPeer(from, message) => {
                    let from = *from;
                    self.drive(probe, Input::Message { from, message }, now, out);
                }
                Delayed::FromDirectory(decision) if has_directory => {
                    self.drive(probe, Input::Directory(decision), now, out);
                }
                Delayed::FromDirectory(_) => self.replica(probe).delayed.push(now + RETRY, message),
                Delayed::ToDirectory(proposal) => out.push(Output::Directory(proposal.clone())),
            }
        }
    }

    /// Reports the reachable replicas, without those that this host wrongly suspects.
    fn report_reachable(&mut self, probe: &mut Probe, now: Time, out: &mut Vec<Output>) {
        let Some(mut replica_ids) = self.reachable.clone() else {
            return;
        };
        let until = |other: &ReplicaId| probe.suspicions.get(&(self.host, HostId(other.0)));
        replica_ids.retain(|other| until(other).is_none_or(|until| *until <= now));
        if self.reported.as_ref() != Some(&replica_ids) {
            self.reported = Some(replica_ids.clone());
            self.drive(probe, Input::Reachable { replica_ids }, now, out);
        }
    }

    fn drive(&mut self, probe: &mut Probe, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        let mut outputs = Vec::new();
        self.logical.step(input, now, &mut outputs);
        self.forward(probe, outputs, now, out);
    }

    /// Checks the outputs of the state machine, and passes them to the kernel.
    fn forward(
        &mut self,
        probe: &mut Probe,
        outputs: Vec<Output>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let checkers = probe.checkers(self.server);
        checkers.stepped((self.me(), self.build), &self.logical, &outputs);
        for mut output in outputs {
            self.observe(probe, &mut output);
            match output {
                Output::Wake { at } => self.wake = at,
                Output::Directory(proposal) => {
                    let link = (self.host.0.into(), probe.directory);
                    self.send(probe, link, Delayed::ToDirectory(proposal), now);
                }
                // Each packet travels alone, so that it can be lost alone.
                Output::Multicast { to, packets } => {
                    out.extend(packets.into_iter().map(|packet| Output::Multicast {
                        to: to.clone(),
                        packets: vec![packet],
                    }));
                }
                other => out.push(other),
            }
        }
    }

    /// Counts an output, and changes the random numbers of a diverging replica.
    fn observe(&self, probe: &mut Probe, output: &mut Output) {
        match output {
            Output::Execute(Execute {
                stamped: Some(stamped),
                ..
            }) => stamped.seed ^= u64::from(probe.diverging.contains(&self.host)),
            Output::Install { .. } => {
                probe.diverging.remove(&self.host);
                probe.counters.count("snapshots installed", 1);
            }
            Output::ValueRecorded { .. } => probe.counters.count("recorded values", 1),
            Output::Refused {
                why: Refusal::StateLost,
                ..
            } => probe
                .counters
                .count("refusals because the state is lost", 1),
            Output::Differs {
                replica_id, calls, ..
            } => probe.differences.push(Difference {
                host: self.host,
                other: HostId(replica_id.0),
                calls: calls.len(),
            }),
            _ => {}
        }
    }
}

impl Protocol for Interceptor {
    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        let shared = self.probe.clone();
        let probe = &mut *shared.lock();
        self.receive(probe, input, now, out);
        self.deliver_delayed(probe, now, out);
        self.report_reachable(probe, now, out);
        let at = self.wake.min(self.replica(probe).delayed.next_time());
        out.push(Output::Wake { at });
    }

    fn status(&self) -> Status {
        self.logical.status()
    }

    fn footprint(&self) -> Footprint {
        self.logical.footprint()
    }

    fn next_generation(&self, caller: Caller) -> u64 {
        self.logical.next_generation(caller)
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.logical.snapshot()
    }
}

impl Drop for Interceptor {
    fn drop(&mut self) {
        let probe = &mut *self.probe.lock();
        self.replica(probe).status = None;
        probe.checkers(self.server).closed(self.me());
    }
}
