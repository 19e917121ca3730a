//! Handling of client messages: requests for local replicas, redirects to other hosts, and status
//! queries.

mod table;

pub(super) use table::Clients;

use super::Host;
use crate::effect::{Effect, to_client};
use crate::fatal::Fatal;
use crate::host::constructors::Arrival;
use crate::host::redirect::Asked;
use crate::monitoring::metrics::Metrics;
use crate::replica::{AbandonTarget, ClientId, ReadCounts, Replica, SignedRequest, TurnCounts};
use cmsl_base::clock::Time;
use cmsl_base::identity::{CAPTURE_VERSION, KEYED_VERSION, PublicKey, Replication, ServerId};
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_base::wire::Wire;
use cmsl_client::call::Call;
use cmsl_client::call::atomic::{STEP, is_of_block};
use cmsl_client::call::queued::{AWAIT, ORPHAN, WITHDRAW};
use cmsl_client::message::{Refusal, ServerRequest, ToClient, ToKernel};
use cmsl_net::status::{Health, HostStatus, ReplicaStatus, ServerStatus, StoreStatus, WriteTimes};
use cmsl_net::transport::Rights;
use cmsl_protocol::Request;

impl Host {
    /// Registers a new client and sends it the list of hosts.
    pub(super) fn client_joined(
        &mut self,
        client: ClientId,
        session: Option<u128>,
        rights: Rights,
        key: Option<PublicKey>,
        effects: &mut Vec<Effect>,
    ) {
        // A host that lies could keep any orphan alive by naming the session of its owner.
        let is_host = self.byzantine.is_some() && self.peers.values().any(|peer| peer.key == key);
        self.clients
            .add(client, session.filter(|_| !is_host), rights);
        if let Some(byzantine) = &mut self.byzantine {
            byzantine.keys.extend(key.map(|key| (client, key)));
        }
        self.greet([&client], effects);
    }

    /// Sends clients the list of hosts and the generation for new sessions. Does nothing while the
    /// directory is being opened: the generation is not known yet, and a server might reject a
    /// session whose generation is too low. All clients are greeted once the directory is open.
    pub(super) fn greet<'c>(
        &self,
        clients: impl IntoIterator<Item = &'c ClientId>,
        effects: &mut Vec<Effect>,
    ) {
        if !self.replicas.opening().contains(&ServerId::DIRECTORY) {
            let configuration = self.byzantine.as_ref().map(|it| it.committed().clone());
            let messages = [
                Some(self.hosts_message()),
                configuration.map(ToClient::Configuration),
            ];
            for client in clients {
                effects.extend(
                    messages
                        .iter()
                        .flatten()
                        .map(|it| to_client(*client, it.clone())),
                );
            }
        }
    }

    pub(super) fn client_left(&mut self, client: ClientId, effects: &mut Vec<Effect>) {
        self.clients.remove(client);
        self.backups.forget(client);
        if let Some(byzantine) = &mut self.byzantine {
            byzantine.keys.remove(&client);
        }
        let replicas = self.replicas.values_mut();
        replicas.for_each(|replica| replica.forget(client, effects));
    }

    pub(super) fn on_client_message(
        &mut self,
        client: ClientId,
        message: &[u8],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let Ok(mut message) = ToKernel::from_bytes(message) else {
            effects.push(Effect::DropClient(client));
            return Ok(());
        };
        if let Some(refused) = self.restrict(client, &mut message) {
            effects.push(refused);
            return Ok(());
        }
        match message {
            ToKernel::Request {
                request,
                acknowledged,
                call,
                bookmark,
            } => {
                let bookmark = bookmark.unwrap_or_default();
                let arrival = Arrival {
                    client,
                    request,
                    acknowledged,
                    call,
                    bookmark,
                };
                let arrival = self.hold_if_early(arrival, now);
                arrival.map_or(Ok(()), |it| self.take_request(it, now, effects))
            }
            ToKernel::Signed {
                request: ServerRequest { server, id },
                acknowledged,
                call,
                endorsement,
            } => {
                let signed = SignedRequest::new(id, acknowledged, call, endorsement, None);
                self.take_signed(client, server, signed, now, effects)
            }
            ToKernel::Granted {
                request: ServerRequest { server, id },
                acknowledged,
                call,
                endorsement,
                grant,
            } => {
                let signed = SignedRequest::new(id, acknowledged, call, endorsement, Some(grant));
                self.take_signed(client, server, signed, now, effects)
            }
            ToKernel::Grant(grant) => {
                self.take_grant(client, &grant);
                Ok(())
            }
            ToKernel::Configure { configuration, .. } => {
                let is_member = self.byzantine.is_some()
                    && configuration.configuration.cluster == self.cluster();
                let refusal =
                    (!is_member).then(|| "it already belongs to another cluster".to_owned());
                effects.push(to_client(client, ToClient::Configured(refusal)));
                Ok(())
            }
            ToKernel::Probe { request } => {
                if let Some(message) = self.elsewhere(request, Asked::Probe) {
                    effects.push(to_client(client, message));
                    return Ok(());
                }
                self.with_replica(request.server, now, effects, |replica, cx| {
                    replica.probe(client, request.id, cx);
                    Ok(())
                })
            }
            ToKernel::Ask { request, .. }
                if self.byzantine.is_some() && request.server == ServerId::DIRECTORY =>
            {
                effects.push(self.offer_place(client, request));
                Ok(())
            }
            ToKernel::Ask { request, question } => {
                let refusal = self.elsewhere(request, Asked::Request);
                effects.extend(refusal.map(|message| to_client(client, message)));
                self.with_replica(request.server, now, effects, |replica, cx| {
                    replica.ask(client, request.id, question, cx)
                })
            }
            order @ (ToKernel::Abandon { request } | ToKernel::AbandonMethod { request, .. }) => {
                let target = match order {
                    ToKernel::AbandonMethod { woken_call, .. } => {
                        AbandonTarget::Method { woken_call }
                    }
                    _ => AbandonTarget::Any,
                };
                let replica = self.replicas.get(&request.server);
                if let Some(report) = replica.and_then(|it| it.cancellations(request.id)) {
                    let answer = report.as_bytes().to_vec();
                    effects.push(to_client(client, ToClient::Answer { request, answer }));
                }
                effects.push(to_client(client, ToClient::Working { request }));
                self.with_replica(request.server, now, effects, |replica, cx| {
                    replica.abandon(request.id, target, cx)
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
            } => self.show(client, server, committed, offset, now, effects),
            ToKernel::Backup {
                server,
                number,
                offset,
            } => self.back_up(client, server, number, offset, now, effects),
            ToKernel::Capture(step) => self.step_backup(client, &step, now, effects),
            ToKernel::Fragment { .. } => {
                effects.push(Effect::DropClient(client));
                Ok(())
            }
            ToKernel::Compact => {
                self.space.request_compaction(client, now);
                Ok(())
            }
        }
    }

    /// Passes a request to the local replica, or replies that this host cannot accept it.
    pub(super) fn take_request(
        &mut self,
        Arrival {
            client,
            request,
            acknowledged,
            call,
            bookmark,
        }: Arrival,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let needs_signature = self
            .replicas
            .get(&request.server)
            .is_some_and(|it| it.entry.is_voted());
        let why = Refusal::NotAllowed;
        let unsigned = needs_signature.then_some(ToClient::Refused { request, why });
        if let Some(message) = unsigned.or_else(|| self.not_here(request, &call)) {
            effects.push(to_client(client, message));
            return Ok(());
        }
        let refusal = self.refusal_for_space(request.server, &call);
        let taken = Request {
            id: request.id,
            acknowledged,
            call: refusal.unwrap_or(call).into(),
        };
        self.with_replica(request.server, now, effects, |replica, cx| {
            replica.request(client, taken, bookmark, cx)
        })
    }

    /// Handles a client's request for a chunk of the local replica's state.
    fn show(
        &mut self,
        client: ClientId,
        server: ServerId,
        committed: u64,
        offset: u64,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        if !self.replicas.contains_key(&server) {
            let state = None;
            effects.push(to_client(client, ToClient::ReplicaState { server, state }));
        }
        self.with_replica(server, now, effects, |replica, cx| {
            replica.show(client, committed, offset, cx);
            Ok(())
        })
    }

    /// Sends a client one chunk of a server's backup snapshot.
    fn back_up(
        &mut self,
        client: ClientId,
        server: ServerId,
        number: u64,
        offset: u64,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let mut piece = None;
        self.with_replica(server, now, effects, |replica, cx| {
            piece = replica.backup(client, number, offset, cx)?;
            Ok(())
        })?;
        effects.push(to_client(client, ToClient::Backup { server, piece }));
        Ok(())
    }

    /// Returns the response to a request that no local replica can accept, or `None` if one can.
    pub(super) fn not_here(&self, request: ServerRequest, call: &[u8]) -> Option<ToClient> {
        let (reenters, is_under_way, method) = match Call::decode(call) {
            // A request about a waiting call starts no method, and its sender may be one that has to finish.
            Ok(call) => (
                call.chain.contains(&request.server),
                !call.chain.is_empty() || [AWAIT, ORPHAN, WITHDRAW].contains(&call.method()),
                call.method(),
            ),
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
        let is_deleted = |it: &Replica| it.entry.is_deleted() && ![AWAIT, STEP].contains(&method);
        if self.replicas.get(&request.server).is_some_and(is_deleted) {
            let why = Refusal::Deleted;
            return Some(ToClient::Refused { request, why });
        }
        if !self.has_room_for_request(request.server) {
            return Some(ToClient::Unknown { request });
        }
        // Until the clocks of the other hosts are known, a method could read a local clock that is
        // far ahead.
        let is_early = !self.time.clocks.are_known() && request.server != ServerId::DIRECTORY;
        let awaits_version = is_of_block(method) && self.may_soon_have(KEYED_VERSION);
        if is_early
            || awaits_version
            || self.is_fenced(request.server, method)
            || self.drains(request.server, is_under_way)
        {
            return Some(ToClient::Redirect {
                request,
                leader: None,
                hosts: Vec::new(),
                is_untaken: true,
            });
        }
        self.elsewhere(request, Asked::Request)
    }

    /// Returns this host's status, including the state hashes of its replicas.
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
                protocol: entry.protocol.kind(),
                reads: entry.reads,
                is_turns: self
                    .options
                    .classes
                    .iter()
                    .any(|it| it.is_called(&entry.class) && it.is_turns()),
                durable: entry.durable && !self.options.volatile,
                // Every host of a Byzantine cluster has a replica, so `status` lists those.
                hosts: if entry.is_voted() {
                    Vec::new()
                } else {
                    entry.all_hosts()
                },
                coming: self.coming(&shared, entry, self.seen.now),
            })
            .collect();
        let mut replicas = Vec::from_iter(self.stopped_replicas());
        replicas.extend(
            self.replicas
                .values_mut()
                .map(|it| it.status(self.seen.now)),
        );
        replicas.order_by_key(|it| it.server);
        HostStatus {
            me: self.options.me,
            program: self.options.fingerprint.to_owned(),
            absence: self.absence(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            writes: self.write_times(),
            clock: self.time.clocks.status(),
            hosts: self.hosts(),
            servers,
            cluster: self.cluster(),
            versions: self.versions(),
            stores: self.store_reports(),
            memory: Some(self.memory_status()),
            health: Some(self.health()),
            // The driver fills in these five fields.
            process: None,
            initial_hosts: Vec::new(),
            main: None,
            disk: None,
            carriers: Vec::new(),
            byzantine: self
                .byzantine
                .as_ref()
                .map(|it| (it.committed().clone(), it.build)),
            replicas,
        }
    }

    /// Like [`Host::status`], but for a client: missing hashes are computed in the background
    /// before the status is sent.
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

    /// Returns the health of the servers of which this host has something to report.
    fn health(&self) -> Vec<(ServerId, Health)> {
        let clock = self.time.clocks.time(self.seen.now);
        let all = self
            .replicas
            .values()
            .map(|it| (it.entry.id, it.health(clock)));
        let mut all = SortedMap::from_iter(all.filter(|(_, health)| *health != Health::default()));
        for server in self.lost_servers() {
            all.entry(server).or_default().is_state_lost = true;
        }
        for entry in self.shared().committed.keyed_servers().flatten() {
            all.entry(entry.id).or_default().partition = entry.partition_status();
        }
        for entry in self
            .shared()
            .committed
            .entries()
            .filter(|it| it.is_fenced())
        {
            all.entry(entry.id).or_default().is_fenced = true;
        }
        all.into_iter().collect()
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

    /// Returns this host's metrics.
    #[must_use]
    pub fn figures(&self) -> Metrics {
        let others = self.hosts().into_iter();
        let others = others.filter(|host| host.id != self.options.me);
        Metrics {
            program: self.options.fingerprint,
            counters: self.seen.counters.clone(),
            writes: self.write_times(),
            clock: self.time.clocks.status(),
            hosts: others.map(|host| (host.name, host.alive)).collect(),
            clients: self.clients.ids().len(),
            damaged: self.incidents.unrepaired(),
            memory: self.memory_status(),
            backed_up: (self.byzantine.is_none() && self.cluster_version() >= CAPTURE_VERSION)
                .then(|| self.shared().committed.backed_up),
            replicas: self.list_replicas(),
        }
    }

    /// Formats the committed state of the local replica for a human reader. Returns `None` if there
    /// is no replica, or while a method is running.
    #[must_use]
    pub fn describe(&self, server: ServerId) -> Option<String> {
        self.replicas.get(&server)?.describe()
    }

    /// Returns the current status of each local replica. Cheaper than [`Host::status`], because it
    /// computes no state hashes.
    #[must_use]
    pub fn list_replicas(&self) -> Vec<ListedReplica> {
        let listed = |replica: &Replica| ListedReplica {
            class: replica.entry.class.clone(),
            name: replica.entry.name.clone(),
            tolerance: replica.entry.tolerance,
            protocol: replica.entry.protocol.kind(),
            reads: replica.read_counts(),
            turns: replica.turn_counts(),
            store: self.store_status(replica),
            hosts: replica.hosts().len(),
            health: replica.health(self.time.clocks.time(self.seen.now)),
            behind: replica.protocol_status().behind,
            replica: replica.cheap_status(self.seen.now),
        };
        self.replicas.values().map(listed).collect()
    }
}

/// The status of a local replica, together with the properties of its server.
#[derive(Clone, Debug)]
pub struct ListedReplica {
    pub class: String,
    /// The server's name, if it has one.
    pub name: Option<String>,
    /// The server's declared tolerance.
    pub tolerance: u32,
    pub protocol: Replication,
    /// `None` unless the server has `reads any`.
    pub reads: Option<ReadCounts>,
    /// `None` unless clients contend for turns at the server.
    pub turns: Option<TurnCounts>,
    /// `None` unless the server is a blob store.
    pub store: Option<StoreStatus>,
    /// Number of replicas of the server.
    pub hosts: usize,
    /// Number of commands that are known to be committed but are missing at this replica.
    pub behind: u64,
    pub replica: ReplicaStatus,
    pub health: Health,
}
