//! The catalogue, which is the replicated state of the directory: the running servers, their hosts
//! and their names.
//!
//! The catalogue also lists the hosts of the cluster (`Members`). For each server whose replicas
//! have moved to other hosts or are about to move, it has a *move record* (`Moves`).

use super::index::Index;
use super::members::{Members, Moves};
use super::{Affinity, ClusterVersion, Coordination, Roster};
use crate::replication::{Policy, Properties, ProtocolRecord};
use cmsl_base::identity::{HostId, PublicKey, Reads, Replication, ServerId};
use cmsl_base::replication::Quorum;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_client::call::directory::Tokens;
use std::sync::Arc;

/// A running server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: ServerId,
    pub class: String,
    /// The encoded constructor call, which becomes the server's first command.
    pub args: Vec<u8>,
    /// The name under which programs can look the server up.
    pub name: Option<String>,
    /// The client session that created the server, if the server is to be deleted after that
    /// session has disconnected.
    pub owner: Option<u128>,
    /// The declared tolerance.
    pub tolerance: u32,
    /// Scheduling priority on a host. Higher values run first.
    pub priority: i32,
    /// Whether the state survives a restart of the server's hosts.
    pub durable: bool,
    /// The hosts of the replicas, preferred hosts first.
    pub hosts: Vec<HostId>,
    pub protocol: ProtocolRecord,
    pub reads: Reads,
    /// `None` if the server must not move for balance, because an earlier release has created it.
    pub affinity: Option<Affinity>,
    /// `None` until the server is the home of an atomic block with participants.
    pub coordination: Option<Coordination>,
}

/// Set in the flags byte of an encoded [`Entry`] if `durable` is true. The next three bits hold
/// the protocol.
const DURABLE: u8 = 1;
/// Set in the flags byte if the entry ends with a [`Coordination`].
const HAS_COORDINATION: u8 = 1 << 4;
/// Set in the flags byte for a server of a Byzantine cluster that was declared with another model.
const OTHER_MODEL: u8 = 1 << 5;
/// Set in the flags byte if an affinity follows the entry.
const HAS_AFFINITY: u8 = 1 << 6;
/// Set in the flags byte for `reads any`.
const READS_ANY: u8 = 1 << 7;

impl Entry {
    pub(crate) fn policy(&self) -> &dyn Policy {
        self.protocol.policy()
    }

    pub(crate) fn properties(&self) -> &'static Properties {
        self.policy().properties()
    }

    /// Whether every replica executes the calls. A restart then executes them again, so a host
    /// saves a snapshot before it stops.
    pub(crate) fn all_execute(&self) -> bool {
        self.protocol.kind().all_execute()
    }

    /// Whether some replicas may lie, so that clients and replicas vote on every result.
    pub(crate) fn is_voted(&self) -> bool {
        self.protocol.kind().quorum() == Quorum::Byzantine
    }

    /// Returns the key of the creator, if this is a plain server in a Byzantine cluster.
    pub(crate) fn creator(&self) -> Option<PublicKey> {
        self.protocol.creator()
    }

    /// Whether the replicas may become quiet. The hosts rely on the directory's being awake.
    pub(crate) fn may_quiesce(&self) -> bool {
        self.id != ServerId::DIRECTORY
    }

    /// Returns `hosts`, plus the hosts of members that are about to leave.
    #[must_use]
    pub fn all_hosts(&self) -> Vec<HostId> {
        let mut hosts = self.hosts.clone();
        for member in self.policy().members() {
            if !hosts.contains(&member) {
                hosts.push(member);
            }
        }
        hosts
    }
}

/// One change to the catalogue: the delta of a directory command.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Change {
    /// Servers to add.
    pub begin: Vec<Arc<Entry>>,
    /// Servers to remove. A server that is also in `begin` is updated.
    pub end: Vec<ServerId>,
    /// New move records of servers. `None` removes the record.
    pub moves: Vec<(ServerId, Option<Moves>)>,
    /// The new set of hosts, if it changes.
    pub members: Option<Members>,
    /// The new roster of a Byzantine cluster, if it changes.
    pub roster: Option<Arc<Roster>>,
    /// The new cluster version, if it changes.
    pub version: Option<ClusterVersion>,
    /// The new tokens of the gateway, if they change.
    pub tokens: Option<Arc<Tokens>>,
    /// The time of a new backup. The encoding needs `tokens` to be set too.
    pub backed_up: Option<u64>,
}

impl Change {
    /// Returns the change that replaces a server's entry.
    pub(super) fn of_entry(entry: Entry) -> Self {
        Self {
            end: vec![entry.id],
            begin: vec![Arc::new(entry)],
            ..Self::default()
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        let servers = self.begin.len() + self.end.len() + self.moves.len();
        servers == 0 && self.members.is_none() && !self.has_later_fields()
    }

    /// Returns the servers that the change concerns, possibly with duplicates.
    pub(super) fn servers(&self) -> impl Iterator<Item = ServerId> + '_ {
        let begun = self.begin.iter().map(|entry| entry.id);
        let moved = self.moves.iter().map(|(id, _)| *id);
        begun.chain(self.end.iter().copied()).chain(moved)
    }

    /// Whether a field is set that release 0.2.0 does not have.
    fn has_later_fields(&self) -> bool {
        self.roster.is_some() || self.version.is_some() || self.tokens.is_some()
    }
}

/// All running servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalogue {
    pub(super) next: u64,
    entries: SortedMap<ServerId, Arc<Entry>>,
    names: SortedMap<(String, String), ServerId>,
    /// Records of the servers whose replicas have moved or are about to move.
    moves: SortedMap<ServerId, Moves>,
    members: Members,
    /// Empty unless the cluster is Byzantine.
    pub(crate) roster: Arc<Roster>,
    pub(crate) version: ClusterVersion,
    pub tokens: Arc<Tokens>,
    /// The time of the latest backup in seconds since 1970, or 0.
    pub(crate) backed_up: u64,
    pub(crate) index: Index,
}

impl Default for Catalogue {
    fn default() -> Self {
        Self {
            next: ServerId::DIRECTORY.0 + 1,
            entries: SortedMap::new(),
            names: SortedMap::new(),
            moves: SortedMap::new(),
            members: Members::default(),
            roster: Arc::default(),
            version: ClusterVersion::default(),
            tokens: Arc::default(),
            backed_up: 0,
            index: Index::default(),
        }
    }
}

impl Catalogue {
    /// Returns the id that the next server will get.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Returns two counters that grow with each new server, and with each change of the tokens.
    #[must_use]
    pub fn stamp(&self) -> (u64, u64) {
        (self.next, self.tokens.revision)
    }

    #[must_use]
    pub fn entry(&self, id: ServerId) -> Option<&Arc<Entry>> {
        self.entries.get(&id)
    }

    /// Whether the server existed and has been deleted.
    #[must_use]
    pub fn is_gone(&self, id: ServerId) -> bool {
        id != ServerId::DIRECTORY && id.0 < self.next && !self.entries.contains_key(&id)
    }

    /// Looks a server up by class and name.
    #[must_use]
    pub fn named(&self, class: &str, name: &str) -> Option<ServerId> {
        self.names
            .get(&(class.to_owned(), name.to_owned()))
            .copied()
    }

    /// Returns the server's move record, if it has one.
    #[must_use]
    pub fn moves(&self, id: ServerId) -> Option<&Moves> {
        self.moves.get(&id)
    }

    #[must_use]
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Returns all running servers, ordered by id.
    pub fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.values()
    }

    /// Returns the running servers whose ids are at least `first`, in order.
    pub fn entries_from(&self, first: ServerId) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.range(first..).map(|(_, entry)| entry)
    }

    /// Returns the number of replicas on `host`.
    #[must_use]
    pub fn load(&self, host: HostId) -> usize {
        self.index.loads.get(&host).copied().unwrap_or(0)
    }

    /// Applies a change and returns its inverse.
    pub fn apply(&mut self, change: &Change) -> Change {
        let mut inverse = Change::default();
        for id in &change.end {
            if let Some(entry) = self.entries.remove(id) {
                if let Some(name) = &entry.name
                    && self.named(&entry.class, name) == Some(*id)
                {
                    self.names.remove(&(entry.class.clone(), name.clone()));
                }
                self.index.remove(&entry);
                inverse.begin.push(entry);
            }
        }
        for entry in &change.begin {
            self.next = self.next.max(entry.id.0 + 1);
            // A name leads to the lowest partition that exists, because a backup may have lacked the first.
            let is_lower = |id: ServerId| (entry.group()..entry.id).contains(&id);
            if let Some(name) = &entry.name
                && !self.named(&entry.class, name).is_some_and(is_lower)
            {
                self.names
                    .insert((entry.class.clone(), name.clone()), entry.id);
            }
            if let Some(replaced) = self.entries.insert(entry.id, Arc::clone(entry)) {
                self.index.remove(&replaced);
            }
            self.index.add(entry);
            inverse.end.push(entry.id);
        }
        let ended = change.end.iter();
        let ended =
            ended.filter(|id| !self.entries.contains_key(id) && self.moves.contains_key(id));
        let forgotten: Vec<(ServerId, Option<Moves>)> = ended.map(|id| (*id, None)).collect();
        for (id, moves) in change.moves.iter().chain(&forgotten) {
            inverse
                .moves
                .push((*id, self.set_moves(*id, moves.clone())));
        }
        if let Some(members) = &change.members {
            inverse.members = Some(std::mem::replace(&mut self.members, members.clone()));
        }
        if let Some(roster) = &change.roster {
            inverse.roster = Some(std::mem::replace(&mut self.roster, Arc::clone(roster)));
        }
        if let Some(version) = change.version {
            inverse.version = Some(std::mem::replace(&mut self.version, version));
        }
        if let Some(tokens) = &change.tokens {
            inverse.tokens = Some(std::mem::replace(&mut self.tokens, Arc::clone(tokens)));
        }
        inverse.backed_up = change
            .backed_up
            .map(|it| std::mem::replace(&mut self.backed_up, it));
        inverse
    }

    /// Sets or removes the move record of a server, and returns the previous one.
    fn set_moves(&mut self, id: ServerId, moves: Option<Moves>) -> Option<Moves> {
        self.index.moving.remove(&id);
        let Some(moves) = moves else {
            return self.moves.remove(&id);
        };
        self.index.moving.extend(moves.coming.as_ref().map(|_| id));
        self.moves.insert(id, moves)
    }

    /// Asserts that the names and the index follow from the entries. Only for tests and simulations.
    pub(crate) fn assert_invariants(&self) {
        let (mut index, mut named) = (Index::default(), std::collections::BTreeSet::new());
        for (id, entry) in &self.entries {
            assert!(
                *id == entry.id && id.0 < self.next,
                "{id} has been allocated"
            );
            if let Some(name) = &entry.name
                && named.insert(entry.group())
            {
                assert_eq!(
                    self.named(&entry.class, name),
                    Some(*id),
                    "names are unique"
                );
            }
            index.add(entry);
        }
        assert_eq!(
            self.names.len(),
            named.len(),
            "only servers that exist have names"
        );
        for (id, moves) in &self.moves {
            assert!(
                self.entries.contains_key(id),
                "only servers that exist move"
            );
            index.moving.extend(moves.coming.as_ref().map(|_| id));
        }
        assert!(self.index == index, "the index follows from the entries");
    }

    /// Undoes a change, given its inverse and the previous value of `next`. The ids that the change
    /// allocated become free again.
    pub fn undo(&mut self, inverse: &Change, next: u64) {
        self.apply(inverse);
        self.next = next;
    }
}

impl Wire for Entry {
    const BYTES_MIN: usize = 24;
    fn write(&self, to: &mut Writer) {
        self.id.write(to);
        to.str(&self.class);
        to.bytes(&self.args);
        self.name.write(to);
        to.option(self.owner, |to, session| to.u128(session));
        to.u32(self.tolerance);
        to.i32(self.priority);
        let flags = (u8::from(self.durable) * DURABLE) | self.reads.flag(READS_ANY);
        let flags = flags | (u8::from(self.affinity.is_some()) * HAS_AFFINITY);
        let flags = flags | (u8::from(self.coordination.is_some()) * HAS_COORDINATION);
        let has_other_model = self.protocol.is_promoted() || self.creator().is_some();
        let flags = flags | (u8::from(has_other_model) * OTHER_MODEL);
        to.u8(flags | (self.protocol.kind().tag() << 1));
        self.hosts.write(to);
        self.policy().write(to);
        self.affinity.iter().for_each(|affinity| affinity.write(to));
        self.coordination.iter().for_each(|it| it.write(to));
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let id: ServerId = from.value()?;
        // The directory has no entry for itself. The largest id is invalid because `next` would
        // overflow.
        if id == ServerId::DIRECTORY || id.0 == u64::MAX {
            return Err(WireError::BadValue("a server id"));
        }
        let flags;
        Ok(Self {
            id,
            class: from.value()?,
            args: from.bytes()?.to_vec(),
            name: from.value()?,
            owner: from.option(Reader::u128)?,
            tolerance: from.u32()?,
            priority: from.i32()?,
            durable: {
                flags = from.u8()?;
                flags & DURABLE != 0
            },
            hosts: from.value()?,
            reads: Reads::from_flag(flags & READS_ANY),
            protocol: match Replication::from_tag(
                (flags & !(READS_ANY | HAS_AFFINITY | OTHER_MODEL | HAS_COORDINATION)) >> 1,
            ) {
                Some(kind) if flags & OTHER_MODEL != 0 => {
                    ProtocolRecord::read_other_model(kind, from)?
                }
                Some(kind) => ProtocolRecord::read(kind, from)?,
                None => return Err(WireError::BadValue("a server's flags")),
            },
            affinity: (flags & HAS_AFFINITY != 0)
                .then(|| from.value())
                .transpose()?,
            coordination: (flags & HAS_COORDINATION != 0)
                .then(|| from.value())
                .transpose()?,
        })
    }
}

impl Wire for Change {
    const BYTES_MIN: usize = 2;
    fn write(&self, to: &mut Writer) {
        self.begin.write(to);
        self.end.write(to);
        // The format of release 0.1.0 ends here. The newer fields are written only if they are in
        // use.
        let has_more = self.has_later_fields();
        if self.members.is_some() || !self.moves.is_empty() || has_more {
            self.moves.write(to);
            self.members.write(to);
        }
        if has_more {
            self.roster.write(to);
            self.version.write(to);
        }
        if let Some(tokens) = &self.tokens {
            tokens.write(to);
            self.backed_up.iter().for_each(|it| it.write(to));
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let begin: Vec<Arc<Entry>> = from.value()?;
        let end = from.value()?;
        let (mut moves, mut members) = (Vec::new(), None);
        if from.remaining() > 0 {
            (moves, members) = from.value()?;
        }
        let more = (from.remaining() > 0).then(|| from.value()).transpose()?;
        let (roster, version) = more.unwrap_or((None, None));
        Ok(Self {
            begin,
            end,
            moves,
            members,
            roster,
            version,
            tokens: (from.remaining() > 0).then(|| from.value()).transpose()?,
            backed_up: (from.remaining() > 0).then(|| from.value()).transpose()?,
        })
    }
}

impl Wire for Catalogue {
    const BYTES_MIN: usize = 9;
    fn write(&self, to: &mut Writer) {
        to.u64(self.next);
        to.sequence(self.entries.values(), |to, entry| entry.write(to));
        // The format of release 0.1.0 ends here. The newer fields are written only if they are in
        // use.
        let has_tokens = self.tokens.revision > 0 || self.backed_up > 0;
        let has_version = self.version != ClusterVersion::default() || has_tokens;
        let has_roster = *self.roster != Roster::default() || has_version;
        if !self.members.has_initial_members() || !self.moves.is_empty() || has_roster {
            self.moves.write(to);
            self.members.write(to);
        }
        if has_roster {
            self.roster.write(to);
        }
        if has_version {
            self.version.write(to);
        }
        if has_tokens {
            self.tokens.write(to);
        }
        if self.backed_up > 0 {
            to.u64(self.backed_up);
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let next = from.u64()?;
        let begin: Vec<Arc<Entry>> = from.value()?;
        let named = begin.iter().filter(|entry| entry.name.is_some());
        let named = std::collections::BTreeSet::from_iter(named.map(|it| it.group())).len();
        let count = begin.len();
        let mut catalogue = Self::default();
        catalogue.apply(&Change {
            begin,
            ..Change::default()
        });
        if catalogue.next > next {
            return Err(WireError::BadValue("a server id"));
        }
        if catalogue.entries.len() < count || catalogue.names.len() < named {
            return Err(WireError::BadValue(
                "the server list (duplicate id or name)",
            ));
        }
        catalogue.next = next;
        if from.remaining() > 0 {
            let moves = from.sequence(10, |from| Ok((from.value()?, from.value()?)))?;
            for (id, moves) in moves {
                catalogue.set_moves(id, Some(moves));
            }
            catalogue.members = from.value()?;
        }
        if from.remaining() > 0 {
            catalogue.roster = from.value()?;
        }
        if from.remaining() > 0 {
            catalogue.version = from.value()?;
        }
        if from.remaining() > 0 {
            catalogue.tokens = from.value()?;
        }
        if from.remaining() > 0 {
            catalogue.backed_up = from.u64()?;
        }
        Ok(catalogue)
    }
}
