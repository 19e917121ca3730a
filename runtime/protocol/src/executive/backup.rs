//! Backing up a server, and restoring the backup as a new server.
//!
//! A backup is the part of a snapshot that is the same on every replica: the state of the service
//! (the replicated object), the session table and the journal as of some command. The restored
//! server has its own ballots and votes. It has no record of the replies that clients have received
//! since the backup, so it refuses their sessions.

use super::snapshot::{Saved, Shared};
use super::{Ballot, Configuration, Executive};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::identity::Caller;
use cmsl_base::wire::{Part, WireError};

/// The replicated state of a server as of one of its commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup(Shared);

impl Backup {
    /// Decodes the output of [`Protocol::snapshot`](crate::Protocol::snapshot).
    ///
    /// # Errors
    /// Fails if the bytes are not a valid snapshot.
    pub fn read(bytes: &Part) -> Result<Backup, WireError> {
        Shared::from_part(bytes).map(Backup)
    }

    /// The inverse of [`Backup::read`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.parts().concat()
    }

    /// Returns the index of the last command in the backup.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.0.last.log_index
    }

    /// Returns the service's state.
    #[must_use]
    pub fn state(&self) -> &Part {
        &self.0.state
    }

    /// Replaces the service's state.
    #[must_use]
    pub fn with_state(mut self, state: Part) -> Backup {
        self.0.state = state;
        self
    }

    /// Returns the next session generation for client programs at the time of the backup. Servers
    /// that call this server have separate generations.
    #[must_use]
    pub fn next_generation(&self) -> u64 {
        self.0.sessions.next_generation(Caller::Program)
    }

    /// Returns the initial stable storage for the first replica of a server restored from this
    /// backup. The restored server refuses the old sessions. To exclude those opened after the
    /// backup too, it admits a client program's session only if the session's generation exceeds
    /// `generation` by more than `GENERATIONS_SKIPPED`. Pass the `next_generation()` of the
    /// directory's backup, because new sessions get their generation from the directory.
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
    /// Takes a snapshot of everything committed so far, unless one is already being taken.
    pub(super) fn handle_want_snapshot(&mut self, out: &mut Vec<Output>) {
        if !self.snapshots.is_being_taken() {
            self.take_snapshot(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executive::Role;
    use crate::executive::harness::{Harness, bytes, command, up_to};
    use crate::executive::{Config, Message, Recovered};
    use crate::{Input, Protocol, Refusal, Request};
    use cmsl_base::clock::Time;
    use cmsl_base::identity::RequestId;

    /// Returns the snapshot that a replica with three committed commands takes on request.
    fn backup() -> Backup {
        let mut bench = Harness::new(3);
        let (commands, frontier) = ((1..=3).map(command).collect(), up_to(3));
        let _ = bench.deliver(1, &Message::Commands { commands, frontier });
        let out = bench.step(Input::WantSnapshot);
        let log_index = LogIndex(3);
        assert!(out.contains(&Output::TakeSnapshot { log_index }), "{out:?}");
        // A second request starts no second snapshot.
        let out = bench.step(Input::WantSnapshot);
        assert!(
            !out.contains(&Output::TakeSnapshot { log_index }),
            "{out:?}"
        );
        let state = b"the state".to_vec().into();
        let _ = bench.step(Input::SnapshotTaken { log_index, state });
        let (taken, parts) = bench.replica.snapshot().unwrap();
        assert_eq!(taken, log_index);
        Backup::read(&parts.concat().into()).unwrap()
    }

    #[test]
    fn restored_group_installs_state_and_refuses_old_sessions() {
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
        let mut replica = Executive::recover(config, 1, now, &recovered, &mut out).unwrap();
        let installed = Output::Install {
            log_index: LogIndex(3),
            state: b"another".to_vec().into(),
        };
        assert_eq!(out, [installed]);
        // As the only member, the replica becomes leader once its election timeout expires.
        let mut at = now;
        while replica.role() != Role::Leading {
            at = at + std::time::Duration::from_millis(100);
            out.clear();
            replica.step(Input::Tick, at, &mut out);
            for output in std::mem::take(&mut out) {
                if let Output::Persist { write_sequence, .. } = output {
                    replica.step(Input::Durable { write_sequence }, at, &mut out);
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
        replica.step(Input::Request(request), at, &mut out);
        let refused = Output::Refused {
            id,
            why: Refusal::UnknownSession,
        };
        assert!(out.contains(&refused), "{out:?}");
    }
}
