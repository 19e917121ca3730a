//! Detection of replicas whose state has diverged.
//!
//! Replicas exchange digests of their state at certain log indexes. A replica that differs from a
//! majority is stopped before it can become leader and return wrong answers. Only digests from the
//! same program are compared.

use super::Host;
use super::damage::Fault;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::Hashed;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::message::{StateMark, ToPeer};

/// Number of log indexes per server for which digests are kept.
const REMEMBERED: usize = 4;
/// Maximum number of differing parts named in the log line.
const PARTS_MAX: usize = 5;

/// The digests reported for one server, by log index and host.
type Marks = SortedMap<u64, SortedMap<HostId, StateMark>>;

/// The recently reported digests of all servers.
#[derive(Debug, Default)]
pub(super) struct Agreement(SortedMap<ServerId, Marks>);

impl Agreement {
    pub fn forget(&mut self, server: ServerId) {
        self.0.remove(&server);
    }

    /// Records the digest reported by `from`. If more than half of the server's `replicas` agree on
    /// a state that differs from that of `me`, returns a message suffix that names the differing
    /// parts (empty if they are unknown).
    fn differs(
        &mut self,
        me: HostId,
        from: HostId,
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

/// Counts the hosts that reported the same state as `one`.
fn same(said: &SortedMap<HostId, StateMark>, one: &StateMark) -> usize {
    let same = |other: &&StateMark| other.digest.hash == one.digest.hash;
    said.values().filter(same).count()
}

impl Host {
    /// Handles the finished hash of a local replica's state, and broadcasts it if it is due for
    /// comparison.
    pub(super) fn hashed(
        &mut self,
        hashed: Hashed,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let replica = self.replicas.get_mut(&hashed.server);
        if let Some(why) = hashed.panic.clone().filter(|_| replica.is_some()) {
            return self.contain(Fatal::Panicked(hashed.server, why), effects);
        }
        if !replica.is_some_and(|replica| replica.hashed(&hashed)) {
            return Ok(());
        }
        let mark = StateMark {
            server: hashed.server,
            committed: hashed.committed,
            program: self.options.fingerprint.to_owned(),
            digest: hashed.digest,
        };
        let message = ToPeer::State(Box::new(mark.clone())).sent_by(self.sender());
        effects.push(Effect::Heartbeat(message));
        self.compare(self.options.me, mark, effects)
    }

    /// Compares a reported digest with the others, and stops the local replica if it has
    /// diverged.
    pub(super) fn compare(
        &mut self,
        from: HostId,
        mark: StateMark,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let (server, committed) = (mark.server, mark.committed);
        let Some(replica) = self.replicas.get(&server) else {
            self.seen.agreement.forget(server);
            return Ok(());
        };
        let entry = &replica.entry;

        if !entry.hosts.contains(&from) || !entry.properties().needs_comparison {
            return Ok(());
        }
        let Some(parts) =
            self.seen
                .agreement
                .differs(self.options.me, from, mark, entry.hosts.len())
        else {
            return Ok(());
        };
        let why = format!(
            "the state of this replica has diverged from the majority at log index {committed}{parts}"
        );
        if server == ServerId::DIRECTORY {
            // The host cannot run without its directory replica, so this error is fatal.
            return Err(Fatal::DirectoryDiverged(format!(
                "{server} (directory): {why}"
            )));
        }
        self.stop_replica(server, Fault::Divergence, why, effects);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_client::message::Digest;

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

    /// Returns the result at the third of three hosts when they report these digests in order.
    fn found(said: [StateMark; 3]) -> Option<String> {
        let mut agreement = Agreement::default();
        let hosts = (0..3).map(HostId);
        let found = hosts
            .zip(said)
            .filter_map(|(from, mark)| agreement.differs(HostId(2), from, mark, 3));
        found.last()
    }

    #[test]
    fn replica_that_differs_from_the_majority_names_the_differing_parts() {
        let wrong = found([mark("a", 1000, 7), mark("a", 1000, 7), mark("a", 1000, 8)]);
        assert_eq!(wrong.as_deref(), Some(", in store.total"));
        assert_eq!(found([7, 8, 7].map(|total| mark("a", 1000, total))), None);
        assert_eq!(found([7, 8, 9].map(|total| mark("a", 1000, total))), None);
    }

    #[test]
    fn digests_of_other_indexes_or_programs_are_not_compared() {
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
