//! What a backup keeps of a group, and how a new group begins with it.
//!
//! It is what all replicas share of a snapshot: the state, the exactly-once table and the journal
//! after some command. The new group has other ballots and votes, and knows nothing of what its
//! clients have heard since: it refuses their sessions.

use super::snapshot::{Saved, Shared};
use super::{Ballot, Configuration, Executive};
use crate::identity::Caller;
use crate::protocol::{LogIndex, Output, ReplicaId};
use crate::wire::{Part, WireError};

/// The state of a group after one of its commands, with all that belongs to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup(Shared);

impl Backup {
    /// What [`Protocol::snapshot`](crate::protocol::Protocol::snapshot) gave.
    ///
    /// # Errors
    /// If the bytes are something else.
    pub fn read(bytes: &Part) -> Result<Backup, WireError> {
        Shared::from_part(bytes).map(Backup)
    }

    /// The last command in it.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.0.last.log_index
    }

    /// The service's state.
    #[must_use]
    pub fn state(&self) -> &Part {
        &self.0.state
    }

    /// The same with another state.
    #[must_use]
    pub fn with_state(mut self, state: Part) -> Backup {
        self.0.state = state;
        self
    }

    /// The next generation of programs' sessions at the time of the backup.
    #[must_use]
    pub fn next_generation(&self) -> u64 {
        self.0.sessions.next_generation(Caller::Program)
    }

    /// The initial stable storage for the first replica of a group restored from this backup. The
    /// group refuses the old sessions; `generation` is the next one of the backup's directory.
    #[must_use]
    pub fn bootstraps(mut self, replica_id: ReplicaId, generation: u64) -> Vec<Part> {
        let shared = &mut self.0;
        shared.sessions.end_all(generation);
        shared.journal.begin_session();
        shared.configuration = Configuration::new(vec![replica_id]);
        let ballot: Ballot = shared.last.ballot.above(replica_id);
        let saved = Saved {
            shared: self.0,
            last_tried: ballot,
            next_ballot: ballot,
            votes: Vec::new(),
            committed: Vec::new(),
            peer_state: Ballot::ZERO,
        };
        saved.parts()
    }
}

impl Executive {
    /// Somebody wants a snapshot of what is issued by now.
    pub(super) fn handle_want_snapshot(&mut self, out: &mut Vec<Output>) {
        if !self.snapshots.is_being_taken() {
            self.take_snapshot(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Time;
    use crate::identity::RequestId;
    use crate::protocol::executive::bench::{Bench, bytes, command, up_to};
    use crate::protocol::executive::{Config, Message, Recovered};
    use crate::protocol::{Input, Protocol, Refusal, Request, Role};

    /// The snapshot that a device takes of these issued commands when it is wanted.
    fn backup() -> Backup {
        let mut bench = Bench::new(3);
        let (commands, frontier) = ((1..=3).map(command).collect(), up_to(3));
        let _ = bench.says(1, &Message::Commands { commands, frontier });
        let out = bench.step(Input::WantSnapshot);
        let log_index = LogIndex(3);
        assert!(out.contains(&Output::TakeSnapshot { log_index }), "{out:?}");
        // Once is enough.
        let out = bench.step(Input::WantSnapshot);
        assert!(
            !out.contains(&Output::TakeSnapshot { log_index }),
            "{out:?}"
        );
        let state = b"the state".to_vec().into();
        let _ = bench.step(Input::SnapshotTaken { log_index, state });
        let (taken, parts) = bench.replica_id.snapshot().unwrap();
        assert_eq!(taken, log_index);
        Backup::read(&parts.concat().into()).unwrap()
    }

    #[test]
    fn a_new_group_begins_with_it_and_does_not_know_old_sessions() {
        let backup = backup();
        assert_eq!(backup.log_index(), LogIndex(3));
        assert_eq!(**backup.state(), *b"the state");
        let now = Time::from_nanos(1 << 60);
        let backup = backup.with_state(b"another".to_vec().into());
        let recovered = Recovered {
            snapshot: Some(backup.bootstraps(ReplicaId(0), 1).concat().into()),
            records: Vec::new(),
        };
        let alone = Configuration::new(vec![ReplicaId(0)]).unwrap();
        let config = Config::new(ReplicaId(0), alone);
        let mut out = Vec::new();
        let mut replica_id = Executive::recover(config, 1, now, &recovered, &mut out).unwrap();
        let installed = Output::Install {
            log_index: LogIndex(3),
            state: b"another".to_vec().into(),
        };
        assert_eq!(out, [installed]);
        // Alone it leads as soon as nobody else turned out to.
        let mut at = now;
        while replica_id.status().role != Role::Leading {
            at = at + std::time::Duration::from_millis(100);
            out.clear();
            replica_id.step(Input::Tick, at, &mut out);
            for output in std::mem::take(&mut out) {
                if let Output::Persist { write_sequence, .. } = output {
                    replica_id.step(Input::Durable { write_sequence }, at, &mut out);
                }
            }
        }
        let id = RequestId {
            session: Caller::Program.session(2, 7),
            sequence: 1,
        };
        let request = Request {
            id,
            acknowledged: 0,
            call: bytes("call"),
        };
        out.clear();
        replica_id.step(Input::Request(request), at, &mut out);
        let refused = Output::Refused {
            id,
            why: Refusal::UnknownSession,
        };
        assert!(out.contains(&refused), "{out:?}");
    }
}
