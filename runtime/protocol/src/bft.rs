//! The `bft` protocol: n ≥ 3t + 1 replicas agree on a log although t of them behave arbitrarily.
//!
//! It has the three phases of PBFT (Castro and Liskov), over a hash chain of entries. Every replica
//! executes every request, and a client accepts the reply that t + 1 replicas give. A *quorum* is a
//! set of replicas so large that any two quorums have a correct replica in common. An *epoch* is the
//! period of one configuration, and a *view* is the period of one leader within an epoch.
//!
//! | module | subject |
//! | --- | --- |
//! | `admission`, `pool` | authentic requests and statements, until they are ordered |
//! | `grants` | the requests of plain servers |
//! | `order`, `chain` | proposals, votes, certificates and commits |
//! | `view` | timeouts, and the change of the leader |
//! | `executor`, `abandon` | execution of the committed entries |
//! | `checkpoint`, `snapshot` | certified snapshots, wrong replicas, and the end of an epoch |
//! | `catch_up`, `peers` | lagging replicas and lost messages |
//! | `storage`, `salvage` | the records on disk, and reading them without a quorum |
//! | `terms`, `rounds` | a server with `protocol backoff`, whose calls are not in the log |
//!
//! Invariant: the entries that correct replicas commit are prefixes of a single chain. It does not
//! depend on clocks or on timing. No message, however it was made, may fail an assertion.

mod abandon;
mod admission;
mod catch_up;
mod chain;
mod checkpoint;
mod entry;
mod executor;
mod expiry;
mod grants;
mod message;
mod order;
mod peers;
mod pool;
mod rounds;
mod salvage;
mod signing;
mod snapshot;
mod storage;
mod terms;
mod view;

use cmsl_base::sorted::{Sort, SortedMap};
use std::collections::BTreeSet;
use std::sync::Arc;

pub use entry::{Attempt, Body, Content, Entry, Hash, Item, Position, Proof, Witness};
pub use message::{
    Certificate, Checkpoint, Manifest, Mark, Message, Payload, Progress, Proposal, Rank,
    Signatures, Summary, View, ViewChange,
};
pub use salvage::{salvage, unverified_state};
pub use signing::{Notary, Subject};
pub use snapshot::Snapshot;
pub use storage::{Record, Voting};
pub use terms::{Handover, Report};

use self::admission::Statement;
use self::catch_up::CatchUp;
use self::chain::Chain;
use self::checkpoint::Checkpoints;
use self::executor::Executor;
use self::expiry::Expiries;
use self::peers::{IDLE_HEARTBEATS, Peer};
use self::pool::Pool;
use self::rounds::Rounds;
use self::snapshot::Executed;
use self::storage::Save;
use self::view::{Round, Watch};
use super::replays::Replays;
use super::stable::Stable;
use super::{
    Audit, Authority, Bytes, Damaged, Footprint, Grant, Holders, Input, Leadership, LogIndex,
    MayServe, Output, Privilege, Protocol, Recovered, ReplicaId, Request, RequestId, Settings,
    Status,
};
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, Configuration, HostId, ServerId, Signature, Signer};
use cmsl_base::wire::{Part, Wire};

/// Startup configuration of a replica.
#[derive(Debug, Clone)]
pub struct Config {
    /// The server that the replica belongs to.
    pub server: ServerId,
    /// The id of this replica's host.
    pub me: ReplicaId,
    /// The key of this replica's host.
    pub signer: Signer,
    /// The id of the build that this host runs.
    pub build: u64,
    /// The configuration under which the server was created. `None` if this host joined later, in
    /// which case the replica starts from a checkpoint.
    pub first: Option<Arc<Configuration>>,
    /// The first request of the server. `None` for the directory.
    pub constructor: Option<Request>,
    /// The keys and configurations that the host knows.
    pub authority: Arc<Authority>,
    /// Classifies a call to a server.
    pub privilege: fn(ServerId, &[u8]) -> Privilege,
    /// Whether a grant permits a call.
    pub is_granted: fn(&Grant, &[u8]) -> bool,
    /// Whether stable storage still holds every promise that the replica has made.
    pub votes: bool,
    /// Whether the server has `protocol backoff`.
    pub has_terms: bool,
    /// Must be the same on all replicas, because the limits affect the replicated state.
    pub settings: Settings,
}

/// The protocol state machine of one replica.
#[derive(Debug, Clone)]
pub struct Bft {
    config: Config,
    notary: Notary,
    holders: Arc<Holders>,
    verified_grants: grants::Verified,
    now: Time,
    /// Offset of the cluster's clock from `now`, in nanoseconds.
    clock_offset: i64,
    /// The configuration of the current epoch.
    configuration: Arc<Configuration>,
    /// Whether the replica has yet to fetch its first snapshot, or one in place of a damaged one.
    lacks_state: bool,
    voting: Voting,
    /// The rank of `voting.high`, and `voting.epoch`, as far as they are durable.
    durable_lock: Option<Rank>,
    durable_epoch: u64,
    stable: Stable<Deferred>,
    round: Round,
    watch: Watch,
    chain: Chain,
    pool: Pool,
    /// The statements that this replica has signed and that are not ordered yet.
    statements: Vec<Statement>,
    executor: Executor,
    checkpoints: Checkpoints,
    catch_up: CatchUp,
    rounds: Rounds,
    peers: SortedMap<ReplicaId, Peer>,
    /// The replicas whose hosts are connected to this one, once the driver has said so.
    reachable: Option<BTreeSet<ReplicaId>>,
    /// The time since which the next configuration has been known.
    closing: Option<Time>,
    /// Whether the host is shutting down.
    stops: bool,
    /// Whether this replica's program can read the state.
    can_read: bool,
    /// The view, the vote and the commit at the last heartbeat.
    beaten: Option<(View, Option<Position>, Position)>,
    last_beat: Time,
    /// Earliest time at which a single other replica may cause another checkpoint.
    next_audit: Time,
    /// The log index after which another replica wants a checkpoint, and when that was first seen.
    asked: Option<(LogIndex, Time)>,
    expiries: Expiries,
    /// The time at which the replica last stopped a method in order to abandon it.
    suspended_since: Time,
    replays: Replays,
    /// The last slow method that this replica has finished. Persistent.
    finished: Option<crate::Finished>,
    /// The cluster version.
    version: u16,
    /// Time of the next tick requested from the driver.
    wake: Time,
    garbage: u64,
}

/// An action that waits until all earlier writes are durable. The number is its epoch.
#[derive(Debug, Clone)]
enum Deferred {
    Vote(u64, Rank),
    Lock(u64, Rank),
    Enter(u64, View),
    Epoch(u64),
    Abandon(Attempt),
    Executed(crate::Ticket),
    /// The number is a term.
    Report(u64),
    Answer(RequestId, Bytes),
}

impl Bft {
    /// Starts a replica from its stable storage, which may be empty. `out` receives the outputs
    /// that bring the service from its initial state to the last committed entry.
    ///
    /// # Errors
    /// Fails if the snapshot or a record cannot be decoded.
    pub fn recover(
        config: Config,
        now: Time,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<Self, Damaged> {
        let newest = &config.authority.newest;
        let configuration = Arc::clone(config.first.as_ref().unwrap_or(newest));
        let executed = Executed::initial(&config, Arc::clone(&configuration));
        let mut chain = Chain::default();
        chain.skip_to(executed.position);
        let mut replica = Self {
            notary: Notary::new(newest.cluster, config.server),
            holders: Arc::default(),
            verified_grants: grants::Verified::default(),
            now,
            clock_offset: 0,
            configuration,
            lacks_state: config.first.is_none(),
            voting: Voting::first(config.first.as_ref().map_or(0, |first| first.epoch)),
            durable_lock: None,
            durable_epoch: 0,
            stable: Stable::default(),
            round: Round::default(),
            watch: Watch::default(),
            chain,
            pool: Pool::default(),
            statements: Vec::new(),
            executor: Executor::new(executed, None),
            checkpoints: Checkpoints::default(),
            catch_up: CatchUp::default(),
            rounds: Rounds::default(),
            peers: SortedMap::new(),
            reachable: None,
            closing: None,
            stops: false,
            can_read: true,
            beaten: None,
            last_beat: Time::ZERO,
            next_audit: now,
            asked: None,
            suspended_since: now,
            replays: Replays::default(),
            finished: None,
            version: cmsl_base::identity::VERSION_MIN,
            expiries: Expiries::default(),
            wake: Time::NEVER,
            garbage: 0,
            config,
        };
        replica.read_storage(recovered, out)?;
        if let Some(constructor) = replica.config.constructor.clone() {
            let (content, proof) = (Content::Request(constructor), Proof::Constructor);
            if !replica.is_obsolete(&content) {
                replica.pool.insert(Item { content, proof }, true, now);
            }
        }
        // Nothing is proposed before the first input, which sets the clock.
        replica.executor.run(&replica.config, true, out);
        replica.wake = now;
        out.push(Output::Wake { at: now });
        Ok(replica)
    }

    /// Returns the committed entries that are still in memory, oldest first.
    pub fn history(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.chain.after(LogIndex(0))
    }

    /// Returns the last committed entry.
    #[must_use]
    pub fn tip(&self) -> Position {
        self.chain.tip()
    }

    fn has_state(&self) -> bool {
        !self.lacks_state
    }

    fn is_member(&self) -> bool {
        self.configuration.host(HostId(self.config.me.0)).is_some()
    }

    fn is_voter(&self) -> bool {
        self.config.votes && self.has_state() && self.is_member()
    }

    /// Whether this replica would execute the request, and may therefore vote for it.
    fn can_execute(&self, request: &Request) -> bool {
        self.can_read && self.config.can_execute(request, &self.configuration)
    }

    /// Returns the configuration that is to end the current epoch, once the directory has it.
    fn announced_configuration(&self) -> Option<Arc<Configuration>> {
        let mut known = self.config.authority.configurations.iter().rev();
        known.find(|it| it.epoch == self.voting.epoch + 1).cloned()
    }

    /// Returns that configuration if the epoch may end.
    fn next_configuration(&self) -> Option<Arc<Configuration>> {
        let term = self.executor.executed.term;
        self.announced_configuration()
            .filter(|_| term.is_none_or(|term| term.is_closed()))
    }

    fn clock(&self) -> Time {
        Time::from_nanos(self.now.nanos().saturating_add(self.clock_offset))
    }

    fn sign(&self, subject: Subject) -> Signature {
        self.notary.sign(&self.config.signer, subject)
    }

    fn send(
        &self,
        to: impl IntoIterator<Item = ReplicaId>,
        payload: Payload,
        out: &mut Vec<Output>,
    ) {
        let epoch = if self.has_state() {
            self.voting.epoch
        } else {
            0
        };
        let others = to.into_iter().filter(|to| *to != self.config.me);
        Output::send_each(others, Message { epoch, payload }.to_bytes(), out);
    }

    /// Sends a message to the other replicas of the current configuration.
    fn broadcast(&self, payload: Payload, out: &mut Vec<Output>) {
        let hosts = self.configuration.hosts.iter();
        self.send(hosts.map(|host| ReplicaId(host.id.0)), payload, out);
    }

    fn handle_message(&mut self, from: ReplicaId, message: Message, out: &mut Vec<Output>) {
        let Message { epoch, payload } = message;
        let is_member = self.configuration.host(HostId(from.0)).is_some();
        if !is_member && self.config.authority.newest.host(HostId(from.0)).is_none() {
            return;
        }
        let is_current = is_member && epoch == self.voting.epoch && self.has_state();
        match payload {
            Payload::Progress(progress) => self.handle_progress(from, epoch, progress, out),
            Payload::WantEntries(last, after) => self.send_entries(from, last, after, out),
            Payload::Entries(entries) => self.handle_entries(&entries, out),
            Payload::Checkpoint(checkpoint) => self.handle_checkpoint(checkpoint, out),
            Payload::WantManifest => self.send_manifest(from, out),
            Payload::Manifest(it, manifest) => self.handle_manifest(it, manifest, out),
            Payload::WantPiece(index, number) => self.send_piece(from, index, number, out),
            Payload::Piece(piece) => self.handle_piece(&piece, out),
            _ if !is_current => {}
            Payload::Propose(view, proposal) => self.handle_proposal(from, view, proposal),
            Payload::Vote(rank, signature) => self.handle_vote(from, rank, signature),
            Payload::Certificate(certificate) => self.handle_certificate(&certificate),
            Payload::ViewChange(view, high, signature) => {
                self.handle_report(from, view, high, signature)
            }
            Payload::Forward(items) => self.handle_forward(items),
            Payload::Own(request, signature) => self.handle_own(from, request, signature),
            Payload::Statements(statements) => self.handle_statements(from, statements),
            Payload::Holdings(term, report, states) => {
                self.handle_holdings(from, term, report, states)
            }
        }
    }

    fn release(&mut self, deferred: Deferred, out: &mut Vec<Output>) {
        let (epoch, view) = (self.voting.epoch, self.voting.view);
        match deferred {
            Deferred::Vote(of, rank) if of == epoch => self.send_vote(rank, out),
            Deferred::Lock(of, rank) if of == epoch => {
                self.durable_lock = Some(rank);
                self.send_progress(false, out);
            }
            Deferred::Enter(of, entered) if (of, entered) == (epoch, view) => self.send_report(out),
            Deferred::Executed(ticket) => {
                if let Some(execution) = self.replays.release(ticket) {
                    self.executor.end(ticket, execution, &self.config, out);
                }
            }
            Deferred::Abandon(attempt) => self.state(Content::Abandon(attempt), out),
            Deferred::Epoch(of) => self.durable_epoch = of,
            Deferred::Report(term) => self.send_holdings(term, out),
            Deferred::Answer(id, reply) => out.push(Output::Reply { id, reply }),
            Deferred::Vote(..) | Deferred::Lock(..) | Deferred::Enter(..) => {}
        }
    }

    /// Finishes a step by doing all work that the input has unblocked.
    fn end_step(&mut self, out: &mut Vec<Output>) {
        while let Some(deferred) = self.stable.release() {
            self.release(deferred, out);
        }
        if self.has_state() {
            self.commit(out);
            self.execute(out);
            self.follow_rounds(out);
            self.end_term(out);
            let since = self.closing.unwrap_or(self.now);
            self.closing = self.next_configuration().map(|_| since);
            self.skip_absent_leader(out);
            self.propose(out);
            self.vote(out);
        }
        self.replays.note_running(self.executor.ticket, self.now);
        self.note_recovery();
        self.stable.end_step(self.now, out);
        let due = if self.checkpoints.is_hashing() {
            self.now
        } else {
            self.next_beat()
        };
        if due < self.wake {
            self.wake = due;
            out.push(Output::Wake { at: due });
        }
        self.invariants();
    }

    fn execute(&mut self, out: &mut Vec<Output>) {
        if self.checkpoints.wrong_at().is_none() {
            self.executor.run(&self.config, self.can_read, out);
            self.hash_snapshot(out);
        }
        // Hashing may have unblocked the executor, or shown that the state is wrong.
        if self.checkpoints.wrong_at().is_none() {
            self.executor.run(&self.config, self.can_read, out);
        }
    }

    fn is_settled(&self) -> bool {
        self.pool.is_empty()
            && self.round.proposal.is_none()
            && self.closing.is_none()
            && self.executor.executed.term.is_none_or(|it| it.is_open())
            && self.has_state()
            && !self.catch_up.is_active()
            && !self.checkpoints.is_unsettled()
            && !self.statements.iter().any(Statement::is_urgent)
            && self.beaten == Some((self.voting.view, self.voting.voted, self.chain.tip()))
            && self
                .voting
                .voted
                .is_none_or(|voted| voted.index <= self.chain.tip().index)
    }

    fn next_beat(&self) -> Time {
        let heartbeats = if self.is_settled() {
            IDLE_HEARTBEATS
        } else {
            1
        };
        self.last_beat + self.config.settings.heartbeat * heartbeats
    }

    fn invariants(&self) {
        let high = self.voting.high.as_ref().map(|high| high.rank);
        assert!(
            high.is_none_or(|high| high.view <= self.voting.view),
            "a replica must enter the view of its highest certificate"
        );
        assert!(self.durable_lock <= high, "a lock must never go back");
        assert!(
            self.lacks_state || self.executor.index() <= self.chain.tip().index,
            "only committed entries may be executed"
        );
    }
}

impl Protocol for Bft {
    fn queued_requests(&self) -> Vec<&Request> {
        let pending = self
            .pool
            .iter()
            .filter_map(|(_, it)| it.item.content.request());
        let all = self.executor.requests().chain(pending);
        all.filter(|it| self.executor.declined.is_open(it.id, self.sessions()))
            .collect()
    }

    fn set_holders(&mut self, holders: &Arc<Holders>) {
        if !Arc::ptr_eq(&self.holders, holders) {
            self.holders = Arc::clone(holders);
        }
    }

    fn may_have_finished(&self) -> bool {
        let (executor, stored) = (&self.executor, self.finished);
        executor.is_running(executor.ticket)
            && !executor.is_abandoned()
            && (self.replays).may_have_finished(
                stored,
                executor.execution(),
                executor.has_successor(),
            )
    }

    fn awaits_evidence(&self) -> bool {
        self.replays.is_recovering(self.now)
    }

    fn unacknowledged(&self) -> Vec<RequestId> {
        // A single faulty host can add requests to the pool, so those do not count.
        let entries = self.chain.after(self.executor.index());
        let logged = entries.chain(self.chain.held()).flat_map(Entry::requests);
        let ids = logged.map(|it| it.id);
        ids.chain(self.sessions().unacknowledged()).collect()
    }

    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        let first = out.len();
        match input {
            Input::Message { from, message } => match Message::from_bytes(message) {
                Ok(message) if from != self.config.me => self.handle_message(from, message, out),
                Ok(_) | Err(_) => self.garbage += 1,
            },
            Input::Signed {
                request,
                endorsement,
                grant,
                is_direct,
            } => self.handle_request(request, endorsement, grant, is_direct, out),
            Input::Executed { ticket, execution } => self.handle_executed(ticket, execution, out),
            Input::Journal { ticket, step } if self.executor.is_running(ticket) => {
                self.state(Content::Value(self.executor.execution(), step), out);
            }
            Input::Journal { ticket, .. } => out.push(Output::Cancel { ticket }),
            Input::Abandon(id) => self.suspend(id, out),
            Input::Durable { write_sequence } => self.stable.durable(write_sequence, self.now),
            Input::SnapshotTaken { log_index, state } => {
                self.executor.snapshot_taken(log_index, state)
            }
            Input::SnapshotSkipped => self.executor.snapshot_skipped(),
            // A compaction waits for a snapshot to be saved, even if there is nothing new.
            Input::WantSnapshot if self.checkpoints.stable_index() == self.chain.tip().index => {
                self.save_snapshot(Save::Concurrently, out);
            }
            Input::WantSnapshot => self.want_checkpoint(out),
            Input::Decline {
                ids,
                reply,
                awaited,
            } => self.handle_decline(&ids, &reply, awaited, out),
            Input::ClusterVersion(version) => self.version = version,
            Input::Repair => self.repair(out),
            Input::TrimHistory => self.chain.compact(self.checkpoints.stable_index(), 0),
            Input::Tick => {
                self.wake = Time::NEVER;
                if self.now >= self.next_beat() {
                    self.last_beat = self.now;
                    self.beat(out);
                }
            }
            Input::Reachable { replica_ids } => self.reachable = Some(replica_ids),
            Input::Clock { offset, .. } => self.clock_offset = offset,
            Input::MayServe(may_serve) => {
                self.stops = may_serve == MayServe::HandOver;
                self.can_read = may_serve != MayServe::No;
                if !self.can_read {
                    self.executor.cancel(out);
                }
                self.pool.has_news = true;
                self.send_progress(false, out);
            }
            Input::Authority(authority) => {
                self.config.authority = authority;
                self.purge(out);
            }
            Input::Request(request) if request.id.is_read() => self.handle_question(&request, out),
            Input::Request(request) if Caller::of(request.id.session) == Caller::Server => {
                self.send_own(request, out)
            }
            // Every other request needs a signature, and the operator decides the membership.
            Input::Request(_)
            | Input::LocalRead { .. }
            | Input::Members { .. }
            | Input::Move { .. }
            | Input::Contacts { .. }
            | Input::Removed { .. }
            | Input::Directory(_)
            | Input::HandOverTo(_)
            | Input::Contradicted(_) => {}
        }
        self.end_step(out);
        self.withhold_recent_expiries(out.get_mut(first..).unwrap_or_default());
    }

    fn status(&self) -> Status {
        let hosts = self.configuration.hosts.iter();
        let replica_ids: Vec<ReplicaId> = hosts.map(|host| ReplicaId(host.id.0)).collect();
        let mut connected = replica_ids.clone();
        connected.retain(|id| self.is_connected(*id));
        let mut reported: Vec<LogIndex> =
            self.members().map(|(_, peer)| peer.committed()).collect();
        reported.order_by(|one, other| other.cmp(one));
        let proven = reported.get(self.configuration.witnesses() - 1).copied();
        let (leader, tip) = (self.leader_of(self.voting.view), self.chain.tip().index);
        let peers = self.peers.iter().map(|(id, peer)| (*id, peer.finding));
        let findings = peers.chain([(self.config.me, self.checkpoints.finding)]);
        Status {
            replica_id: self.config.me,
            serves: self.leads(),
            serving_replica: Some(leader),
            is_needed: self.durable_epoch < self.voting.epoch,
            leadership: Some(Leadership {
                leader: Some(leader),
                changes: self.watch.changes,
                reason: None,
            }),
            round: self.voting.view.0,
            committed: tip,
            voted: tip,
            behind: proven
                .unwrap_or_default()
                .0
                .saturating_sub(self.executor.index().0),
            replica_ids,
            quorum_connected: connected
                .iter()
                .filter(|id| !self.has_abdicated(**id))
                .count()
                >= self.configuration.quorum(),
            connected,
            votes: self.is_voter(),
            needs_other_build: self.config.build != self.configuration.build,
            waiting: self.pool.size().0 + self.executor.backlog.0 + self.rounds.size().0,
            has_work: self.has_work(),
            garbage: self.garbage,
            audit: Some(Audit {
                epoch: if self.has_state() {
                    self.durable_epoch
                } else {
                    0
                },
                findings: findings.filter_map(|(id, it)| Some((id, it?))).collect(),
                verifications: self.notary.verifications(),
                is_closing: self.announced_configuration().is_some(),
                rounds: self.committed_rounds(),
            }),
            ..Status::default()
        }
    }

    fn settled_round(&self) -> Option<u64> {
        let is_settled = self.is_settled()
            && self.stable.is_idle()
            && self.oldest_work().is_none()
            && self.announced_configuration().is_none()
            && self.have_expiries_aged()
            && !self.is_asked_for_checkpoint()
            && self.agrees_with_peers();
        // These only grow, so replicas with the same history differ in the sum if they differ at all.
        let certified = self.checkpoints.certified_index().0;
        let progress = [self.voting.epoch, self.voting.view.0, certified];
        is_settled.then(|| progress.into_iter().fold(0, u64::wrapping_add))
    }

    fn footprint(&self) -> Footprint {
        Footprint {
            state_bytes: self.checkpoints.state_bytes(),
            log_bytes: self.executor.last.bytes,
            history_bytes: self.chain.bytes(),
            waiting_bytes: self.pool.size().1 + self.executor.backlog.1 + self.rounds.size().1,
        }
    }

    fn next_generation(&self, caller: Caller) -> u64 {
        self.sessions().next_generation(caller)
    }

    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)> {
        let stable = self.checkpoints.stable.as_ref()?;
        Some((stable.index(), stable.body.with(&stable.checkpoint)))
    }

    fn begin_backup(&mut self) {
        self.want_handover();
    }

    fn sessions_seen(&self) -> SortedMap<u128, u64> {
        let mut seen: SortedMap<u128, u64> =
            self.executor.executed.sessions.all_executed().collect();
        let entries = self
            .chain
            .after(self.executor.index())
            .chain(self.chain.held());
        let requests = entries.flat_map(Entry::requests);
        let states = self.rounds.acceptor.states();
        let in_states = states.iter().flat_map(|it| it.sessions().all_executed());
        for (session, sequence) in
            in_states.chain(requests.map(|it| (it.id.session, it.id.sequence)))
        {
            let highest = seen.entry(session).or_default();
            *highest = sequence.max(*highest);
        }
        seen
    }
}
