//! The core of a host's kernel: a state machine that turns events into effects.
//!
//! The same core runs in production, behind a driver with sockets and disks, and in the simulator.
//! It reads no clock, derives all randomness from its seed, performs no I/O and never blocks. The
//! caller must perform the effects in the order given.
//!
//! "The directory" is the replicated list of servers and their hosts, and its state is the
//! *catalogue*. The core acts only on the committed catalogue.

mod abandoned;
mod backup;
mod balance;
mod balancing;
mod blob_stores;
mod blocks;
pub mod bootstrap;
mod byzantine;
mod change_log;
mod clients;
pub(crate) mod clocks;
mod constructors;
mod damage;
mod deadlocks;
mod disks;
mod divergence;
mod events;
pub mod failure_detector;
mod idle;
mod invariants;
mod joining;
mod lost_state;
mod members;
mod memory;
mod moves;
mod options;
mod orphans;
mod outdated;
mod peer_messages;
mod programs;
mod redirect;
mod refused;
mod relay;
mod replicas;
mod rights;
mod schedule;
mod space;
pub(crate) mod stopping;
mod stranded;
#[cfg(test)]
mod testing;
mod time;
mod version;
mod visits;

use super::directory::{HostIncarnation, Shared};
use super::fatal::Fatal;
use super::memory::Memory;
use super::replica::{Done, ForHost, Replica};
use crate::effect::Effect;
pub use balancing::BALANCE_AFTER;
use blob_stores::Stores;
use bootstrap::Bootstrap;
use byzantine::Byzantine;
pub use byzantine::{ByzantineOptions, build_of};
use change_log::Observations;
use clients::Clients;
pub use clients::ListedReplica;
use clocks::Clocks;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_object::ServerClass;
use cmsl_protocol::{Input, ReplicaId};
use disks::Disks;
pub use events::Event;
use failure_detector::{FailureDetector, ProgramId};
pub use idle::Idle;
use joining::Logged;
pub use members::{Peer, Stranger};
pub use options::HostOptions;
use orphans::Presence;
use programs::Record;
use replicas::Replicas;
pub(crate) use schedule::{Activity, Slot, Urgency};
use space::Space;
use stopping::Stopping;
pub use version::FINALIZE_AFTER;
use version::Upgrade;

use cmsl_base::mutex::Mutex;
pub use cmsl_storage::{Kept, Recovered as Stored};
use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The core of a kernel. See the module documentation.
pub struct Host {
    options: HostOptions,
    peers: SortedMap<HostId, Peer>,
    planning: moves::Planning,
    outdated: outdated::Outdated,
    balancing: balancing::Balancing,
    method_links: cmsl_client::HostLinks,
    detector: FailureDetector,
    shared: Arc<Mutex<Shared>>,
    generation: u64,
    replicas: Replicas,
    /// Whether the periodic work of the last heartbeat has yet to be done.
    has_chores: bool,
    /// Number of events until the invariants are next checked.
    unchecked: usize,
    incidents: damage::Incidents,
    early: constructors::Held,
    /// Tasks that replicas have passed to the host during the current event.
    for_host: Vec<(ServerId, ForHost)>,
    clients: Clients,
    accepted: members::Accepted,
    presence: Presence,
    seeds: Random,
    bootstrap: Bootstrap,
    started: Time,
    told: Logged,
    /// Whether the directory's replica votes again, and the data folder does not record it yet.
    has_directory_recovered: bool,
    seen: Observations,
    /// A hash of the program's fingerprint and of the code of its server classes.
    program: u64,
    time: time::ClockState,
    record: Record,
    stopping: Stopping,
    space: Space,
    backups: backup::Backups,
    disks: Disks,
    memory: Memory,
    /// `None` unless the program uses blobs.
    stores: Option<Stores>,
    upgrade: Upgrade,
    byzantine: Option<Byzantine>,
}

impl Host {
    /// Creates a host. If it is already a cluster member, the caller must open the directory's
    /// store and deliver [`Event::Opened`].
    #[must_use]
    pub fn new(options: HostOptions, now: Time) -> Self {
        let hosts = usize::from(options.initial_hosts);
        let program = code_of(options.fingerprint, options.classes);
        let fingerprint = options.fingerprint.to_owned();
        let id = ProgramId {
            fingerprint,
            code: program,
        };
        let liars = options
            .byzantine
            .as_ref()
            .map(|it| it.joined.configuration.tolerance);
        let mut clocks = Clocks::new(options.incarnation, liars.unwrap_or(0));
        clocks.tick(options.peers.len(), Duration::ZERO, now);
        let peers = options.peers.clone();
        let detector = FailureDetector::new(
            options.me,
            peers.keys().copied(),
            options.incarnation,
            id,
            now,
        );
        let seeds = Random::new(options.incarnation);
        let bootstrap = Bootstrap::new(options.me, hosts, options.join_state);
        let mut host = Self {
            byzantine: Byzantine::new(&options),
            record: Record::of(program, &options),
            upgrade: Upgrade::new(&options),
            stores: Stores::of(options.classes),
            options,
            peers,
            planning: moves::Planning::new(now),
            outdated: outdated::Outdated::default(),
            balancing: balancing::Balancing::default(),
            method_links: cmsl_client::HostLinks::default(),
            detector,
            shared: Arc::default(),
            generation: 0,
            replicas: Replicas::new(),
            has_chores: false,
            unchecked: 0,
            incidents: damage::Incidents::default(),
            early: constructors::Held::default(),
            for_host: Vec::new(),
            clients: Clients::default(),
            accepted: members::Accepted::default(),
            presence: Presence::default(),
            seeds,
            bootstrap,
            started: now,
            told: Logged::default(),
            has_directory_recovered: false,
            seen: Observations::default(),
            program,
            time: time::ClockState::new(clocks),
            stopping: Stopping::default(),
            space: Space::default(),
            backups: backup::Backups::default(),
            disks: Disks::default(),
            memory: Memory::default(),
        };
        // A heartbeat, which carries the time, can be requested before the first event.
        host.seen.now = now;
        host.shared().operator = host.byzantine.as_ref().map(Byzantine::operator);
        host.shared().build = host.byzantine.as_ref().map(|it| it.build);
        host.publish_hosts();
        host.publish_version();
        host.accepted.update(&host.keys());
        if host.bootstrap.cluster().is_some() {
            host.replicas.begin_opening(ServerId::DIRECTORY);
        }
        host
    }

    /// Handles one event and appends the resulting effects.
    pub fn handle(&mut self, event: Event<'_>, now: Time, effects: &mut Vec<Effect>) {
        self.seen.now = now;
        if let Err(why) = self.try_handle(event, now, effects) {
            effects.push(Effect::Fail(why));
        }
        self.advance_bootstrap(effects);
        if let Err(why) = self.follow_directory(now, effects) {
            effects.push(Effect::Fail(why));
        }
        self.record_program(effects);
        self.record_recovery(effects);
        let has_failed = || effects.iter().any(|it| matches!(it, Effect::Fail(_)));
        if (cfg!(test) || cmsl_client::world::is_simulated()) && !has_failed() {
            self.assert_invariants();
        }
    }

    fn follow_directory(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        loop {
            self.serve_replicas(now, effects)?;
            if self.accepted.is_stale() || self.shared().generation != self.generation {
                self.follow_catalogue(now, effects)?;
            }
            self.release_early(now, effects)?;
            self.give_turns(now, effects)?;
            if self.for_host.is_empty() {
                return Ok(());
            }
        }
    }

    fn follow_catalogue(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        if self.follow_members(now, effects) {
            self.hosts_changed(now, effects)?;
        }
        self.follow_roster(now, effects)?;
        self.follow_keys(effects);
        for server in self.reconcile(effects) {
            self.tell_group(server, now, effects)?;
            self.tell_reachable(server, now, effects)?;
        }
        Ok(())
    }

    fn try_handle(
        &mut self,
        event: Event<'_>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        match event {
            Event::FromPeer { from, message } => self.on_peer_message(from, message, now, effects),
            Event::PeerLost(host) => {
                self.bootstrap.lost(host);
                if self.detector.lost(host) {
                    self.hosts_changed(now, effects)?;
                }
                Ok(())
            }
            Event::Refused(why) => {
                self.refused(why, now, effects);
                Ok(())
            }
            Event::ClientJoined {
                client,
                session,
                rights,
                key,
            } => {
                self.client_joined(client, session, rights, key, effects);
                Ok(())
            }
            Event::FromClient { client, message } => {
                self.on_client_message(client, message, now, effects)
            }
            Event::ClientLags { client, server } => {
                self.visit(server, now, effects, |replica, cx| {
                    replica.refuse_queued(client, cx)
                })
            }
            Event::ClientLeft(client) => {
                self.client_left(client, effects);
                Ok(())
            }
            Event::HandOver => self.hand_over(now, effects),
            Event::Tick => self.tick(now, effects),
            Event::BriefTick => {
                let changed = self.beat(now, effects);
                self.tick_essentials(changed, now, effects)
            }
            Event::Disk(space) => self.disk_measured(space, now, effects),
            Event::Memory(reading) => {
                self.memory_measured(reading, effects);
                Ok(())
            }
            Event::Executed { finished, took } => {
                let server = finished.server;
                self.visit(server, now, effects, |replica, cx| {
                    replica.finished(finished, took, cx)
                })
            }
            Event::BackgroundTask(done) => self.task_done(*done, now, effects),
            Event::Journal {
                server,
                ticket,
                step,
            } => self.with_replica(server, now, effects, |replica, cx| {
                replica.step(Input::Journal { ticket, step }, cx)
            }),
            Event::Durable {
                server,
                write_sequence,
            } => self.visit(server, now, effects, |replica, cx| {
                replica.step(Input::Durable { write_sequence }, cx)
            }),
            Event::Opened {
                server,
                stored,
                kept,
            } => self.opened(server, stored, kept, now, effects),
            Event::NotOpened { server, why } => {
                self.not_opened(server, &why, effects);
                Ok(())
            }
            Event::Hashed(hashed) => self.hashed(hashed, effects),
            Event::Bootstrapped => {
                self.bootstrapped(effects);
                Ok(())
            }
            Event::VersionStored(version) => {
                self.version_stored(version, effects);
                Ok(())
            }
            Event::Resolved { host, address } => self.resolved(host, address, now, effects),
        }
    }

    /// Passes the result of a background task to its replica, or drops it if the replica is gone.
    fn task_done(&mut self, done: Done, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let server = done.server();
        if !self.replicas.contains_key(&server) {
            done.forget(effects);
            return Ok(());
        }
        self.visit(server, now, effects, |replica, cx| {
            replica.task_done(done, cx)
        })
    }

    /// Returns the time at which the next [`Event::Tick`] is due.
    #[must_use]
    pub fn wake(&self) -> Time {
        self.replicas.schedule().wake().min(self.detector.due())
    }

    pub(crate) fn heartbeat_due(&self) -> Time {
        self.detector.due()
    }

    /// Sets the time for which messages that have arrived may have been waiting in the driver.
    pub(crate) fn set_lag(&mut self, lag: std::time::Duration, now: Time) {
        let is_behind = self.replicas.schedule().is_behind(now);
        self.detector.set_load(lag, is_behind, now);
    }

    /// Whether so many replicas are awake that the driver must limit the time that it spends on ticks.
    pub(crate) fn is_crowded(&self) -> bool {
        self.replicas.schedule().is_crowded()
    }

    /// Sends the heartbeat if it is due. Returns whether a host has become unreachable.
    fn beat(&mut self, now: Time, effects: &mut Vec<Effect>) -> bool {
        let (is_due, changed) = self.detector.tick(now);
        effects.extend(is_due.then(|| Effect::Heartbeat(self.heartbeat())));
        self.has_chores |= is_due;
        changed
    }

    fn tick(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let changed = self.beat(now, effects);
        if std::mem::take(&mut self.has_chores) {
            self.follow_version(effects)?;
            self.end_orphans(now, effects)?;
            let attended = self.replicas.next_attended(now);
            match self.byzantine {
                Some(_) => self.tend_configuration(now, effects)?,
                None => self.tend_placement(&attended, now, effects)?,
            }
            self.note_waiting(now, effects);
            self.tend_damage(now, effects)?;
            self.notice(&attended, now, effects);
            self.tend_deadlocks(now, effects)?;
            self.tend_searches(effects);
            self.tend_clocks(&attended, now, effects)?;
            self.tend_space(&attended, now, effects)?;
            self.tend_leaders(&attended, now, effects)?;
            self.tend_stores(now, effects);
        }
        self.tick_essentials(changed, now, effects)?;
        for server in self.replicas.schedule().due(now) {
            self.visit(server, now, effects, Replica::tick)?;
        }
        Ok(())
    }

    fn tick_essentials(
        &mut self,
        changed: bool,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.expire_backups(now, effects)?;
        if changed {
            self.hosts_changed(now, effects)?;
        }
        if self.is_crowded() {
            // Every membership change depends on the directory, so it does not queue for its ticks.
            self.visit(ServerId::DIRECTORY, now, effects, Replica::tick)?;
        }
        Ok(())
    }

    /// Notifies the replicas, the directory and the clients that the set of hosts or their
    /// reachability has changed.
    fn hosts_changed(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        self.forget_announced_addresses();
        self.publish_hosts();
        self.planning.invalidate();
        self.balancing.interrupt();
        let directory = Arc::new(self.directory_here());
        if let Some(replica) = self.replicas.get_mut(&ServerId::DIRECTORY) {
            replica.entry = directory;
        }
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        for server in servers {
            self.tell_reachable(server, now, effects)?;
        }
        self.greet(self.clients.ids(), effects);
        Ok(())
    }

    fn tell_reachable(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.replicas.get(&server) else {
            return Ok(());
        };
        let detector = &self.detector;
        // Any host may become a member, so report all of them.
        let replica_ids = self
            .peers
            .keys()
            .copied()
            .filter(|host| detector.is_alive(*host))
            .map(|host| ReplicaId(host.0))
            .collect();
        let share = detector.share(&replica.hosts());
        let removed = self.removed_members(&replica.entry);
        self.visit(server, now, effects, |replica, cx| {
            if !removed.is_empty() {
                let replica_ids = removed;
                replica.step(Input::Removed { replica_ids }, cx)?;
            }
            replica.step(Input::Reachable { replica_ids }, cx)?;
            replica.set_share(share, cx)
        })
    }

    /// Publishes the hosts and their reachability to the local directory replica.
    fn publish_hosts(&mut self) {
        let hosts = self
            .host_ids()
            .map(|id| HostIncarnation {
                id,
                name: self.peer_text(id, |peer| &peer.name),
                address: self.peer_text(id, |peer| &peer.at),
                alive: self.detector.is_alive(id),
                incarnation: self.detector.incarnation(id),
                key: self.peers.get(&id).and_then(|peer| peer.key),
            })
            .collect();
        let alive = self.host_ids().filter(|id| self.detector.is_alive(*id));
        let mut programs = alive.map(|id| self.detector.program(id));
        let has_other_program = programs.any(|it| !it.is_empty() && it != self.options.fingerprint);
        let mut shared = self.shared();
        (shared.hosts, shared.has_other_program) = (hosts, has_other_program);
    }

    /// Returns the state that the directory shares with the host.
    pub(crate) fn share_directory(&self) -> Arc<Mutex<Shared>> {
        Arc::clone(&self.shared)
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock()
    }

    /// Returns the hosts that are eligible for replicas of new servers.
    fn host_ids(&self) -> impl Iterator<Item = HostId> + '_ {
        let stays = |id: &HostId| {
            let shared = self.shared();
            let member = shared.committed.members().get(*id);
            !member.is_some_and(|member| member.leaves)
        };
        self.peers.keys().copied().filter(stays)
    }
}

/// Hashes a program's fingerprint and the code of `classes`, regardless of their order. The hash is
/// stored in replicated state, so it must not change.
pub(crate) fn code_of<'a>(
    fingerprint: &str,
    classes: impl IntoIterator<Item = &'a ServerClass>,
) -> u64 {
    let codes: BTreeSet<u64> = classes.into_iter().map(|class| class.code).collect();
    let mut hasher = blake3::Hasher::new();
    hasher.update(fingerprint.as_bytes());
    for code in codes {
        hasher.update(&code.to_le_bytes());
    }
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    u64::from_le_bytes(bytes)
}
