//! Starting and stopping replicas to match the committed catalogue (the directory's state).

mod table;

pub(super) use table::Replicas;

use super::{Host, Kept, Stored};
use crate::effect::Effect;

use crate::directory::{Directory, Entry, PendingMove};
use crate::fatal::{Fatal, unknown_class};
use crate::monitoring::log::Level;
use crate::replica::{Class, Replica};
use crate::replication::{ProtocolRecord, Start};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, Reads, Replication, ServerId, VERSION_MIN};
use cmsl_base::thread;
use cmsl_object::{Arrival, ServerClass, Service, UnknownClassService};
use cmsl_protocol::{Recovered, ReplicaId, Settings};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Host {
    /// Whether the server has been deleted, so that its remaining files can be removed.
    #[must_use]
    pub fn is_gone(&self, server: ServerId) -> bool {
        self.shared().committed.is_gone(server)
    }

    /// Starts and stops local replicas to match the committed catalogue. Returns the servers whose
    /// entries have changed.
    pub(super) fn reconcile(&mut self, effects: &mut Vec<Effect>) -> Vec<ServerId> {
        let mut changed = Vec::new();
        let (mut ended, mut left, mut begun) = (Vec::new(), Vec::new(), Vec::new());
        for (server, entry) in self.changed_entries() {
            self.note_placement(server, entry.as_deref(), effects);
            let is_here = entry.as_ref().is_some_and(|entry| self.belongs_here(entry));
            let is_opening = self.replicas.opening().contains(&server);
            match (self.replicas.get_mut(&server), entry) {
                (Some(_), None) => ended.push(server),
                (Some(_), Some(entry)) if !is_here => left.push(entry),
                (Some(replica), Some(entry)) => {
                    changed.extend((!Arc::ptr_eq(&replica.entry, &entry)).then_some(server));
                    replica.entry = entry;
                }
                (None, _) if self.incidents.is_stopped(server) => {}
                (None, Some(entry)) if is_here && !is_opening => begun.push(entry),
                (None, _) => {}
            }
        }
        for server in ended {
            if let Some(replica) = self.remove_replica(server) {
                if let Some(byzantine) = &mut self.byzantine {
                    byzantine.tombstones.add(server, replica.sessions_seen());
                }
                replica.end(effects);
                effects.push(Effect::Remove(server));
            }
        }
        for entry in left {
            if let Some(replica) = self.remove_replica(entry.id) {
                replica.leave(effects);
                effects.push(Effect::Close(entry.id));
                let (server, class) = (entry.id, &entry.class);
                effects.push(Effect::Log(
                    Level::Info,
                    format!(
                        "{server} ({class}): the replica on this host has moved to another host"
                    ),
                ));
            }
        }
        for entry in begun {
            self.replicas.begin_opening(entry.id);
            effects.push(Effect::Open(entry.id));
        }
        changed
    }

    /// Returns the servers that have changed in the committed catalogue since the last call, with
    /// their entries.
    fn changed_entries(&mut self) -> Vec<(ServerId, Option<Arc<Entry>>)> {
        let mut shared = self.shared.lock();
        if std::mem::replace(&mut self.generation, shared.generation) == shared.generation {
            return Vec::new();
        }
        self.planning.invalidate();
        // A server that was created under a version must not start under an earlier one.
        self.upgrade.active = shared.committed.version.active.max(VERSION_MIN);
        let mut servers = shared.changed.replace(BTreeSet::new()).unwrap_or_else(|| {
            let listed = shared.committed.entries().map(|entry| entry.id);
            listed.chain(self.replicas.keys().copied()).collect()
        });
        servers.remove(&ServerId::DIRECTORY);
        let with_entry = |server| (server, shared.committed.entry(server).cloned());
        let changed = Vec::from_iter(servers.into_iter().map(with_entry));
        if let Some(byzantine) = &mut self.byzantine {
            let entries = changed.iter().filter_map(|(_, entry)| entry.as_deref());
            byzantine.follow_plain_servers(&shared.committed, entries);
        }
        changed
    }

    /// Whether this host has a replica of the server that votes with those of other hosts.
    #[must_use]
    pub fn votes_on(&self, server: ServerId) -> bool {
        self.replicas
            .get(&server)
            .is_some_and(|it| it.entry.is_voted())
    }

    /// Returns the id and class of the server that was created last, among those that exist.
    #[must_use]
    pub fn newest_server(&self) -> Option<(ServerId, String)> {
        let shared = self.shared();
        let newest = shared.committed.entries().last()?;
        Some((newest.id, newest.class.clone()))
    }

    /// Whether this host has a replica of the server, or is about to receive one.
    pub(super) fn belongs_here(&self, entry: &Entry) -> bool {
        if !entry.durable && self.replicas.is_lost(entry.id) {
            return false;
        }
        let is_coming = |it: &PendingMove| it.is_for(self.options.me, self.options.incarnation);
        let replica = self.replicas.get(&entry.id);
        self.shared()
            .committed
            .coming(entry.id)
            .is_some_and(is_coming)
            || self.has_replica(entry)
            || replica.is_some_and(|it| it.is_ahead_of(entry) || self.has_later_move(it))
    }

    /// Whether the current incarnation of this host should have a replica of the server.
    pub(super) fn has_replica(&self, entry: &Entry) -> bool {
        entry
            .policy()
            .has_replica(entry, self.options.me, self.options.incarnation)
    }

    /// Whether the server's state is kept in memory only.
    pub(super) fn is_volatile(&self, entry: &Entry) -> bool {
        self.options.volatile || !entry.durable
    }

    /// Like `is_volatile`, but takes a server id. True for unknown servers.
    #[must_use]
    pub fn keeps_in_memory(&self, server: ServerId) -> bool {
        if server == ServerId::DIRECTORY {
            return self.options.volatile;
        }
        let entry = self.shared().committed.entry(server).cloned();
        entry.is_none_or(|entry| self.is_volatile(&entry))
    }

    /// Records that the directory's replica has recovered from stale data. Until then, the data
    /// folder treats every replica that it has no trace of as stale. So this waits until the replicas
    /// that the recovered directory lists have been opened.
    pub(super) fn record_recovery(&mut self, effects: &mut Vec<Effect>) {
        let server = ServerId::DIRECTORY;

        if self.has_directory_recovered
            && self.replicas.opening().is_empty()
            && self
                .replicas
                .get(&server)
                .is_some_and(Replica::has_read_its_data)
        {
            self.has_directory_recovered = false;
            effects.push(Effect::Votes {
                server,
                again: true,
            });
        }
    }

    /// Starts a replica whose store has been opened.
    pub(super) fn opened(
        &mut self,
        server: ServerId,
        stored: Stored,
        kept: Kept,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.replicas.end_opening(server);
        // A replica in memory that was stopped has forgotten its votes.
        let has_forgotten = self.incidents.has_restarted(server) && self.keeps_in_memory(server);
        let kept = if has_forgotten { Kept::Lost } else { kept };
        self.start_replica(server, stored, kept, now, effects)
            .or_else(|error| self.contain(error, effects))?;
        if server == ServerId::DIRECTORY {
            self.greet(self.clients.ids(), effects);
        }
        Ok(())
    }

    fn start_replica(
        &mut self,
        server: ServerId,
        stored: Stored,
        kept: Kept,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let (entry, service, class) = if server == ServerId::DIRECTORY {
            let service: Box<dyn Service> = Box::new(self.directory());
            (Arc::new(self.directory_here()), service, None)
        } else {
            let Some(entry) = self.shared().committed.entry(server).cloned() else {
                effects.push(Effect::Remove(server));
                return Ok(());
            };
            if !self.belongs_here(&entry) {
                effects.push(Effect::Close(server));
                return Ok(());
            }
            let (service, class) = self.service_of(&entry, &stored)?;
            (entry, service, class)
        };
        let trusts_copy = self
            .options
            .byzantine
            .as_ref()
            .is_some_and(|it| it.trusts_copy);
        let is_alone = entry.all_hosts() == [self.options.me];
        self.note_opening(&entry, &stored, now);
        let kept = self.kept_after_moves(&entry, &stored, kept, effects);
        let is_expected = kept == Kept::Lost && !self.has_replica(&entry);
        if (kept != Kept::Copy || !trusts_copy) && !is_expected {
            note_kept(&entry, kept, is_alone, effects);
        }
        if kept == Kept::Lost && is_alone {
            self.replicas.mark_lost(server);
            return Ok(());
        }
        let volatile = self.is_volatile(&entry);
        let (first, contacts) = self.initial_group(&entry);
        let replica_ids = |hosts: Vec<HostId>| hosts.iter().map(|host| ReplicaId(host.0)).collect();
        let is_new = kept == Kept::All && stored.snapshot.is_none() && stored.records.is_empty();
        let start = Start {
            server,
            me: ReplicaId(self.options.me.0),
            // The peers must be able to tell that a replica has restarted, although its host has not.
            incarnation: match self.incidents.has_restarted(server) {
                true => self.seeds.bits().max(1),
                false => self.options.incarnation,
            },
            first: replica_ids(first),
            contacts: replica_ids(contacts),
            build: super::code_of(self.options.fingerprint, class),
            stored: Recovered {
                snapshot: stored.snapshot,
                records: stored.records,
            },
            kept,
            is_volatile: volatile,
            receive_packets: self.options.receive_packets,
            settings: Settings::default(),
            seed: self.seeds.bits(),
            now,
            credentials: self.byzantine.as_ref().map(|it| it.credentials(&entry)),
        };
        let mut outputs = Vec::new();
        let machine =
            thread::contain(|| (self.options.starter)(&entry.protocol, start, &mut outputs))
                .map_err(|why| Fatal::Panicked(server, why))??;
        let first_classes = &self.options.first_classes;
        let class = class.map_or_else(Class::default, |class| {
            Class::of(class, service.as_ref(), first_classes)
        });
        let connector = self.connector_of(&entry);
        let mut replica = Replica::new(entry, class, machine, service, volatile, is_new, connector);
        self.incidents.prepare(&mut replica, kept != Kept::Lost);
        // After a restart, the replicas of a host wake in turns.
        let waits = !is_new && replica.entry.may_quiesce();
        self.replicas.insert(server, replica);
        self.visit(server, now, effects, |replica, cx| {
            if waits {
                replica.quiesce(cx);
            }
            replica.begin(outputs, cx)?;
            if kept == Kept::Lost {
                replica.note_lost_data();
            }
            Ok(())
        })?;
        self.tell_group(server, now, effects)?;
        self.tell_reachable(server, now, effects)
    }

    /// Returns the hosts on which a server was created, and the hosts to contact for its current
    /// membership.
    fn initial_group(&self, entry: &Entry) -> (Vec<HostId>, Vec<HostId>) {
        if entry.id == ServerId::DIRECTORY {
            let first = (0..self.options.initial_hosts).map(HostId).collect();
            (first, self.peers.keys().copied().collect())
        } else {
            let first = self.shared().committed.first_hosts(entry);
            (first, entry.hosts.clone())
        }
    }

    /// Returns an empty `Service` (the object that holds a server's state and runs its methods),
    /// and the server's class if this program defines it.
    fn service_of(
        &self,
        entry: &Entry,
        stored: &Stored,
    ) -> Result<(Box<dyn Service>, Option<&'static ServerClass>), Fatal> {
        let mut classes = self.options.classes.iter();
        if let Some(class) = classes.find(|class| class.is_called(&entry.class)) {
            // The replicas could reach different states, and would then never agree on another build.
            let may_diverge = entry.is_voted() && (class.calls_rust || class.unreplicable);
            if may_diverge && !stored.is_empty() && !self.record.has_run() {
                let (server, class) = (entry.id, entry.class.clone());
                return Err(Fatal::CallsRust { server, class });
            }
            let arrival = match self.record.has_run() {
                true => Arrival::Known,
                false if self.options.programs.is_empty() => Arrival::First,
                false => Arrival::Upgrade,
            };
            let mut service = (entry.protocol.policy().properties().service)(class, arrival);
            service.set_legacy_classes(&self.options.first_classes);
            service.skip_surplus();
            service.set_tolerance(entry.tolerance);
            return Ok((service, Some(class)));
        }
        let (server, class) = (entry.id, entry.class.clone());
        if !stored.is_empty() && !self.record.has_run() {
            return Err(Fatal::UnknownClass { server, class });
        }
        let why = unknown_class(server, &class);
        Ok((Box::new(UnknownClassService(why)), None))
    }

    /// Builds an entry for the directory itself, which the catalogue does not list.
    pub(super) fn directory_entry(&self) -> Entry {
        let hosts = self.directory_hosts();
        let (tolerance, protocol) = match &self.byzantine {
            Some(it) => (
                it.newest.configuration.tolerance.into(),
                ProtocolRecord::byzantine(Replication::default(), it.first_epoch()),
            ),
            None => (hosts.len().saturating_sub(1) / 2, ProtocolRecord::default()),
        };
        Entry {
            id: ServerId::DIRECTORY,
            class: "directory".to_owned(),
            args: Vec::new(),
            name: None,
            owner: None,
            tolerance: u32::try_from(tolerance).unwrap_or(u32::MAX),
            priority: i32::MAX,
            durable: !self.options.volatile,
            hosts,
            protocol,
            reads: Reads::Latest,
            affinity: None,
            coordination: None,
        }
    }

    /// Returns the entry for the local directory replica. Unlike `directory_entry`, it lists all
    /// hosts and not only the voters, because any host can redirect a client to the directory's
    /// leader.
    pub(super) fn directory_here(&self) -> Entry {
        Entry {
            hosts: self.peers.keys().copied().collect(),
            ..self.directory_entry()
        }
    }

    pub(super) fn directory(&self) -> Directory {
        Directory::new(self.options.classes, Arc::clone(&self.shared))
    }
}

/// Logs how a replica with missing or possibly stale data recovers.
fn note_kept(entry: &Entry, kept: Kept, is_alone: bool, effects: &mut Vec<Effect>) {
    let server = entry.id;
    let what = match kept {
        Kept::All => return,
        Kept::Copy => &format!(
            "the data of this replica was copied or moved; {}",
            entry.properties().after_copy
        ),
        Kept::Lost if is_alone => {
            "the data of this replica is missing, and there is no other replica: the server's \
             state is lost, unless its files can be put back (see \"Files that vanish\" in the manual)"
        }
        Kept::Lost => &format!(
            "the data of this replica is missing: {}",
            entry.properties().after_data_loss
        ),
    };
    effects.push(Effect::Note(format!("{server} ({}): {what}", entry.class)));
}
