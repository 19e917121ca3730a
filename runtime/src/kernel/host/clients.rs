//! What clients ask of this host: requests for its replicas, directions to others, its status.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::call::{Call, RESET_CLOCK, ROLL_BACK};
use crate::clock::Time;
use crate::identity::{Replication, ServerId};
use crate::kernel::metrics::Metrics;
use crate::kernel::replica::{ClientId, Replica};
use crate::message::{Refusal, ServerRequest, ToClient, ToKernel};
use crate::protocol::Request;
use crate::status::{HostStatus, ReplicaStatus, ServerStatus, WriteTimes};
use crate::transport::Rights;
use crate::wire::Wire;

fn to(client: ClientId, message: ToClient) -> Effect {
    let to = client;
    Effect::ToClient { to, message }
}

impl Host {
    /// A client attached itself: it is told who the hosts are.
    pub(super) fn client_joined(
        &mut self,
        client: ClientId,
        session: Option<u128>,
        rights: Rights,
        effects: &mut Vec<Effect>,
    ) {
        self.clients.insert(client, session);
        if rights != Rights::All {
            self.limited.insert(client, rights);
        }
        self.greet([&client], effects);
    }

    /// Tells clients the hosts and the generation for new sessions. While the directory is being
    /// opened they wait, because a server might refuse a session of a lower generation.
    pub(super) fn greet<'c>(
        &self,
        clients: impl IntoIterator<Item = &'c ClientId>,
        effects: &mut Vec<Effect>,
    ) {
        if !self.opening.contains(&ServerId::DIRECTORY) {
            let message = self.hosts_message();
            effects.extend(
                clients
                    .into_iter()
                    .map(|client| to(*client, message.clone())),
            );
        }
    }

    pub(super) fn client_left(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.clients.remove(&client);
        self.limited.remove(&client);
        let replicas = self.replicas.values_mut();
        replicas.for_each(|replica| replica.forget(client, effects));
    }

    pub(super) fn client_says(
        &mut self,
        client: ClientId,
        message: &[u8],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let Ok(message) = ToKernel::from_bytes(message) else {
            effects.push(Effect::DropClient(client));
            return Ok(());
        };
        if let Some(refused) = self.is_refused(client, &message) {
            effects.push(refused);
            return Ok(());
        }
        match message {
            ToKernel::Request {
                request,
                acknowledged,
                call,
            } => self.take_request(client, (request, acknowledged), call, now, effects),
            ToKernel::Probe { request } => {
                if let Some(message) = self.elsewhere(request, false) {
                    effects.push(to(client, message));
                    return Ok(());
                }
                self.with_replica(request.server, now, effects, |replica, cx| {
                    replica.probe(client, request.id, cx);
                    Ok(())
                })
            }
            ToKernel::Abandon { request } => {
                effects.push(to(client, ToClient::Working { request }));
                self.with_replica(request.server, now, effects, |replica, cx| {
                    replica.abandon(request.id, cx)
                })
            }
            ToKernel::Status => {
                effects.push(self.status_for(client));
                Ok(())
            }
            ToKernel::ReplicaState {
                server,
                committed,
                offset,
            } => self.show(client, server, (committed, offset), now, effects),
            ToKernel::Backup {
                server,
                number,
                offset,
            } => self.back_up(client, server, (number, offset), now, effects),
            ToKernel::Compact => {
                self.space.request_compaction(client, now);
                Ok(())
            }
        }
    }

    /// Hands a request to its replica, or answers that it cannot be taken here.
    fn take_request(
        &mut self,
        client: ClientId,
        (request, acknowledged): (ServerRequest, u64),
        call: Vec<u8>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        if let Some(message) = self.not_here(request, &call) {
            effects.push(to(client, message));
            return Ok(());
        }
        let refusal = self.refusal_for_space(request.server, &call);
        let taken = Request {
            id: request.id,
            acknowledged,
            call: refusal.unwrap_or(call).into(),
        };
        self.with_replica(request.server, now, effects, |replica, cx| {
            replica.request(client, taken, cx)
        })
    }

    /// A client asks for a piece of the state of the replica here.
    fn show(
        &mut self,
        client: ClientId,
        server: ServerId,
        piece: (u64, u64),
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        if !self.replicas.contains_key(&server) {
            let state = None;
            effects.push(to(client, ToClient::ReplicaState { server, state }));
        }
        self.with_replica(server, now, effects, |replica, cx| {
            replica.show(client, piece, cx);
            Ok(())
        })
    }

    /// What a client is told that asks for more than it may.
    fn is_refused(&self, client: ClientId, message: &ToKernel) -> Option<Effect> {
        let rights = *self.limited.get(&client)?;
        let not_allowed = |request| {
            let why = Refusal::NotAllowed;
            to(client, ToClient::Refused { request, why })
        };
        let (request, call) = match message {
            ToKernel::Request { request, call, .. } => (*request, call),
            ToKernel::Probe { .. } => return None,
            ToKernel::Abandon { request } => return Some(not_allowed(*request)),
            _ if rights == Rights::Calls => return None,
            _ => return Some(Effect::DropClient(client)),
        };
        let asked = || {
            let call = Call::decode(call).ok()?;
            DirectoryCall::from_bytes(call.body).ok()
        };
        let may = match (rights, request.server) {
            (Rights::All, _) => true,
            (Rights::Calls, ServerId::DIRECTORY) => asked().is_none_or(|call| call.is_usual()),
            (Rights::Calls, _) => !Call::decode(call)
                .is_ok_and(|call| [RESET_CLOCK, ROLL_BACK].contains(&call.method())),
            (Rights::Joins(own), ServerId::DIRECTORY) => {
                matches!(asked(), Some(DirectoryCall::Join { host, .. }) if host == own)
            }
            (Rights::Joins(_), _) => false,
        };
        (!may).then(|| not_allowed(request))
    }

    /// Gives a client a piece of what a backup keeps of a server.
    fn back_up(
        &mut self,
        client: ClientId,
        server: ServerId,
        place: (u64, u64),
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let mut piece = None;
        self.with_replica(server, now, effects, |replica, cx| {
            piece = replica.backup(client, place, cx)?;
            Ok(())
        })?;
        effects.push(to(client, ToClient::Backup { server, piece }));
        Ok(())
    }

    /// The answer to a request that no replica of this host can take.
    fn not_here(&self, request: ServerRequest, call: &[u8]) -> Option<ToClient> {
        let (reenters, is_nested) = match Call::decode(call) {
            Ok(call) => (call.chain.contains(&request.server), !call.chain.is_empty()),
            Err(_) => {
                return Some(ToClient::Refused {
                    request,
                    why: Refusal::TooLarge,
                });
            }
        };
        if reenters {
            return Some(ToClient::Refused {
                request,
                why: Refusal::Reentrant,
            });
        }
        if !self.has_room_for_request(request.server) {
            return Some(ToClient::Unknown { request });
        }
        // Before the clocks of the others are known, a method could read one that is far ahead.
        let is_early = !self.clocks.are_known() && request.server != ServerId::DIRECTORY;
        if is_early || self.drains(request.server, is_nested) {
            return Some(ToClient::Redirect {
                request,
                leader: None,
                hosts: Vec::new(),
                is_untaken: true,
            });
        }
        self.elsewhere(request, true)
    }

    /// The answer for a server that has no replica here. `is_untaken` tells a copy of the request
    /// from a probe.
    fn elsewhere(&self, request: ServerRequest, is_untaken: bool) -> Option<ToClient> {
        let server = request.server;
        if self.replicas.contains_key(&server) {
            return None;
        }
        let shared = self.shared();
        let Some(entry) = shared.committed.entry(server) else {
            return Some(if shared.committed.is_gone(server) {
                ToClient::Refused {
                    request,
                    why: Refusal::Deleted,
                }
            } else {
                ToClient::Redirect {
                    request,
                    leader: None,
                    hosts: Vec::new(),
                    is_untaken,
                }
            });
        };
        let only_here = entry.hosts == [self.options.me];
        Some(
            if only_here && (!self.has_replica(entry) || self.lost.contains(&server)) {
                ToClient::Refused {
                    request,
                    why: Refusal::StateLost,
                }
            } else {
                ToClient::Redirect {
                    request,
                    leader: None,
                    hosts: entry.hosts.clone(),
                    is_untaken,
                }
            },
        )
    }

    /// What this host says about itself, with the hashes of all states.
    #[must_use]
    pub fn status(&mut self) -> HostStatus {
        let directory = self.directory_entry();
        let shared = self.shared().committed.clone();
        let servers = [&directory]
            .into_iter()
            .chain(shared.entries().map(AsRef::as_ref))
            .map(|entry| ServerStatus {
                server: entry.id,
                class: entry.class.clone(),
                name: entry.name.clone(),
                tolerance: entry.tolerance,
                protocol: entry.protocol(),
                durable: entry.durable && !self.options.volatile,
                hosts: entry.all_hosts(),
                coming: self.coming(&shared, entry, self.seen.now),
            })
            .collect();
        HostStatus {
            me: self.options.me,
            program: self.options.fingerprint.to_owned(),
            absence: self.absence(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            writes: self.write_times(),
            clock_difference: self.clocks.difference(),
            hosts: self.hosts(),
            servers,
            // Only the driver knows these two.
            disk: None,
            carriers: Vec::new(),
            replicas: self
                .replicas
                .values_mut()
                .map(|replica| replica.status(self.seen.now))
                .collect(),
        }
    }

    /// The same for a client, which gets the hashes that are not known later.
    fn status_for(&mut self, client: ClientId) -> Effect {
        let replicas = self.replicas.values_mut();
        let open = replicas.filter(|replica| replica.known_hash().is_none());
        let jobs = open.filter_map(Replica::hash_job).collect();
        Effect::Status {
            to: client,
            status: Box::new(self.status()),
            jobs,
        }
    }

    fn write_times(&self) -> WriteTimes {
        let waiting = self.replicas.values();
        let waiting = waiting.map(|replica| replica.waits_for_disk(self.seen.now));
        WriteTimes {
            usual: self.seen.counters.writes.usual(),
            slowest: self.seen.counters.writes.slowest(self.seen.now),
            waiting: waiting.max().unwrap_or_default(),
        }
    }

    /// What this host has counted.
    #[must_use]
    pub fn figures(&self) -> Metrics {
        let others = self.hosts().into_iter();
        let others = others.filter(|host| host.id != self.options.me);
        Metrics {
            program: self.options.fingerprint,
            counters: self.seen.counters.clone(),
            writes: self.write_times(),
            clock_difference: self.clocks.difference(),
            hosts: others.map(|host| (host.name, host.alive)).collect(),
            clients: self.clients.len(),
            replicas: self.list_replicas(),
        }
    }

    /// The issued state of the replica here for a person who looks at it; none without a replica,
    /// or while a method runs there.
    #[must_use]
    pub fn describe(&self, server: ServerId) -> Option<String> {
        self.replicas.get(&server)?.describe()
    }

    /// What the replicas here are at this moment; cheaper than [`Host::status`].
    #[must_use]
    pub fn list_replicas(&self) -> Vec<ListedReplica> {
        let listed = |replica: &Replica| ListedReplica {
            class: replica.entry.class.clone(),
            name: replica.entry.name.clone(),
            tolerance: replica.entry.tolerance,
            protocol: replica.entry.protocol(),
            hosts: replica.entry.hosts.len(),
            behind: replica.follows().2,
            replica: replica.join_state(self.seen.now),
        };
        self.replicas.values().map(listed).collect()
    }
}

/// A replica, without the hash of its state.
#[derive(Clone, Debug)]
pub struct ListedReplica {
    /// The class of its server.
    pub class: String,
    /// Its name, if it has one.
    pub name: Option<String>,
    /// Its declared tolerance.
    pub tolerance: u32,
    /// How its replicas are kept in step.
    pub protocol: Replication,
    /// How many replicas it has.
    pub hosts: usize,
    /// How many commands are known to be issued and are missing here.
    pub behind: u64,
    /// What it says of itself.
    pub replica: ReplicaStatus,
}
