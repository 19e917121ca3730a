//! Epochs: the rules for membership changes.
//!
//! - The donor of a new epoch is a member of the active epoch. The new epoch starts from the
//!   donor's history, which is called the *cut*.
//! - Only the latest epoch can become active, and only when all its members have the cut. They must
//!   not lose it afterwards.
//! - A replica sends traffic only in an epoch that has become active and includes it. It sends no
//!   more in that epoch after it has restarted or has offered a cut of it.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::protocol::logical::{Epoch, Group, Message};

pub struct Epochs {
    group: Group,
    /// All epochs that have ever been active, by number.
    active: BTreeMap<u64, Epoch>,
    /// The (epoch, replica) pairs for which the replica has acknowledged that epoch's cut.
    installed: BTreeSet<(u64, ReplicaId)>,
    /// `spoke` is the last epoch in which each replica sent traffic, and `sealed` is the last epoch
    /// in which it must send no more.
    spoke: BTreeMap<ReplicaId, u64>,
    sealed: BTreeMap<ReplicaId, u64>,
}

impl Epochs {
    pub(super) fn new(group: &Group) -> Epochs {
        Epochs {
            group: group.clone(),
            active: [(group.active.number, group.active.clone())].into(),
            installed: BTreeSet::new(),
            spoke: BTreeMap::new(),
            sealed: BTreeMap::new(),
        }
    }

    /// Returns the epoch with this number, or a violation if it has never been active.
    pub(super) fn active(&self, number: u64) -> Result<&Epoch, String> {
        let epoch = self.active.get(&number);
        epoch.ok_or_else(|| format!("a replica is in epoch {number}, which was never active"))
    }

    pub(super) fn group(&self) -> &Group {
        &self.group
    }

    /// Checks a newer version of the group. A kernel may skip versions, but a member must have seen an
    /// epoch before that epoch can become active.
    pub(super) fn decided(&mut self, group: &Group) -> Result<(), String> {
        let before = std::mem::replace(&mut self.group, group.clone());
        let latest = group.latest();
        if let Some(donor) = group.next.as_ref().and_then(Epoch::donor)
            && group.active.place(donor.replica_id).is_none()
        {
            return Err(format!(
                "donor {} of epoch {} is not a member of the active epoch",
                donor.replica_id, latest.number
            ));
        }
        if group.active == before.active {
            return Ok(());
        }
        if before.next.as_ref() != Some(&group.active) {
            return Err(format!("invalid transition from {before:?} to {group:?}"));
        }
        let number = group.active.number;
        self.active.insert(number, group.active.clone());
        let lacks = |replica_id: &ReplicaId| !self.installed.contains(&(number, *replica_id));
        match group.active.replica_ids().skip(1).find(lacks) {
            Some(replica_id) => Err(format!(
                "epoch {number} is active, but replica {replica_id} lacks its cut"
            )),
            None => Ok(()),
        }
    }

    pub(super) fn closed(&mut self, replica_id: ReplicaId) {
        self.seal(
            replica_id,
            self.spoke.get(&replica_id).copied().unwrap_or(0),
        );
    }

    fn seal(&mut self, replica_id: ReplicaId, epoch: u64) {
        let sealed = self.sealed.entry(replica_id).or_default();
        *sealed = epoch.max(*sealed);
    }

    pub(super) fn sent(&mut self, from: ReplicaId, message: &Message) -> Result<(), String> {
        match message {
            Message::Installed(epoch) => drop(self.installed.insert((*epoch, from))),
            Message::Install(install) => self.seal(from, install.epoch - 1),
            Message::InEpoch(epoch, _) => {
                if self.active(*epoch)?.place(from).is_none()
                    || self.sealed.get(&from) >= Some(epoch)
                {
                    return Err(format!(
                        "replica {from} sent traffic in epoch {epoch}, which it has left or never \
                         joined"
                    ));
                }
                self.spoke.insert(from, *epoch);
            }
            Message::Heartbeat(own) => {
                let Epoch { number, members } = &own.group.active;
                if members.contains(&own.member) && own.holds != *number {
                    return Err(format!("member {from} has lost the cut of epoch {number}"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
