//! The directory's decisions about replicas that move.
//!
//! If a server's log decides its membership, a replica moves in two steps. The directory records the
//! move and its number, and later the outcome that the server reports for that number. Unless the
//! server is lost, nothing else ends or replaces a pending move, so the [holders](Catalogue::holders) of a
//! server always include its members. Servers gain and lose replicas in the same way.
//!
//! Before cluster version 4, moves have no numbers and cannot be cancelled.

#[cfg(test)]
mod tests;

use super::{Catalogue, Change, Directory, Entry, Moves, PendingMove};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::Sort;
use cmsl_client::call::directory::DirectoryReply;

/// The cluster version from which moves are numbered, and former hosts are recorded.
pub(crate) const NUMBERED_MOVES: u16 = 4;

impl Directory {
    /// Records a pending move of a server's replicas.
    pub(super) fn begin_move(
        &self,
        server: ServerId,
        hosts: &[HostId],
        instead_of: Option<HostId>,
    ) -> Option<Change> {
        let entry = self.live.entry(server)?;
        let mut moves = self.live.moves_or_first(entry);
        let is_free = |it: &HostId| !entry.hosts.contains(it) && self.live.members().stays(*it);
        let goes = instead_of.is_none_or(|host| entry.hosts.contains(&host));
        let has_forgotten = |host| {
            let incarnation = self.incarnation(host).filter(|_| self.live.numbers_moves());
            entry.hosts.len() > 2
                && incarnation.is_some_and(|it| !entry.policy().has_replica(entry, host, it))
        };
        let has_surplus = entry.hosts.len() > moves.replicas.into();
        let comes = match hosts {
            [] => instead_of.is_some_and(|host| has_surplus || has_forgotten(host)),
            _ => hosts.iter().all(is_free),
        };
        if !goes || !comes || self.live.must_await_move(entry) {
            return None;
        }
        // If a server in memory loses its majority, a single target knows whether the state has survived. One
        // of several would not.
        let hosts = hosts.get(..1).filter(|_| !entry.durable).unwrap_or(hosts);
        let mut coming = PendingMove {
            hosts: hosts.to_vec(),
            instead_of,
            ..PendingMove::default()
        };
        if self.live.numbers_moves() {
            moves.number = moves.number.checked_add(1)?;
            let bound = hosts.iter().filter(|_| !entry.durable);
            coming.incarnations = bound
                .map(|it| self.incarnation(*it))
                .collect::<Option<_>>()?;
        }
        let before = moves.coming.replace(coming);
        (before != moves.coming).then(|| moves.into_change(server))
    }

    fn incarnation(&self, host: HostId) -> Option<u64> {
        let shared = self.shared();
        let known = shared.hosts.iter().find(|it| it.id == host)?;
        (known.incarnation != 0).then_some(known.incarnation)
    }

    pub(super) fn cancel_move(&self, server: ServerId, number: u64) -> Option<Change> {
        let before = self.live.moves(server)?;
        let mut moves = before.clone();
        moves.cancel();
        (self.live.numbers_moves() && before.number == number && moves != *before)
            .then(|| moves.into_change(server))
    }

    /// Records the outcome of a move. Its number can exceed the recorded one if all hosts have started
    /// from copies of their folders.
    pub(super) fn end_move(
        &self,
        server: ServerId,
        number: u64,
        hosts: &[HostId],
    ) -> Option<Change> {
        let entry = self.live.entry(server)?;
        let mut moves = self.live.moves_or_first(entry);
        if !self.live.numbers_moves() || !moves.awaits(number) {
            return None;
        }
        let after = entry.on_hosts(hosts, &moves.coming.take().unwrap_or_default())?;
        moves.number = number;
        Some(self.change_holders(after, moves))
    }

    /// Records a membership that a server's replicas have committed without a number.
    pub(super) fn moved(&self, server: ServerId, hosts: &[HostId]) -> Option<Change> {
        let entry = self.live.entry(server)?;
        let mut moves = self.live.moves(server).filter(|it| it.number == 0)?.clone();
        let after = entry.on_hosts(hosts, &PendingMove::default())?;
        // This also ends a pending removal, which is decided again for the new membership.
        moves
            .coming
            .take_if(|it| it.hosts.iter().all(|host| hosts.contains(host)));
        (after.hosts != entry.hosts).then(|| Change {
            moves: vec![(server, Some(moves))],
            ..Change::of_entry(after)
        })
    }

    /// Returns the change to a new entry of a server whose membership the directory decides.
    pub(super) fn change_group(&self, after: Entry) -> Change {
        let moves = self.live.moves_or_first(&after);
        self.change_holders(after, moves)
    }

    /// Returns the change to a new entry and move record, in which no move is pending.
    fn change_holders(&self, after: Entry, mut moves: Moves) -> Change {
        if let Some(before) = self
            .live
            .entry(after.id)
            .filter(|_| self.live.numbers_moves())
        {
            moves.add_former(self.live.holders(before), &after.all_hosts());
            moves.former.retain(|it| self.live.members().stays(*it));
        }
        let is_new = moves != self.live.moves_or_first(&after);
        Change {
            moves: Vec::from_iter(is_new.then_some((after.id, Some(moves)))),
            ..Change::of_entry(after)
        }
    }

    /// Records every host as a former host of the servers that may have moved away from it.
    pub(super) fn discard_moved(&self) -> (DirectoryReply, Change) {
        let mut change = Change::default();
        if !self.live.numbers_moves() {
            let why = "the cluster version is not finalized; run `kernel finalize` first";
            return (DirectoryReply::Invalid(why.to_owned()), change);
        }
        let members = self.members();
        for entry in self.live.entries().filter(|it| it.durable) {
            let mut moves = self.live.moves_or_first(entry);
            let known = moves.former.len();
            moves.add_former(
                members.joined().map(|(id, _)| id),
                &self.live.holders(entry),
            );
            let may_have_moved =
                self.live.moves(entry.id).is_some() || entry.policy().decision().is_some();
            if may_have_moved && moves.former.len() > known {
                change.moves.push((entry.id, Some(moves)));
            }
        }
        (DirectoryReply::Done, change)
    }
}

impl Entry {
    /// Returns the entry after a move that has resulted in `hosts`, or `None` if there are none.
    fn on_hosts(&self, hosts: &[HostId], ended: &PendingMove) -> Option<Self> {
        let old = self.hosts.iter().filter(|host| hosts.contains(host));
        let new = hosts.iter().filter(|host| !self.hosts.contains(host));
        let hosts: Vec<HostId> = old.chain(new).copied().collect();
        (!hosts.is_empty()).then(|| Self {
            protocol: self.protocol.after_move(self, ended, &hosts),
            hosts,
            ..self.clone()
        })
    }
}

impl PendingMove {
    /// Returns the hosts of a group after this move.
    #[must_use]
    pub fn applied_to(&self, group: &[HostId]) -> Vec<HostId> {
        let stays = group.iter().filter(|host| Some(**host) != self.instead_of);
        let new = self.hosts.iter().filter(|host| !group.contains(host));
        stays.chain(new).copied().collect()
    }

    /// Whether this incarnation of a host receives a replica.
    pub(crate) fn is_for(&self, host: HostId, incarnation: u64) -> bool {
        let position = self.hosts.iter().position(|it| *it == host);
        position.is_some_and(|at| {
            self.incarnations
                .get(at)
                .is_none_or(|it| *it == incarnation)
        })
    }
}

impl Moves {
    /// Whether the outcome of the move with this number has yet to be recorded.
    pub(crate) fn awaits(&self, number: u64) -> bool {
        number > self.number || (number > 0 && number == self.number && self.coming.is_some())
    }

    /// Asks the server to cancel the pending move, which gets a number if it has none.
    pub(super) fn cancel(&mut self) {
        if let Some(coming) = &mut self.coming {
            coming.is_cancelled = true;
            self.number = self.number.max(1);
        }
    }

    fn add_former(&mut self, hosts: impl IntoIterator<Item = HostId>, except: &[HostId]) {
        self.former
            .extend(hosts.into_iter().filter(|it| !except.contains(it)));
        self.former.order();
        self.former.dedup();
    }

    fn into_change(self, server: ServerId) -> Change {
        Change {
            moves: vec![(server, Some(self))],
            ..Change::default()
        }
    }
}

impl Catalogue {
    pub(crate) fn numbers_moves(&self) -> bool {
        self.version.active >= NUMBERED_MOVES
    }

    /// Returns the hosts that have a replica of a server, or are receiving one.
    pub(crate) fn holders(&self, entry: &Entry) -> Vec<HostId> {
        let mut hosts = entry.all_hosts();
        hosts.extend(self.coming(entry.id).into_iter().flat_map(|it| &it.hosts));
        hosts
    }

    /// Whether a server has a pending move that must end before another begins, and before its target
    /// hosts leave. A move that cannot be cancelled is given up if the server has a majority without
    /// those hosts, even after the move.
    pub(crate) fn must_await_move(&self, entry: &Entry) -> bool {
        self.coming(entry.id).is_some_and(|coming| {
            self.numbers_moves() || 2 * coming.hosts.len() >= coming.applied_to(&entry.hosts).len()
        })
    }

    /// Whether a server depends on this host.
    pub(crate) fn needs(&self, host: HostId) -> bool {
        self.entries()
            .any(|entry| match self.must_await_move(entry) {
                true => self.holders(entry).contains(&host),
                false => entry.all_hosts().contains(&host),
            })
    }

    /// Whether a host has given up a replica of a server under cluster version 4.
    pub(crate) fn is_former(&self, server: ServerId, host: HostId) -> bool {
        self.moves(server)
            .is_some_and(|it| it.former.contains(&host))
    }
}
