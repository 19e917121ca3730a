//! The encoding of two parts of the directory's state: the cluster's hosts (`Members`), and the
//! record of how a server's replicas move between hosts (`Moves`).

use super::{Member, Members, Moves, PendingMove};
use crate::identity::{HostId, PublicKey};
use crate::wire::{Reader, Wire, WireError, Writer};

impl Wire for Member {
    const BYTES_MIN: usize = 14;
    fn write(&self, to: &mut Writer) {
        to.str(&self.name);
        to.str(&self.address);
        to.u64(self.folder);
        self.replaces.write(to);
        to.bool(self.leaves);
        self.key.write(to);
        self.admission.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            name: from.value()?,
            address: from.value()?,
            folder: from.u64()?,
            replaces: from.value()?,
            leaves: from.bool()?,
            key: from.value()?,
            admission: from.value()?,
        })
    }
}

impl Wire for Members {
    const BYTES_MIN: usize = 5;
    fn write(&self, to: &mut Writer) {
        to.u16(self.next);
        to.sequence(&self.hosts, |to, (id, member)| {
            id.write(to);
            member.write(to);
        });
        to.sequence(&self.programs, |to, (name, key)| {
            to.str(name);
            key.write(to);
        });
        to.bool(self.open);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let next = from.u16()?;
        let hosts = from.sequence(2 + Member::BYTES_MIN, |from| {
            Ok((HostId::read(from)?, Member::read(from)?))
        })?;
        // Every id is below `next`. The list is empty only before the first id is assigned, because
        // the last host is never removed.
        if hosts.iter().any(|(id, _)| id.0 >= next) || hosts.is_empty() && next > 0 {
            return Err(WireError::BadValue("a host id"));
        }
        let programs = from.sequence(1 + PublicKey::BYTES_MIN, |from| {
            Ok((String::read(from)?, PublicKey::read(from)?))
        })?;
        let members = Self {
            next,
            hosts: hosts.into_iter().collect(),
            programs: programs.into_iter().collect(),
            open: from.bool()?,
        };
        if members.has_initial_members() && members != Self::default() {
            return Err(WireError::BadValue("the host list"));
        }
        Ok(members)
    }
}

impl Wire for Moves {
    const BYTES_MIN: usize = 4;
    fn write(&self, to: &mut Writer) {
        self.first.write(to);
        to.u16(self.replicas);
        to.option(self.coming.as_ref(), |to, coming| {
            coming.hosts.write(to);
            coming.instead_of.write(to);
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            first: from.value()?,
            replicas: from.u16()?,
            coming: from.option(|from| {
                Ok(PendingMove {
                    hosts: from.value()?,
                    instead_of: from.value()?,
                })
            })?,
        })
    }
}
