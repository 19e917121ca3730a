//! The encoding of two parts of the directory's state: the cluster's hosts (`Members`), and the
//! record of how a server's replicas move between hosts (`Moves`).

use super::{Member, Members, Moves, PendingMove};
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;
use std::collections::BTreeSet;

/// The flags that follow the lists of hosts and clients. Release 0.2.0 knew only the first.
const OPEN: u8 = 1;
/// Set if the read-only clients, and the next and former keys of each host, follow.
const MORE_KEYS: u8 = 2;

wire_struct!(Member, 14, {
    name, address, folder, replaces, leaves, key, admission;
    next_key: None, former_keys: Vec::new(),
});

impl Wire for Members {
    const BYTES_MIN: usize = 5;
    fn write(&self, to: &mut Writer) {
        to.u16(self.next);
        self.hosts.write(to);
        self.programs.write(to);
        let is_rotated = |it: &Member| it.next_key.is_some() || !it.former_keys.is_empty();
        let has_more = !self.readers.is_empty() || self.hosts.values().any(is_rotated);
        to.u8((u8::from(self.open) * OPEN) | (u8::from(has_more) * MORE_KEYS));
        if has_more {
            to.sequence(&self.readers, |to, name| to.str(name));
            for member in self.hosts.values() {
                member.next_key.write(to);
                member.former_keys.write(to);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let next = from.u16()?;
        let hosts: SortedMap<HostId, Member> = from.value()?;
        // Every id is below `next`. The list is empty only before the first id is assigned, because
        // the last host is never removed.
        if hosts.keys().any(|id| id.0 >= next) || hosts.is_empty() && next > 0 {
            return Err(WireError::BadValue("a host id"));
        }
        let programs = from.value()?;
        let flags = from.u8()?;
        if flags > OPEN | MORE_KEYS {
            return Err(WireError::BadValue("the flags of the host list"));
        }
        let mut members = Self {
            next,
            hosts,
            programs,
            readers: BTreeSet::new(),
            open: flags & OPEN != 0,
        };
        if flags & MORE_KEYS != 0 {
            members.readers.extend(from.value::<Vec<String>>()?);
            for member in members.hosts.values_mut() {
                (member.next_key, member.former_keys) = from.value()?;
            }
        }
        if members.has_initial_members() && members != Self::default() {
            return Err(WireError::BadValue("the host list"));
        }
        Ok(members)
    }
}

/// The flags of a move record. Before cluster version 4 there was only the first.
const PENDING: u8 = 1;
/// Set if the fields of cluster version 4 follow.
const NUMBERED: u8 = 2;

impl Wire for Moves {
    const BYTES_MIN: usize = 4;
    fn write(&self, to: &mut Writer) {
        self.first.write(to);
        to.u16(self.replicas);
        let has_more = self.number > 0 || !self.former.is_empty();
        to.u8((u8::from(self.coming.is_some()) * PENDING) | (u8::from(has_more) * NUMBERED));
        if has_more {
            to.varint(self.number);
            self.former.write(to);
        }
        if let Some(coming) = &self.coming {
            coming.hosts.write(to);
            coming.instead_of.write(to);
            if self.number > 0 {
                coming.incarnations.write(to);
                to.bool(coming.is_cancelled);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut moves = Self::begin(from.value()?);
        moves.replicas = from.u16()?;
        let flags = from.u8()?;
        if flags > PENDING | NUMBERED {
            return Err(WireError::BadValue("the flags of a move"));
        }
        if flags & NUMBERED != 0 {
            (moves.number, moves.former) = (from.varint()?, from.value()?);
        }
        if flags & PENDING != 0 {
            let coming = moves.coming.insert(PendingMove::default());
            (coming.hosts, coming.instead_of) = from.value()?;
            if moves.number > 0 {
                (coming.incarnations, coming.is_cancelled) = (from.value()?, from.bool()?);
            }
        }
        Ok(moves)
    }
}
