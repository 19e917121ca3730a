//! The directory: the replicated list of all running servers, with a replica on every host.
//!
//! It implements [`Service`], the interface of a replicated state machine, and uses the same
//! replication protocol as other servers. Its state is called the *catalogue*. Its leader chooses
//! the hosts of a new server based on the hosts that it can reach, and the other replicas apply
//! that decision. Kernels act only on the **committed** catalogue, which is eventually the same on
//! all hosts: a replica starts or stops only after its creation or deletion has committed.
//!
//! The error messages in a `DirectoryReply` are stored in the log and among the replies kept for
//! retries, so their wording is part of the replicated state.

mod affinity;
mod byzantine;
mod catalogue;
mod homes;
mod index;
mod keyed;
mod members;
mod moves;
mod placement;
mod publish;
mod regrowth;
mod room;
mod stores;
mod tokens;
mod tolerance;
mod version;

pub use affinity::{Affinity, Array, Layout};
pub use byzantine::Roster;
pub(crate) use byzantine::privilege;
pub use catalogue::{Catalogue, Change, Entry};
pub use homes::Coordination;
pub use members::{Member, Members, Moves, PendingMove};
pub(crate) use moves::NUMBERED_MOVES;
pub use placement::{HostLoad, PlacementRequest, TooFewHosts, place};
pub use version::ClusterVersion;

use super::replication::{ProtocolRecord, Requirements, requirements};
use cmsl_base::identity::{
    CAPTURE_VERSION, HostId, KEYED_VERSION, LOAD_VERSION, PublicKey, ServerId,
};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, STAMP, ServerSpec};
use cmsl_client::call::load::begins_load;
use cmsl_object::{Damaged, Environment, Execution, ServerClass, Service};
use cmsl_protocol::REPLICAS_MAX;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, MutexGuard};

/// Maximum number of servers that one CMSL expression `server C[n]` may create.
pub const SERVERS_PER_CREATION_MAX: u32 = 4096;

/// The state shared between the directory and its kernel.
#[derive(Debug, Default)]
pub struct Shared {
    /// Written by the kernel: the hosts, with their reachability and incarnations.
    pub hosts: Vec<HostIncarnation>,
    /// Written by the kernel: the number of new replicas that fit into the memory of each host, if known.
    pub room: SortedMap<HostId, u64>,
    /// Written by the kernel: whether a reachable host runs a program with other classes or methods.
    pub has_other_program: bool,
    /// Written by the kernel: the cluster version that all hosts are ready for, or 0.
    pub expected_version: u16,
    /// Written by the kernel: the operator key, if the cluster is Byzantine.
    pub operator: Option<PublicKey>,
    /// Written by the kernel: the id of this host's build, if the cluster is Byzantine.
    pub build: Option<u64>,
    /// Written by the directory: the committed catalogue.
    pub committed: Catalogue,
    /// Incremented whenever `committed` changes.
    pub generation: u64,
    /// The servers whose entries or moves have changed since the kernel last took this set. `None`
    /// stands for all servers.
    pub changed: Option<BTreeSet<ServerId>>,
}

/// A host as the local kernel currently sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostIncarnation {
    pub id: HostId,
    pub name: String,
    /// The listening address as configured.
    pub address: String,
    /// Whether the host is reachable.
    pub alive: bool,
    /// Random value chosen at each start of the host's kernel. 0 until a heartbeat has reported it.
    pub incarnation: u64,
    pub key: Option<PublicKey>,
}

/// One replica of the directory.
pub struct Directory {
    live: Catalogue,
    uncommitted: VecDeque<Record>,
    classes: &'static [ServerClass],
    shared: Arc<Mutex<Shared>>,
}

struct Record {
    change: Change,
    inverse: Change,
    next_before: u64,
}

impl Directory {
    /// Creates an empty directory for servers of `classes`.
    #[must_use]
    pub fn new(classes: &'static [ServerClass], shared: Arc<Mutex<Shared>>) -> Self {
        Self {
            live: Catalogue::default(),
            uncommitted: VecDeque::new(),
            classes,
            shared,
        }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock()
    }

    fn push(&mut self, change: Change) {
        let next_before = self.live.next();
        let inverse = self.live.apply(&change);
        self.uncommitted.push_back(Record {
            change,
            inverse,
            next_before,
        });
    }

    fn decide(&self, call: &DirectoryCall) -> (DirectoryReply, Change) {
        let operator = self.shared().operator;
        if let Some(decided) = operator.and_then(|key| self.decide_byzantine(call, key)) {
            return decided;
        }
        let nothing = Change::default();
        let done = |change: Option<Change>| (DirectoryReply::Done, change.unwrap_or_default());
        match call {
            DirectoryCall::Token(call) => {
                self.decide_token(call).unwrap_or_else(|it| (it, nothing))
            }
            DirectoryCall::Remove(name) if self.live.tokens.named(name).is_some() => {
                self.replace_token(name, None)
            }
            DirectoryCall::Invite { name, .. }
            | DirectoryCall::Admit { name, .. }
            | DirectoryCall::AdmitReader(name, _)
                if self.live.tokens.named(name).is_some() =>
            {
                let why = format!("a token named {name} already exists");
                (DirectoryReply::Invalid(why), nothing)
            }
            DirectoryCall::Create {
                spec,
                patient,
                owner,
            } => match self
                .create(spec, *patient, *owner)
                .or_else(|why| self.create_while_regrowing(spec, *owner, why))
            {
                Ok(change) => {
                    let servers = change.begin.iter().map(|entry| entry.id).collect();
                    (DirectoryReply::Created(servers), change)
                }
                Err(reply) => (reply, nothing),
            },
            DirectoryCall::CreatePlain { .. } => {
                let why = "only a Byzantine cluster takes this call".to_owned();
                (DirectoryReply::Invalid(why), nothing)
            }
            DirectoryCall::Find { classes, name } => {
                let mut classes = classes.iter().zip(0..);
                let found =
                    classes.find_map(|(class, place)| Some((place, self.live.named(class, name)?)));
                let keyed = |(class, id)| Some((class, self.live.entry(id)?.partitions()?));
                match found.and_then(keyed) {
                    Some((class, all)) => (DirectoryReply::FoundKeyed(class, all), nothing),
                    None => (DirectoryReply::Found(found), nothing),
                }
            }
            DirectoryCall::Delete(servers) => (DirectoryReply::Deleted, self.delete(servers, None)),
            DirectoryCall::Coordinate(server) => done(self.coordinate(*server)),
            DirectoryCall::Drained(server) => done(self.drained(*server)),
            DirectoryCall::Fence(servers) => done(Some(self.fence(servers))),
            DirectoryCall::BackedUp(time) => done(
                (self.live.version.active >= CAPTURE_VERSION && *time != self.live.backed_up).then(
                    || Change {
                        tokens: Some(Arc::clone(&self.live.tokens)),
                        backed_up: Some(*time),
                        ..nothing
                    },
                ),
            ),
            DirectoryCall::Readmit(server) => done(self.readmit(*server)),
            DirectoryCall::Publish(servers) => match self.publish(servers) {
                Ok(change) => done(Some(change)),
                Err(reply) => (reply, nothing),
            },
            DirectoryCall::Invite {
                name,
                replaces,
                admission,
            } => self.change_members(self.invite(name, replaces.as_deref(), *admission)),
            DirectoryCall::Configure(_) => {
                let why = "only a Byzantine cluster has a configuration".to_owned();
                (DirectoryReply::Invalid(why), nothing)
            }
            DirectoryCall::RequireKeys => self.change_members(self.require_keys()),
            DirectoryCall::Admit { name, key } => self.change_members(self.admit(name, *key)),
            DirectoryCall::Join {
                host,
                folder,
                address,
                key,
            } => self.change_members(self.join(*host, *folder, address, *key)),
            DirectoryCall::Remove(name) => self.change_members(self.remove_host(name)),
            DirectoryCall::Left(host) => self.change_members(self.left(*host)),
            DirectoryCall::Move {
                server,
                hosts,
                instead_of,
            } => done(self.begin_move(*server, hosts, *instead_of)),
            DirectoryCall::Moved { server, hosts } => done(self.moved(*server, hosts)),
            DirectoryCall::CancelMove(server, number) => done(self.cancel_move(*server, *number)),
            DirectoryCall::MoveEnded {
                server,
                number,
                hosts,
            } => done(self.end_move(*server, *number, hosts)),
            DirectoryCall::DiscardMoved => self.discard_moved(),
            DirectoryCall::Regroup(server, proposal) => done(self.regroup(*server, proposal)),
            DirectoryCall::Place(server, hosts) => done(self.place_group(*server, hosts)),
            DirectoryCall::SetTolerance {
                server,
                tolerance,
                replicas,
            } => (self.set_tolerance(*server, *tolerance, *replicas))
                .unwrap_or_else(|reply| (reply, nothing)),
            DirectoryCall::AllowMoves(servers) => self.allow_moves(servers),
            DirectoryCall::Keys => (DirectoryReply::Keys(self.keys()), nothing),
            DirectoryCall::AdmitReader(name, key) => {
                self.change_members(self.admit_reader(name, *key))
            }
            DirectoryCall::RotateClient(name, key) => {
                self.change_members(self.rotate_client(name, *key))
            }
            DirectoryCall::Rotate { old, next } => self.change_members(self.rotate(*old, *next)),
            DirectoryCall::Finalize(version) => self.finalize(*version),
            DirectoryCall::Activate(version) => self.activate(*version),
        }
    }

    fn create(
        &self,
        spec: &ServerSpec,
        patient: bool,
        owner: Option<u128>,
    ) -> Result<Change, DirectoryReply> {
        // A new cluster may be about to finalize its version.
        if patient && begins_load(&spec.args) && self.live.version.active < LOAD_VERSION {
            return Err(DirectoryReply::Wait);
        }
        let Requirements {
            replicas,
            needs_incarnations: alive_only,
        } = self.check(spec)?;
        let mut hosts = self.shared().hosts.clone();
        hosts.retain(|host| self.live.members().stays(host.id));
        stores::check_width(spec, hosts.len())?;
        // A host can be reachable before its incarnation is known. It must then not be chosen for a
        // server that records incarnations, or it would treat the server as belonging to an earlier
        // one.
        let loads: Vec<HostLoad> = hosts
            .iter()
            .map(|host| HostLoad {
                id: host.id,
                alive: host.alive && (host.incarnation != 0 || !alive_only),
                replicas: self.live.load(host.id),
            })
            .collect();
        let wanted = PlacementRequest {
            servers: spec.count.max(1) as usize,
            replicas: replicas as usize,
            preferred: &spec.hosts,
            disjoint: spec.disjoint,
            alive_only,
        };
        let loads = self.avoiding_full_hosts(loads);
        let placed = place(wanted, &loads);
        let starting = |id: &HostId| {
            hosts
                .iter()
                .any(|host| host.id == *id && host.incarnation == 0)
        };
        let may_improve = match &placed {
            Ok(_) => spec.hosts.iter().any(starting),
            Err(_) => hosts.len() >= replicas as usize,
        };
        let awaits_version = self.shared().expected_version > self.live.version.active;
        let lacks_version = spec.partitions().is_some() && self.live.version.active < KEYED_VERSION;
        if lacks_version && !patient {
            return invalid(format!(
                "server {}: keyed servers need cluster version 4; upgrade all hosts, and run `kernel finalize`",
                spec.class
            ));
        }
        if patient && (may_improve || awaits_version || lacks_version) {
            return Err(DirectoryReply::Wait);
        }
        let mut sets = placed.map_err(|mut few| {
            // A cluster that is too small has not waited for its hosts, which may still be starting.
            if hosts.len() < replicas as usize {
                few.available = hosts.len();
            }
            exhausted(spec, few)
        })?;
        if spec.partitions().is_some() {
            keyed::spread(&mut sets, &spec.hosts, &loads);
        }
        self.check_room(spec, &sets)?;
        let numbered = sets.into_iter().zip(self.live.next()..);
        let affinity = Some(Affinity::of(
            spec,
            ServerId(self.live.next()),
            self.live.version.active,
        ));
        let begin = numbered
            .map(|(set, id)| entry(ServerId(id), spec, owner, affinity.clone(), set, &hosts));
        Ok(Change {
            begin: begin.collect(),
            ..Change::default()
        })
    }

    /// Validates `spec`, and returns what the server needs from its hosts.
    fn check(&self, spec: &ServerSpec) -> Result<Requirements, DirectoryReply> {
        let (class, about) = (&spec.class, self.class_of(spec)?);
        self.check_store(spec)?;
        let needs = requirements(spec, about, self.shared().hosts.len())?;
        let replicas = needs.replicas;
        if replicas > 1 && about.unreplicable {
            return Err(DirectoryReply::Invalid(format!(
                "server {class}: a class that holds resources can have one replica only, not {replicas}"
            )));
        }
        self.check_name(spec, about).map(|()| needs)
    }

    /// Returns the class of the new servers, and checks their number and their partitions.
    fn class_of(&self, spec: &ServerSpec) -> Result<&'static ServerClass, DirectoryReply> {
        let invalid = |why: String| Err(DirectoryReply::Invalid(why));
        let class = &spec.class;
        match self.classes.iter().find(|known| known.is_called(class)) {
            None => invalid(format!("the kernels know no server class {class}")),
            Some(_) if spec.count > SERVERS_PER_CREATION_MAX => invalid(format!(
                "server {class}: at most {SERVERS_PER_CREATION_MAX} at once"
            )),
            Some(_) if begins_load(&spec.args) && self.live.version.active < LOAD_VERSION => {
                invalid(format!(
                    "server {class}: loading needs cluster version 4; upgrade all hosts, and run `kernel finalize`"
                ))
            }
            Some(about) => self.check_keyed(spec, about).map(|()| about),
        }
    }

    fn check_name(&self, spec: &ServerSpec, about: &ServerClass) -> Result<(), DirectoryReply> {
        let invalid = |why: String| Err(DirectoryReply::Invalid(why));
        let (class, Some(name)) = (&spec.class, &spec.name) else {
            return Ok(());
        };
        if spec.count > 1 && spec.partitions().is_none() {
            return invalid(format!(
                "server {class}: several servers cannot share a name"
            ));
        }
        if (about.names()).any(|class| self.live.named(class, name).is_some()) {
            return invalid(format!(
                "a server {class} with the name \"{name}\" runs already"
            ));
        }
        Ok(())
    }

    /// Applies a replica's proposal to the record of its protocol. Returns `None` if nothing changes.
    fn regroup(&self, server: ServerId, proposal: &[u8]) -> Option<Change> {
        let entry = self.live.entry(server)?;
        let protocol = entry.policy().after(proposal)?;
        Some(self.change_group(Entry {
            protocol,
            ..Entry::clone(entry)
        }))
    }

    /// Sets the target hosts of a server whose membership the directory decides. Current members
    /// keep their replicas until the move is complete.
    fn place_group(&self, server: ServerId, hosts: &[HostId]) -> Option<Change> {
        let entry = self.live.entry(server)?;
        entry.policy().decision()?;
        let is_other = entry.hosts != hosts && (1..REPLICAS_MAX).contains(&hosts.len());
        let is_known = |it: &HostId| entry.hosts.contains(it) || self.live.members().stays(*it);
        (is_other && hosts.iter().all(is_known)).then(|| {
            self.change_group(Entry {
                hosts: hosts.to_vec(),
                ..Entry::clone(entry)
            })
        })
    }
}

/// Builds the entry of a new server whose replicas are placed on `set`.
fn entry(
    id: ServerId,
    spec: &ServerSpec,
    owner: Option<u128>,
    affinity: Option<Affinity>,
    set: Vec<HostId>,
    hosts: &[HostIncarnation],
) -> Arc<Entry> {
    let with_incarnation = |id: &HostId| {
        let host = hosts.iter().find(|host| host.id == *id);
        (*id, host.map_or(0, |host| host.incarnation))
    };
    let placed: Vec<(HostId, u64)> = set.iter().map(with_incarnation).collect();
    Arc::new(Entry {
        id,
        class: spec.class.clone(),
        args: spec.args.clone(),
        name: spec.name.clone(),
        owner,
        tolerance: spec.tolerance,
        priority: spec.priority,
        durable: spec.durable,
        hosts: set,
        protocol: ProtocolRecord::first(spec, &placed),
        reads: spec.reads,
        affinity,
        coordination: None,
    })
}

fn invalid<T>(why: impl Into<String>) -> Result<T, DirectoryReply> {
    Err(DirectoryReply::Invalid(why.into()))
}

fn exhausted(spec: &ServerSpec, few: TooFewHosts) -> DirectoryReply {
    let TooFewHosts { needed, available } = few;
    let class = &spec.class;
    DirectoryReply::Exhausted(format!(
        "server {class}: {needed} hosts are needed, {available} available"
    ))
}

impl Service for Directory {
    fn execute(&mut self, call: &[u8], _environment: &Environment) -> Execution {
        if call == STAMP.to_le_bytes() {
            self.push(Change::default());
            return Execution::completed(Vec::new(), self.live.stamp().to_bytes());
        }
        let (reply, change) = match DirectoryCall::from_bytes(call) {
            Ok(call) => self.decide(&call),
            Err(error) => (
                DirectoryReply::Invalid(error.to_string()),
                Change::default(),
            ),
        };
        let delta = if change.is_empty() {
            Vec::new()
        } else {
            change.to_bytes()
        };
        self.push(change);
        Execution::completed(delta, reply.to_bytes())
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let change = if delta.is_empty() {
            Change::default()
        } else {
            Change::from_bytes(delta).map_err(|error| Damaged::new(error.to_string()))?
        };
        self.push(change);
        Ok(())
    }

    fn undo(&mut self) {
        if let Some(record) = self.uncommitted.pop_back() {
            self.live.undo(&record.inverse, record.next_before);
        }
    }

    fn discard_undo(&mut self) {
        if let Some(record) = self.uncommitted.pop_front()
            && !record.change.is_empty()
        {
            let mut shared = self.shared();
            shared.committed.apply(&record.change);
            if let Some(changed) = &mut shared.changed {
                changed.extend(record.change.servers());
            }
            shared.generation += 1;
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        self.shared().committed.to_bytes()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let catalogue =
            Catalogue::from_bytes(snapshot).map_err(|error| Damaged::new(error.to_string()))?;
        self.uncommitted.clear();
        self.live = catalogue.clone();
        let mut shared = self.shared();
        (shared.committed, shared.changed) = (catalogue, None);
        shared.generation += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::identity::Replication;

    const CLASSES: &[ServerClass] = &[ServerClass {
        name: "c",
        was: &[],
        calls_servers: false,
        calls_rust: false,
        code: 0,
        unreplicable: false,
        blank: || unreachable!("the directory starts no replica"),
        queries: &[],
        calls: &[],
        first_calls: &[],
    }];

    /// Returns the placement of `spec` on hosts given as (reachable, incarnation).
    fn placed(spec: ServerSpec, hosts: &[(bool, u64)]) -> Result<Vec<Vec<u16>>, DirectoryReply> {
        let host = |(&(alive, incarnation), id)| HostIncarnation {
            id: HostId(id),
            name: String::new(),
            address: String::new(),
            alive,
            incarnation,
            key: None,
        };
        let directory = Directory::new(CLASSES, Arc::default());
        directory.shared().hosts = hosts.iter().zip(0..).map(host).collect();
        let class = "c".to_owned();
        let change = directory.create(&ServerSpec { class, ..spec }, true, None)?;
        let numbers = |entry: &Arc<Entry>| entry.hosts.iter().map(|host| host.0).collect();
        Ok(change.begin.iter().map(numbers).collect())
    }

    fn logical(replicas: u32) -> ServerSpec {
        ServerSpec {
            replicas,
            protocol: Replication::Logical,
            durable: true,
            ..ServerSpec::default()
        }
    }

    #[test]
    fn server_is_not_bound_to_an_unknown_incarnation() {
        let hosts = [(true, 0), (true, 5), (true, 7)];
        assert_eq!(placed(ServerSpec::default(), &hosts), Ok(vec![vec![1]]));
        assert_eq!(placed(logical(2), &hosts), Ok(vec![vec![1, 2]]));
        assert_eq!(placed(logical(3), &hosts), Err(DirectoryReply::Wait));
        let durable = ServerSpec {
            durable: true,
            ..ServerSpec::default()
        };
        assert_eq!(placed(durable, &hosts), Ok(vec![vec![0]]));
    }

    #[test]
    fn cluster_that_is_too_small_counts_the_hosts_that_are_starting() {
        let spec = ServerSpec {
            replicas: 3,
            ..ServerSpec::default()
        };
        let why = "server c: 3 hosts are needed, 2 available".to_owned();
        let placed = placed(spec, &[(true, 1), (false, 0)]);
        assert_eq!(placed, Err(DirectoryReply::Exhausted(why)));
    }

    #[test]
    fn disjoint_servers_share_hosts_rather_than_use_a_host_that_is_down() {
        let mut hosts = [(true, 1); 6];
        hosts[5].0 = false;
        let spec = ServerSpec {
            count: 2,
            disjoint: true,
            ..logical(3)
        };
        assert_eq!(placed(spec, &hosts), Ok(vec![vec![0, 1, 2]; 2]));
    }
}
