//! A simulated host. It passes events to the kernel's state machine (the *core*), which does no I/O
//! itself but returns *effects*, such as messages to send and records to write. This module
//! performs those effects on the simulated disks and network.

mod says;

use super::drives::{CLUSTER, Content, Drives};
use super::events::{Event, ForKernel};
use super::links::address;
use super::record::HostEvent;
use super::shared::{Inner, Shared};
use crate::client::{LinkEvent, LinkId};
use crate::clock::Time;
use crate::identity::{HostId, JoinState, ServerId};
use crate::kernel::host::{Effect, Event as KernelEvent, Host, HostOptions, Kept, Peer};
use crate::kernel::job::Job;
use crate::kernel::replica::{BackgroundTask, ClientId};
use crate::message::{Sender, ToPeer};
use crate::object::Program;
use crate::protocol::WriteSequence;
use crate::random::Random;
use crate::storage::{Recovered, StorageError};
use crate::transport::Rights;
use crate::wire::{Wire, Writer};
use says::note;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// An unnamed server is removed after the client program that created it has been disconnected for
/// this long.
const ORPHAN_AFTER: Duration = Duration::from_secs(60);
/// Capacity of a host's receive buffer, in packets.
const RECEIVE_PACKETS: usize = 1024;
/// Time that opening a store takes.
const OPENING: Duration = Duration::from_millis(1);
/// Range of the time that a slow host takes for each event.
const SLOW: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(4));
/// Delay before redialing an unreachable kernel.
const DIAL_AGAIN: Duration = Duration::from_millis(50);

/// The reason why a kernel stops.
pub(super) enum Stop {
    /// The disk has failed, or its data is corrupt.
    Disk(StorageError),
    /// An error that indicates a bug.
    Fault(String),
}

impl Stop {
    fn fault(why: &str) -> Self {
        Self::Fault(why.to_owned())
    }
}

pub(super) struct SimulatedHost {
    me: HostId,
    pub core: Option<Host>,
    pub incarnation: u64,
    pub drives: Drives,
    pub clients: BTreeMap<ClientId, (u64, LinkId)>,
    /// The connections to other kernels.
    pub peers: BTreeMap<HostId, u64>,
    scheduled: Time,
    /// The host processes no events before this time.
    pub paused_until: Time,
    /// The end of a slow-disk fault, and the delay that it adds to each write.
    pub slow_disk: (Time, Duration),
    /// Until this time, each event keeps the host busy for a while and delays the next one.
    pub slow_until: Time,
    pub busy_until: Time,
    /// Number of operations that the host's current fault has affected.
    pub injected: u64,
    /// Index of the fault that damaged or destroyed this host's disk.
    pub damaged_by_fault: Option<usize>,
    /// Whether the host is permanently lost.
    pub is_gone: bool,
}

impl SimulatedHost {
    pub(super) fn new(me: HostId, random: &mut Random) -> Self {
        Self {
            me,
            core: None,
            incarnation: 0,
            drives: Drives::new(random),
            clients: BTreeMap::new(),
            peers: BTreeMap::new(),
            scheduled: Time::NEVER,
            paused_until: Time::ZERO,
            slow_disk: (Time::ZERO, Duration::ZERO),
            slow_until: Time::ZERO,
            busy_until: Time::ZERO,
            injected: 0,
            damaged_by_fault: None,
            is_gone: false,
        }
    }

    /// Starts the kernel, which recovers from its disks.
    pub(super) fn start(&mut self, program: &'static Program, hosts: u16, shared: &Arc<Shared>) {
        let mut inner = shared.inner();
        self.incarnation += 1;
        let options = HostOptions {
            first_classes: Vec::new(),
            assumes_unchanged: false,
            programs: Vec::new(),
            me: self.me,
            peers: (0..hosts)
                .map(|host| {
                    let (name, at) = (format!("host{}", host + 1), address(HostId(host)));
                    (HostId(host), Peer::new(&name, &at.to_string()))
                })
                .collect(),
            initial_hosts: hosts,
            replace_after: Duration::MAX,
            classes: program.classes,
            fingerprint: program.fingerprint,
            volatile: false,
            // The cluster was bootstrapped before the run began.
            join_state: JoinState::Member(CLUSTER),
            new_cluster: CLUSTER,
            incarnation: inner.random.bits() | 1,
            orphan_after: ORPHAN_AFTER,
            key: None,
            logs_calls: false,
            receive_packets: RECEIVE_PACKETS,
            configure: Arc::clone(&inner.configure),
        };
        let now = inner.now;
        let clock = inner.skew(Some((self.me, self.incarnation))).local(now);
        self.core = Some(Host::new(options, clock));
        inner.record.mark(self.me, now, HostEvent::Started);
        self.scheduled = Time::NEVER;
        let what = ForKernel::Open(ServerId::DIRECTORY);
        inner.for_kernel(now + OPENING, (self.me, self.incarnation), what);
        for other in (0..hosts).map(HostId).filter(|other| *other != self.me) {
            let pair = (self.me.min(other), self.me.max(other));
            inner.at(now, Event::Join { pair });
        }
    }

    /// Kills the kernel's process. With `power`, unsynced data may be lost too.
    pub(super) fn crash(&mut self, power: bool, shared: &Arc<Shared>) {
        // Drop the core before locking the shared state: dropping it disconnects the clients that
        // its methods use, which takes the same lock.
        self.core = None;
        self.injected += 1;
        let mut inner = shared.inner();
        let inner = &mut *inner;
        inner.record.mark(self.me, inner.now, HostEvent::Ended);
        (self.paused_until, self.busy_until) = (Time::ZERO, Time::ZERO);
        self.drives.crash(power, &mut inner.random);
        inner.sockets_end(self.me);
        if power {
            inner.files_lose_power(self.me);
        }
        let me = self.me;
        inner
            .threads
            .retain(|_, thread| thread.place.is_none_or(|(host, _)| host != me));
        // The operating system closes the connections, and the clients notice after a network
        // delay.
        for (client, (ends, link)) in std::mem::take(&mut self.clients) {
            self.say(inner, (client, ends, link), LinkEvent::Down);
        }
        inner
            .ends
            .retain(|_, ends| ends.place.is_none_or(|(host, _)| host != me));
        self.peers.clear();
    }

    /// Lets the kernel handle an event, and performs the resulting effects.
    ///
    /// # Errors
    /// Returns the reason if the kernel stops.
    pub(super) fn handle(&mut self, what: ForKernel, shared: &Arc<Shared>) -> Result<(), Stop> {
        if self.core.is_none() {
            return Ok(());
        }
        let now = {
            let mut inner = shared.inner();
            let now = inner.now;
            if now < self.slow_until {
                self.injected += 1;
                self.busy_until = now + inner.random.between(SLOW.0, SLOW.1);
            }
            now
        };
        if let ForKernel::Run(job) = what {
            return self.run(*job, shared);
        }
        let effects = self.deliver_event(what, now, shared)?;
        self.record(&effects, now, shared);
        for effect in effects {
            self.perform(effect, shared)?;
        }
        self.schedule(shared);
        Ok(())
    }

    /// Passes an event to the kernel, and returns its effects.
    fn deliver_event(
        &mut self,
        what: ForKernel,
        now: Time,
        shared: &Arc<Shared>,
    ) -> Result<Vec<Effect>, Stop> {
        let clock = shared
            .inner()
            .skew(Some((self.me, self.incarnation)))
            .local(now);
        let mut effects = Vec::new();
        let Some(core) = &mut self.core else {
            return Ok(effects);
        };
        let mut tell = |core: &mut Host, event| core.handle(event, clock, &mut effects);
        match what {
            // Network events.
            ForKernel::Message { .. }
            | ForKernel::PeerLost { .. }
            | ForKernel::ClientJoined { .. }
            | ForKernel::ClientMessage { .. }
            | ForKernel::ClientLeft(_) => {
                self.deliver_network_event(what, clock, &mut effects, shared)
            }
            ForKernel::Tick => {
                self.scheduled = Time::NEVER;
                tell(core, KernelEvent::Tick);
            }
            ForKernel::Disk(server) => {
                if let Some(write_sequence) = self.drives.sync(server, now).map_err(Stop::Disk)? {
                    tell(
                        core,
                        KernelEvent::Durable {
                            server,
                            write_sequence,
                        },
                    );
                }
            }
            ForKernel::Open(server) => {
                let recovered = match core.keeps_in_memory(server) {
                    true => Recovered::default(),
                    false => self.drives.open(server).map_err(Stop::Disk)?,
                };
                let opened = KernelEvent::Opened {
                    server,
                    stored: recovered,
                    kept: Kept::All,
                };
                tell(core, opened);
            }
            // Methods run outside the kernel's state machine.
            ForKernel::Run(_) => {}
            ForKernel::Executed { finished, took } => {
                let finished = *finished;
                tell(core, KernelEvent::Executed { finished, took });
            }
            ForKernel::BackgroundTask(done) => tell(core, KernelEvent::BackgroundTask(done)),
            ForKernel::Hashed(hashed) => tell(core, KernelEvent::Hashed(hashed)),
            ForKernel::Journal {
                server,
                ticket,
                step,
            } => tell(
                core,
                KernelEvent::Journal {
                    server,
                    ticket,
                    step,
                },
            ),
        }
        Ok(effects)
    }

    /// Passes a network event to the kernel. Messages on connections that have since closed are
    /// dropped.
    fn deliver_network_event(
        &mut self,
        what: ForKernel,
        clock: Time,
        effects: &mut Vec<Effect>,
        shared: &Arc<Shared>,
    ) {
        let Some(core) = &mut self.core else { return };
        let mut tell = |event| core.handle(event, clock, effects);
        match what {
            ForKernel::Message {
                from,
                connection,
                message,
                sent,
            } => {
                let arrives = self.peers.get(&from) == Some(&connection);
                note(shared, sent, arrives);
                if arrives {
                    let message = &message;
                    tell(KernelEvent::FromPeer { from, message });
                }
            }
            ForKernel::PeerLost { from, connection } => {
                if self.peers.get(&from) == Some(&connection) {
                    self.peers.remove(&from);
                    tell(KernelEvent::PeerLost(from));
                }
            }
            ForKernel::ClientJoined { client, session } => {
                let rights = Rights::All;
                tell(KernelEvent::ClientJoined {
                    client,
                    session,
                    rights,
                });
            }
            ForKernel::ClientMessage {
                client,
                message,
                sent,
            } => {
                let message = &message;
                let arrives = self.clients.contains_key(&client);
                note(shared, sent, arrives);
                if arrives {
                    tell(KernelEvent::FromClient { client, message });
                }
            }
            ForKernel::ClientLeft(client) => {
                self.clients.remove(&client);
                tell(KernelEvent::ClientLeft(client));
            }
            ForKernel::Tick
            | ForKernel::Disk(_)
            | ForKernel::Open(_)
            | ForKernel::Run(_)
            | ForKernel::Executed { .. }
            | ForKernel::BackgroundTask(_)
            | ForKernel::Hashed(_)
            | ForKernel::Journal { .. } => {}
        }
    }

    /// Records the kernel's writes and its replicas' commits, if recording is on.
    fn record(&self, effects: &[Effect], now: Time, shared: &Arc<Shared>) {
        let Some(core) = &self.core else { return };
        if !shared.inner().record.on {
            return;
        }
        let replicas = core.list_replicas();
        let mut inner = shared.inner();
        for effect in effects {
            if let Effect::Persist {
                server, records, ..
            } = effect
            {
                inner.record.writes(*server, records);
            }
        }
        inner.record.look(self.me, now, &replicas);
    }

    /// Schedules a tick for the kernel's next deadline.
    fn schedule(&mut self, shared: &Arc<Shared>) {
        let Some(core) = &self.core else { return };
        let place = (self.me, self.incarnation);
        let mut inner = shared.inner();
        let wake = inner.skew(Some(place)).true_time(core.wake());
        if wake < self.scheduled {
            self.scheduled = wake;
            inner.for_kernel(wake, place, ForKernel::Tick);
        }
    }

    /// Runs a method: on its own thread if it may block, and inline otherwise.
    fn run(&mut self, job: Job, shared: &Arc<Shared>) -> Result<(), Stop> {
        let place = (self.me, self.incarnation);
        if !job.may_wait() {
            {
                let mut inner = shared.inner();
                (inner.slept, inner.inline) = (Duration::ZERO, Some(place));
            }
            let finished = Box::new(job.run());
            let mut inner = shared.inner();
            inner.inline = None;
            let work = Duration::from_micros(2);
            let took = work + inner.slept + inner.random.between(Duration::ZERO, work * 20);
            let done = inner.now + took;
            inner.for_kernel(done, place, ForKernel::Executed { finished, took });
            return Ok(());
        }
        let post = Arc::clone(shared);
        job.post_with(move |server, ticket, step| {
            let mut inner = post.inner();
            let now = inner.now;
            inner.for_kernel(
                now,
                place,
                ForKernel::Journal {
                    server,
                    ticket,
                    step,
                },
            );
        });
        let after = Arc::clone(shared);
        shared
            .start(Some(place), move || {
                let begun = after.inner().now;
                let finished = Box::new(job.run());
                let mut inner = after.inner();
                let now = inner.now;
                let took = now.since(begun);
                inner.for_kernel(now, place, ForKernel::Executed { finished, took });
            })
            .map_err(|error| Stop::Fault(format!("cannot start a thread for a method: {error}")))
    }

    /// Sends a replication message of a server to other hosts.
    fn send_to_group(
        &mut self,
        to: &[HostId],
        server: ServerId,
        message: &[u8],
        inner: &mut Inner,
    ) {
        let mut bytes = Writer::new();
        let sender = Sender {
            cluster: CLUSTER,
            host: self.me,
        };
        sender.write(&mut bytes);
        ToPeer::Group { server, message }.write(&mut bytes);
        for to in to {
            self.send(*to, bytes.as_slice().to_vec(), inner);
        }
    }

    /// Runs a background task on this thread, and delivers its result after a delay. The caller
    /// must not hold the lock of the shared state, because the task may drop connections, which
    /// takes that lock.
    fn run_task(&mut self, background: BackgroundTask, shared: &Shared) {
        let came = ForKernel::BackgroundTask(Box::new(background.run()));
        let mut inner = shared.inner();
        let done = inner.now + self.write_time(&mut inner);
        inner.for_kernel(done, (self.me, self.incarnation), came);
    }

    fn perform(&mut self, effect: Effect, shared: &Arc<Shared>) -> Result<(), Stop> {
        let mut locked = shared.inner();
        let inner = &mut *locked;
        let (now, place) = (inner.now, (self.me, self.incarnation));
        match effect {
            Effect::ToPeer {
                to,
                server,
                message,
            } => self.send_to_group(&[to], server, &message, inner),
            Effect::Multicast {
                to,
                server,
                packets,
            } => self.send_to_group(&to, server, &packets.concat(), inner),
            Effect::Heartbeat(message) => {
                for to in self.peers.keys().copied().collect::<Vec<_>>() {
                    self.send(to, message.clone(), inner);
                }
            }
            Effect::ToClient { to, message } => self.tell(to, message, inner),
            // Simulated connections are not encrypted.
            Effect::Access(_) => {}
            Effect::DropClient(_) => return Err(Stop::fault("a client sent a malformed message")),
            Effect::DropPeer(_) => {
                return Err(Stop::fault("another kernel sent a malformed message"));
            }
            Effect::Persist {
                server,
                write_sequence,
                records,
            } => {
                let (took, records) = (self.write_time(inner), Content::Records(records));
                self.write(server, (Some(write_sequence), records), took, inner);
            }
            Effect::SaveSnapshot {
                server,
                write_sequence,
                snapshot,
                ..
            }
            | Effect::Compact {
                server,
                write_sequence,
                snapshot,
            } => {
                let took = self.write_time(inner) * 4;
                self.write(
                    server,
                    (write_sequence, Content::Snapshot(snapshot)),
                    took,
                    inner,
                );
            }
            Effect::Open(server) => {
                inner.for_kernel(now + OPENING, place, ForKernel::Open(server));
            }
            Effect::Remove(server) => self.drives.remove(server),
            Effect::Tell { to, message } => self.send(to, message, inner),
            Effect::Run(job) => inner.for_kernel(now, place, ForKernel::Run(job)),
            Effect::Close(server) => self.drives.close(server).map_err(Stop::Disk)?,
            // The set of hosts is fixed, and the simulator chooses their program.
            Effect::Peers(_) | Effect::RecordProgram(_) => {}
            // These effects answer status and compaction requests, which no simulated client sends:
            // the simulator inspects the kernels directly.
            Effect::Status { .. } | Effect::Compacted { .. } => {}
            Effect::Hash(job) => inner.for_kernel(now, place, ForKernel::Hashed(job.run())),
            Effect::BackgroundTask(background) => {
                drop(locked);
                self.run_task(*background, shared);
            }
            Effect::Votes { .. }
            | Effect::StoreJoinState(_)
            | Effect::Note(_)
            | Effect::Log(..) => {}
            Effect::Fail(why) => return Err(Stop::Fault(why)),
        }
        Ok(())
    }

    fn write(
        &mut self,
        server: ServerId,
        (write_sequence, content): (Option<WriteSequence>, Content),
        took: Duration,
        inner: &mut Inner,
    ) {
        let done = inner.now + took;
        if let Some(done) = self.drives.write(server, write_sequence, content, done) {
            inner.for_kernel(done, (self.me, self.incarnation), ForKernel::Disk(server));
        }
    }

    fn write_time(&mut self, inner: &mut Inner) -> Duration {
        let (until, slow) = self.slow_disk;
        let more = if inner.now < until {
            self.injected += 1;
            slow
        } else {
            Duration::ZERO
        };
        let usual = (Duration::from_micros(80), Duration::from_millis(2));
        inner.random.between(usual.0, usual.1) + more
    }
}

/// Returns the time at which two kernels that could not connect try again.
pub(super) fn dial_again(now: Time) -> Time {
    now + DIAL_AGAIN
}
