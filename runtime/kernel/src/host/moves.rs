//! Moving replicas between hosts.
//!
//! The host that leads the directory moves replicas off hosts that were replaced, have been
//! unreachable for a long time, or are leaving. It moves one replica per server at a time. It also
//! adds replicas to servers that have too few, and removes surplus ones. If there is nothing of that
//! kind to do, it balances the hosts. The policy of the server's protocol chooses the hosts, and
//! determines how the replicas learn of the move.

use super::Host;
use crate::directory::{Catalogue, Entry};
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::host::balance;
use crate::memory::Room;
use crate::replica::Replica;
use crate::replication::{ClusterView, directory_voters};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_protocol::{Input, MoveStage, ReplicaId};
use std::collections::BTreeSet;
use std::time::Duration;

/// Retry interval for placement requests to the directory.
pub(super) const TEND_AGAIN: Duration = Duration::from_millis(500);
/// Maximum number of moves that begin in one interval. Each wakes a server and copies its state.
const MOVES_MAX: usize = 32;
/// Time after which a move that waits for memory is logged, or tried again for balance.
/// All hosts have reported their memory by then.
const STARVED_AFTER: Duration = Duration::from_secs(3);

/// The state of the directory leader's search for replicas that must move.
#[derive(Debug)]
pub(super) struct Planning {
    /// Time of the last request to the directory for a change of placement.
    requested: Time,
    /// Time of the last search, if it found nothing and neither the catalogue nor the hosts have changed.
    searched: Option<Time>,
    /// The time until which the hosts count as balanced, unless something changes.
    balanced: Time,
    /// Time of the last report of a move, or request for a balancing one, unless the catalogue has changed
    /// since.
    awaited: Option<Time>,
    /// The server after which the next search begins.
    last: ServerId,
    /// Servers whose local leader has been told to change its set of replicas. The instruction is
    /// cancelled when it no longer applies.
    changing_members: BTreeSet<ServerId>,
    /// While a move waits for memory: the time at which that is logged.
    starved: Option<Time>,
    /// The number of heartbeats for which each local replica has been [stranded](super::stranded).
    pub stranded: SortedMap<ServerId, u32>,
}

impl Planning {
    pub fn new(now: Time) -> Self {
        Self {
            requested: now - TEND_AGAIN,
            searched: None,
            balanced: Time::ZERO,
            awaited: None,
            last: ServerId::DIRECTORY,
            changing_members: BTreeSet::new(),
            starved: None,
            stranded: SortedMap::new(),
        }
    }

    pub fn invalidate(&mut self) {
        (self.searched, self.balanced, self.awaited) = (None, Time::ZERO, None);
    }
}

impl Host {
    /// Drives the replicas toward their target placement. Called at each heartbeat.
    pub(super) fn tend_placement(
        &mut self,
        attended: &[ServerId],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.change_groups(now, effects)?;
        self.tend_outdated(attended, now, effects)?;
        let (mut calls, leads) = (Vec::new(), self.leads_directory());
        if leads && now.since(self.planning.requested) >= TEND_AGAIN {
            calls.extend(self.next_moves(now, effects));
            calls.extend(self.member_calls(now));
            if !calls.is_empty() {
                self.planning.requested = now;
            }
        }
        if leads {
            calls.extend(self.next_version_call(now));
        }
        if self
            .planning
            .awaited
            .is_none_or(|at| now.since(at) >= TEND_AGAIN)
        {
            let mut steps = self.reports();
            if leads {
                steps.extend(self.balancing_moves(now));
            }
            self.planning.awaited = (!steps.is_empty()).then_some(now);
            calls.extend(steps);
        }
        calls.extend(self.end_stranded_moves(effects));
        for call in calls {
            self.ask_directory(call.to_bytes(), now, effects)?;
        }
        Ok(())
    }

    /// Passes the target membership to each local replica whose set of replicas has to change.
    fn change_groups(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let mut wanted: SortedMap<ServerId, BTreeSet<ReplicaId>> = SortedMap::new();
        let mut inputs = Vec::new();
        {
            let shared = self.shared();
            let moving = shared
                .committed
                .index
                .moving
                .iter()
                .copied()
                .chain([ServerId::DIRECTORY]);
            for id in moving {
                let Some(replica) = self.replicas.get(&id) else {
                    continue;
                };
                let (entry, catalogue) = (&replica.entry, &shared.committed);
                if !self.has_replica(entry) {
                    // The replica may have started for an earlier move, when the server had other hosts.
                    let (replica_ids, is_complete) =
                        (replica_ids(catalogue.holders(entry)), self.is_up_to_date());
                    inputs.push((
                        id,
                        Input::Contacts {
                            replica_ids,
                            is_complete,
                        },
                    ));
                }
                let group = if let Some(input) = numbered_move(entry, catalogue) {
                    inputs.extend(replica.protocol_status().serves.then_some((id, input)));
                    None
                } else if id != ServerId::DIRECTORY {
                    entry
                        .policy()
                        .target(entry, catalogue, &replica.protocol_status())
                } else if self.leads_directory() {
                    directory_voters(&replica.group(), &self.cluster_view(catalogue, now))
                } else {
                    None
                };
                wanted.extend(group.map(|group| (id, replica_ids(group))));
            }
        }
        // An empty set cancels a target that was given earlier and no longer applies.
        for server in std::mem::take(&mut self.planning.changing_members) {
            wanted.entry(server).or_default();
        }
        for (server, replica_ids) in wanted {
            if !replica_ids.is_empty() {
                self.planning.changing_members.insert(server);
            }
            inputs.push((server, Input::Members { replica_ids }));
        }
        for (server, input) in inputs {
            self.visit(server, now, effects, |replica, cx| replica.step(input, cx))?;
        }
        Ok(())
    }

    /// Returns the calls that report the memberships that local replicas have committed.
    fn reports(&self) -> Vec<DirectoryCall> {
        let shared = self.shared();
        let report = |replica: &Replica| {
            let (entry, moves) = (&replica.entry, shared.committed.moves(replica.entry.id)?);
            let status = replica.protocol_status();
            let (number, stage) = (status.last_move.number, status.last_move.stage);
            if status.serves && stage == MoveStage::Ended && moves.awaits(number) {
                let (server, hosts) = (entry.id, replica.group());
                return Some(DirectoryCall::MoveEnded {
                    server,
                    number,
                    hosts,
                });
            }
            entry
                .policy()
                .report(entry, &status)
                .filter(|_| moves.number == 0)
        };
        // A leader may rest between its calls before it has reported the end of a move.
        let moving = shared.committed.index.moving.iter();
        let resting = moving.filter_map(|it| self.replicas.get(it).filter(|it| it.is_quiet()));
        (self.replicas.awake().chain(resting).filter_map(report)).collect()
    }

    /// Returns the calls that begin the next moves.
    fn next_moves(&mut self, now: Time, effects: &mut Vec<Effect>) -> Vec<DirectoryCall> {
        // Unless something changes, only the silence of a host or freed memory can call for a move.
        let are_all_up = self.peers.keys().all(|it| self.detector.is_alive(*it));
        let is_recent =
            |at| (are_all_up && self.planning.starved.is_none()) || now.since(at) < TEND_AGAIN;
        if self.planning.searched.is_some_and(is_recent) {
            return Vec::new();
        }
        let (moves, starved) = self.search(now);
        let due = self.planning.starved.unwrap_or(now + STARVED_AFTER);
        self.planning.starved = starved.map(|_| if due <= now { Time::NEVER } else { due });
        effects.extend(starved.filter(|_| due <= now).map(|server| {
            Effect::Note(format!(
                "{} needs a new replica, but no host has the memory for it; add memory or a host",
                self.title_of(server)
            ))
        }));
        match moves.last() {
            Some((server, _)) => (self.planning.last, self.planning.searched) = (*server, None),
            None => self.planning.searched = Some(now),
        }
        moves.into_iter().map(|(_, call)| call).collect()
    }

    /// Returns the next moves, and a server whose move must wait for memory.
    fn search(&self, now: Time) -> (Vec<(ServerId, DirectoryCall)>, Option<ServerId>) {
        let (catalogue, last) = (&self.shared().committed, self.planning.last);
        let (cluster, mut room) = (self.cluster_view(catalogue, now), self.room(catalogue));
        let later = catalogue.entries().filter(|entry| entry.id > last);
        let entries = later.chain(catalogue.entries().take_while(|entry| entry.id <= last));
        let mut starved = None;
        let moves = entries.filter_map(|entry| {
            entry.policy().next_move(entry, &cluster)?;
            let limited = ClusterView {
                room: &room,
                ..self.cluster_view(catalogue, now)
            };
            let Some(call) = entry.policy().next_move(entry, &limited) else {
                starved = Some(entry.id);
                return None;
            };
            room.plan(entry, &call);
            Some((entry.id, call))
        });
        (moves.take(MOVES_MAX).collect(), starved)
    }

    fn balancing_moves(&mut self, now: Time) -> Vec<DirectoryCall> {
        let needs_no_other = self.planning.searched.is_some();
        if now < self.planning.balanced || !needs_no_other || !self.may_balance(now) {
            return Vec::new();
        }
        let calls = {
            let catalogue = &self.shared().committed;
            let room = &self.room(catalogue);
            balance::next_moves(&ClusterView {
                room,
                ..self.cluster_view(catalogue, now)
            })
        };
        if calls.is_empty() {
            let wanted = balance::next_moves(&self.cluster_view(&self.shared().committed, now));
            self.planning.balanced = if wanted.is_empty() {
                Time::NEVER
            } else {
                now + STARVED_AFTER
            };
        }
        calls
    }

    /// Returns the calls that record new addresses of hosts, and that remove hosts.
    fn member_calls(&self, now: Time) -> Vec<DirectoryCall> {
        let mut calls = Vec::new();
        let shared = self.shared();
        let catalogue = &shared.committed;
        let cluster = self.cluster_view(catalogue, now);
        for (host, member) in catalogue.members().joined() {
            let peer = self.peers.get(&host).filter(|peer| peer.is_announced);
            if let Some(peer) = peer.filter(|peer| peer.at != member.address) {
                calls.push(DirectoryCall::Join {
                    host,
                    folder: member.folder,
                    address: peer.at.clone(),
                    key: None,
                });
            }
            let is_used = || catalogue.load(host) > 0 || catalogue.needs(host);
            let is_free = || !is_used() && !self.may_have_fragments(catalogue, host);
            if member.leaves && is_free() && !self.directory_hosts().contains(&host) {
                calls.push(DirectoryCall::Left(host));
            }
            let permanent = self.options.permanent_hosts.as_ref();
            let may_go = permanent.is_some_and(|names| !names.contains(&member.name));
            let is_spare = || {
                catalogue
                    .check_stores_without(host, &member.name, catalogue.members())
                    .is_ok()
            };
            if may_go && !member.leaves && cluster.is_lost(host) && !is_used() && is_spare() {
                calls.push(DirectoryCall::Remove(member.name.clone()));
            }
        }
        calls
    }

    fn room(&self, catalogue: &Catalogue) -> Room {
        self.memory.room(self.peers.keys().copied(), catalogue)
    }

    /// Returns a view that disregards memory.
    fn cluster_view<'a>(&'a self, catalogue: &'a Catalogue, now: Time) -> ClusterView<'a> {
        ClusterView {
            catalogue,
            hosts: self.peers.keys().copied().collect(),
            detector: &self.detector,
            classes: self.options.classes,
            room: Room::unlimited(),
            replace_after: self.options.replace_after,
            now,
        }
    }

    /// Returns the hosts that are due to receive a replica of a server, even if the directory has
    /// not recorded that yet.
    pub(super) fn coming(&self, catalogue: &Catalogue, entry: &Entry, now: Time) -> Vec<HostId> {
        let cluster = self.cluster_view(catalogue, now);
        let wanted = if entry.id == ServerId::DIRECTORY && !entry.is_voted() {
            directory_voters(&entry.hosts, &cluster)
        } else {
            match entry.policy().next_move(entry, &cluster) {
                Some(DirectoryCall::Move { hosts, .. } | DirectoryCall::Place(_, hosts)) => {
                    Some(hosts)
                }
                _ => catalogue
                    .coming(entry.id)
                    .map(|coming| coming.hosts.clone()),
            }
        };
        let Some(mut coming) = wanted else {
            return Vec::new();
        };
        coming.retain(|host| !entry.hosts.contains(host));
        if !entry.durable && entry.hosts.len() + coming.len() < catalogue.replicas(entry).into() {
            // Several restarted hosts get their replicas back in several moves.
            let returns = |host: &HostId| {
                catalogue.is_former(entry.id, *host)
                    && self.known_incarnation(*host) != 0
                    && !entry.hosts.contains(host)
                    && !coming.contains(host)
            };
            let returning = Vec::from_iter(cluster.hosts.iter().copied().filter(returns));
            coming.extend(returning);
        }
        coming
    }
}

/// Returns the input for the leader of a server that has a pending move with a number.
fn numbered_move(entry: &Entry, catalogue: &Catalogue) -> Option<Input<'static>> {
    let moves = catalogue.moves(entry.id).filter(|it| it.number > 0)?;
    let (number, coming) = (moves.number, moves.coming.as_ref()?);
    let replica_ids = match coming.is_cancelled {
        true => BTreeSet::new(),
        false => replica_ids(coming.applied_to(&entry.hosts)),
    };
    Some(Input::Move {
        number,
        replica_ids,
    })
}

pub(super) fn replica_ids(hosts: Vec<HostId>) -> BTreeSet<ReplicaId> {
    hosts.into_iter().map(|host| ReplicaId(host.0)).collect()
}
