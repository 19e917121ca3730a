//! Whether the replicas of a server have the same state. They tell each other what identifies it
//! after certain commands; one that differs from a majority ends its part, before it leads and
//! gives wrong answers. Only states of the same program are compared.

use super::{Effect, Host};
use crate::identity::{HostId, ServerId};
use crate::kernel::replica::Hashed;
use crate::message::{StateMark, ToPeer};
use crate::wire::{Wire as _, Writer};
use std::collections::BTreeMap;

/// The states after so many commands are remembered for each server.
const REMEMBERED: usize = 4;
/// No more parts are named.
const PARTS_MAX: usize = 5;

/// What the hosts said of one server, by the number of the command.
type Marks = BTreeMap<u64, BTreeMap<HostId, StateMark>>;

/// What the hosts said.
#[derive(Debug, Default)]
pub(super) struct Agreement(BTreeMap<ServerId, Marks>);

impl Agreement {
    /// Takes what a host says, and gives what differs if `me` is wrong: among the replicas on so
    /// many hosts, more than half have another state.
    fn differs(
        &mut self,
        (me, from): (HostId, HostId),
        mark: StateMark,
        replicas: usize,
    ) -> Option<String> {
        let (server, committed) = (mark.server, mark.committed);
        let marks = self.0.entry(server).or_default();
        marks.entry(committed).or_default().insert(from, mark);
        while marks.len() > REMEMBERED {
            marks.pop_first();
        }
        let said = marks.get(&committed)?;
        let own = said.get(&me)?;
        let others = said
            .values()
            .filter(|other| other.program == own.program && other.digest.hash != own.digest.hash);
        let most = others.max_by_key(|other| same(said, other))?;
        if 2 * same(said, most) <= replicas {
            return None;
        }
        let parts: Vec<&str> = own.digest.differing(&most.digest).take(PARTS_MAX).collect();
        Some(if parts.is_empty() {
            String::new()
        } else {
            format!(", in {}", parts.join(", "))
        })
    }
}

/// How many have that state.
fn same(said: &BTreeMap<HostId, StateMark>, one: &StateMark) -> usize {
    let same = |other: &&StateMark| other.digest.hash == one.digest.hash;
    said.values().filter(same).count()
}

impl Host {
    /// A state of a replica here was hashed.
    pub(super) fn hashed(
        &mut self,
        hashed: Hashed,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let replica = self.replicas.get_mut(&hashed.server);
        if !replica.is_some_and(|replica| replica.hashed(&hashed)) {
            return Ok(());
        }
        let mark = StateMark {
            server: hashed.server,
            committed: hashed.committed,
            program: self.options.fingerprint.to_owned(),
            digest: hashed.digest,
        };
        let mut message = Writer::new();
        self.sender().write(&mut message);
        ToPeer::State(Box::new(mark.clone())).write(&mut message);
        effects.push(Effect::Heartbeat(message.into_bytes()));
        self.compare(self.options.me, mark, effects)
    }

    /// A host says which state its replica has.
    pub(super) fn compare(
        &mut self,
        from: HostId,
        mark: StateMark,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let (server, committed) = (mark.server, mark.committed);
        let Some(replica) = self.replicas.get(&server) else {
            self.seen.agreement.0.remove(&server);
            return Ok(());
        };
        let entry = &replica.entry;
        // Replicas that all execute compare their results themselves.
        if !entry.hosts.contains(&from) || entry.group.is_some() {
            return Ok(());
        }
        let both = (self.options.me, from);
        let Some(parts) = self.seen.agreement.differs(both, mark, entry.hosts.len()) else {
            return Ok(());
        };
        let what = format!(
            "{server} ({}): after command {committed} the state here is another than that of most \
             replicas{parts}",
            entry.class
        );
        if server == ServerId::DIRECTORY {
            // Without it this host does not know what runs where.
            return Err(what);
        }
        effects.push(Effect::Note(format!(
            "{what}. This replica has ended its part, and the others go on. Remove the folder \
             `server-{}` and start this host again: it copies their state, and has no vote",
            server.0
        )));
        if let Some(replica) = self.replicas.remove(&server) {
            replica.leave(effects);
            effects.push(Effect::Close(server));
        }
        // It is not begun again while this process lives.
        self.opening.insert(server);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Digest;

    fn mark(program: &str, committed: u64, total: u64) -> StateMark {
        StateMark {
            server: ServerId(3),
            committed,
            program: program.to_owned(),
            digest: Digest {
                hash: [u8::try_from(total).unwrap(); 32],
                bytes: 1,
                parts: vec![
                    ("store.name".to_owned(), 0),
                    ("store.total".to_owned(), total),
                ],
            },
        }
    }

    /// What the third of three hosts finds when they say this, one after the other.
    fn found(said: [StateMark; 3]) -> Option<String> {
        let mut agreement = Agreement::default();
        let hosts = (0..3).map(HostId);
        let found = hosts
            .zip(said)
            .filter_map(|(from, mark)| agreement.differs((HostId(2), from), mark, 3));
        found.last()
    }

    #[test]
    fn one_that_differs_from_a_majority_is_wrong_and_knows_in_what() {
        let wrong = found([mark("a", 1000, 7), mark("a", 1000, 7), mark("a", 1000, 8)]);
        assert_eq!(wrong.as_deref(), Some(", in store.total"));
        assert_eq!(found([7, 8, 7].map(|total| mark("a", 1000, total))), None);
        assert_eq!(found([7, 8, 9].map(|total| mark("a", 1000, total))), None);
    }

    #[test]
    fn states_of_other_commands_and_other_programs_are_not_compared() {
        assert_eq!(
            found([mark("a", 1000, 7), mark("a", 2000, 7), mark("a", 1000, 8)]),
            None
        );
        assert_eq!(
            found([mark("a", 1000, 7), mark("a", 1000, 7), mark("b", 1000, 8)]),
            None
        );
    }
}
