//! The directory's record of the cluster's hosts, and of replicas that move between them.
//!
//! Until the set of hosts first changes, the cluster consists of the hosts that bootstrapped it,
//! and the record is empty. Host ids count up and are never reused, so a host that lost its data
//! returns under a new id.

mod keys;
mod layout;

use super::invalid;
use super::{Catalogue, Change, Directory, Entry};
use cmsl_base::identity::{HostId, PublicKey, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::directory::{Admission, DirectoryReply};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum length of the name of a host or a client program.
const NAME_BYTES_MAX: usize = 200;

/// A host of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Member {
    pub name: String,
    /// The listening address, as HOST:PORT. Empty until the host has joined.
    pub address: String,
    /// Identifies the data folder with which the host joined, so that no second folder can use the
    /// same invitation. 0 if none has been recorded.
    pub folder: u64,
    /// The host to remove once this one has joined.
    pub replaces: Option<HostId>,
    /// Whether the host is leaving. It is removed once its replicas have moved to other hosts.
    pub leaves: bool,
    /// The host's key, or `None` if it uses plaintext connections.
    pub key: Option<PublicKey>,
    /// The key that is registered to replace `key`.
    pub next_key: Option<PublicKey>,
    /// The keys that the host has replaced.
    pub former_keys: Vec<PublicKey>,
    /// The pending invitation. Cleared when the host joins.
    pub admission: Option<Admission>,
}

/// The hosts of the cluster. Empty while they are still the initial hosts.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Members {
    /// The id that the next host will get.
    next: u16,
    hosts: SortedMap<HostId, Member>,
    /// The keys of client programs on other machines, by name.
    programs: SortedMap<String, PublicKey>,
    /// The names of those programs that may only read.
    readers: BTreeSet<String>,
    /// Whether connections without a key are accepted, as they were before the hosts had keys.
    open: bool,
}

/// The move record of a server: its initial hosts and the pending change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moves {
    /// The hosts on which the server was created.
    pub first: Vec<HostId>,
    /// The target number of replicas, given enough hosts.
    pub replicas: u16,
    pub coming: Option<PendingMove>,
    /// The number of the pending move, or else of the last one. 0 before cluster version 4.
    pub number: u64,
    /// The hosts that have given up a replica under cluster version 4. Some may have one again.
    pub former: Vec<HostId>,
}

/// A pending move, addition or removal of replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingMove {
    /// The hosts that will receive a replica. Empty if a replica is only removed.
    pub hosts: Vec<HostId>,
    /// The host that gives up its replica, or `None` if replicas are only added.
    pub instead_of: Option<HostId>,
    /// For a server that is not durable, the incarnation of each of `hosts`.
    pub incarnations: Vec<u64>,
    /// Whether the server has been asked to cancel the move. It may still finish.
    pub is_cancelled: bool,
}

impl Members {
    /// Whether the hosts are still those that bootstrapped the cluster.
    #[must_use]
    pub fn has_initial_members(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Whether this id has ever been assigned to a host.
    #[must_use]
    pub fn was_given(&self, host: HostId) -> bool {
        host.0 < self.next
    }

    /// Whether a host has been removed or replaced. It can never return.
    pub(crate) fn is_removed(&self, host: HostId) -> bool {
        self.was_given(host) && self.get(host).is_none()
    }

    /// Returns the hosts that have joined, as opposed to those that are only invited.
    pub fn joined(&self) -> impl Iterator<Item = (HostId, &Member)> {
        let hosts = self.hosts.iter().map(|(id, member)| (*id, member));
        hosts.filter(|(_, member)| !member.address.is_empty())
    }

    /// Returns a host that has joined or is invited.
    #[must_use]
    pub fn get(&self, host: HostId) -> Option<&Member> {
        self.hosts.get(&host)
    }

    pub(super) fn has_lost_hosts(&self) -> bool {
        self.hosts.len() < usize::from(self.next)
    }

    pub(crate) fn is_leaving(&self, host: HostId) -> bool {
        self.get(host).is_some_and(|member| member.leaves)
    }

    /// Whether a host is neither leaving nor removed.
    pub(super) fn stays(&self, host: HostId) -> bool {
        self.has_initial_members() || self.get(host).is_some_and(|member| !member.leaves)
    }

    /// Whether connections without a key are accepted.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.open
    }

    /// The keys of client programs on other machines.
    pub fn programs(&self) -> impl Iterator<Item = PublicKey> {
        self.programs.values().copied()
    }

    /// Returns the invited hosts that have not joined yet, with their invitations.
    pub fn invited(&self) -> impl Iterator<Item = (HostId, Admission)> {
        let hosts = self.hosts.iter();
        hosts.filter_map(|(id, member)| Some((*id, member.admission?)))
    }

    pub(super) fn named(&self, name: &str) -> Option<HostId> {
        let mut hosts = self.hosts.iter();
        let found = hosts.find(|(_, member)| member.name == name);
        found.map(|(id, _)| *id)
    }
}

type Decided = Result<(DirectoryReply, Members), DirectoryReply>;

/// Checks that `name` is valid for a host or a client program, and that no client program already
/// has it.
pub(super) fn check_name(name: &str, members: &Members) -> Result<(), DirectoryReply> {
    let is_odd = |c: char| c.is_control() || c.is_whitespace() || "=,".contains(c);
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(is_odd) {
        return invalid(format!(
            "\"{name}\" is not a valid name for a host or a client"
        ));
    }
    if members.programs.contains_key(name) {
        return invalid(format!(
            "a client named {name} already exists; run `remove {name}` first"
        ));
    }
    Ok(())
}

impl Directory {
    /// Returns the current hosts. While the record is empty, it is built from the kernel's initial
    /// hosts.
    pub(super) fn members(&self) -> Members {
        if !self.live.members().has_initial_members() {
            return self.live.members().clone();
        }
        let hosts = self.shared().hosts.clone();
        let next = hosts.iter().map(|host| host.id.0 + 1).max().unwrap_or(0);
        let open = hosts.iter().any(|host| host.key.is_none());
        let member = |host: super::HostIncarnation| {
            let member = Member {
                name: host.name,
                address: host.address,
                key: host.key,
                ..Member::default()
            };
            (host.id, member)
        };
        Members {
            next,
            hosts: hosts.into_iter().map(member).collect(),
            programs: SortedMap::new(),
            readers: BTreeSet::new(),
            open,
        }
    }

    pub(super) fn change_members(&self, decided: Decided) -> (DirectoryReply, Change) {
        match decided {
            Ok((reply, members)) if members == *self.live.members() => (reply, Change::default()),
            Ok((reply, members)) => {
                let members = Some(members);
                let change = Change {
                    members,
                    ..Change::default()
                };
                (reply, change)
            }
            Err(reply) => (reply, Change::default()),
        }
    }

    fn is_reachable(&self, host: HostId) -> bool {
        let hosts = &self.shared().hosts;
        hosts.iter().any(|known| known.id == host && known.alive)
    }

    /// Invites a new host, optionally to replace an unreachable one.
    pub(super) fn invite(
        &self,
        name: &str,
        replaces: Option<&str>,
        admission: Option<Admission>,
    ) -> Decided {
        let mut members = self.members();
        check_name(name, &members)?;
        let replaces = match replaces {
            None => None,
            Some(old) => match members.named(old) {
                None => return invalid(format!("there is no host {old} to replace")),
                Some(id) if self.is_reachable(id) => {
                    return invalid(format!(
                        "host {old} is still reachable; to retire it, add another host and then \
                         run `remove {old}`"
                    ));
                }
                Some(id) => Some(id),
            },
        };
        // A new invitation revokes an earlier one for the same name.
        let hosts = &mut members.hosts;
        hosts.retain(|_, member| member.name != name || !member.address.is_empty());
        if members.named(name).is_some_and(|id| Some(id) != replaces) {
            return invalid(format!(
                "host {name} already exists; if it is lost, run `invite {name} --replaces {name}`"
            ));
        }
        let id = HostId(members.next);
        let Some(next) = members.next.checked_add(1) else {
            return invalid("the cluster has used up all host numbers".to_owned());
        };
        members.next = next;
        let member = Member {
            name: name.to_owned(),
            replaces,
            admission,
            ..Member::default()
        };
        members.hosts.insert(id, member);
        Ok((DirectoryReply::Invited(id), members))
    }

    /// Records that an invited host has joined, or that a known host has a new address or its first
    /// key.
    pub(super) fn join(
        &self,
        host: HostId,
        folder: u64,
        address: &str,
        key: Option<PublicKey>,
    ) -> Decided {
        let mut members = self.members();
        let successor = members.successor_of(key);
        let Some(member) = members.hosts.get_mut(&host) else {
            return invalid(
                "this invitation is not valid: a newer one replaced it, or the host was removed"
                    .to_owned(),
            );
        };
        let is_same = member.address == address && (key.is_none() || member.key == key);
        if self.live.members().has_initial_members() && is_same {
            // Keep the record empty while nothing has changed.
            return Ok((DirectoryReply::Done, Members::default()));
        }
        member.adopt_next_key(key);
        let has_other_key = member.key.is_some() && key.is_some() && member.key != key;
        if has_other_key || member.folder != 0 && member.folder != folder {
            return invalid(format!(
                "another data folder has joined as {}, and an invitation can be used only once; \
                 run `invite` again, and join with an empty data folder",
                member.name
            ));
        }
        member.folder = folder;
        if member.key.is_none() {
            // A host that joins during the rotation of a shared secret takes part in it.
            (member.key, member.next_key) = (key, successor);
        }
        member.admission = None;
        address.clone_into(&mut member.address);
        if let Some(gone) = member.replaces.take() {
            members.hosts.remove(&gone);
        }
        Ok((DirectoryReply::Done, members))
    }

    /// Revokes the key of the client program `name`, or marks the host `name` as leaving if other
    /// hosts can take its replicas.
    pub(super) fn remove_host(&self, name: &str) -> Decided {
        let mut members = self.members();
        if members.programs.remove(name).is_some() {
            members.readers.remove(name);
            return Ok((DirectoryReply::Done, members));
        }
        let Some(id) = members.named(name) else {
            return invalid(format!("there is no host, client or token named {name}"));
        };
        for entry in self
            .live
            .entries()
            .filter(|entry| entry.hosts.contains(&id))
        {
            let others = members.joined().filter(|(other, member)| {
                !member.leaves && !entry.hosts.contains(other) && self.is_reachable(*other)
            });
            // Hosts that are already leaving need successors too.
            let goes = |host: &&HostId| **host == id || members.is_leaving(**host);
            if others.count() < entry.hosts.iter().filter(goes).count() {
                let (server, class) = (entry.id, &entry.class);
                let replicas = entry.hosts.len();
                return Err(DirectoryReply::Exhausted(format!(
                    "{server} ({class}) has {replicas} replicas, and no other host can take over \
                     the one on {name}; add a host with `invite` first"
                )));
            }
        }
        self.live.check_stores_without(id, name, &members)?;
        match members.hosts.get_mut(&id) {
            Some(member) if !member.address.is_empty() => member.leaves = true,
            _ => drop(members.hosts.remove(&id)),
        }
        Ok((DirectoryReply::Done, members))
    }

    /// Removes a leaving host once no server needs it.
    pub(super) fn left(&self, host: HostId) -> Decided {
        let mut members = self.members();
        if members.is_leaving(host) && !self.live.needs(host) {
            members.hosts.remove(&host);
        }
        Ok((DirectoryReply::Done, members))
    }
}

impl Moves {
    /// Creates the record of a server that has only ever run on `first`.
    pub(crate) fn begin(first: Vec<HostId>) -> Self {
        Self {
            replicas: u16::try_from(first.len()).unwrap_or(u16::MAX),
            first,
            coming: None,
            number: 0,
            former: Vec::new(),
        }
    }
}

impl Catalogue {
    /// Returns the catalogue of a new single-host cluster with `servers`. Each server starts with
    /// one replica and keeps its target number of replicas.
    #[must_use]
    pub fn alone(&self, host: HostId, servers: &[ServerId]) -> Self {
        let mut change = Change::default();
        for entry in servers.iter().filter_map(|server| self.entry(*server)) {
            let replicas = self.replicas(entry);
            if replicas > 1 {
                let moves = Moves::begin(vec![host]);
                let moves = Moves { replicas, ..moves };
                change.moves.push((entry.id, Some(moves)));
            }
            change.begin.push(Arc::new(Entry {
                hosts: vec![host],
                protocol: entry.policy().alone(host),
                // The ids of the preferred hosts mean nothing in the new cluster.
                affinity: entry.affinity.as_ref().map(|it| super::Affinity {
                    preferred: Vec::new(),
                    array: it.array,
                }),
                ..Entry::clone(entry)
            }));
        }
        let mut alone = Self::default();
        alone.apply(&change);
        alone.next = self.next;
        alone
    }

    /// Returns the target number of replicas of a server, given enough hosts.
    #[must_use]
    pub fn replicas(&self, entry: &Entry) -> u16 {
        let moves = self.moves(entry.id);
        let now = u16::try_from(entry.hosts.len()).unwrap_or(u16::MAX);
        moves.map_or(now, |moves| moves.replicas)
    }

    /// Returns the move record of a server, or the one with which it would begin.
    pub(super) fn moves_or_first(&self, entry: &Entry) -> Moves {
        let moves = self.moves(entry.id).cloned();
        moves.unwrap_or_else(|| Moves::begin(entry.hosts.clone()))
    }

    /// Returns the hosts on which a server was created.
    #[must_use]
    pub fn first_hosts(&self, entry: &Entry) -> Vec<HostId> {
        let moves = self.moves(entry.id);
        moves.map_or_else(|| entry.hosts.clone(), |moves| moves.first.clone())
    }

    /// Returns the pending move of a server's replicas, if any.
    #[must_use]
    pub fn coming(&self, server: ServerId) -> Option<&PendingMove> {
        self.moves(server)?.coming.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::{HostIncarnation, Shared};
    use cmsl_base::mutex::Mutex;

    /// Returns a directory with `hosts` hosts, the last of which is unreachable.
    fn directory(hosts: u16) -> Directory {
        let host = |id: u16| HostIncarnation {
            id: HostId(id),
            name: format!("h{id}"),
            address: format!("h{id}:4000"),
            alive: id + 1 < hosts,
            incarnation: 1,
            key: None,
        };
        let shared = Shared {
            hosts: (0..hosts).map(host).collect(),
            ..Shared::default()
        };
        Directory::new(&[], Arc::new(Mutex::new(shared)))
    }

    /// Applies a decision and returns its reply.
    fn decide(directory: &mut Directory, decided: Decided) -> DirectoryReply {
        let (reply, change) = directory.change_members(decided);
        directory.push(change);
        reply
    }

    fn is_refused(reply: &DirectoryReply, why: &str) -> bool {
        match reply {
            DirectoryReply::Invalid(text) | DirectoryReply::Exhausted(text) => text.contains(why),
            _ => false,
        }
    }

    #[test]
    fn replaced_host_is_removed_on_join_and_its_id_is_not_reused() {
        let mut directory = directory(3);
        for number in [3, 4] {
            // The second invitation revokes the first.
            let invited = directory.invite("h2", Some("h2"), None);
            let reply = decide(&mut directory, invited);
            assert_eq!(reply, DirectoryReply::Invited(HostId(number)));
        }
        let joined = directory.join(HostId(4), 7, "new:4000", None);
        assert_eq!(decide(&mut directory, joined), DirectoryReply::Done);
        let hosts: Vec<u16> = directory
            .live
            .members()
            .joined()
            .map(|(id, _)| id.0)
            .collect();
        assert_eq!(hosts, [0, 1, 4]);
        let again = directory.join(HostId(4), 8, "other:4000", None);
        assert!(is_refused(
            &decide(&mut directory, again),
            "can be used only once"
        ));
        for gone in [2, 3] {
            let gone = directory.join(HostId(gone), 1, "h2:4000", None);
            assert!(is_refused(&decide(&mut directory, gone), "is not valid"));
        }
    }

    #[test]
    fn invite_rejects_replacing_a_live_host_and_duplicate_or_invalid_names() {
        let directory = directory(3);
        let refused = |name: &str, replaces: Option<&str>, why: &str| {
            let (reply, change) = directory.change_members(directory.invite(name, replaces, None));
            assert!(is_refused(&reply, why), "{reply:?}");
            assert!(change.is_empty());
        };
        refused("new", Some("h0"), "host h0 is still reachable");
        refused("new", Some("h7"), "there is no host h7");
        refused("h1", None, "host h1 already exists");
        refused("a b", None, "is not a valid name");
        refused("", None, "is not a valid name");
    }

    #[test]
    fn restored_servers_keep_their_target_number_of_replicas() {
        let entry = |id: u64, hosts: &[u16]| {
            Arc::new(Entry {
                id: ServerId(id),
                class: "store".to_owned(),
                args: Vec::new(),
                name: None,
                owner: None,
                tolerance: 0,
                priority: 0,
                durable: true,
                hosts: hosts.iter().copied().map(HostId).collect(),
                protocol: Default::default(),
                reads: cmsl_base::identity::Reads::Latest,
                affinity: None,
                coordination: None,
            })
        };
        let mut before = Catalogue::default();
        before.apply(&Change {
            begin: vec![entry(1, &[4, 2, 5]), entry(2, &[2]), entry(3, &[2])],
            ..Change::default()
        });
        let alone = before.alone(HostId(0), &[ServerId(1), ServerId(2)]);
        // The target number of replicas also survives a second restore before any host was added.
        let again = alone.alone(HostId(0), &[ServerId(1), ServerId(2)]);
        for catalogue in [alone, again] {
            let replicas = |entry: &Arc<Entry>| (entry.hosts.clone(), catalogue.replicas(entry));
            let all: Vec<_> = catalogue.entries().map(replicas).collect();
            assert_eq!(all, [(vec![HostId(0)], 3), (vec![HostId(0)], 1)]);
            assert_eq!(catalogue.next(), before.next());
            assert!(catalogue.members().has_initial_members());
        }
    }

    #[test]
    fn restart_at_the_same_address_changes_nothing() {
        let directory = directory(3);
        let (reply, change) =
            directory.change_members(directory.join(HostId(1), 5, "h1:4000", None));
        assert_eq!(reply, DirectoryReply::Done);
        assert!(change.is_empty());
    }

    #[test]
    fn directory_of_a_very_large_cluster_has_a_valid_group() {
        use crate::host::failure_detector::{FailureDetector, ProgramId};
        use crate::replication::{ClusterView, directory_voters};

        let hosts: Vec<HostId> = (0..70).map(HostId).collect();
        let member = |id: &HostId| Member {
            name: format!("h{}", id.0),
            address: format!("h{}:4000", id.0),
            folder: 1,
            ..Member::default()
        };
        let members = Some(Members {
            hosts: hosts.iter().map(|id| (*id, member(id))).collect(),
            ..Members::default()
        });
        let mut catalogue = Catalogue::default();
        catalogue.apply(&Change {
            members,
            ..Change::default()
        });
        let (fingerprint, code, now) = (String::new(), 0, cmsl_base::clock::Time::ZERO);
        let program = ProgramId { fingerprint, code };
        let cluster = ClusterView {
            catalogue: &catalogue,
            detector: &FailureDetector::new(HostId(0), hosts.iter().copied(), 7, program, now),
            hosts,
            room: crate::memory::Room::unlimited(),
            classes: &[],
            replace_after: crate::options::REPLACE_AFTER,
            now,
        };
        assert_eq!(directory_voters(&[], &cluster).unwrap().len(), 63);
    }
}
