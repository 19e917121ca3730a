//! Epochs: each has a donor from the active one, and becomes active only as the latest, when all
//! its members have the cut, which they keep. A device speaks only in an epoch that became active
//! and has it as a member, and no more once it has restarted or has offered a cut of it.

use std::collections::{BTreeMap, BTreeSet};

use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::protocol::multicast::{Epoch, Group, Message};

/// The property.
pub struct Epochs {
    group: Group,
    /// All that became active.
    active: BTreeMap<u64, Epoch>,
    /// Who has said that it has the cut of which epoch.
    installed: BTreeSet<(u64, ReplicaId)>,
    /// The last epoch in which each device spoke, and the last in which it may speak no more.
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

    /// The epoch with this number, in which a device acts.
    pub(super) fn active(&self, number: u64) -> Result<&Epoch, String> {
        let epoch = self.active.get(&number);
        epoch.ok_or_else(|| format!("a device is in epoch {number}, which was never active"))
    }

    pub(super) fn decided(&mut self, group: &Group) -> Result<(), String> {
        let before = std::mem::replace(&mut self.group, group.clone());
        let number = group.latest().number;
        if let Some(donor) = group.latest().replica_ids().next()
            && before.active.place(donor).is_none()
        {
            return Err(format!(
                "donor {donor} of epoch {number} was not in the active one"
            ));
        }
        let follows = match group.next {
            Some(_) => group.active == before.active && number > before.latest().number,
            None => before.next.as_ref() == Some(&group.active),
        };
        if !follows {
            return Err(format!("{group:?} follows {before:?}"));
        }
        if group.next.is_some() {
            return Ok(());
        }
        self.active.insert(number, group.active.clone());
        let lacks = |replica_id: &ReplicaId| !self.installed.contains(&(number, *replica_id));
        match group.active.replica_ids().skip(1).find(lacks) {
            Some(replica_id) => Err(format!(
                "epoch {number} is active, and device {replica_id} lacks its cut"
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
                        "device {from} speaks in epoch {epoch}, and is out of it"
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
